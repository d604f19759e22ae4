// Goal: a copied thread continues as if it had never moved, and copied items keep their dates, expiry and vectors.
// Method: move them between real savers and stores, and compare with those that stay.
import { randomUUID } from 'node:crypto';
import { AgentStateSaver, AgentStateStore, copyItems, copyThreads } from '@agentstate/langgraph';
import { Annotation, Command, interrupt, MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';
import {
  type BaseCheckpointSaver,
  type BaseStore,
  InMemoryStore,
  MemorySaver,
} from '@langchain/langgraph-checkpoint';
import { PostgresSaver } from '@langchain/langgraph-checkpoint-postgres';
import { PostgresStore } from '@langchain/langgraph-checkpoint-postgres/store';
import { index } from './letters.js';
import { PG_CTL, startPostgres } from './postgres.js';
import { client, emptySaver, METADATA, put, THREAD } from './threads.js';

const URL = process.env['AGENTSTATE_ENDPOINT']!;
const CONFIG = { configurable: { thread_id: 'order/7 é' } };
const INDEX = { ...index, fields: ['a', 'b'] };
const LABELS = ['users', 'é'];
const answer = Annotation<string[]>;
const list = () => Annotation<string[]>({ reducer: (a, b) => [...a, ...b], default: () => [] });

function graphOn(checkpointer: BaseCheckpointSaver, calls: string[] = []) {
  const inner = new StateGraph(Annotation.Root({ answer }))
    .addNode('ask', () => ({ answer: [interrupt('first?'), interrupt('second?')] }))
    .addEdge(START, 'ask');
  return new StateGraph(Annotation.Root({ answer, log: list(), messages: MessagesAnnotation.spec.messages }))
    .addNode('inner', inner.compile())
    .addNode('work', () => {
      calls.push('work');
      return { log: ['work'], messages: [{ role: 'ai', content: 'done' }] };
    })
    .addNode('note', (state) => ({ log: state.answer }))
    .addEdge(START, 'inner')
    .addEdge(START, 'work')
    .addEdge('inner', 'note')
    .compile({ checkpointer });
}

type Stage = (graph: ReturnType<typeof graphOn>) => Promise<unknown>;
const resume =
  (text: string): Stage =>
  (graph) =>
    graph.invoke(new Command({ resume: text }), CONFIG);
const STAGES: Stage[] = [
  (graph) => graph.invoke({ log: ['one'] }, CONFIG),
  resume('A'),
  resume('B'),
  async (graph) => {
    const { config } = await graph.getState(CONFIG);
    for (const name of ['left', 'right']) await graph.updateState(config, { log: [name] }, 'note');
  },
  (graph) => graph.invoke({ log: ['two'] }, CONFIG),
  resume('C'),
  resume('D'),
];

async function history(saver: BaseCheckpointSaver) {
  const states = [];
  for await (const { values, next } of graphOn(saver).getStateHistory(CONFIG)) {
    const { log, messages } = values as { log: string[]; messages?: { text: string }[] };
    states.push([log, messages?.map(({ text }) => text), next]);
  }
  return states;
}

describe.skipIf(!PG_CTL)('with PostgreSQL', () => {
  let server: ReturnType<typeof startPostgres>;
  const closers: (() => Promise<void>)[] = [];
  const schema = () => `s${randomUUID().replaceAll('-', '')}`;
  beforeAll(() => void (server = startPostgres()));
  afterAll(async () => {
    for (const close of closers) await close();
    server.stop();
  });

  async function saverOf(kind: string): Promise<BaseCheckpointSaver> {
    if (kind === 'memory') return new MemorySaver();
    const saver =
      kind === 'postgres'
        ? PostgresSaver.fromConnString(server.address, { schema: schema() })
        : AgentStateSaver.fromConnString(URL, { namespace: schema() });
    closers.push(() => saver.end());
    await saver.setup();
    return saver;
  }

  function postgresStore(options = {}): PostgresStore {
    const store = PostgresStore.fromConnString(server.address, { schema: schema(), ...options });
    closers.push(() => store.stop());
    return store;
  }

  test.each([
    ['postgres', 'agentstate'],
    ['agentstate', 'postgres'],
    ['memory', 'agentstate'],
    ['agentstate', 'memory'],
  ])('a thread continues after each move between %s and %s', async (...kinds) => {
    const stayed = new MemorySaver();
    const calls: string[] = [];
    let saver = await saverOf(kinds[0]);
    for (const [at, stage] of STAGES.entries()) {
      await stage(graphOn(stayed));
      await stage(graphOn(saver, calls));
      const target = await saverOf(kinds[(at + 1) % 2]!);
      const copied = await copyThreads(saver, target);
      expect(copied.threads).toBe(1);
      expect(await copyThreads(saver, target)).toEqual(copied);
      saver = target;
    }
    expect(await history(saver)).toEqual(await history(stayed));
    expect(calls).toHaveLength(2);
  });

  test('an interrupted copy is repeated, and keeps later work in the target', async () => {
    const [source, target] = [await saverOf('postgres'), await saverOf('agentstate')];
    await STAGES[0]!(graphOn(source));
    const onProgress = () => {
      throw new Error('interrupted');
    };
    await expect(copyThreads(source, target, { onProgress })).rejects.toThrow('interrupted');
    await copyThreads(source, target);
    await resume('A')(graphOn(target));
    await copyThreads(source, target);
    expect(await resume('B')(graphOn(target))).toMatchObject({ answer: ['A', 'B'] });
  });

  test('vectors move between pgvector and AgentState', async ({ skip }) => {
    const options = { index: { ...INDEX, embed: index.embeddings } };
    const source = postgresStore(options);
    await source.setup().catch((error: Error) => {
      skip(/extension "vector"|vector\.control/.test(error.message), 'pgvector is not installed');
      throw error;
    });
    await expectVectorsToMove(source, postgresStore(options));
  });

  test('items keep their dates and expiry, and newer items of the target stay', async () => {
    const [source, target, namespace] = [postgresStore(), postgresStore(), schema()];
    const ours = new AgentStateStore(URL, { namespace, ttl: { refreshOnRead: false } });
    const contents = async (store: BaseStore) =>
      (await store.search(['users'], { limit: 100 }))
        .map(({ key, value, createdAt, updatedAt }) => ({ key, value, createdAt, updatedAt }))
        .sort((a, b) => a.key.localeCompare(b.key));
    for (let at = 0; at < 40; at++) await source.put(LABELS, `k${at}`, { at });
    await source.put(LABELS, 'soon', {}, undefined, { ttl: 60 });
    expect(await copyItems(source, ours)).toEqual({ items: 41, kept: 0 });
    expect(await copyItems(ours, target)).toEqual({ items: 41, kept: 0 });
    expect(await contents(ours)).toEqual(await contents(source));
    expect(await contents(target)).toEqual(await contents(source));
    const again = schema();
    await copyItems(target, new AgentStateStore(client, { namespace: again }));
    const objects = await client.namespace(again).query({ prefix: 'item/' }).all();
    expect(
      objects.flatMap(({ ttl_seconds }) => (ttl_seconds ? [Math.round(ttl_seconds / 600)] : [])),
    ).toEqual([6]);
    await ours.put(LABELS, 'k1', { at: 'newer' });
    expect(await copyItems(source, ours)).toEqual({ items: 40, kept: 1 });
    await ours.stop();
  });
});

test('a different checkpoint and a missing thread are reported', async () => {
  const [source, target] = [emptySaver().saver, emptySaver().saver];
  const checkpoint = (await source.get(await put(source, THREAD, { text: 'source' })))!;
  await target.put(THREAD, { ...checkpoint, channel_values: { text: 'target' } }, METADATA, { text: 1 });
  await expect(copyThreads(source, target)).rejects.toThrow('another value of text');
  await expect(copyThreads(source, target, { threadIds: ['typo'] })).rejects.toThrow('no thread "typo"');
});

async function expectVectorsToMove(source: BaseStore, target: BaseStore) {
  const ours = new AgentStateStore(client, { namespace: randomUUID(), index: INDEX });
  await source.put(LABELS, 'two', { a: 'xx', b: 'yy' });
  await source.put(LABELS, 'one', { a: 'yz' });
  const embed = vi.spyOn(index.embeddings, 'embedDocuments').mockClear();
  await copyItems(source, ours);
  await copyItems(ours, target);
  expect(embed).not.toHaveBeenCalled();
  const scores = async (store: BaseStore) =>
    (await store.search(LABELS, { query: 'y' })).map(({ key, score }) => [key, score!.toFixed(2)]);
  expect(await scores(ours)).toEqual([
    ['two', '1.00'],
    ['one', '0.77'],
  ]);
  expect(await scores(target)).toEqual(await scores(source));
}

test('vectors move without the model', () =>
  expectVectorsToMove(new InMemoryStore({ index: INDEX }), new InMemoryStore({ index: INDEX })));
