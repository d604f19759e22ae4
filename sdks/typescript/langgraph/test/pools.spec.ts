// Goal: one graph serves all tenants of a pool, and none gets the data of another. Method: tenants use the same thread,
// keys and inputs on a real node.
import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { Client, ConflictError, currentRun, type RunContext } from '@agentstate/client';
import {
  AgentStateSaver,
  AgentStateStore,
  runGraph,
  StaleWriteOwnerError,
  type StoreOptions,
} from '@agentstate/langgraph';
import { SyntheticEmbeddings } from '@langchain/core/utils/testing';
import { Annotation, interrupt, type LangGraphRunnableConfig, START, StateGraph } from '@langchain/langgraph';
import { type BaseStore, InMemoryCache } from '@langchain/langgraph-checkpoint';
import { finish, THREAD, until, work } from './serving.js';
import { client, put } from './threads.js';

let prefix: string;
beforeEach(() => void (prefix = `${randomUUID()}/`));

const State = Annotation.Root({ cached: Annotation<string>(), remembered: Annotation<string[]>() });
const tenant = (): string => currentRun()!.namespace.slice(prefix.length);

async function remember(_: unknown, { store }: LangGraphRunnableConfig) {
  interrupt('sure');
  await store!.put(['notes'], tenant(), {});
  return { remembered: (await store!.search(['notes'])).map(({ key }) => key) };
}

function graphOf(namespace: string, store: StoreOptions) {
  let calls = 0;
  return new StateGraph(State)
    .addNode('look', () => ({ cached: `${tenant()} ${++calls}` }), { cachePolicy: { keyFunc: () => 'same' } })
    .addNode('remember', remember)
    .addEdge(START, 'look')
    .addEdge('look', 'remember')
    .compile({
      checkpointer: new AgentStateSaver(client, { namespace }),
      store: new AgentStateStore(client, store),
      cache: new InMemoryCache(),
    });
}

const turn = (name: string) => finish(client.runs(prefix + name), { cached: '' });

test('the checkpoints, memories and cached results of tenants stay apart', async () => {
  const pattern = `${prefix}*`;
  const graph = graphOf(pattern, { namespace: pattern });
  work(pattern, runGraph(graph), { concurrency: 4 });
  expect((await turn('a')).output).toEqual({ cached: 'a 1', remembered: ['a'] });
  const runs = await Promise.all([turn('a'), turn('b')]);
  expect(runs.map(({ output }) => output)).toEqual([
    { cached: 'a 1', remembered: ['a'] },
    { cached: 'b 2', remembered: ['b'] },
  ]);
  const own = graphOf(`${prefix}b`, {});
  expect((await own.getState(THREAD)).values).toEqual({ cached: 'b 2', remembered: ['b'] });
  await expect(graph.getState(THREAD)).rejects.toThrow(/forRun.*outside a run.*namespace/);
});

test('a node that outlasts the removal of its tenant stores no memory', async () => {
  const namespace = `${prefix}*`;
  let outcome: unknown;
  const late = async (_: unknown, { store }: LangGraphRunnableConfig) => {
    await client.removeNamespace(`${prefix}a`, { wait: true });
    outcome = await store!.put(['notes'], 'late', {}).then(
      () => 'stored',
      () => 'refused',
    );
    return {};
  };
  const graph = new StateGraph(State)
    .addNode('late', late)
    .addEdge(START, 'late')
    .compile({
      checkpointer: new AgentStateSaver(client, { namespace }),
      store: new AgentStateStore(client, { namespace }),
    });
  work(namespace, runGraph(graph), { ttlSeconds: 600 });
  await client.runs(`${prefix}a`).send('t', { cached: '' });
  await until(() => outcome);
  expect([outcome, await client.namespace(`${prefix}a`).count()]).toEqual(['refused', 0]);
});

