// Goal: shared parts, streams and deletions never change a stored value.
import { AgentStateSaver } from '@agentstate/langgraph';
import { AIMessage } from '@langchain/core/messages';
import { Annotation, Command, interrupt, START, StateGraph } from '@langchain/langgraph';
import { type BaseCheckpointSaver, emptyCheckpoint, MemorySaver } from '@langchain/langgraph-checkpoint';
import { client, emptySaver, history, METADATA, noise, put, THREAD, values, written } from './threads.js';

it('does not store a growing list again, even from a new saver', async () => {
  const { saver, namespace } = emptySaver();
  const lines = Array.from({ length: 100 }, (_, at) => noise(at, 1_000));
  let config = THREAD;
  for (let count = 1; count <= lines.length; count++)
    config = await put(count % 4 ? saver : new AgentStateSaver(client, { namespace }), config, {
      lines: lines.slice(0, count),
    });
  expect(await values(saver)).toEqual({ lines });
  // Full copies would take 5 MB.
  expect((await client.namespaces({ prefix: namespace }).first())?.bytes).toBeLessThan(900_000);
});

it('keeps all versions after random edits on branches (seed 1)', async () => {
  const { saver } = emptySaver();
  let seed = 1;
  const random = (below: number): number => (seed = (seed * 48_271) % 2_147_483_647) % below;
  const versions = [{ config: await put(saver, THREAD, { text: '' }), text: '' }];
  while (versions.length < 120) {
    const parent = versions.at(random(10) ? -1 : random(versions.length))!;
    const at = random(5) ? parent.text.length : random(parent.text.length + 1);
    const text =
      parent.text.slice(0, at) + noise(seed, 1 + random(2) * 3_000) + parent.text.slice(at + random(900));
    versions.push({ config: await put(saver, parent.config, { text }), text });
  }
  for (const { config, text } of versions) expect(await values(saver, config)).toEqual({ text });
});

it('stores more than fits into a request, and deletes its streams', async () => {
  const { saver, namespace } = emptySaver();
  const large = noise(0, 2_200_000);
  const many = Array.from({ length: 200 }, (_, at) => [`c${at}`, noise(at, at < 6 ? 200_000 : 20)] as const);
  const state = { large, binary: Uint8Array.of(0, 255), ...Object.fromEntries(many) };
  await saver.putWrites(await put(saver, THREAD, state), [['large', large]], 'task');
  expect([await values(saver), await written(saver)]).toEqual([state, [large]]);
  const streams = await client.prefixes(namespace, { prefix: 'thread/t/x/' }).all();
  await saver.deleteThread('t');
  expect([streams.length, await client.count(namespace)]).toEqual([2, 0]);
  for (const id of streams)
    await expect(client.stream(namespace, id).head()).rejects.toMatchObject({ status: 404 });
});

it('keeps odd names apart', async () => {
  const { saver } = emptySaver();
  const long = '😀'.repeat(999);
  const names = [
    'a',
    'a/c',
    'a%2Fc',
    'a!',
    '..',
    '',
    '\0\n',
    'constructor',
    long,
    `${long}b`,
    'x'.repeat(100),
  ];
  for (const name of names)
    await put(
      await saver.claimWriteOwnership(name),
      { configurable: { thread_id: name, checkpoint_ns: name } },
      { [name]: 1 },
    );
  for (const name of names) {
    const found = await history(saver, { configurable: { thread_id: name } });
    expect(found.map(({ checkpoint }) => checkpoint.channel_values)).toEqual([{ [name]: 1 }]);
    await saver.deleteThread(name);
  }
});

it('accepts writes before their checkpoint, and repeated writes', async () => {
  const { saver } = emptySaver();
  const [first, checkpoint] = [await put(saver, THREAD), emptyCheckpoint()];
  const config = { configurable: { thread_id: 't', checkpoint_id: checkpoint.id } };
  for (const number of [1, 2, 3, 4, 1, 2])
    await saver.putWrites(
      config,
      [
        ['a', number],
        ['__resume__', -number],
      ],
      'task',
    );
  expect(await written(saver)).toEqual([]);
  await saver.put(first, checkpoint, METADATA, {});
  expect(await written(saver)).toEqual([-2, 1]);
});

