// Goal: a graph that serves runs neither loses nor repeats output or answers. Method: real graphs on a real node.
import { currentRun } from '@agentstate/client';
import { runGraph } from '@agentstate/langgraph';
import { AIMessage } from '@langchain/core/messages';
import { interrupt, MessagesAnnotation, Send, START, StateGraph } from '@langchain/langgraph';
import { chain, eventsOf, failsOnce, HELLO, nested, says, serve, textOf, THREAD } from './serving.js';
import { client, emptySaver } from './threads.js';

it.each([false, true])('repeats only the unfinished step; in a subgraph: %s', async (isNested) => {
  let calls = 0;
  const builder = chain(
    says('one ', () => calls++),
    says('two', failsOnce()),
  );
  const { runs, history } = serve(isNested ? nested(builder) : builder);
  const events = await eventsOf(runs, (await runs.send('t', HELLO)).id);
  expect([textOf(events), calls]).toEqual(['one two', 1]);
  expect(events.filter(({ type }) => type !== 'output')).toMatchObject([
    { data: { offset: 4 } },
    { data: { output: 'two' } },
  ]);
  expect((await history()).map(({ text }) => text)).toEqual(['hello', 'one ', 'two']);
});

it.each([false, true])(
  'gives each interrupt its own answer after an error; in a subgraph: %s',
  async (isNested) => {
    const [answers, fail] = [[] as unknown[], failsOnce()];
    const builder = chain(
      says('Well.', () => answers.push([interrupt('sure?'), fail(), interrupt('sure?')])),
    );
    const { runs } = serve(isNested ? nested(builder) : builder);
    const { id } = await runs.send('t', HELLO);
    for (const answer of [true, false]) {
      const { questions } = await runs.wait(id);
      expect(questions).toMatchObject([{ data: 'sure?' }]);
      await runs.answer(id, questions[0]!.id, answer);
    }
    expect([textOf(await eventsOf(runs, id)), answers]).toEqual(['Well.', [[true, undefined, false]]]);
  },
);

it('asks the questions of parallel nodes together, and keeps the output of a finished one', async () => {
  const builder = chain(says('x'));
  for (const name of ['a', 'b'])
    builder
      .addNode(
        name,
        says(name, () => interrupt(name)),
      )
      .addEdge(START, name);
  const { runs } = serve(builder);
  const { id, questions } = await runs.wait((await runs.send('t', HELLO)).id);
  expect(questions.map(({ data }) => data).sort()).toEqual(['a', 'b']);
  for (const question of questions) await runs.answer(id, question.id, null);
  expect([...textOf(await eventsOf(runs, id))].sort()).toEqual(['a', 'b', 'x']);
});

it('keeps the unfinished answer after a stop', async () => {
  const { runs, saver, history } = serve(
    chain(() =>
      currentRun()!
        .emit('so far')
        .then(() => new Promise(() => undefined)),
    ),
  );
  const { id } = await runs.send('t', HELLO);
  for await (const { type } of runs.events(id)) if (type === 'output') await runs.stop(id);
  expect(await history()).toMatchObject([{ content: 'hello' }, { type: 'ai', content: 'so far' }]);
  expect(await saver.listThreads()).toMatchObject([{ status: 'idle' }]);
});

it('completes the tool calls of a stopped run in the next one', async () => {
  const call = { id: 'call', name: 'refund', args: {} };
  const { runs, history } = serve(
    chain(
      ({ messages }) => ({
        messages: [new AIMessage({ content: '', tool_calls: messages.length === 1 ? [call] : [] })],
      }),
      ({ messages }) => (messages.length === 2 ? interrupt('refund?') : {}),
    ),
  );
  await runs.wait((await runs.send('t', HELLO)).id);
  expect(await runs.wait((await runs.send('t', HELLO, { ifBusy: 'interrupt' })).id)).toMatchObject({
    status: 'done',
  });
  expect((await history()).map(({ type }) => type)).toEqual(['human', 'ai', 'tool', 'human', 'ai']);
});

it('stores no checkpoint without the lease, and needs the checkpointer', async () => {
  const builder = chain(async () => {
    const { attempt, lease } = currentRun()!;
    if (attempt === 1) await lease.release();
    return { messages: [new AIMessage(`attempt ${attempt}`)] };
  });
  const { runs, history } = serve(builder);
  await runs.wait((await runs.send('t', HELLO)).id);
  expect((await history()).map(({ text }) => text)).toEqual(['hello', 'attempt 2']);
  expect(() => runGraph(builder.compile())).toThrow('no AgentStateSaver');
});

it('fails a resumed run whose checkpoints are gone, without repeating a step', async () => {
  let payments = 0;
  const { runs, saver } = serve(
    chain(
      says('Paid.', () => payments++),
      says('Sure?', () => interrupt('sure?')),
    ),
  );
  const { id, questions } = await runs.wait((await runs.send('t', HELLO)).id);
  await client.namespace(saver.namespace).deleteMatching({ prefix: 'thread/' });
  await runs.answer(id, questions[0]!.id, true);
  const { status, error } = await runs.wait(id);
  expect([status, payments]).toEqual(['failed', 1]);
  expect(error).toContain('expired or were deleted');
});

it.each(['deleteThread', 'eraseThread'] as const)('%s ends a run that is still writing', async (method) => {
  let proceed = (): void => undefined;
  const removed = new Promise<void>((resolve) => (proceed = resolve));
  const { runs, saver, history } = serve(
    chain(says('secret'), async ({ messages }) => {
      if (messages[0]?.text === 'hello') await removed;
      return { messages: [new AIMessage('last')] };
    }),
  );
  const { id } = await runs.send('t', HELLO);
  for await (const { type } of runs.events(id)) if (type === 'output') break;
  await saver[method]('t');
  proceed();
  await runs.wait((await runs.send('t', { messages: [{ role: 'user', content: 'again' }] })).id);
  expect((await history()).map(({ text }) => text)).toEqual(['again', 'secret', 'last']);
});

it('lists a thread as unfinished until its last node, even if it is aborted', async () => {
  const { saver } = emptySaver();
  const seen: unknown[] = [];
  const look = async () => ({ messages: [`${seen.push((await saver.listThreads())[0]?.status)}`] });
  const graph = new StateGraph(MessagesAnnotation)
    .addNode({ a: look, b: look, join: look, sent: look })
    .addEdge(START, 'a')
    .addEdge(START, 'b')
    .addEdge(['a', 'b'], 'join')
    .addConditionalEdges('join', (state) => new Send('sent', state));
  await graph.compile({ checkpointer: saver }).invoke(HELLO, { ...THREAD, durability: 'sync' });
  await look();
  expect(seen).toEqual(['unfinished', 'unfinished', 'unfinished', 'unfinished', 'idle']);
  const stop = new AbortController();
  const aborted = chain(() => {
    stop.abort();
    throw stop.signal.reason;
  }).compile({ checkpointer: saver });
  await expect(
    aborted.invoke(HELLO, { ...THREAD, durability: 'sync', signal: stop.signal }),
  ).rejects.toThrow();
  expect(await saver.listThreads({ status: 'unfinished' })).toHaveLength(1);
});
