// Speaks the streaming protocols of Anthropic and OpenAI on loopback, and refuses the histories that they refuse.
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { createAnthropic } from '@ai-sdk/anthropic';
import { createOpenAI } from '@ai-sdk/openai';
import type { LanguageModel, ToolSet } from 'ai';

export type Event = { readonly type: string } & Record<string, unknown>;
/** A message or an item of a request, or a block of its content. */
interface Item {
  readonly type?: string;
  readonly role?: string;
  readonly id?: string;
  readonly text?: string;
  readonly signature?: string;
  readonly call_id?: string;
  readonly tool_use_id?: string;
  readonly content?: readonly Item[];
}
export interface Body {
  readonly messages?: readonly Item[];
  readonly input?: readonly Item[];
}

export interface Protocol {
  readonly name: string;
  connect(baseURL: string): { model: LanguageModel; tools: ToolSet };
  /** A response that reasons, writes, searches the web and calls `look`, and one that reasons and writes. */
  readonly steps: readonly [readonly Event[], readonly Event[]];
  readonly error: Event;
  /** `sent` has the events of all earlier responses. */
  problemsOf(body: Body, sent: readonly Event[]): string[];
}

const INPUT = ['{"ord', 'er":7}'];

const block = (index: number, content_block: object, ...deltas: object[]): Event[] => [
  { type: 'content_block_start', index, content_block },
  ...deltas.map((delta) => ({ type: 'content_block_delta', index, delta })),
  { type: 'content_block_stop', index },
];
const message = (text: string, stop_reason: string, ...blocks: Event[]): Event[] => [
  { type: 'message_start', message: { id: `msg_${text}`, usage: { input_tokens: 1 } } },
  ...block(
    0,
    { type: 'thinking', thinking: '' },
    { type: 'thinking_delta', thinking: 'Hm' },
    { type: 'signature_delta', signature: 'signed' },
  ),
  ...block(1, { type: 'text', text: '' }, { type: 'text_delta', text: ' ' }, { type: 'text_delta', text }),
  ...blocks,
  { type: 'message_delta', delta: { stop_reason }, usage: { output_tokens: 1 } },
  { type: 'message_stop' },
];
const jsonDelta = (partial_json: string): object => ({ type: 'input_json_delta', partial_json });

export const ANTHROPIC: Protocol = {
  name: 'Anthropic',
  connect(baseURL) {
    const anthropic = createAnthropic({ baseURL, apiKey: 'made-up' });
    return {
      model: anthropic('claude-haiku-4-5'),
      tools: { search: anthropic.tools.webSearch_20250305() } as ToolSet,
    };
  },
  steps: [
    message(
      'One',
      'tool_use',
      ...block(
        2,
        { type: 'server_tool_use', id: 'srvtoolu_1', name: 'web_search', input: {} },
        jsonDelta('{"query":"a"}'),
      ),
      ...block(3, { type: 'web_search_tool_result', tool_use_id: 'srvtoolu_1', content: [] }),
      ...block(4, { type: 'tool_use', id: 'toolu_1', name: 'look', input: {} }, ...INPUT.map(jsonDelta)),
    ),
    message('Two', 'end_turn'),
  ],
  error: { type: 'error', error: { type: 'overloaded_error', message: 'Busy' } },
  problemsOf: ({ messages = [] }) =>
    messages.flatMap(({ role, content = [] }, at) => {
      const results = [...content, ...(messages[at + 1]?.content ?? [])];
      const problems: string[] = content.flatMap(({ type, id, text, signature, content: result }) => {
        if (type === 'text' && !text?.trim()) return 'blank text';
        if (type === 'thinking' && signature !== 'signed') return 'unsigned thinking';
        if (type === 'web_search_tool_result' && !Array.isArray(result)) return 'invented result';
        return type?.endsWith('tool_use') && !results.some((one) => one.tool_use_id === id)
          ? 'call without result'
          : [];
      });
      if (content.length === 0) problems.push('empty message');
      if (role === 'assistant' && at === messages.length - 1) problems.push('prefill');
      return problems;
    }),
};

