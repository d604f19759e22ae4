// Goal: a message that is sent during an answer reaches the model before its next call, and the chat exactly once. Method:
// send messages while a scripted model or a tool waits, and disturb the worker.
import { once } from 'node:events';
import { runChat } from '@agentstate/ai-sdk';
import { Client, RunFailed } from '@agentstate/client';
import { isStepCount, tool, ToolLoopAgent, validateUIMessages } from 'ai';
import { z } from 'zod';
import { type Application, applications, client, linesOf, type Page, until } from './application.js';

const create = applications();
const start = (): Application => create({ steering: true });
const STEERED = [
  'user: One @slow | two',
  'assistant: One [slow output-available]',
  'user: Left',
  'assistant: Left',
];

const rolesOf = (app: Application): string | undefined =>
  app.prompts
    .at(-1)
    ?.map(({ role }) => role)
    .join(' ');

/** Sends a message as the route does, without a reader. */
async function send(app: Application, text: string, id = text): Promise<string> {
  const message = { id, role: 'user' as const, parts: [{ type: 'text' as const, text }] };
  return (await app.runs.send('chat', { message }, { id: `chat/${id}`, ifBusy: 'join' })).id;
}

async function duringTool(app: Application, text = 'One @slow | two'): Promise<string> {
  const id = await send(app, text, 'first');
  await until(() => expect(app.toolCalls).toContain('slow'));
  return id;
}

async function expectStored(app: Application, page: Page): Promise<void> {
  await until(async () => {
    const { messages, status } = await app.read();
    expect([status, JSON.parse(JSON.stringify(page.messages))]).toEqual(['idle', messages]);
  });
  await validateUIMessages({ messages: page.messages });
}

