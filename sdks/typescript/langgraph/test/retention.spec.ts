// Goal: threads expire as a whole, and `prune` and `keepLast` delete old checkpoints without changing a run.
import { Client } from '@agentstate/client';
import { AgentStateSaver } from '@agentstate/langgraph';
import type { RunnableConfig } from '@langchain/core/runnables';
import { Annotation, Command, DeltaChannel, interrupt, START, StateGraph } from '@langchain/langgraph';
import { type BaseCheckpointSaver, MemorySaver } from '@langchain/langgraph-checkpoint';
import {
  client,
  emptySaver,
  history,
  interleaved,
  noise,
  put,
  streamsIn,
  THREAD,
  values,
  written,
} from './threads.js';

const LARGE = noise(0, 300_000);
const [HEAD, MARKER] = ['thread/t/c//~', 'thread/t/r'];
const SUBGRAPH = { configurable: { thread_id: 't', checkpoint_ns: 'inner:1' } };
const linesOf = (length: number): string[] => Array.from({ length }, (_, at) => noise(at, 1_000));

async function grow(saver: AgentStateSaver, steps: number): Promise<RunnableConfig> {
  let config = THREAD;
  for (let count = 1; count <= steps; count++) config = await put(saver, config, { lines: linesOf(count) });
  return config;
}

it.each([
  [60, 60],
  [undefined, 60],
  [60, undefined],
  [60, 600],
  [600, 60],
])('renews all objects from %s to %s minutes, and the head always expires first', async (before, after) => {
  const { saver, namespace } = emptySaver({ ttlMinutes: before });
  const many = Array.from({ length: 130 }, (_, at) => [`c${at}`, 'x'.repeat(5_000)] as const);
  const old = await put(saver, await grow(saver, 9), { a: LARGE, ...Object.fromEntries(many) });
  for (const number of [1, 2, 3, 1]) await saver.putWrites(old, [['__resume__', number]], 'task');
  const { commit_seq } = await client.deleteMatching(namespace, { prefix: MARKER });
  const others = async () =>
    (await client.list(namespace).all()).filter(({ id }) => ![HEAD, MARKER].includes(id));
  const early: unknown[] = [];
  const writer = interleaved({ namespace, ttlMinutes: after }, async () => {
    const end = (await client.get(namespace, HEAD)).expires_at ?? 'never';
    early.push(...(await others()).filter((one) => (one.expires_at ?? 'never') < end));
  });
  await put(writer, old, { a: LARGE });
  expect(early).toEqual([]);
  const seconds = after && after * 90;
  for (const one of await others())
    expect([one.ttl_seconds ?? undefined, one.commit_seq > commit_seq]).toEqual([seconds, true]);
  expect((await client.get(namespace, HEAD)).ttl_seconds ?? undefined).toBe(after && after * 60);
  expect([(await values(saver, old))?.['a'], await written(saver, old)]).toEqual([LARGE, [1]]);
  for (const id of await streamsIn(namespace))
    expect((await client.stream(namespace, id).head()).ttlSeconds).toBe(seconds);
});

it.each([undefined, 60])('never reads the rest of an expired thread (ttlMinutes %s)', async (ttlMinutes) => {
  const { saver: first, namespace } = emptySaver({ ttlMinutes: 60 });
  const saver = new AgentStateSaver(client, { namespace, ttlMinutes });
  const old = await grow(first, 9);
  await put(first, SUBGRAPH, { a: 1 });
  await client.delete(namespace, HEAD);
  for (const config of [THREAD, old, SUBGRAPH]) expect(await saver.getTuple(config)).toBeUndefined();
  expect([await history(saver, {}), await saver.listThreads()]).toEqual([[], []]);
  await put(saver, old, { lines: linesOf(10) });
  expect(await history(saver, {})).toMatchObject([
    { checkpoint: { channel_values: { lines: linesOf(10) } } },
  ]);
});