it('stores a child of a deleted checkpoint completely, and reports a missing part', async () => {
  const { saver, namespace } = emptySaver();
  const parent = await put(saver, THREAD, { text: noise(0, 9_000) });
  await saver.deleteThread('t');
  await put(saver, parent, { text: noise(0, 9_999) });
  expect(await values(saver)).toEqual({ text: noise(0, 9_999) });
  for (const type of ['langgraph.value', 'langgraph.bundle'])
    await client.deleteMatching(namespace, { type });
  await expect(values(saver)).rejects.toThrow('is missing');
});

it.each(['sync', 'async', 'exit'] as const)(
  'runs a graph as in memory, with durability %s',
  async (durability) => {
    const State = Annotation.Root({
      notes: Annotation<string[]>({ reducer: (a, b) => a.concat(b), default: () => [] }),
      topic: Annotation<string>(),
    });
    const inner = new StateGraph(State)
      .addNode('approve', () => ({ topic: `${interrupt('first?')}${interrupt('second?')}` }))
      .addEdge(START, 'approve');
    const outer = new StateGraph(State)
      .addNode('inner', inner.compile())
      .addNode('note', () => ({ notes: [noise(0, 300)] }))
      .addEdge(START, 'inner')
      .addEdge(START, 'note');
    async function states(checkpointer: BaseCheckpointSaver): Promise<unknown[]> {
      const graph = outer.compile({ checkpointer });
      for (const turn of 'ab') {
        await graph.invoke({ notes: [turn] }, { durability, ...THREAD });
        for (const resume of [turn, '!'])
          await graph.invoke(new Command({ resume }), { durability, ...THREAD });
      }
      for await (const { config } of graph.getStateHistory(THREAD)) {
        await graph.updateState(config, { notes: ['fork'] }, 'note');
        await graph.updateState(config, null, '__copy__');
      }
      const found: unknown[] = [];
      for await (const state of graph.getStateHistory(THREAD)) found.push([state.values, state.next]);
      return found;
    }
    expect(await states(emptySaver().saver)).toEqual(await states(new MemorySaver()));
  },
);

it('keeps the numbers that JSON lacks, also inside messages and collections', async () => {
  const { saver } = emptySaver();
  const numbers = [2n ** 63n, -5n, NaN, Infinity, -Infinity, null];
  const message = new AIMessage({ content: 'cut 🌧'.slice(0, -1), additional_kwargs: { numbers } });
  const state = { one: 7n, numbers, map: new Map([[1n, new Set(numbers)]]) };
  await saver.putWrites(await put(saver, THREAD, state), [['messages', message]], 'task');
  expect(await values(saver)).toEqual(state);
  const [stored] = (await written(saver)) as AIMessage[];
  expect(stored).toBeInstanceOf(AIMessage);
  expect([stored?.content, stored?.additional_kwargs]).toEqual([message.content, { numbers }]);
  expect(message.additional_kwargs['numbers']).toBe(numbers);
  await expect(put(saver, THREAD, { hidden: { toJSON: () => 1n } })).rejects.toThrow('cannot be serialized');
});

it('selects no thread by a missing id or condition', async () => {
  const { saver } = emptySaver();
  for (const thread_id of ['undefined', 'null']) await put(saver, { configurable: { thread_id } });
  await expect(saver.deleteThread(undefined as never)).rejects.toThrow('is undefined');
  await expect(saver.list({}, { filter: { user: undefined } }).next()).rejects.toThrow(
    'filter.user is undefined',
  );
  expect(await history(saver, { configurable: { thread_id: null } })).toEqual([]);
  expect(await history(saver, {})).toHaveLength(2);
  await expect(put(saver, { configurable: { thread_id: '\ud83c' } })).rejects.toThrow('half of a character');
});
