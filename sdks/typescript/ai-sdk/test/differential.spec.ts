// Goal: the provider gets the requests, and the page the messages, of plain `streamText`. However an answer ends, the provider
// accepts its history, and no part looks busy. Method: interrupt the responses of both providers' protocols after an event,
// and compare with one uninterrupted call. With FULL_SET, after each event; otherwise after every tenth.
import type { AnswerOptions } from '@agentstate/ai-sdk';
import {
  convertToModelMessages,
  isStepCount,
  isToolUIPart,
  readUIMessageStream,
  streamText,
  toUIMessageStream,
  type UIMessage,
  validateUIMessages,
} from 'ai';
import { type Application, applications, linesOf, until } from './application.js';
import { ANTHROPIC, type Body, type Event, HOLD, item, OPENAI, Provider, response } from './providers.js';

const start = applications();
const STRIDE = process.env['FULL_SET'] ? 1 : 10;
const ENDINGS = ['takeover', 'stop', 'error', 'retry'] as const;

const user = (text: string): UIMessage => ({ id: text, role: 'user', parts: [{ type: 'text', text }] });
/** `streamText` replaces a repeated id of a part by a random one. */
const partsOf = (messages: readonly UIMessage[]): unknown =>
  JSON.parse(JSON.stringify(messages.map(({ parts }) => parts.map((part) => ({ ...part, id: undefined })))));
const isBusy = (part: UIMessage['parts'][number]): boolean =>
  'state' in part &&
  (!/^(done|output-)/.test(part.state ?? 'done') ||
    (isToolUIPart(part) && 'preliminary' in part && part.preliminary === true));

async function optionsOf(app: Application, provider: Provider): Promise<AnswerOptions> {
  const { model, tools } = await provider.connect();
  const look = app.answer().tools?.['look'];
  return {
    model,
    tools: { ...tools, ...(look && { look }) },
    stopWhen: isStepCount(5),
    maxRetries: 0,
    onError: () => undefined,
  };
}

async function plainAnswer(options: AnswerOptions, history: UIMessage[]): Promise<UIMessage> {
  const { tools } = options;
  const { stream } = streamText({ ...options, messages: await convertToModelMessages(history, { tools }) });
  let last!: UIMessage;
  for await (last of readUIMessageStream({ stream: toUIMessageStream({ stream, tools }) }));
  return last;
}

globalThis.AI_SDK_LOG_WARNINGS = false;

