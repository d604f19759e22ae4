// Goal: a page shows each text once, and no finished call is repeated, whatever happens to the worker. Method: use the AI
// SDK's client against a real node, and interrupt workers while a scripted model or a tool waits.
import { randomUUID } from 'node:crypto';
import { type ChatInput, runChat } from '@agentstate/ai-sdk';
import { currentRun, type RunContext } from '@agentstate/client';
import { isStepCount, isToolUIPart, smoothStream, tool, ToolLoopAgent, validateUIMessages } from 'ai';
import { z } from 'zod';
import { type Application, applications, client, linesOf, type Page, SECRET, until } from './application.js';

const start = applications();

/** The page's messages must be those that a reload would show, in every field. */
async function expectStored(app: Application, page: Page): Promise<void> {
  const { messages } = await app.read();
  expect(JSON.parse(JSON.stringify(page.messages))).toEqual(messages);
  await validateUIMessages({ messages });
}

describe('an answer', () => {
  it('streams, and is the history of the next one', async () => {
    const app = start();
    app.worker();
    const page = app.page();
    await page.sendMessage({ text: 'One @look | 😀 two' });
    await page.sendMessage({ text: 'Three' });
    expect(linesOf(page.messages)).toEqual([
      'user: One @look | 😀 two',
      'assistant: One [look output-available] 😀 two',
      'user: Three',
      'assistant: Three',
    ]);
    expect(app.prompts.at(-1)?.map(({ role }) => role)).toEqual([
      'user',
      'assistant',
      'tool',
      'assistant',
      'user',
    ]);
    await expectStored(app, page);
  });

  it('continues after a reload', async () => {
    const app = start();
    app.worker();
    const first = app.page();
    void first.sendMessage({ text: 'One ... two' });
    await first.shows('user: One ... two', 'assistant: One');
    await first.stop();
    const second = app.page({ messages: (await app.read()).messages });
    const resumed = second.resumeStream();
    await second.shows('user: One ... two', 'assistant: One');
    app.open();
    await resumed;
    expect(linesOf(second.messages)).toEqual(['user: One ... two', 'assistant: One two']);
    expect(app.modelCalls).toHaveLength(1);
  });

  it('is followed by the answer to a message that was sent during it', async () => {
    const app = start();
    app.worker();
    const page = app.page();
    const first = page.sendMessage({ text: 'One ... two' });
    await page.shows('user: One ... two', 'assistant: One');
    const second = page.sendMessage({ text: 'Three' });
    await app.stores('user: One ... two', 'assistant:', 'user: Three', 'assistant:');
    app.open();
    await Promise.all([first, second]);
    expect(linesOf(page.messages)).toEqual([
      'user: One ... two',
      'assistant: One two',
      'user: Three',
      'assistant: Three',
    ]);
    await expectStored(app, page);
  });

  it('can be regenerated, and its message edited, also while a later one is written', async () => {
    const app = start();
    app.worker();
    const page = app.page();
    await page.sendMessage({ text: 'One' });
    await page.sendMessage({ text: 'Two' });
    await page.regenerate();
    expect(app.modelCalls).toEqual(['One', 'Two', 'Two']);
    await expectStored(app, page);
    const other = app.page({ messages: page.messages });
    void other.sendMessage({ text: 'Three ...' });
    await until(() => expect(app.modelCalls).toHaveLength(4));
    await page.sendMessage({ text: 'Four', messageId: page.messages[2]?.id });
    expect(linesOf(page.messages)).toEqual(['user: One', 'assistant: One', 'user: Four', 'assistant: Four']);
    await expectStored(app, page);
  });

  it('gets the context of the route, and its tools get the run', async () => {
    const app = start({ context: ({ chatId }) => ({ user: `owner of ${chatId}` }) });
    const look = tool({
      inputSchema: z.object({}),
      execute: () => void app.toolCalls.push(`${currentRun()?.thread}`),
    });
    const answer = ({ input }: RunContext<ChatInput<{ user: string }>>) => ({
      ...app.answer(),
      tools: { look },
      instructions: input.context?.user,
    });
    const ended = new AbortController();
    const serving = app.runs.serve(runChat(client, answer), { signal: ended.signal });
    await app.page().sendMessage({ text: '@look | Done' });
    ended.abort();
    await serving;
    expect([app.prompts[0]?.[0]?.content, app.toolCalls]).toEqual(['owner of chat', ['chat']]);
  });
});

