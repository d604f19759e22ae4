// Goal: nodes and tools can wait, whether their handler stays in memory or is replayed. Method: serve each graph in both modes.
import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { currentRun, type RunContext, type Runs } from '@agentstate/client';
import { type AgentStateSaver, type Graph, type ListThreadsOptions, runGraph } from '@agentstate/langgraph';
import { AIMessage } from '@langchain/core/messages';
import { DynamicStructuredTool, tool } from '@langchain/core/tools';
import {
  entrypoint,
  interrupt,
  MessagesAnnotation,
  START,
  StateGraph,
  task,
  type TimeoutPolicy,
} from '@langchain/langgraph';
import { ToolNode } from '@langchain/langgraph/prebuilt';
import { createAgent, FakeToolCallingModel } from 'langchain';
import { z } from 'zod';
import {
  approve,
  type Builder,
  chain,
  failsOnce,
  finish,
  HELLO,
  nested,
  type Node,
  subgraph,
  THREAD,
  until,
  work,
} from './serving.js';
import { client, emptySaver } from './threads.js';

type Work = () => Promise<unknown>;
type Build = (checkpointer: AgentStateSaver) => Graph;

const TIMEOUT_MS = 1_500;
const ask: Work = () => currentRun()!.ask('sure');
const nodeOf =
  (body: Work): Node =>
  async () => ({ messages: [new AIMessage(String(await body()))] });
const compiled =
  (builder: Builder): Build =>
  (checkpointer) =>
    builder.compile({ checkpointer });
const parallel = (first: Node, second: Node): Builder =>
  chain(first).addNode({ second }).addEdge(START, 'second');
const callsOf = (tools: { name: string }[]) => tools.map(({ name }) => ({ name, id: name, args: {} }));

const toolOf = (name: string, body: Work, timeout?: number) =>
  tool(async () => String(await body()), { name, schema: z.object({}), defaultConfig: { timeout } });

/** Such a tool starts synchronously, and has no config of its own. */
const jsonToolOf = (name: string, func: Work) =>
  new DynamicStructuredTool({
    name,
    description: name,
    schema: { type: 'object' as const, properties: {} },
    func,
  });

const calling = (...tools: DynamicStructuredTool[]): Builder =>
  chain(() => ({ messages: [new AIMessage({ content: '', tool_calls: callsOf(tools) })] }))
    .addNode('tools', new ToolNode(tools), { retryPolicy: { initialInterval: 1 } })
    .addEdge('node0', 'tools');

const agentOf =
  (...tools: DynamicStructuredTool[]): Build =>
  (checkpointer) =>
    createAgent({
      model: new FakeToolCallingModel({ toolCalls: [callsOf(tools), []] }),
      tools,
      checkpointer,
    });

const timed = (body: Work, timeout: number | TimeoutPolicy): Builder =>
  new StateGraph(MessagesAnnotation)
    .addNode<string>('timed', nodeOf(body), { timeout })
    .addEdge(START, 'timed');

const WAITS: Record<string, (run: RunContext) => Promise<unknown>> = {
  true: ask,
  QuestionTimeoutError: (run) =>
    run.ask('late', null, { timeoutSeconds: 0.05 }).catch((error: Error) => error.name),
  awake: (run) => run.sleep('nap', 0.05).then(() => 'awake'),
  'fulfilled,fulfilled': async (run) => {
    const calls = ['north', 'south'].map((name) => run.call(name, null, { agent: 'shop' }));
    return (await Promise.allSettled(calls)).map(({ status }) => status);
  },
};