describe('a message during an answer', () => {
  it.each(['page', 'followingPage'] as const)('begins a turn of the same run in a %s', async (kind) => {
    const app = start();
    app.worker({}, { steering: true });
    const page = app[kind]();
    const sent = [page.sendMessage({ text: 'One @slow | two' })];
    await page.shows('user: One @slow | two', 'assistant: One [slow input-available]');
    sent.push(page.sendMessage({ text: 'Left' }));
    await until(async () => expect(await app.runs.list()).toHaveLength(2));
    app.open();
    await Promise.all(sent);
    await page.shows(...STEERED);
    await expectStored(app, page);
    const [first, second] = await app.runs.list();
    expect([second?.takenBy, rolesOf(app)]).toEqual([first?.id, 'user assistant tool user']);
    await page.sendMessage({ text: 'Next' });
    expect(rolesOf(app)).toBe('user assistant tool user assistant user');
  });

  it('keeps its order, stays in later steps, and can be any input', async () => {
    const app = start();
    app.worker(new ToolLoopAgent({ ...app.answer(), stopWhen: isStepCount(9) } as never), { steering: true });
    const id = await duringTool(app);
    await client.runs(app.namespace).send('chat', { size: 2 }, { ifBusy: 'join' });
    await send(app, 'Left @look | right', 'second');
    app.open();
    await app.runs.wait(id);
    await app.stores(
      ...STEERED.slice(0, 2),
      'user: {"size":2}',
      'user: Left @look | right',
      'assistant: Left [look output-available] right',
    );
    expect(rolesOf(app)).toBe('user assistant tool user user assistant tool');
  });

  it('joins the first call if both were queued', async () => {
    const app = start();
    await send(app, 'One');
    await send(app, 'Two');
    app.worker({}, { steering: true });
    await app.stores('user: One', 'user: Two', 'assistant: Two');
    expect(app.modelCalls).toEqual(['Two']);
  });

  it.each([
    ['after the last call of the model', 'One ... two', true],
    ['without the option of the worker', 'One ... @look | two', false],
  ])('is the next run %s', async (_, text, steering) => {
    const app = start();
    app.worker({}, { steering });
    await send(app, text, 'first');
    await until(() => expect(app.modelCalls).toHaveLength(1));
    const id = await send(app, 'Left');
    app.open();
    expect(await app.runs.wait(id)).toMatchObject({ status: 'done', takenBy: null });
    expect(linesOf((await app.read()).messages).slice(2)).toEqual(['user: Left', 'assistant: Left']);
  });

  it('is shown with its answer after a reload and a takeover', async () => {
    const app = start();
    await send(app, 'One');
    await send(app, 'Left ... right', 'second');
    const shutDown = app.worker({}, { steering: true });
    await until(() => expect(app.modelCalls).toHaveLength(1));
    const page = app.followingPage();
    await page.shows('user: One', 'user: Left ... right', 'assistant: Left');
    await shutDown();
    app.open();
    app.worker({}, { steering: true });
    await expectStored(app, page);
    expect(linesOf(page.messages)).toEqual(['user: One', 'user: Left ... right', 'assistant: Left right']);
  });

  it.each([
    ['that has taken it', true],
    ['before it', false],
  ])(
    'is shown behind an answer %s, which ends between the load and the stream of a page',
    async (_, steering) => {
      const app = start();
      await send(app, 'One @slow | two', 'first');
      app.worker({}, { steering });
      await until(() => expect(app.toolCalls).toContain('slow'));
      await send(app, 'Left ... right', 'second');
      const answered = steering
        ? 'assistant: One [slow output-available]'
        : 'assistant: One [slow output-available] two';
      const lines = ['user: One @slow | two', answered, 'user: Left ... right'];
      let hasEnded = false;
      const fetch: Application['fetch'] = async (url, init) => {
        if (!hasEnded && (url as string).includes('/stream')) {
          hasEnded = true;
          app.open();
          app.close();
          await until(() => expect(app.modelCalls).toContain('Left ... right'));
          await until(async () => expect(linesOf((await app.read()).messages).slice(0, 3)).toEqual(lines));
        }
        return app.fetch(url, init);
      };
      await app.followingPage(undefined, {}, fetch).shows(...lines, 'assistant: Left');
    },
  );

  it('gets its own result of a browser tool with a repeated call id', async () => {
    const app = start();
    app.worker({}, { steering: true });
    await app.runs.wait(await send(app, '@locate', 'first'));
    const id = await send(app, '@locate | there', 'second');
    await app.runs.answer('chat/first', 'result/call-0/1', 'Bonn');
    await app.runs.wait(id);
    await app.runs.wait('chat/first');
    // A `Chat` would give the result to the first call with this id.
    const parts = [{ type: 'tool-locate', toolCallId: 'call-0', state: 'output-available', output: 'Graz' }];
    const response = await app.post({ messages: [{ id: 'answer~second', role: 'assistant', parts }] });
    expect(await response.text()).toContain('here');
    expect((await app.runs.get(id)).takenBy).toBe('chat/first');
    expect(JSON.stringify(app.prompts.at(-1))).toMatch(/Bonn.*Graz/);
  });

  it('can be regenerated after a failure, without repeating its tools', async () => {
    const app = start();
    app.worker({}, { steering: true });
    const page = app.followingPage();
    await duringTool(app);
    await send(app, 'Left @look | ! right', 'second');
    app.open();
    await until(() => expect(page.error).toBeDefined());
    app.isRepaired = true;
    await page.regenerate();
    await expectStored(app, page);
    expect(linesOf(page.messages).slice(2)).toEqual([
      'user: Left @look | ! right',
      'assistant: Left [look output-available] right',
    ]);
    expect(app.toolCalls).toEqual(['slow', 'look']);
  });

  it('is removed by the edit of an earlier one, without an answer', async () => {
    const app = start();
    app.worker({}, { steering: true });
    await duringTool(app);
    await send(app, 'Left');
    const page = app.page({ messages: (await app.read()).messages });
    await page.sendMessage({ text: 'Other', messageId: 'first' });
    await app.stores('user: Other', 'assistant: Other');
    expect(app.modelCalls).toEqual(['One @slow', 'Other']);
  });
});