describe('a takeover', () => {
  it.each([
    ['kill', 'doomedWorker'],
    ['shutdown', 'worker'],
  ] as const)('after a %s repeats only the interrupted model call', async (_, kind) => {
    const app = start();
    const end = app[kind]();
    const page = app.page();
    const text = 'One @look | Two @broken | Three ... four';
    const before = 'assistant: One [look output-available] Two [broken output-error] Three';
    const sent = page.sendMessage({ text });
    await page.shows(`user: ${text}`, before);
    await end();
    app.open();
    app.worker();
    await sent;
    expect(linesOf(page.messages)).toEqual([`user: ${text}`, `${before} four`]);
    expect(app.modelCalls).toEqual(['One @look', 'Two @broken', 'Three ... four', 'Three ... four']);
    expect(app.toolCalls).toEqual(['look', 'broken']);
    expect(app.prompts[3]).toEqual(app.prompts[2]);
    await expectStored(app, page);
  });

  it.each([
    ['an object', { code: 'NO_ROWS', message: 'no such order' }],
    ['an object without a prototype', Object.assign(Object.create(null) as object, { code: 'NO_ROWS' })],
    ['a string', 'no such order'],
    ['an error with its own text', Object.assign(new Error('failed'), { toString: () => 'no such order' })],
  ])('sends the same text for a tool that has thrown %s', async (_, thrown) => {
    const app = start();
    const broken = tool({ inputSchema: z.object({}), execute: vi.fn().mockRejectedValue(thrown) });
    const shutDown = app.worker({ tools: { broken } });
    const sent = app.page().sendMessage({ text: 'One @broken | Two ... three' });
    await until(() => expect(app.prompts).toHaveLength(2));
    await shutDown();
    app.open();
    app.worker({ tools: { broken } });
    await sent;
    expect(JSON.stringify(app.prompts[1])).toMatch(/no such order|NO_ROWS/);
    expect(app.prompts[2]).toEqual(app.prompts[1]);
  });

  it('during a tool repeats neither the model call nor the other tool, and counts the earlier steps', async () => {
    const app = start();
    const shutDown = app.worker({ stopWhen: isStepCount(2) });
    const page = app.page();
    const text = 'One @look | Two @look @slow | Never';
    const before = 'assistant: One [look output-available] Two [look output-available]';
    const sent = page.sendMessage({ text });
    await page.shows(`user: ${text}`, `${before} [slow input-available]`);
    await shutDown();
    app.open();
    app.worker({ stopWhen: isStepCount(2) });
    await sent;
    expect(linesOf(page.messages)[1]).toBe(`${before} [slow output-available]`);
    expect(app.modelCalls).toEqual(['One @look', 'Two @look @slow']);
    expect(app.toolCalls).toEqual(['look', 'look', 'slow', 'slow']);
    await expectStored(app, page);
  });

  it('by a worker that allows fewer steps ends the answer', async () => {
    const app = start();
    const shutDown = app.worker();
    const page = app.page();
    const sent = page.sendMessage({ text: 'One @look | Two ...' });
    await page.shows('user: One @look | Two ...', 'assistant: One [look output-available] Two');
    await shutDown();
    app.worker({ stopWhen: isStepCount(1) });
    await sent;
    await app.stores('user: One @look | Two ...', 'assistant: One [look output-available]');
  });

  it('after an approval does not repeat the approved tool', async () => {
    const app = start();
    const shutDown = app.worker();
    const page = app.page();
    const text = 'One @refund | Two ... three';
    await page.sendMessage({ text });
    await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
    await page.shows(`user: ${text}`, 'assistant: One [refund output-available] Two');
    await shutDown();
    app.open();
    app.worker();
    await until(() => expect(page.status).toBe('ready'));
    expect(linesOf(page.messages)[1]).toBe('assistant: One [refund output-available] Two three');
    expect(app.toolCalls).toEqual(['refund']);
    await expectStored(app, page);
  });
});