/** Graphs in which `slow` works beside a question. */
const PAIRS: Record<string, (slow: Work) => Build> = {
  nodes: (slow) => compiled(parallel(nodeOf(ask), nodeOf(slow))),
  subgraphs: (slow) =>
    compiled(parallel(subgraph(chain(nodeOf(ask))), subgraph(chain(() => ({}), nodeOf(slow))))),
  tasks: (slow) => (checkpointer) =>
    entrypoint({ name: 'main', checkpointer }, () => Promise.all([task('ask', ask)(), task('slow', slow)()])),
  'tasks that outlast their caller': (slow) => (checkpointer) =>
    entrypoint({ name: 'main', checkpointer }, () =>
      Promise.race([task('ask', ask)(), task('slow', slow)()]),
    ),
  'tools of an agent': (slow) => agentOf(toolOf('ask', ask), toolOf('slow', slow)),
  'tools of one node': (slow) => compiled(calling(toolOf('ask', ask), toolOf('slow', slow))),
  'JSON tools of one node': (slow) => compiled(calling(jsonToolOf('slow', slow), jsonToolOf('ask', ask))),
};

const TIMEOUTS: Record<string, (body: Work, ms: number) => [Build, config?: object]> = {
  node: (body, ms) => [compiled(timed(body, ms))],
  'idle node': (body, ms) => [compiled(timed(body, { idleTimeout: ms }))],
  'node of a subgraph': (body, ms) => [compiled(nested(timed(body, ms)))],
  step: (body, ms) => [(saver) => Object.assign(compiled(chain(nodeOf(body)))(saver), { stepTimeout: ms })],
  config: (body, ms) => [compiled(chain(nodeOf(body))), { timeout: ms }],
  tool: (body, ms) => [compiled(calling(toolOf('timed', body, ms)))],
  'tool of an agent': (body, ms) => [agentOf(toolOf('timed', body, ms))],
};

function serve(suspendAfterSeconds: number, build: Build, config: object = {}) {
  const { namespace, saver } = emptySaver();
  const graph = build(saver) as ReturnType<Builder['compile']>;
  return {
    graph,
    namespace,
    ...work(namespace, runGraph(graph, config), { suspendAfterSeconds, maxAttempts: 1 }),
  };
}

const waiting = async (runs: Runs) => runs.wait((await runs.send('t', HELLO)).id);

describe.each([60, 0])('with suspendAfterSeconds %i', (seconds) => {
  it.each(Object.entries(WAITS))('a node and a tool get the outcome %s', async (output, wait) => {
    const body: Work = () => wait(currentRun()!);
    for (const builder of [chain(nodeOf(body)), calling(toolOf('wait', body))]) {
      const { runs, namespace } = serve(seconds, compiled(builder));
      work(namespace, () => Promise.resolve(42), { agent: 'shop' });
      const { id } = await runs.send('t', HELLO);
      for await (const { type } of runs.events(id))
        if (type === 'waiting' && wait === ask) await approve(runs, await runs.get(id));
      expect(await runs.get(id)).toMatchObject({ output });
    }
  });

  it.each(Object.entries(PAIRS))('the run is running while one of two %s works', async (name, build) => {
    const statuses: string[] = [];
    const slow: Work = async () => {
      const { id, namespace } = currentRun()!;
      for await (const { type } of client.runs(namespace).events(id)) if (type === 'waiting') break;
      return statuses.push((await client.runs(namespace).get(id)).status);
    };
    const { runs } = serve(seconds, build(slow));
    const run = await waiting(runs);
    expect(statuses).toEqual(['running']);
    expect(await approve(runs, run)).toMatchObject({ status: 'done' });
    expect(statuses).toHaveLength(seconds === 0 && name.includes('one node') ? 2 : 1);
  });

  it.each([false, true])(
    'an interrupt is asked while another node waits; in a subgraph: %s',
    async (isNested) => {
      const builder = parallel(nodeOf(ask), () => ({
        messages: [new AIMessage(`${interrupt<string, boolean>('pay?')}`)],
      }));
      const { runs, graph } = serve(seconds, compiled(isNested ? nested(builder) : builder));
      const run = await waiting(runs);
      expect(run.questions).toHaveLength(2);
      for (const { id } of run.questions) await runs.answer(run.id, id, true);
      expect(await runs.wait(run.id)).toMatchObject({ status: 'done' });
      expect((await graph.getState(THREAD)).values).toMatchObject({
        messages: [{}, { content: 'true' }, { content: 'true' }],
      });
    },
  );

  it('timeouts do not count a question', async () => {
    const started = [];
    for (const [name, build] of Object.entries(TIMEOUTS)) {
      const body = vi.fn(ask);
      const { runs } = serve(seconds, ...build(body, TIMEOUT_MS));
      started.push({ name, body, runs, run: await waiting(runs) });
    }
    await setTimeout(TIMEOUT_MS);
    for (const { name, body, runs, run } of started) {
      expect((await approve(runs, run)).output, name).toContain('true');
      expect(body, name).toHaveBeenCalledTimes(seconds > 0 ? 1 : 2);
    }
  });

  it.each([undefined, false])('a graph inside a tool orders once; checkpointer: %s', async (checkpointer) => {
    const order = vi.fn();
    const inner = chain(
      nodeOf(() => Promise.resolve(randomUUID())),
      ({ messages }) =>
        currentRun()!
          .once(`order/${messages.at(-1)?.text}`, order)
          .then(ask)
          .then(() => ({})),
    ).compile({ checkpointer });
    const { status, error } = await finish(
      serve(seconds, compiled(calling(toolOf('delegate', () => inner.invoke(HELLO))))).runs,
    );
    expect(error ?? status).toMatch(
      seconds === 0 && checkpointer === false ? /once "order.*once "order/ : /^done$/,
    );
    expect(order).toHaveBeenCalledOnce();
  });

  it('a stop while a tool waits does not become its result', async () => {
    const builder = calling(toolOf('ask', ask))
      .addNode('sibling', () => ({}))
      .addEdge('node0', 'sibling');
    const { runs, graph } = serve(seconds, compiled(builder));
    await runs.stop((await waiting(runs)).id);
    await finish(runs);
    expect(JSON.stringify((await graph.getState(THREAD)).values)).toContain(
      'The run ended before this tool call',
    );
  });
});