test.each([
  ['the store of the graph', 'refused', []],
  ['config.store', 'stored', ['b']],
  ['forRun', 'stored', ['b']],
])('behind a shared queue, %s writes to no other tenant', async (kind, outcome, keys) => {
  const namespace = `${prefix}*`;
  const store = new AgentStateStore(client, { namespace });
  // Like p-queue, it calls a job in the async context of an earlier one.
  let inQueue: ReturnType<typeof AsyncLocalStorage.snapshot> | undefined;
  const save = async (_: unknown, config: LangGraphRunnableConfig) => {
    const name = tenant();
    const used =
      kind === 'forRun' ? store.forRun(currentRun()!) : kind === 'config.store' ? config.store! : store;
    inQueue ??= AsyncLocalStorage.snapshot();
    const job = inQueue(() => (name === 'a' ? gate.then(() => undefined) : used.put(['notes'], name, {})));
    return {
      cached: await job.then(
        () => 'stored',
        () => 'refused',
      ),
    };
  };
  let open!: () => void;
  const gate = new Promise<void>((resolve) => (open = resolve));
  const checkpointer = new AgentStateSaver(client, { namespace });
  const graph = new StateGraph(State)
    .addNode('save', save)
    .addEdge(START, 'save')
    .compile({ checkpointer, store });
  work(namespace, runGraph(graph), { concurrency: 2 });
  const first = turn('a');
  await until(() => inQueue);
  const { output } = await turn('b');
  open();
  await first;
  const keysOf = async (name: string): Promise<string[]> =>
    (await new AgentStateStore(client, { namespace: prefix + name }).search(['notes'])).map(({ key }) => key);
  expect([await keysOf('a'), await keysOf('b'), output]).toMatchObject([[], keys, { cached: outcome }]);
});

test('behind a shared queue, a graph stores its checkpoints in its own tenant, or fails', async () => {
  const saver = new AgentStateSaver(client, { namespace: `${prefix}*` });
  const builder = new StateGraph(State).addNode('idle', () => ({})).addEdge(START, 'idle');
  const own = { configurable: { thread_id: 'own' } };
  let inQueue: ReturnType<typeof AsyncLocalStorage.snapshot> | undefined;
  work(
    `${prefix}*`,
    (run) => {
      const checkpointer = run.namespace.endsWith('unbound') ? saver : saver.forRun(run);
      inQueue ??= AsyncLocalStorage.snapshot();
      return inQueue(() => builder.compile({ checkpointer }).invoke({ cached: run.namespace }, own));
    },
    { maxAttempts: 1 },
  );
  await turn('a');
  await turn('b');
  expect((await turn('unbound')).error).toContain('forRun(run)');
  for (const namespace of [`${prefix}a`, `${prefix}b`]) {
    const stored = await new AgentStateSaver(client, { namespace }).getTuple(own);
    expect(stored?.checkpoint.channel_values).toMatchObject({ cached: namespace });
  }
});

test.each(['is a node', 'a node invokes'])(
  'the cache of a graph that %s separates tenants, too',
  async (kind) => {
    const subgraph = new StateGraph(State)
      .addNode('look', () => ({ cached: tenant() }), { cachePolicy: { keyFunc: () => 'same' } })
      .addEdge(START, 'look')
      .compile({ cache: new InMemoryCache() });
    const inner = kind === 'is a node' ? subgraph : (state: typeof State.State) => subgraph.invoke(state);
    const checkpointer = new AgentStateSaver(client, { namespace: `${prefix}*` });
    work(
      `${prefix}*`,
      runGraph(
        new StateGraph(State).addNode('inner', inner).addEdge(START, 'inner').compile({ checkpointer }),
      ),
    );
    for (const name of ['a', 'b']) expect((await turn(name)).output).toMatchObject({ cached: name });
  },
);

test.each([
  ['a fixed checkpointer', 'a', '*', /checkpointer uses the namespace/],
  ['a fixed store', '*', 'a', /store uses the namespace.*shared: true/],
  ['a narrower pattern', 'a*', '*', /checkpointer has the pattern/],
])('%s fails the run of another tenant at once', async (_, saver, store, problem) => {
  work(`${prefix}*`, runGraph(graphOf(prefix + saver, { namespace: prefix + store })));
  expect((await turn('a')).status).toBe('done');
  expect(await turn('b')).toMatchObject({
    status: 'failed',
    attempts: 1,
    error: expect.stringMatching(problem) as string,
  });
});

test('tenants can share a store, and the worker of one namespace can use any', async () => {
  const namespace = randomUUID();
  work(`${prefix}t*`, runGraph(graphOf(`${prefix}t*`, { namespace, shared: true })));
  work(`${prefix}single`, runGraph(graphOf(`${prefix}single`, { namespace })));
  await turn('t1');
  await turn('t2');
  expect((await turn('single')).output).toMatchObject({ remembered: ['single', 't1', 't2'] });
});

function graphWith(node: (state: typeof State.State, config: LangGraphRunnableConfig) => Promise<object>) {
  const options = { namespace: `${prefix}*` };
  return new StateGraph(State)
    .addNode('work', node)
    .addEdge(START, 'work')
    .compile({
      checkpointer: new AgentStateSaver(client, options),
      store: new AgentStateStore(client, options),
    });
}