it.each(['sync', 'async', 'exit'] as const)(
  'keeps a run unchanged, with durability %s',
  async (durability) => {
    const extend = (state: string[], writes: readonly string[][]): string[] => state.concat(...writes);
    const State = Annotation.Root({
      delta: () => new DeltaChannel(extend, { snapshotFrequency: 5 }),
      topic: Annotation<string>(),
    });
    const inner = new StateGraph(Annotation.Root({ topic: Annotation<string>() }))
      .addNode('approve', () => ({ topic: `${interrupt('sure?')}` }))
      .addEdge(START, 'approve');
    const outer = new StateGraph(State)
      .addNode('inner', inner.compile())
      .addNode('note', () => ({ delta: ['note'] }))
      .addEdge(START, 'inner')
      .addEdge(START, 'note');
    async function run(checkpointer: BaseCheckpointSaver, between?: () => Promise<void>): Promise<unknown[]> {
      const graph = outer.compile({ checkpointer });
      const states: unknown[] = [];
      for (const turn of 'abcdef') {
        await graph.invoke({ delta: [turn] }, { durability, ...THREAD });
        await between?.();
        await graph.invoke(new Command({ resume: turn }), { durability, ...THREAD });
        states.push((await graph.getState(THREAD)).values);
      }
      return states;
    }
    const [kept, pruned] = [emptySaver({ keepLast: 1 }).saver, emptySaver().saver];
    const expected = await run(new MemorySaver());
    expect([await run(kept), await run(pruned, () => pruned.prune(['t']))]).toEqual([expected, expected]);
    expect(await history(kept, {})).toHaveLength((await history(kept)).length);
    for (const saver of [kept, pruned]) expect((await history(saver)).length).toBeLessThan(10);
  },
);

it('deletes unused values and their streams', async () => {
  const { saver, namespace } = emptySaver({ keepLast: 2 });
  let config = await grow(saver, 30);
  for (const a of [LARGE, 1, 2]) config = await put(saver, config, { a });
  expect((await history(saver)).map((one) => one.checkpoint.channel_values)).toEqual([{ a: 2 }, { a: 1 }]);
  expect([await client.count(namespace, { prefix: 'thread/t/v/' }), await streamsIn(namespace)]).toEqual([
    0,
    [],
  ]);
});

it('keeps the values of puts during a prune', async () => {
  const { saver, namespace } = emptySaver();
  let [config, count] = [await grow(saver, 40), 40];
  const step = async (): Promise<unknown> => (config = await put(saver, config, { lines: linesOf(++count) }));
  await interleaved({ namespace }, step).prune(['t']);
  await client.deleteMatching(namespace, { type: 'langgraph.bundle' });
  expect(await values(saver)).toEqual({ lines: linesOf(count) });
  expect((await history(saver)).length).toBeLessThan(10);
});

it('names invalid options and ids', async () => {
  expect(() => emptySaver({ ttlMinutes: NaN })).toThrow('ttlMinutes must be');
  expect(() => emptySaver({ keepLast: 0 })).toThrow('keepLast must be');
  const { saver } = emptySaver();
  await put(saver, THREAD);
  await expect(saver.prune('t' as never, { strategy: 'delete' })).rejects.toThrow('a list of ids');
  await expect(saver.prune(['t', undefined as never], { strategy: 'delete' })).rejects.toThrow('undefined');
  expect(await history(saver)).toHaveLength(1);
});

it.each(['keep_latest', 'delete'] as const)(
  'keeps a value that a rewind restores just before %s deletes its stream',
  async (strategy) => {
    const { namespace, saver } = emptySaver();
    const first = await put(saver, THREAD, { document: LARGE });
    const moments = [(await client.put(namespace, { id: 'mark', body: 1 })).commit_seq];
    await put(saver, first, { document: 'short' });
    let afterDeletion: unknown;
    const send: typeof fetch = async (url, request) => {
      const atSeq = request?.method === 'DELETE' ? moments.pop() : undefined;
      if (atSeq === undefined) return fetch(url, request);
      await client.rewind(namespace, { atSeq });
      const response = await fetch(url, request);
      // The process could die here.
      afterDeletion = await values(new AgentStateSaver(client, { namespace })).catch(String);
      return response;
    };
    await new AgentStateSaver(new Client({ fetch: send }), { namespace }).prune(['t'], { strategy });
    expect(afterDeletion).toEqual({ document: LARGE });
    expect(await values(new AgentStateSaver(client, { namespace }))).toEqual({ document: LARGE });
  },
);
