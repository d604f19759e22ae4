// Goal: both stored formats open, a step and a load take one request, and concurrent writers lose nothing.
import { Client } from '@agentstate/client';
import { AgentStateSaver } from '@agentstate/langgraph';
import { END, MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';
import golden from './golden-threads.json' with { type: 'json' };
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

describe.each([{}, { ttlMinutes: 60 }])('with the options %j', (options) => {
  it.each(['1', '2'] as const)('reads and continues a thread of format %s', async (format) => {
    const { saver, namespace } = emptySaver(options);
    await client.batch(
      namespace,
      golden[format].map((one) => ({ op: 'put', ...one })),
    );
    const states = [3, 2, 1].map((length) => ({
      messages: Array.from({ length }, (_, at) => ({ role: 'user', content: `turn ${at}` })),
      notes: 'ab'.repeat(1_500 * length),
    }));
    expect(await written(saver)).toEqual(['approve?']);
    const next = { ...states[0], notes: 'ab'.repeat(9_000) };
    await put(saver, (await history(saver))[0]!.config, next);
    const stored = await history(new AgentStateSaver(client, { namespace }));
    expect(stored.map(({ checkpoint }) => checkpoint.channel_values)).toEqual([next, ...states]);
    expect(await saver.listThreads()).toMatchObject([{ lastMessage: { role: 'human', text: 'turn 2' } }]);
    for await (const one of client.list(namespace)) expect(!!one.expires_at).toBe('ttlMinutes' in options);
  });
});

it('refuses to write to a thread of Python', async () => {
  const { saver, namespace } = emptySaver();
  const config = await put(saver, THREAD);
  const id = `thread/t/c//${config.configurable?.['checkpoint_id'] as string}!`;
  const { commit_seq } = await client.patch(namespace, id, { body: { type: 'msgpack' } });
  const other = new AgentStateSaver(client, { namespace, ttlMinutes: 60 });
  await expect(saver.getTuple(THREAD)).rejects.toThrow('msgpack');
  for (const one of [saver, other]) {
    await expect(put(one, config, { a: LARGE })).rejects.toThrow('a format of Python');
    await expect(one.putWrites(config, [['a', 1]], 'task')).rejects.toThrow('a format of Python');
  }
  expect(await client.query(namespace, { order: '-commit_seq' }, { limit: 1 }).all()).toMatchObject([
    { commit_seq },
  ]);
});

it('refuses a later format', async () => {
  const { saver, namespace } = emptySaver();
  await put(saver, THREAD);
  await client.patch(namespace, 'thread/t/c//~', { body: { format: 3 } });
  for (const call of [() => saver.getTuple(THREAD), () => put(saver, THREAD), () => saver.listThreads()])
    await expect(call()).rejects.toThrow('has format 3; upgrade');
});

it('sends one request for a step, and one for a load', async () => {
  const { namespace } = emptySaver();
  const routes: string[] = [];
  const newSaver = (): AgentStateSaver => interleaved({ namespace }, (route) => routes.push(route));
  const graph = new StateGraph(MessagesAnnotation)
    .addNode('model', ({ messages }) => ({
      messages: [{ role: 'ai', content: noise(messages.length, 900) }],
    }))
    .addEdge(START, 'model')
    .addConditionalEdges('model', ({ messages }) => (messages.length > 40 ? END : 'model'))
    .compile({ checkpointer: newSaver() });
  await graph.invoke({ messages: ['hi'] }, { ...THREAD, recursionLimit: 50, durability: 'sync' });
  // Before the 40 steps, LangGraph stores the input with three calls that overlap in varying ways.
  expect(routes.splice(0).join(' ')).toMatch(/^query query( batch){41,43}$/);
  expect((await values(newSaver()))?.['messages']).toHaveLength(41);
  expect(routes).toEqual(['query']);
});

it('loses nothing of concurrent writers', async () => {
  const { saver, namespace } = emptySaver();
  const config = await put(saver, THREAD);
  const savers = [
    saver,
    new AgentStateSaver(client, { namespace }),
    new AgentStateSaver(client, { namespace }),
  ];
  const numbers = Array.from({ length: 300 }, (_, at) => at);
  await Promise.all(numbers.map((at) => savers[at % 3]!.putWrites(config, [['a', at]], `${1_000 + at}`)));
  expect(await written(saver)).toEqual(numbers);
});

it('keeps the order of concurrent writes of a task, also if a put in their commit is rejected', async () => {
  const { saver, namespace } = emptySaver();
  const first = await put(saver, THREAD);
  const second = await put(saver, first);
  await client.delete(namespace, `thread/t/c//${second.configurable?.['checkpoint_id'] as string}!`);
  const writes = [1, 2, 3, 4, 5].map((number) => saver.putWrites(first, [['__resume__', number]], 'task'));
  await Promise.all([...writes, put(saver, second, { a: 2 })]);
  expect([await values(saver), await written(saver, first)]).toEqual([{ a: 2 }, [5]]);
});

it.each([0, 1, 2, 3, 4, 5, 6, 7])('survives a deletion before request %i of a large put', async (moment) => {
  const { saver, namespace } = emptySaver();
  const state = Object.fromEntries([0, 1, 2, 3, 4].map((at) => [`c${at}`, at ? noise(at, 200_000) : LARGE]));
  let requests = 0;
  const writer = interleaved({ namespace }, () => requests++ === moment && saver.deleteThread('t'));
  await put(saver, THREAD);
  // Without a parent, only the upload marker reveals the deletion.
  await put(writer, THREAD, state);
  expect(requests).toBeGreaterThan(moment);
  expect(await values(saver)).toEqual(state);
  await saver.deleteThread('t');
  expect([await client.count(namespace), await streamsIn(namespace)]).toEqual([0, []]);
});

it('gives every write an author', async () => {
  const { saver, namespace } = emptySaver();
  await saver.putWrites(await put(saver, THREAD, { a: LARGE }), [['a', 1]], 'task');
  const named = new AgentStateSaver(new Client({ actor: 'worker-1' }), { namespace });
  await put(named, { configurable: { thread_id: 'u' } });
  const authors = (await client.list(namespace).all()).map(({ id, by }) => `${id.split('/')[1]} ${by}`);
  expect(new Set(authors)).toEqual(new Set(['t langgraph', 'u worker-1']));
});