test.each(['*', 'a'])('a store for %s, and a send, write after their run until a rewind', async (ending) => {
  let run!: RunContext;
  work(`${prefix}*`, (context) => Promise.resolve(void (run = context)));
  await turn('a');
  const store = new AgentStateStore(client, { namespace: prefix + ending }).forRun(run);
  const send = (lease = run.tenancy) =>
    client.runs(run.namespace).send('next', null, { agent: 'none', lease });
  await store.put(['notes'], 'late', {});
  await send();
  await expect(send(run.lease)).rejects.toThrow();
  await rewind(run.namespace);
  await expect(store.put(['notes'], 'later', {})).rejects.toMatchObject({ code: 'fence_stale' });
  await expect(send()).rejects.toMatchObject({ code: 'fence_stale' });
});

test.each(['bound', 'named'])('a %s checkpointer does not revive a removed tenant', async (kind) => {
  let outcome: unknown;
  work(`${prefix}*`, async (run) => {
    const saver =
      kind === 'bound'
        ? new AgentStateSaver(client, { namespace: `${prefix}*` }).forRun(run)
        : new AgentStateSaver(client, { namespace: run.namespace });
    const config = await put(saver, THREAD);
    await client.removeNamespace(run.namespace, { wait: true });
    outcome = await put(saver, config).catch((error: unknown) => error);
  });
  await client.runs(`${prefix}a`).send('t', null);
  await until(() => outcome);
  // A renewal of the lease during the removal has the other error.
  expect(outcome).toSatisfy(
    (error) => error instanceof StaleWriteOwnerError || error instanceof ConflictError,
  );
  expect(await client.namespace(`${prefix}a`).count()).toBe(0);
});

test('a kept store serves only its own tenant', async () => {
  let kept: BaseStore | undefined;
  const recall = async (_: unknown, { store }: LangGraphRunnableConfig) => ({
    remembered: (await (kept ??= store!).search(['notes'])).map(({ key }) => key),
  });
  work(`${prefix}*`, runGraph(graphWith(recall)));
  expect([(await turn('a')).status, (await turn('a')).status]).toEqual(['done', 'done']);
  expect((await turn('b')).error).toContain('get the store again in each run');
});

test('only a store that a run has created works in the async context of another tenant', async () => {
  const fixed = new AgentStateStore(client, { namespace: `${prefix}c` });
  let inQueue: ReturnType<typeof AsyncLocalStorage.snapshot> | undefined;
  work(`${prefix}*`, ({ namespace }) => {
    const store = tenant() === 'c' ? fixed : new AgentStateStore(client, { namespace });
    inQueue ??= AsyncLocalStorage.snapshot();
    return inQueue(() => store.put(['notes'], 'own', {}));
  });
  expect([(await turn('a')).status, (await turn('b')).status]).toEqual(['done', 'done']);
  expect((await turn('c')).error).toContain('the store uses the namespace');
});

test('a cache takes the tenant from the config, and forgets a removed one', async () => {
  let calls = 0;
  const cached = new StateGraph(State)
    .addNode('look', () => ({ cached: `${++calls}` }), { cachePolicy: { keyFunc: () => 'same' } })
    .addEdge(START, 'look')
    .compile({ cache: new InMemoryCache() });
  const outsideRuns = AsyncLocalStorage.snapshot();
  work(`${prefix}*`, runGraph(graphWith((state, config) => outsideRuns(() => cached.invoke(state, config)))));
  const output = async (name: string) => ((await turn(name)).output as typeof State.State).cached;
  expect([await output('a'), await output('b'), await output('a')]).toEqual(['1', '2', '1']);
  await client.removeNamespace(`${prefix}a`, { wait: true });
  expect(await output('a')).toBe('3');
});

type InContext = ReturnType<typeof AsyncLocalStorage.snapshot>;
const STALE = { code: 'fence_stale' };

async function rewind(namespace: string): Promise<void> {
  const { commit_seq } = await client.put(namespace, { id: 'mark', body: 1 });
  await client.rewind(namespace, { atSeq: commit_seq });
}