describe('an approval', () => {
  async function asked(text = 'One @refund | Two'): Promise<[Application, Page, string]> {
    const app = start();
    app.worker();
    const page = app.page();
    await page.sendMessage({ text });
    return [app, page, (await app.runs.list())[0]?.id as string];
  }

  it('runs its tool once, however often it is sent', async () => {
    const [app, page] = await asked();
    const other = app.page({ messages: (await app.read()).messages });
    const id = page.approvalIds[0] as string;
    for (const one of [page, page, other]) void one.addToolApprovalResponse({ id, approved: true });
    for (const one of [page, other])
      await one.shows('user: One @refund | Two', 'assistant: One [refund output-available] Two');
    expect([app.toolCalls, app.modelCalls]).toEqual([['refund'], ['One @refund', 'Two']]);
  });

  it.each([
    [true, 'output-available', undefined],
    [{ approved: true, reason: 'Fine' }, 'output-available', 'Fine'],
    [false, 'output-denied', undefined],
    ['true', 'output-denied', 'true'],
    [{ approved: 1 }, 'output-denied', undefined],
    [null, 'output-denied', undefined],
  ])(
    'by an operator with %j ends as %s, also for a page that approves later',
    async (value, state, reason) => {
      const [app, page, runId] = await asked();
      const id = page.approvalIds[0] as string;
      expect((await app.runs.get(runId)).questions).toEqual([
        { id, data: { tool: 'refund', input: { order: 7 } } },
      ]);
      await app.runs.answer(runId, id, value);
      await page.addToolApprovalResponse({ id, approved: true });
      await page.shows('user: One @refund | Two', `assistant: One [refund ${state}] Two`);
      expect(page.lastMessage?.parts.find(isToolUIPart)?.approval?.reason).toBe(reason);
      expect(app.toolCalls).toHaveLength(state === 'output-available' ? 1 : 0);
    },
  );

  it('can be one of several in a step and in an answer', async () => {
    const text = '@refund @look @refund | One @refund | Two';
    const [app, page] = await asked(text);
    for (const [at, id] of page.approvalIds.entries())
      await page.addToolApprovalResponse({ id, approved: at === 1 });
    const first = 'assistant: [refund output-denied] [look output-available] [refund output-available] One';
    await until(() => expect([page.status, page.approvalIds.length]).toEqual(['ready', 1]));
    await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
    await until(() => expect(linesOf(page.messages)[1]).toBe(`${first} [refund output-available] Two`));
    expect(app.toolCalls).toEqual(['look', 'refund', 'refund']);
  });

  it('is refused after a stop, which denies the call', async () => {
    const [app, page] = await asked();
    await app.stop();
    await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
    await until(() => expect(page.error).toMatchObject({ statusCode: 409 }));
    const next = app.page({ messages: (await app.read()).messages });
    await next.sendMessage({ text: 'Three' });
    expect(linesOf(next.messages).slice(1)).toEqual([
      'assistant: One [refund output-denied]',
      'user: Three',
      'assistant: Three',
    ]);
    expect(app.toolCalls).toEqual([]);
    await expectStored(app, next);
  });
});

describe('a stop', () => {
  it.each([
    ['One ... two', 'assistant: One', false],
    ['One @slow | two', 'assistant: One [slow input-available]', false],
    ['One ... two', 'assistant: One', true],
  ])('of %j keeps %j and the queued message; worker killed: %s', async (text, partial, isKilled) => {
    const app = start();
    const kill = isKilled ? app.doomedWorker() : app.worker();
    const page = app.page();
    const first = page.sendMessage({ text });
    await page.shows(`user: ${text}`, partial);
    await (
      await app.post({
        messages: [{ id: 'queued', role: 'user', parts: [{ type: 'text', text: 'Queued' }] }],
      })
    ).body?.cancel();
    if (isKilled) await kill();
    await app.stop();
    if (isKilled) app.worker();
    await first;
    const kept = [`user: ${text}`, partial.replace('input-available', 'output-error')];
    expect(linesOf(page.messages)).toEqual(kept);
    await page.sendMessage({ text: 'Next' });
    await app.stores(...kept, 'user: Queued', 'user: Next', 'assistant: Next');
    expect(app.modelCalls).toHaveLength(2);
  });
});

describe('an error', () => {
  it.each([
    [undefined, 'The answer has failed. Try again.'],
    [{ onError: () => 'Our model is down.' }, 'Our model is down.'],
  ])(
    'of the model reaches the user without its message, and the answer can be regenerated',
    async (options, error) => {
      const app = start();
      app.worker({}, options);
      const page = app.page();
      await page.sendMessage({ text: 'One ! two' });
      expect([page.error?.message, linesOf(page.messages)[1]]).toEqual([error, 'assistant: One']);
      expect(await app.read()).toMatchObject({ status: 'failed', error });
      expect(String(app.errors)).toContain(SECRET);
      expect(JSON.stringify(await client.list(app.namespace).all())).not.toContain(SECRET);
      const [run] = await app.runs.list();
      const effects = (await app.runs.timeline(run!.id)).filter(({ type }) => type === 'effect');
      expect(effects.map((effect) => effect.error)).toEqual(['Error: the request to the model has failed']);
      await page.sendMessage({ text: 'Three', messageId: page.messages[0]?.id });
      expect(await app.read()).toMatchObject({ status: 'idle', error: undefined });
    },
  );

  it('of the worker fails the run without its message, and an operator can send it again', async () => {
    const app = start();
    const shutDown = app.worker({ maxOutputTokens: -1 });
    const page = app.page();
    await page.sendMessage({ text: 'One' });
    expect(page.error?.message).toBe('The answer has failed. Try again.');
    const [run] = await app.runs.list({ status: 'failed' });
    expect([run?.error, (await app.read()).status]).toEqual([
      expect.stringContaining('maxOutputTokens'),
      'failed',
    ]);
    await shutDown();
    app.worker();
    await app.runs.send('chat', run?.input as ChatInput, { id: randomUUID() });
    await app.stores('user: One', 'assistant: One');
  });
});