describe('an open approval', () => {
  async function waiting(steering: true | 'decline'): Promise<{ app: Application; page: Page }> {
    const app = start();
    app.worker({}, { steering });
    const page = app.followingPage();
    await page.sendMessage({ text: 'One @refund | two' });
    await page.shows('user: One @refund | two', 'assistant: One [refund approval-requested]');
    return { app, page };
  }

  it('lets a message wait', async () => {
    const { app, page } = await waiting(true);
    await page.sendMessage({ text: 'Left' });
    expect((await app.runs.list()).map(({ status }) => status)).toEqual(['waiting', 'queued']);
    await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
    await expectStored(app, page);
    expect(linesOf(page.messages).slice(1)).toEqual([
      'assistant: One [refund output-available]',
      ...STEERED.slice(2),
    ]);
    expect(app.modelCalls).toEqual(['One @refund', 'Left']);
  });

  it('is declined by a message with "decline"', async () => {
    const { app, page } = await waiting('decline');
    await page.sendMessage({ text: 'Left @refund | right' });
    await until(() => expect(linesOf(page.messages)[3]).toBe('assistant: Left [refund approval-requested]'));
    expect([linesOf(page.messages)[1], app.toolCalls]).toEqual(['assistant: One [refund output-denied]', []]);
    expect(rolesOf(app)).toBe('user assistant tool user');
    await page.addToolApprovalResponse({ id: page.approvalIds[0] as string, approved: true });
    await expectStored(app, page);
    expect(linesOf(page.messages)[3]).toBe('assistant: Left [refund output-available] right');
  });
});

describe('a taker that ends early', () => {
  it.each(['stopped', 'failed'])('leaves its messages to the next run if it is %s', async (status) => {
    const app = start();
    const first = await send(app, 'One');
    await send(app, 'Two');
    await send(app, 'Three');
    const ended = new AbortController();
    const serving = app.runs.serve(
      async (run) => {
        await run.receive('all');
        if (status === 'failed') throw new RunFailed('the worker is broken');
        await Promise.all([once(run.signal, 'abort'), app.runs.stop(run.id)]);
        run.signal.throwIfAborted();
      },
      { signal: ended.signal, onError: () => undefined },
    );
    expect((await app.runs.wait(first)).status).toBe(status);
    ended.abort();
    await serving;
    app.worker({}, { steering: true });
    await app.runs.wait(await send(app, 'Four'));
    await app.stores('user: One', 'user: Two', 'user: Three', 'user: Four', 'assistant: Four');
    expect(rolesOf(app)).toBe('user user user user');
  });

  it('keeps the turns so far after a stop', async () => {
    const app = start();
    await send(app, 'One');
    await send(app, 'Left ... right', 'second');
    app.worker({}, { steering: true });
    await until(() => expect(app.modelCalls).toContain('Left ... right'));
    await app.stop();
    await until(async () => expect((await app.read()).status).toBe('idle'));
    const users = linesOf((await app.read()).messages).filter((line) => line.startsWith('user'));
    expect(users).toEqual(['user: One', 'user: Left ... right']);
  });

  it('is continued by the retry of an operator', async () => {
    const app = start();
    const look = tool({
      inputSchema: z.object({}),
      execute: () => (app.isRepaired ? 'found' : Promise.reject(new RunFailed('no database'))),
    });
    app.worker({ tools: { ...app.answer().tools, look } }, { steering: true });
    const id = await duringTool(app);
    await send(app, 'Left @look | right', 'second');
    app.open();
    expect((await app.runs.wait(id)).status).toBe('failed');
    app.isRepaired = true;
    await app.runs.wait((await app.runs.retry(id)).id);
    await app.stores(
      ...STEERED.slice(0, 2),
      'user: Left @look | right',
      'assistant: Left [look output-available] right',
    );
    expect(app.modelCalls).toHaveLength(3);
  });
});

