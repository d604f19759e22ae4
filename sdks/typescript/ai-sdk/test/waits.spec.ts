// Goal: a tool can wait, whether its handler stays in memory or is replayed. Method: as in answers.spec.ts, in both modes.
import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { currentRun, type Run, type RunContext } from '@agentstate/client';
import { isToolUIPart, tool } from 'ai';
import { z } from 'zod';
import { type Application, applications, client, linesOf, until } from './application.js';

const TIMEOUT_MS = 2_000;
const create = applications();
const runOf = async (app: Application): Promise<Run> => (await app.runs.list())[0]!;

async function approve(app: Application): Promise<Run> {
  const { id } = await runOf(app);
  await app.runs.answer(id, 'sure', true);
  return app.runs.wait(id);
}

describe.each([60, 0])('with suspendAfterSeconds %i, a tool that waits', (suspendAfterSeconds) => {
  const start = (): Application => Object.assign(create(), { suspendAfterSeconds });
  const running = (execute: (run: RunContext) => Promise<unknown>) =>
    tool({ inputSchema: z.object({}), execute: () => execute(currentRun() as RunContext) });

  it('for a time, a question with a timeout, or a child is neither failed nor repeated', async () => {
    const app = start();
    const tools = {
      ...app.answer().tools,
      nap: running(async (run) => {
        await run.once('before', () => app.toolCalls.push('before'));
        await run.sleep('nap', 0.2).catch(() => 'A tool can catch every error.');
        return 'awake';
      }),
      ask: running((run) =>
        run.ask('sure', null, { timeoutSeconds: 0.2 }).catch((error: Error) => error.name),
      ),
      delegate: running((run) =>
        Promise.allSettled(
          [20, 30].map((input) => run.call(`research ${input}`, input, { agent: 'researcher' })),
        ),
      ),
    };
    app.worker({ tools });
    const ended = new AbortController();
    const options = { agent: 'researcher', signal: ended.signal };
    const serving = client
      .runs<number>(app.namespace)
      .serve(({ input }) => Promise.resolve(input + 1), options);
    onTestFinished(() => (ended.abort(), serving));
    const page = app.followingPage();
    const text = '@nap @look | @ask | @delegate | Done';
    void page.sendMessage({ text });
    const calls = ['nap', 'look', 'ask', 'delegate'].map((name) => `[${name} output-available]`).join(' ');
    await page.shows(`user: ${text}`, `assistant: ${calls} Done`);
    const outputs = page.lastMessage?.parts.filter(isToolUIPart).map(({ output }) => output);
    expect(outputs).toEqual([
      'awake',
      'look is done',
      'QuestionTimeoutError',
      [21, 31].map((value) => ({ status: 'fulfilled', value })),
    ]);
    expect([app.toolCalls.toSorted(), app.modelCalls.length]).toEqual([['before', 'look'], 4]);
  });

  it('for days keeps no response open, and can be stopped', async () => {
    const app = start();
    app.worker({ tools: { nap: running((run) => run.sleep('nap', 3 * 86_400)) } });
    await app.page().sendMessage({ text: 'One @nap | Two' });
    const { status, messages } = await app.read();
    expect([status, linesOf(messages)[1]]).toEqual(['waiting', 'assistant: One [nap input-available]']);
    await app.stop();
    await app.stores('user: One @nap | Two', 'assistant: One [nap output-error]');
  });

  it('lets another one work, whose result reaches the page and the history', async () => {
    const app = start();
    const execute = vi.fn((run: RunContext) => run.ask('sure'));
    app.worker({ tools: { ...app.answer().tools, ask: running(execute) } });
    const page = app.page();
    const sent = page.sendMessage({ text: '@ask @slow | Two' });
    await until(async () =>
      expect(await runOf(app)).toMatchObject({ status: 'running', questions: [{ id: 'sure' }] }),
    );
    app.open();
    await sent;
    for (const { messages } of [page, await app.read()])
      expect(linesOf(messages)[1]).toBe('assistant: [ask input-available] [slow output-available]');
    await approve(app);
    await app.stores(
      'user: @ask @slow | Two',
      'assistant: [ask output-available] [slow output-available] Two',
    );
    expect([app.toolCalls, execute.mock.calls.length]).toEqual([['slow'], suspendAfterSeconds > 0 ? 1 : 2]);
  });

  it('uses none of the timeouts, which still limit work', async () => {
    const app = start();
    const ask = tool({
      inputSchema: z.object({}),
      execute: (_, { abortSignal }) =>
        currentRun()!
          .ask('sure')
          .then(() => abortSignal?.throwIfAborted()),
    });
    const limits = ['totalMs', 'stepMs', 'chunkMs', 'toolMs'].map((name) => [name, TIMEOUT_MS] as const);
    app.worker({
      tools: { ...app.answer().tools, ask },
      timeout: { ...Object.fromEntries(limits), tools: { slowMs: 10 } },
    });
    await app.page().sendMessage({ text: '@ask @slow | Two' });
    await setTimeout(TIMEOUT_MS);
    await approve(app);
    expect(linesOf((await app.read()).messages)[1]).toBe(
      'assistant: [ask output-available] [slow output-error] Two',
    );
  });

  it('orders once, although an agent inside it would choose another name', async () => {
    const app = start();
    const order = vi.fn();
    const delegate = running((run) => run.once(`order/${randomUUID()}`, order).then(() => run.ask('sure')));
    app.worker({ tools: { delegate } });
    await app.page().sendMessage({ text: '@delegate | Two' });
    const { status, error } = await approve(app);
    expect(error ?? status).toMatch(suspendAfterSeconds > 0 ? /^done$/ : /once "order.*once "order/);
    expect(order).toHaveBeenCalledOnce();
  });
});

it('stepMs ends a step whose tool hangs', async () => {
  const app = create();
  app.worker({ timeout: { stepMs: 200 } });
  await app.page().sendMessage({ text: '@slow | Two' });
  expect(await app.read()).toMatchObject({ status: 'failed' });
});