describe('the retry of a failed answer', () => {
  /** A tool that pays once for each id of a call. */
  const paying = (keys: string[], work = (): unknown => 'paid') =>
    tool({
      inputSchema: z.object({}),
      execute: async (_, { toolCallId }) => {
        await currentRun()?.once(`pay-${toolCallId}`, (key) => keys.push(key));
        return work();
      },
    });

  it('keeps the finished steps and the approval, also if it fails again or is requested twice', async () => {
    const app = start();
    app.worker();
    const page = app.followingPage();
    const text = 'One @look | Two @refund | Three ! ... four';
    await page.sendMessage({ text });
    await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
    await until(() => expect(page.status).toBe('error'));
    await page.regenerate();
    app.isRepaired = true;
    const other = app.page({ messages: page.messages });
    const retries = [page.regenerate()];
    await until(() => expect(app.modelCalls).toHaveLength(5));
    retries.push(other.regenerate());
    const answer = 'assistant: One [look output-available] Two [refund output-available] Three';
    await other.shows(`user: ${text}`, answer);
    app.open();
    await Promise.all(retries);
    await page.shows(`user: ${text}`, `${answer} four`);
    expect([app.toolCalls, app.modelCalls.length]).toEqual([['look', 'refund'], 5]);
    expect(app.prompts[4]).toEqual(app.prompts[2]);
    await expectStored(app, other);
  });

  it('repeats a call that has timed out with its id and its keys, and no other call', async () => {
    const app = start();
    const keys: string[] = [];
    const pay = paying(keys, () => (keys.length === 1 ? new Promise(() => undefined) : 'paid'));
    const tools = { ...app.answer().tools, pay };
    const shutDown = app.worker({ tools, timeout: { totalMs: 2_000 } });
    const page = app.page();
    await page.sendMessage({ text: 'One @look @pay | Two' });
    expect(linesOf(page.messages)[1]).toBe('assistant: One [look output-available] [pay output-error]');
    await shutDown();
    app.worker({ tools });
    await page.regenerate();
    expect(linesOf(page.messages)[1]).toBe(
      'assistant: One [look output-available] [pay output-available] Two',
    );
    expect([keys, app.toolCalls, app.modelCalls]).toEqual([
      [keys[0], keys[0]],
      ['look'],
      ['One @look @pay', 'Two'],
    ]);
    await expectStored(app, page);
  });

  it.each(['was stopped', 'is running'])('has the same keys if the answer %s', async (state) => {
    const app = start();
    const keys: string[] = [];
    app.worker({ tools: { pay: paying(keys) } });
    const page = app.page();
    const sent = page.sendMessage({ text: '@pay | ...' });
    await until(() => expect(app.modelCalls).toHaveLength(2));
    if (state === 'was stopped') await Promise.all([app.stop(), sent]);
    const retried = app.page({ messages: page.messages }).regenerate();
    await until(() => expect(keys).toHaveLength(2));
    app.open();
    await Promise.all([sent, retried]);
    expect(keys).toEqual([keys[0], keys[0]]);
  });

  it('has the same keys after later messages, unlike a new answer to a finished one', async () => {
    const app = start();
    const keys: string[] = [];
    app.worker({ tools: { pay: paying(keys) } });
    const page = app.page();
    await page.sendMessage({ text: '@pay | !' });
    await page.sendMessage({ text: 'Later' });
    app.isRepaired = true;
    await page.regenerate({ messageId: page.messages[0]?.id });
    await page.regenerate();
    expect(keys.map((key) => key === keys[0])).toEqual([true, true, false]);
  });
});

