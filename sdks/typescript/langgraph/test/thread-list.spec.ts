// Goal: lists and searches show what real runs did, and nothing if the serializer may encrypt.
import { AgentStateSaver, type ListThreadsOptions } from '@agentstate/langgraph';
import { type BaseMessage, HumanMessage, RemoveMessage } from '@langchain/core/messages';
import {
  Annotation,
  Command,
  DeltaChannel,
  interrupt,
  MessagesAnnotation,
  messagesStateReducer,
  START,
  StateGraph,
} from '@langchain/langgraph';
import { MemorySaver } from '@langchain/langgraph-checkpoint';
import { client, emptySaver } from './threads.js';

const builder = new StateGraph(MessagesAnnotation)
  .addNode('model', ({ messages }) => {
    const last = messages.at(-1)?.text;
    if (last === 'fail') throw new Error('failed');
    const text = last === 'ask' ? interrupt<string, string>('sure?') : 'noted';
    return { messages: [{ role: 'ai', content: [{ type: 'text', text }] }] };
  })
  .addEdge(START, 'model');

function run(checkpointer: AgentStateSaver, thread_id: string, text: string, options = {}): Promise<unknown> {
  const input = text === 'yes' ? new Command({ resume: text }) : { messages: [text] };
  return builder
    .compile({ checkpointer })
    .invoke(input as never, { configurable: { thread_id }, ...options });
}

it.each(['sync', 'async', 'exit'])('lists the runs, with durability %s', async (durability) => {
  const { saver } = emptySaver();
  const ids = async (options?: ListThreadsOptions): Promise<string> =>
    (await saver.listThreads(options)).map(({ threadId }) => threadId).join('');
  const metadata = { 'user\'s "id"': 7 };
  await run(saver, 'a', 'ask', { durability, metadata: { ...metadata, nan: NaN } });
  await expect(run(saver, 'b', 'fail', { durability })).rejects.toThrow('failed');
  await run(await saver.claimWriteOwnership('c'), 'c', 'hello', { durability });
  const [c, b, a] = await saver.listThreads();
  expect([a, b, c]).toMatchObject([
    { status: 'waiting', owner: undefined, steps: 0, lastMessage: { role: 'human', text: 'ask' }, metadata },
    { status: 'failed', owner: undefined, steps: 0, lastMessage: { role: 'human', text: 'fail' } },
    { status: 'idle', owner: 'langgraph', steps: 1, lastMessage: { role: 'ai', text: 'noted' } },
  ]);
  expect([await ids({ status: 'waiting' }), await ids({ limit: 2 })]).toEqual(['a', 'cb']);
  expect(await ids({ activeAfter: a!.updatedAt, activeBefore: c!.updatedAt })).toBe('b');
  await run(saver, 'a', 'yes', { durability });
  await saver.deleteThread('b');
  expect([await ids(), await ids({ status: 'waiting' }), await ids({ metadata })]).toEqual(['ac', '', 'a']);
  // Of the threads at that time, one has been continued and one deleted.
  expect(await ids({ activeBefore: c!.updatedAt })).toBe('');
});

it('finds each thread once', async () => {
  const { saver } = emptySaver();
  for (let turn = 0; turn < 12; turn++) await run(saver, 'a', 'peanuts, peanuts');
  await run(saver, 'b', 'Is <b> & co. allergic to a peanut or not?');
  await run(saver, 'b', 'something else');
  await run(saver, 'peanut', 'hello');
  expect(await saver.searchThreads('peanut', { limit: 2 })).toMatchObject([
    { thread: { threadId: 'a' }, text: 'peanuts, peanuts' },
    { thread: { threadId: 'b' }, text: 'Is <b> & co. allergic to a peanut or not?' },
  ]);
  expect(await saver.searchThreads('json')).toEqual([]);
});

async function found(saver: AgentStateSaver, words: string): Promise<string[]> {
  const matches = await Promise.all(words.split(' ').map((word) => saver.searchThreads(`${word} `)));
  return words.split(' ').filter((_, at) => matches[at]?.length);
}