describe.each([ANTHROPIC, OPENAI])('with $name', (protocol) => {
  const stepOf = (body: Body): 0 | 1 => (/look is done|Next/.test(JSON.stringify(body)) ? 1 : 0);
  const cuts = protocol.steps.flatMap((events, step) =>
    events.slice(0, -1).map(({ type }, at) => ({ step, at, type })),
  );
  const cases = ENDINGS.flatMap((ending, offset) =>
    cuts.filter((_, at) => (at + offset) % STRIDE === 0).map((cut) => ({ ending, ...cut })),
  );

  it.each(cases)('$ending in step $step after event $at, $type', async ({ ending, step, at }) => {
    const plain = new Provider(protocol, (body) => protocol.steps[stepOf(body)]);
    const plainOptions = await optionsOf(start(), plain);
    const expected = [user('First')];
    expected.push(await plainAnswer(plainOptions, expected), user('Next'));
    expected.push(await plainAnswer(plainOptions, expected));

    const app = start();
    const last: Event = ending === 'error' || ending === 'retry' ? protocol.error : HOLD;
    const provider = new Provider(protocol, (body, number) => {
      const events = protocol.steps[stepOf(body)];
      return number === step + 1 ? [...events.slice(0, at + 1), last] : events;
    });
    const options = await optionsOf(app, provider);
    const shutDown = app.worker(options);
    const page = app.page();
    const sent = page.sendMessage({ text: 'First' });
    if (last === HOLD) await until(() => expect(provider.isHolding).toBe(true));
    if (ending === 'stop') await app.stop();
    if (ending === 'takeover') await shutDown().then(() => app.worker(options));
    await sent;
    expect(page.error !== undefined).toBe(last !== HOLD);
    if (ending === 'retry') await page.regenerate();
    await page.sendMessage({ text: 'Next' });

    const { messages, status } = await app.read();
    await validateUIMessages({ messages });
    const busy = [...messages, ...page.messages].flatMap(({ parts }) => parts.filter(isBusy));
    expect({ status, busy, problems: provider.problems }).toEqual({ status: 'idle', busy: [], problems: [] });
    if (ending === 'stop' || ending === 'error') return;
    expect(provider.requests).toEqual(plain.requests.toSpliced(step, 0, plain.requests[step] as Body));
    expect([partsOf(page.messages), partsOf(messages)]).toEqual([partsOf(expected), partsOf(expected)]);
    expect(app.toolCalls).toEqual(['look']);
  });

  it('a request that streamText repeats is not replayed as an error after a takeover', async () => {
    const app = start();
    const script = [503, protocol.steps[0], [HOLD], protocol.steps[1]];
    const provider = new Provider(protocol, (_, number) => script[number - 1] ?? 400);
    const options = { ...(await optionsOf(app, provider)), maxRetries: 1 };
    const shutDown = app.worker(options);
    const page = app.page();
    const sent = page.sendMessage({ text: 'First' });
    await until(() => expect(provider.isHolding).toBe(true));
    await shutDown().then(() => app.worker({ ...options, maxRetries: 0 }));
    await sent;
    expect([page.error, provider.requests.length, app.toolCalls]).toEqual([undefined, 4, ['look']]);
  });
});

it.each([
  ['succeeds', '[mcp.refund approval-responded] Paid [mcp.refund output-available]'],
  ['fails', '[mcp.refund output-denied]'],
])(
  'after the approval of a hosted tool, a response that %s leaves a valid history',
  async (outcome, shown) => {
    const call = { server_label: 'shop', name: 'refund', arguments: '{}' };
    const result = item({
      type: 'mcp_call',
      id: 'mcp_1',
      status: 'completed',
      output: 'paid',
      approval_request_id: 'mcpr_1',
      ...call,
    });
    const script = [
      response('May', ...item({ type: 'mcp_approval_request', id: 'mcpr_1', ...call })),
      outcome === 'fails' ? 500 : response('Paid', ...result),
    ];
    const provider = new Provider(OPENAI, (_, number) => script[number - 1] ?? response('Bye'));
    const app = start();
    app.worker(await optionsOf(app, provider));
    const page = app.followingPage();
    await page.sendMessage({ text: 'First' });
    await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
    await page.shows('user: First', `assistant: May ${shown}`);
    await page.sendMessage({ text: 'Next' });
    await app.stores(...linesOf(page.messages).slice(0, 2), 'user: Next', 'assistant: Bye');
    expect([provider.problems, provider.requests.length]).toEqual([[], 3]);
    expect(JSON.stringify(provider.requests[2])).toContain(`"approve":${outcome === 'succeeds'}`);
  },
);

it('the worker does not parse the input of a tool for each of its pieces', async () => {
  const pieces = JSON.stringify({ order: 7, text: 'word '.repeat(200) }).match(/.{1,5}/g) ?? [];
  const call = {
    type: 'function_call',
    id: 'fc_1',
    call_id: 'call_1',
    name: 'look',
    arguments: pieces.join(''),
  };
  const deltas = pieces.map((delta) => ({ type: 'response.function_call_arguments.delta', delta }));
  const provider = new Provider(OPENAI, (_, number) =>
    response(`${number}`, ...(number === 1 ? item(call, ...deltas) : [])),
  );
  const app = start();
  app.worker(await optionsOf(app, provider));
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());
  await (await app.post({ messages: [user('First')] })).text();
  expect(app.toolCalls).toEqual(['look']);
  expect(parse.mock.calls.filter(([text]) => text.startsWith('{"order"')).length).toBeLessThan(10);
});