describe('a tool', () => {
  it.each(['is', 'returns'])('that %s a generator shows its progress', async (kind) => {
    const app = start();
    let finish!: () => void;
    async function* progress() {
      const finished = new Promise<void>((resolve) => (finish = resolve));
      yield 'half';
      await finished;
      yield 'all';
    }
    const look = tool({ inputSchema: z.object({}), execute: kind === 'is' ? progress : () => progress() });
    app.worker({ tools: { look }, experimental_transform: smoothStream() });
    const page = app.page();
    const sent = page.sendMessage({ text: 'One two three four @look | Done' });
    await until(() =>
      expect(page.lastMessage?.parts.find(isToolUIPart)).toMatchObject({ output: 'half', preliminary: true }),
    );
    finish();
    await sent;
    expect(page.lastMessage?.parts.find(isToolUIPart)).toMatchObject({
      output: 'all',
      preliminary: undefined,
    });
  });

  it('keeps its data parts if a takeover repeats its step', async () => {
    const app = start();
    const part = { type: 'data-weather', data: { degrees: 21 } };
    const look = tool({ inputSchema: z.object({}), execute: () => currentRun()?.emit(part) });
    const tools = { ...app.answer().tools, look };
    const shutDown = app.worker({ tools });
    const page = app.page();
    const sent = page.sendMessage({ text: 'One @look @slow | Two' });
    await page.shows(
      'user: One @look @slow | Two',
      'assistant: One [look output-available] [slow input-available]',
    );
    await shutDown();
    app.open();
    app.worker({ tools });
    await sent;
    expect(page.lastMessage?.parts.slice(4, 6)).toEqual([part, { type: 'step-start' }]);
    await expectStored(app, page);
  });

  it('can ask a question, which the page cannot answer', async () => {
    const app = start();
    const ask = tool({ inputSchema: z.object({}), execute: () => currentRun()?.ask('discount') });
    app.worker({ tools: { ...app.answer().tools, ask } });
    const page = app.followingPage();
    await page.sendMessage({ text: 'One @ask @look | Two' });
    await app.stores(
      'user: One @ask @look | Two',
      'assistant: One [ask input-available] [look output-available]',
    );
    const parts = [{ state: 'approval-responded', approval: { id: 'discount', approved: true } }];
    expect(
      (await app.post({ messages: [{ id: page.lastMessage?.id, role: 'assistant', parts }] })).status,
    ).toBe(409);
    await app.runs.answer((await app.runs.list())[0]?.id as string, 'discount', 10);
    await page.shows(
      'user: One @ask @look | Two',
      'assistant: One [ask output-available] [look output-available] Two',
    );
    expect([
      page.lastMessage?.parts.find(isToolUIPart)?.output,
      app.toolCalls,
      app.modelCalls.length,
    ]).toEqual([10, ['look'], 2]);
  });
});

it.each([
  ['One ... @look | Two', [], ['look']],
  ['One @slow | Two', ['slow'], ['slow']],
])(
  'a deploy during %j lets the call finish, starts no other, and repeats nothing',
  async (text, before, after) => {
    const app = start();
    const shutDown = app.worker({}, {}, 60);
    const page = app.page();
    const sent = page.sendMessage({ text });
    await until(() => expect([app.modelCalls.length, app.toolCalls]).toEqual([1, before]));
    const stopped = shutDown();
    app.open();
    await stopped;
    expect([app.modelCalls.length, app.toolCalls]).toEqual([1, before]);
    app.worker();
    await sent;
    expect(linesOf(page.messages)[1]).toBe(`assistant: One [${after[0]} output-available] Two`);
    expect([app.modelCalls.length, app.toolCalls, (await app.runs.list())[0]?.attempts]).toEqual([
      2,
      after,
      1,
    ]);
    await expectStored(app, page);
  },
);

it('a ToolLoopAgent gets the context as its options, and survives a takeover', async () => {
  const app = start({ context: ({ body }) => ({ tone: body?.['tone'] }) });
  const { model, tools } = app.answer();
  const agent = new ToolLoopAgent({
    model,
    tools,
    callOptionsSchema: z.object({ tone: z.string() }),
    prepareCall: (call) => ({ ...call, instructions: call.options.tone }),
  });
  const shutDown = app.worker(agent);
  const page = app.page();
  const sent = page.sendMessage({ text: 'One @look | Two ... three' }, { body: { tone: 'Be brief' } });
  await until(() => expect(app.modelCalls).toHaveLength(2));
  await shutDown();
  app.open();
  app.worker(agent);
  await sent;
  expect(linesOf(page.messages)[1]).toBe('assistant: One [look output-available] Two three');
  expect([app.toolCalls, app.modelCalls.length, app.prompts[2]?.[0]?.content]).toEqual([
    ['look'],
    3,
    'Be brief',
  ]);
});