/** Serves until the response to the write with this number, after `arm`, is lost. The worker's lease is then released. */
function killedWorker(
  app: Application,
  steering: true | 'decline',
  writes: number,
): { arm(): void; isKilled(): boolean; end(): Promise<void> } {
  const killed = new AbortController();
  const { signal } = killed;
  let left = Infinity;
  const lossy: typeof fetch = async (url, init) => {
    const response = await fetch(url, {
      ...init,
      signal: AbortSignal.any(init?.signal ? [signal, init.signal] : [signal]),
    });
    if (/\/(reports|batch|calls)/.test(url as string) && --left === 0) killed.abort();
    signal.throwIfAborted();
    return response;
  };
  const own = new Client({ fetch: lossy, retry: { maxRetries: 0 } });
  const options = { signal, version: '1', ttlSeconds: 60, drainSeconds: 0, onError: () => undefined };
  const serving = own
    .runs(app.namespace)
    .serve(runChat(own, app.answer(), { steering }), options)
    .catch(() => undefined);
  return {
    arm: () => void (left = writes),
    isKilled: () => signal.aborted,
    async end() {
      killed.abort();
      await serving;
      const base = `${process.env['AGENTSTATE_ENDPOINT']}/v1/${app.namespace}`;
      const leases = (await (await fetch(`${base}/leases`)).json()) as Record<string, unknown>[];
      for (const { key, owner, token } of leases) {
        const [headers, body] = [
          { 'content-type': 'application/json' },
          JSON.stringify({ key, owner, token }),
        ];
        await fetch(`${base}/lease/release`, { method: 'POST', headers, body });
      }
    },
  };
}

/** The model streams the word `two` in the deltas `t` and `wo `. */
async function untilSecondStep(app: Application, id: string): Promise<void> {
  for await (const { data } of app.runs.events(id)) if (JSON.stringify(data).includes('"wo "')) return;
}

it('replays a run whose takes found only an ordinary run in the queue', async () => {
  const app = start();
  const first = await send(app, 'One @look | two ... three', 'first');
  const message = { id: 'next', role: 'user' as const, parts: [{ type: 'text' as const, text: 'Left' }] };
  const next = await app.runs.send('chat', { message });
  const worker = killedWorker(app, true, Infinity);
  await untilSecondStep(app, first);
  await worker.end();
  app.open();
  const successor = killedWorker(app, true, Infinity);
  await app.runs.wait(next.id);
  expect(await app.runs.get(first)).toMatchObject({ status: 'done' });
  expect(app.modelCalls).toEqual(['One @look', 'two ... three', 'two ... three', 'Left']);
  await successor.end();
});

it('takes no message for a step that an earlier attempt has begun without one', async () => {
  const app = start();
  const worker = killedWorker(app, true, Infinity);
  const first = await send(app, 'One @look | two ... three', 'first');
  await untilSecondStep(app, first);
  const results = await client.namespace(app.namespace).query({ prefix: 'runs/result/' }).all();
  expect(JSON.stringify(results)).toContain('model/0/0');
  expect(JSON.stringify(results)).not.toContain('messages/0/');
  await worker.end();
  const second = await send(app, 'Left');
  app.open();
  app.worker({}, { steering: true });
  expect(await app.runs.wait(second)).toMatchObject({ status: 'done', takenBy: null });
  await app.stores(
    'user: One @look | two ... three',
    'assistant: One [look output-available] two three',
    ...STEERED.slice(2),
  );
});

it.each([
  [true, 'One @slow', 'assistant: One [slow output-available]'],
  ['decline', 'One @refund', 'assistant: One [refund output-denied]'],
] as const)(
  'with steering %s, a kill after any write stores each message once',
  async (steering, text, answer) => {
    const stride = process.env['ALL_STEPS'] ? 1 : 3;
    let writes = 0;
    for (let wasKilled = true; wasKilled;) {
      const app = start();
      writes += stride;
      const worker = killedWorker(app, steering, writes);
      const id = await send(app, text, 'first');
      if (steering === true) await until(() => expect(app.toolCalls).toEqual(['slow']));
      else await app.runs.wait(id);
      worker.arm();
      await send(app, 'Left @look | right', 'second');
      app.open();
      const isDone = async (): Promise<boolean> => (await app.runs.get(id)).status === 'done';
      await until(async () => expect(worker.isKilled() || (await isDone())).toBe(true));
      wasKilled = worker.isKilled();
      await worker.end();
      app.worker({}, { steering });
      await until(async () => expect(await isDone()).toBe(true));
      const expected = [
        `user: ${text}`,
        answer,
        'user: Left @look | right',
        'assistant: Left [look output-available] right',
      ];
      expect([writes, ...linesOf((await app.read()).messages)]).toEqual([writes, ...expected]);
      expect([writes, rolesOf(app)]).toEqual([writes, 'user assistant tool user assistant tool']);
      await app.end();
    }
    expect(writes).toBeGreaterThan(5);
  },
);