it.each([false, true])('finds the current messages; in a delta channel: %s', async (isDelta) => {
  const { saver } = emptySaver();
  const reducer = (old: BaseMessage[], writes: BaseMessage[][]): BaseMessage[] =>
    writes.reduce((all, one) => messagesStateReducer(all, one), old);
  const Delta = Annotation.Root({ messages: () => new DeltaChannel(reducer, { snapshotFrequency: 3 }) });
  const graph = new StateGraph((isDelta ? Delta : MessagesAnnotation) as typeof MessagesAnnotation)
    .addNode('idle', () => ({}))
    .addEdge(START, 'idle')
    .compile({ checkpointer: saver });
  const [config, words] = [{ configurable: { thread_id: 'a' } }, 'kettle pot pan oven stove'];
  const say = (content: string, id = content): BaseMessage => new HumanMessage({ content, id });
  const remove = (id: string): BaseMessage => new RemoveMessage({ id });
  await graph.invoke({ messages: [say('kettle'), say('pot'), say('pan')] }, config);
  const start = (await graph.getState(config)).config;
  await graph.invoke({ messages: [say('oven', 'kettle'), remove('pot')] }, config);
  expect(await found(saver, words)).toEqual(['pan', 'oven']);
  await graph.invoke({ messages: [remove('__remove_all__'), say('stove')] }, config);
  expect(await found(saver, words)).toEqual(['stove']);
  await graph.updateState(start, { messages: [remove('pan')] });
  expect(await found(saver, words)).toEqual(['kettle', 'pot']);
});

it.each([{}, { keepLast: 1 }, { keepLast: 4 }])(
  'finds the messages of deleted checkpoints with %j',
  async (options) => {
    const { saver } = emptySaver(options);
    for (const text of ['kettle', 'pot', 'pan', 'oven']) {
      await run(saver, 'a', text, { durability: 'sync' });
      if (!('keepLast' in options)) await saver.prune(['a']);
      expect(await found(saver, `kettle ${text}`)).toEqual(['kettle', text]);
    }
  },
);

it('lists threads from before the history', async () => {
  const { saver, namespace } = emptySaver();
  for (const id of 'abc') await run(saver, id, 'hello');
  const [latest] = await saver.listThreads();
  await client.fork(namespace, `${namespace}/fork`);
  for (const one of [saver, new AgentStateSaver(client, { namespace: `${namespace}/fork` })]) {
    const threads = await one.listThreads({ activeBefore: latest!.updatedAt });
    expect(threads.map(({ threadId }) => threadId)).toEqual(['b', 'a']);
  }
});

it('finds metadata by tags', async () => {
  const { saver, namespace } = emptySaver();
  const metadata = { user: 'ada', whole: 7, half: 0.5, flag: true, empty: '', long: 'é'.repeat(129) };
  const many = Object.fromEntries(Array.from({ length: 70 }, (_, at) => [`n${at}`, at]));
  await run(saver, 'a', 'hello', { metadata: { ...metadata, ...many } });
  await run(saver, 'b', 'hello', { metadata: { user: 'bob', whole: '7' } });
  for (const [name, value] of Object.entries(metadata))
    expect(await saver.listThreads({ metadata: { [name]: value } })).toMatchObject([{ threadId: 'a' }]);
  expect(await client.count(namespace, { tags: { 'metadata.user': 'ada', 'metadata.whole': '7' } })).toBe(1);
});

it.each(['sync', 'async', 'exit'] as const)(
  'finds the messages of a delta channel, with durability %s',
  async (durability) => {
    const { saver } = emptySaver();
    const append = (old: string[], writes: string[][]): string[] => old.concat(...writes);
    const State = Annotation.Root({ messages: () => new DeltaChannel(append, { snapshotFrequency: 5 }) });
    const graph = new StateGraph(State)
      .addNode('echo', ({ messages }) => ({ messages: [`re${messages.at(-1)}`] }))
      .addEdge(START, 'echo')
      .compile({ checkpointer: saver });
    for (const word of ['kettle', 'pot', 'pan', 'oven']) {
      await graph.invoke({ messages: [word] }, { configurable: { thread_id: 'a' }, durability });
      expect(await saver.listThreads()).toMatchObject([{ lastMessage: { text: `re${word}` } }]);
      for (const one of [word, `re${word}`]) expect(await saver.searchThreads(one)).toHaveLength(1);
    }
  },
);

it('stores nothing readable with another serializer, also for an owner', async () => {
  const { saver, namespace } = emptySaver({ serde: new MemorySaver().serde });
  await run(await saver.claimWriteOwnership('a'), 'a', 'my secret', { metadata: { user: 'secretive' } });
  expect(JSON.stringify(await client.list(namespace).all())).not.toContain('secret');
  expect(await saver.listThreads()).toMatchObject([{ status: 'idle', lastMessage: undefined }]);
});

it.each([{ status: 'busy' }, { metadata: { user: undefined } }, { limit: 0 }, { activeAfter: 'today' }])(
  'refuses the condition %j',
  (options) => expect(emptySaver().saver.listThreads(options as never)).rejects.toThrow(/must be|unknown/),
);