it.each(Object.entries(TIMEOUTS))('a timeout ends work that hangs: %s', async (_, build) => {
  const { error, output } = await finish(serve(60, ...build(() => new Promise(() => undefined), 100)).runs);
  expect(error ?? output).toMatch(/timeout|abort/i);
});

it('the timeout of a task costs no attempt, and its question stays open', async () => {
  const body = vi.fn(ask);
  // The answer must not race the timeout of the replay.
  const timedTask: Work = () => task({ name: 'ask', timeout: body.mock.lastCall ? undefined : 300 }, body)();
  const { runs } = serve(60, compiled(chain(nodeOf(timedTask))));
  const run = await waiting(runs);
  await until(() => body.mock.calls.length > 1);
  expect(await approve(runs, run)).toMatchObject({ error: null, output: 'true', attempts: 1 });
});

it.each([
  [120, false],
  [0, false],
  [120, true],
])('a thread is listed as waiting while a node asks (stay %i s, failure %s)', async (stay, hasFailed) => {
  const { saver } = emptySaver();
  const statuses = async (options?: ListThreadsOptions): Promise<string[]> =>
    (await saver.listThreads(options)).map(({ status }) => status);
  const fail = hasFailed ? failsOnce() : () => undefined;
  const graph = chain(nodeOf(() => (fail(), ask()))).compile({ checkpointer: saver });
  const handler = runGraph(graph, { metadata: { user: 'ada' } });
  const { runs } = work(saver.namespace, handler, { suspendAfterSeconds: stay });
  await runs.wait((await runs.send('t', HELLO)).id);
  expect(await statuses()).toEqual(['waiting']);
  expect(await statuses({ status: 'waiting', metadata: { user: 'ada' } })).toEqual(['waiting']);
  expect(await saver.searchThreads('hello')).toMatchObject([{ thread: { status: 'waiting' } }]);
  expect(await statuses({ status: 'waiting', metadata: { user: 'bob' } })).toEqual([]);
  for (const status of ['unfinished', 'failed'] as const) expect(await statuses({ status })).toEqual([]);
  await runs.terminate('t');
  expect(await statuses({ status: 'waiting' })).toEqual([]);
});
