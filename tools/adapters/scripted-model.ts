import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text as readText } from 'node:stream/consumers';

/**
 * Runs `work` with variables that direct the SDKs of Anthropic, Google and OpenAI to a local server, so that documented programs
 * run unchanged and without a key.
 */
export async function withScriptedModel(
  work: (environment: NodeJS.ProcessEnv) => Promise<void>,
): Promise<void> {
  const server = createServer((request, response) => {
    const api = APIS[request.url?.split('?')[0]?.replace(/models\/.+:/, 'models/*:') ?? ''];
    if (api === undefined) return void response.writeHead(404).end();
    readText(request).then(
      (prompt) => {
        const { type, body } =
          api.body === openAiResponse && /"stream": ?true/.test(prompt) ? OPENAI_STREAM : api;
        response.writeHead(200, { 'content-type': type }).end(body(replyTo(prompt)));
      },
      () => response.destroy(),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  try {
    await work({
      ANTHROPIC_BASE_URL: url,
      ANTHROPIC_API_KEY: 'unused',
      CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC: '1',
      GOOGLE_GEMINI_BASE_URL: url,
      GOOGLE_API_KEY: 'unused',
      OPENAI_BASE_URL: `${url}/v1`,
      OPENAI_API_KEY: 'unused',
      OPENAI_AGENTS_DISABLE_TRACING: '1',
    });
  } finally {
    server.close().closeAllConnections();
  }
}

interface Reply {
  readonly text: string;
  readonly call?: { readonly name: string; readonly json: string };
}

/** The reply to the second question is only correct if the request contains the first turn. */
function replyTo(prompt: string): Reply {
  if (prompt.includes('look_up_order')) return shopReply(prompt);
  if (!prompt.includes('What state')) return { text: 'San Francisco' };
  const hasHistory = prompt.includes('Golden Gate') && prompt.includes('San Francisco');
  return { text: hasHistory ? 'California' : 'The history is missing' };
}

/** The model of the agents in conversations/. It looks up an order, and then requests a refund. */
function shopReply(prompt: string): Reply {
  const prefix = prompt.includes('mcp__shop__') ? 'mcp__shop__' : '';
  const [text, tool] = prompt.includes('lost in transit')
    ? ['The parcel is **lost**, so I will refund it.', 'refund']
    : ['Let me check.', 'look_up_order'];
  return { text, call: { name: prefix + tool, json: '{"order":4211}' } };
}

const USAGE = { input_tokens: 1, output_tokens: 1 };
const APIS: Readonly<Record<string, { readonly type: string; readonly body: (reply: Reply) => string }>> = {
  '/v1/messages': { type: 'text/event-stream', body: anthropicEvents },
  // The AI SDK expects the version in the base URL.
  '/messages': { type: 'text/event-stream', body: anthropicEvents },
  '/v1/responses': { type: 'application/json', body: openAiResponse },
  '/v1beta/models/*:generateContent': { type: 'application/json', body: geminiResponse },
};

const OPENAI_STREAM = { type: 'text/event-stream', body: openAiEvents };

const eventStream = (
  events: readonly { readonly type: string; readonly [field: string]: unknown }[],
): string => events.map((event) => `event: ${event.type}\ndata: ${JSON.stringify(event)}\n\n`).join('');

function openAiEvents(reply: Reply): string {
  return eventStream([
    { type: 'response.output_text.delta', delta: reply.text },
    { type: 'response.completed', response: JSON.parse(openAiResponse(reply)) as unknown },
  ]);
}

function anthropicEvents({ text, call }: Reply): string {
  const message = {
    id: crypto.randomUUID(),
    type: 'message',
    role: 'assistant',
    model: 'scripted',
    content: [],
  };
  const block = (index: number, content_block: object, delta: object) => [
    { type: 'content_block_start', index, content_block },
    { type: 'content_block_delta', index, delta },
    { type: 'content_block_stop', index },
  ];
  const use = { type: 'tool_use', id: `toolu_${message.id}`, name: call?.name, input: {} };
  return eventStream([
    { type: 'message_start', message: { usage: USAGE, ...message } },
    ...block(0, { type: 'text', text: '' }, { type: 'text_delta', text }),
    ...(call ? block(1, use, { type: 'input_json_delta', partial_json: call.json }) : []),
    { type: 'message_delta', delta: { stop_reason: call ? 'tool_use' : 'end_turn' }, usage: USAGE },
    { type: 'message_stop' },
  ]);
}

function openAiResponse({ text, call }: Reply): string {
  const id = crypto.randomUUID();
  const content = [{ type: 'output_text', text, annotations: [] }];
  const output: object[] = [{ id, type: 'message', role: 'assistant', status: 'completed', content }];
  if (call)
    output.push({
      id: `fc_${id}`,
      type: 'function_call',
      call_id: id,
      name: call.name,
      arguments: call.json,
    });
  return JSON.stringify({ id, object: 'response', status: 'completed', output });
}

function geminiResponse({ text, call }: Reply): string {
  const calls = call ? [{ functionCall: { name: call.name, args: JSON.parse(call.json) as unknown } }] : [];
  const candidates = [{ content: { role: 'model', parts: [{ text }, ...calls] }, finishReason: 'STOP' }];
  const usageMetadata = { promptTokenCount: 1, candidatesTokenCount: 1, totalTokenCount: 2 };
  return JSON.stringify({ candidates, usageMetadata });
}