export const item = (
  fields: { id: string; type: string } & Record<string, unknown>,
  ...between: Event[]
): Event[] => [
  { type: 'response.output_item.added', output_index: 0, item: fields },
  ...between.map((event) => ({ item_id: fields.id, output_index: 0, ...event })),
  { type: 'response.output_item.done', output_index: 0, item: { status: 'completed', ...fields } },
];
export const response = (delta: string, ...items: Event[]): Event[] => [
  { type: 'response.created', response: { id: `resp_${delta}`, created_at: 1, model: 'gpt-5' } },
  ...item(
    { type: 'reasoning', id: `rs_${delta}` },
    { type: 'response.reasoning_summary_part.added', summary_index: 0 },
    { type: 'response.reasoning_summary_text.delta', summary_index: 0, delta: 'Hm' },
  ),
  ...item({ type: 'message', id: `msg_${delta}` }, { type: 'response.output_text.delta', delta }),
  ...items,
  { type: 'response.completed', response: { usage: { input_tokens: 1, output_tokens: 1 } } },
];

export const OPENAI: Protocol = {
  name: 'OpenAI',
  connect(baseURL) {
    const openai = createOpenAI({ baseURL, apiKey: 'made-up' });
    const shop = openai.tools.mcp({
      serverLabel: 'shop',
      serverUrl: 'https://shop.invalid',
      requireApproval: 'always',
    });
    const tools = { search: openai.tools.webSearch({}), draw: openai.tools.imageGeneration({}), shop };
    return { model: openai('gpt-5'), tools: tools as ToolSet };
  },
  steps: [
    response(
      'One',
      ...item({
        type: 'web_search_call',
        id: 'ws_1',
        status: 'completed',
        action: { type: 'search', query: 'a' },
      }),
      ...item(
        { type: 'function_call', id: 'fc_1', call_id: 'call_1', name: 'look', arguments: INPUT.join('') },
        ...INPUT.map((delta) => ({ type: 'response.function_call_arguments.delta', delta })),
      ),
    ),
    response('Two'),
  ],
  error: {
    type: 'error',
    sequence_number: 1,
    error: { type: 'server_error', code: 'server_error', message: 'Busy' },
  },
  problemsOf: ({ input = [] }, sent) =>
    input.flatMap(({ type, id, call_id }, at) => {
      const isOutput = (one: Item): boolean => one.type === 'function_call_output' && one.call_id === call_id;
      if (type === 'function_call' && !input.some(isOutput)) return 'call without output';
      if (type !== 'item_reference') return [];
      const isDone = (one: Event): boolean =>
        one.type === 'response.output_item.done' && (one['item'] as Item).id === id;
      if (!sent.some(isDone)) return `unknown item ${id}`;
      return id?.startsWith('rs_') && input[at + 1]?.type !== 'item_reference'
        ? 'reasoning without its item'
        : [];
    }),
};

/** After this event, the response stays open. */
export const HOLD: Event = { type: 'hold' };

export class Provider {
  readonly requests: Body[] = [];
  readonly problems: string[] = [];
  isHolding = false;
  private readonly sent: Event[] = [];
  private readonly server = createServer((request, reply) => void this.respond(request, reply));

  /** `script` returns the events of a response, or the status of a refusal. */
  constructor(
    private readonly protocol: Protocol,
    private readonly script: (body: Body, number: number) => readonly Event[] | number,
  ) {}

  /** Listens until the end of the test. */
  async connect(): Promise<ReturnType<Protocol['connect']>> {
    await once(this.server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => this.server.close().closeAllConnections());
    return this.protocol.connect(`http://127.0.0.1:${(this.server.address() as AddressInfo).port}`);
  }

  private async respond(request: IncomingMessage, reply: ServerResponse): Promise<void> {
    const body = (await json(request)) as Body;
    this.problems.push(...this.protocol.problemsOf(body, this.sent));
    const events = this.script(body, this.requests.push(body));
    if (typeof events === 'number') return void reply.writeHead(events, { 'retry-after-ms': '1' }).end();
    reply.writeHead(200, { 'content-type': 'text/event-stream' });
    for (const event of events) {
      if (event === HOLD) return void (this.isHolding = true);
      this.sent.push(event);
      await new Promise((resolve) => reply.write(`data: ${JSON.stringify(event)}\n\n`, resolve));
    }
    reply.end();
  }
}