describe('the worker of one namespace', () => {
  test('binds a store that writes until a rewind', async () => {
    const namespace = `${prefix}a`;
    const store = new AgentStateStore(client, { namespace });
    let bound!: AgentStateStore;
    work(namespace, (run) => Promise.resolve(void (bound = store.forRun(run))));
    await turn('a');
    await bound.put(['notes'], 'late', {});
    await rewind(namespace);
    await expect(bound.put(['notes'], 'later', {})).rejects.toMatchObject(STALE);
    await store.put(['notes'], 'outside runs', {});
  });

  test('does not fence a store with other endpoints, which may be in another cluster', async () => {
    const namespace = `${prefix}a`;
    const elsewhere = new Client(process.env['AGENTSTATE_ENDPOINT']!.replace('127.0.0.1', 'localhost'));
    const store = new AgentStateStore(elsewhere, { namespace });
    let late!: () => Promise<unknown>;
    work(namespace, (run) => {
      const inRun = AsyncLocalStorage.snapshot();
      const bound = store.forRun(run);
      late = () => inRun(() => Promise.all([store, bound].map((one) => one.put(['notes'], 'late', {}))));
      return Promise.resolve();
    });
    await turn('a');
    await rewind(namespace);
    await late();
    expect(await store.get(['notes'], 'late')).not.toBeNull();
  });

  test('has tasks that are refused from a removal until the next run', async () => {
    const namespace = `${prefix}a`;
    const store = new AgentStateStore(client, { namespace });
    let inTask: InContext | undefined;
    const graph = new StateGraph(State)
      .addNode('keep', () => {
        inTask ??= AsyncLocalStorage.snapshot();
        return {};
      })
      .addEdge(START, 'keep')
      .compile({ checkpointer: new AgentStateSaver(client, { namespace }), store });
    const latePut = () => inTask!(() => store.put(['notes'], 'late', {}));
    work(namespace, runGraph(graph));
    await turn('a');
    await latePut();
    await client.removeNamespace(namespace, { wait: true });
    await expect(latePut()).rejects.toMatchObject(STALE);
    await turn('a');
    await latePut();
  });

  test('shares its cache with all callers until a rewind', async () => {
    const namespace = `${prefix}a`;
    const graph = graphOf(namespace, { namespace });
    const output = async () => ((await turn('a')).output as typeof State.State).cached;
    work(namespace, runGraph(graph));
    expect(await output()).toBe('a 1');
    expect(await graph.invoke({ cached: '' }, { configurable: { thread_id: 'outside' } })).toMatchObject({
      cached: 'a 1',
    });
    await rewind(namespace);
    expect([await output(), await output()]).toEqual(['a 2', 'a 2']);
  });
});

test('after its run, a store works in the task of an earlier run, but not of a later one', async () => {
  const stores: BaseStore[] = [];
  const tasks: InContext[] = [];
  const keep = (_: unknown, { store }: LangGraphRunnableConfig) => {
    stores.push(store!);
    tasks.push(AsyncLocalStorage.snapshot());
    return Promise.resolve({});
  };
  work(`${prefix}*`, runGraph(graphWith(keep)));
  for (const name of ['a', 'b', 'c']) await turn(name);
  await tasks[0]!(() => stores[1]!.put(['notes'], 'b', {}));
  await expect(tasks[2]!(() => stores[1]!.put(['notes'], 'c', {}))).rejects.toThrow('get the store again');
  const stored = await new AgentStateStore(client, { namespace: `${prefix}b` }).search(['notes']);
  expect(stored.map(({ key }) => key)).toEqual(['b']);
});

test('the writes of a task that outlasts its graph all complete', async () => {
  let writing!: Promise<void>;
  const write = async (store: BaseStore): Promise<void> => {
    for (let count = 1; count <= 50; count++) await store.put(['notes'], 'count', { count });
  };
  const start = (_: unknown, { store }: LangGraphRunnableConfig) => {
    writing = write(store!);
    return Promise.resolve({});
  };
  work(`${prefix}*`, runGraph(graphWith(start)));
  await turn('a');
  await writing;
  const stored = await new AgentStateStore(client, { namespace: `${prefix}a` }).get(['notes'], 'count');
  expect(stored?.value).toEqual({ count: 50 });
});

test('an indexed store does not restore the settings of a removed tenant', async () => {
  const embeddings = new SyntheticEmbeddings({ vectorSize: 2 });
  const store = new AgentStateStore(client, { namespace: `${prefix}*`, index: { dims: 2, embeddings } });
  const stores: AgentStateStore[] = [];
  work(`${prefix}*`, (run) => Promise.resolve(stores.push(store.forRun(run))));
  for (const name of ['a', 'b']) await turn(name);
  await client.removeNamespace(`${prefix}a`, { wait: true });
  await expect(stores[0]!.put(['notes'], 'late', { text: 'tea' })).rejects.toMatchObject(STALE);
  expect(await stores[0]!.search(['notes'], { query: 'tea' })).toEqual([]);
  await stores[1]!.put(['notes'], 'late', { text: 'tea' });
  await expect(client.getSettings(`${prefix}a`)).rejects.toMatchObject({ code: 'not_found' });
  await client.getSettings(`${prefix}b`);
});
