// Goal: whatever happens to a run's thread or graph, the run does its work or fails, and the thread stays usable.
import { currentRun, RunFailed, type Runs } from '@agentstate/client';
import { runGraph } from '@agentstate/langgraph';
import { AIMessage } from '@langchain/core/messages';
import {
  Annotation,
  Command,
  interrupt,
  MessagesAnnotation,
  MessagesValue,
  Send,
  START,
  StateGraph,
  StateSchema,
} from '@langchain/langgraph';
import { z } from 'zod';
import {
  approve,
  chain,
  eventsOf,
  finish,
  HELLO,
  nested,
  type Node,
  says,
  serve,
  textOf,
  THREAD,
  until,
  work,
} from './serving.js';
import { emptySaver } from './threads.js';

const asks: Node = () => ({ messages: [new AIMessage(interrupt('pay?') ? 'paid' : 'declined')] });
const waiting = async (runs: Runs) => runs.wait((await runs.send('t', HELLO)).id);

/** Returns a node that emits each token when the run has that many events, and never ends. */
const endless =
  (...tokens: [count: number, token: string][]): Node =>
  async () => {
    const run = currentRun()!;
    for (const [count, token] of tokens)
      await until(() => run.output.length >= count).then(() => run.emit(token));
    return new Promise(() => undefined);
  };

async function stopAt(runs: Runs, token: string, options = {}): Promise<void> {
  const { id } = await runs.send('t', HELLO, options);
  for await (const { data } of runs.events(id)) if (data === token) await runs.stop(id);
}

it.each([{}, { keepLast: 1 }])(
  'keeps an edit of a waiting thread, and repeats no node: %o',
  async (options) => {
    let drafts = 0;
    const { runs, graph, texts } = serve(
      chain(
        says('draft', () => drafts++),
        asks,
      ),
      {},
      emptySaver(options),
    );
    const run = await waiting(runs);
    await graph.updateState(THREAD, { messages: ['corrected'] });
    await approve(runs, run);
    expect([await texts(), drafts]).toEqual([['hello', 'draft', 'corrected', 'paid'], 1]);
  },
);

it('voids the output of the node that runs again after an edit, and not that of a node without writes', async () => {
  const silent = () =>
    currentRun()!
      .emit('!')
      .then(() => ({}));
  const { runs, graph } = serve(
    chain(
      says('one '),
      says('two', () => interrupt('sure?')),
    ),
  );
  const run = await waiting(runs);
  await graph.updateState(THREAD, { messages: ['corrected'] });
  expect(textOf(await eventsOf(runs, (await approve(runs, run)).id))).toBe('one two');
  const other = serve(chain(asks).addNode('silent', silent).addEdge(START, 'silent'));
  expect(textOf(await eventsOf(other.runs, (await finish(other.runs)).id))).toBe('!');
});

it('fails a run if a direct call has resumed its graph', async () => {
  const { runs, graph, texts } = serve(chain(asks));
  const run = await waiting(runs);
  await graph.invoke(new Command({ resume: true }), THREAD);
  expect((await approve(runs, run)).error).toContain('outside the run');
  expect(await texts()).toEqual(['hello', 'paid']);
});

it.each(['edge', 'send', 'subgraph'])(
  'fails a run if a deploy has renamed its next node: %s',
  async (place) => {
    const stored = emptySaver();
    const version = (name: string) => {
      const builder = new StateGraph(MessagesAnnotation)
        .addNode(name, asks)
        .addConditionalEdges(START, (state) => (place === 'send' ? new Send(name, state) : name));
      return serve(place === 'subgraph' ? nested(builder) : builder, {}, stored);
    };
    const old = version('pay');
    const run = await waiting(old.runs);
    await old.end();
    const { runs } = version('refund');
    const { attempts, error } = await approve(runs, run);
    expect([attempts, error]).toEqual([1, expect.stringContaining('"pay", which the graph no longer has')]);
    expect(await finish(runs)).toMatchObject({ output: 'paid' });
  },
);

it.each([{ messages: [{ role: 'customer', content: 'hello' }] }, { count: 10 }, { count: 'many' }])(
  'fails the run of a refused state at once, and not the next one: %j',
  async (bad) => {
    const lower = ({ count }: { count: number }) => (count > 9 ? { count: 9 } : {});
    const builder = new StateGraph(new StateSchema({ messages: MessagesValue, count: z.number() }))
      .addNode({ reply: () => ({ messages: [new AIMessage('ok')] }), left: lower, right: lower })
      .addConditionalEdges(START, () => ['reply', 'left', 'right']);
    const { runs, texts } = serve(builder);
    for (const input of [{ ...HELLO, count: 1 }, bad, { ...HELLO, count: 1 }])
      expect(await finish(runs, input)).toMatchObject({
        status: input === bad ? 'failed' : 'done',
        attempts: 1,
      });
    expect(await texts()).toEqual(['hello', 'ok', 'hello', 'ok']);
  },
);

it.each([100, 3])(
  'bounds all attempts together by the recursion limit; errors every %i calls',
  async (period) => {
    const calls: number[] = [];
    const builder = chain(({ messages }) => {
      if (calls.push(messages.length) % period === 0) throw new Error('scripted');
      return { messages: [new AIMessage('more')] };
    });
    const { runs } = serve(builder.addEdge('node0', 'node0'), { recursionLimit: 20 });
    expect((await finish(runs)).error).toContain('Recursion limit of 20');
    expect(Math.max(...calls)).toBe(20);
  },
);

it.each([Annotation<unknown[]>(), Annotation<unknown[]>({ reducer: (_, next) => next })])(
  'keeps a history that each write replaces after a stop: %#',
  async (messages) => {
    const builder = new StateGraph(Annotation.Root({ messages }))
      .addSequence({
        first: () => ({ messages: [new AIMessage('earlier')] }),
        second: endless([0, 'a']) as () => never,
      })
      .addEdge(START, 'first');
    const { runs, texts } = serve(builder);
    await stopAt(runs, 'a');
    expect(await texts()).toEqual(['earlier', 'a']);
  },
);

it('keeps what subgraphs and parallel nodes have said after a stop, and calls no edge', async () => {
  const inner = chain(says('x'), endless([1, 'a'], [3, 'c']))
    .addNode('second', endless([2, 'b']))
    .addEdge('node0', 'second');
  const { runs, texts } = serve(
    nested(inner).addConditionalEdges('node0', () => Promise.reject(new Error('edge'))),
  );
  await stopAt(runs, 'c');
  expect(await texts()).toEqual(['hello', 'x', 'ac\n\nb']);
});

it.each(['failed', 'stopped'])('continues the turn of a %s run in its retry', async (end) => {
  let calls = 0;
  const check: Node = (state) => {
    if (currentRun()!.id === 'c') return says('done', () => interrupt('sure?'))(state);
    if (end === 'failed') throw new RunFailed('scripted');
    return endless([0, 'x'])(state);
  };
  const { runs, texts } = serve(
    chain(
      says('paid', () => calls++),
      check,
    ),
  );
  await stopAt(runs, 'x', { id: 'a' });
  await stopAt(runs, 'x', { id: 'b', retryOf: 'a' });
  await finish(runs, HELLO, { id: 'c', retryOf: 'b' });
  expect([textOf(await eventsOf(runs, 'c')), await texts(), calls]).toEqual([
    'done',
    ['hello', 'paid', 'done'],
    1,
  ]);
});

it.each(['retry', 'retryOf'])(
  'continues after an approval and a payment with %s of a successor',
  async (way) => {
    let [payments, isDown] = [0, true];
    const summarize = says('done', () => {
      if (isDown) throw new RunFailed('scripted');
    });
    const approval: Node = () => ({
      messages: [{ role: 'ai', content: String(interrupt('sure?')) } as never],
    });
    const { runs, texts } = serve(
      chain(
        approval,
        says('paid', () => payments++),
        summarize,
      ),
    );
    const failed = await approve(runs, await runs.retry((await finish(runs)).id));
    expect(failed.status).toBe('failed');
    isDown = false;
    const next = way === 'retry' ? runs.retry(failed.id) : runs.send('t', HELLO, { retryOf: failed.id });
    expect((await runs.wait((await next).id)).status).toBe('done');
    expect([await texts(), payments]).toEqual([['hello', 'true', 'paid', 'done'], 1]);
  },
);

it('continues a child that the failure of its parent has stopped', async () => {
  const { saver } = emptySaver();
  let isStalled = false;
  const stalls: Node = async (state) => {
    const run = currentRun()!;
    if (run.id !== run.firstId) return says('done')(state);
    await says('partial')(state);
    await run.flush();
    isStalled = true;
    return new Promise(() => undefined);
  };
  const child = runGraph(chain(says('paid'), stalls).compile({ checkpointer: saver }));
  const { runs } = work(
    saver.namespace,
    async (run) => {
      if (run.parent) return child(run);
      const called = run.call('child', HELLO);
      if (run.id !== run.firstId) return called;
      await run.hold(() => until(() => isStalled));
      throw new RunFailed('scripted');
    },
    { concurrency: 2 },
  );
  const { output } = await runs.wait((await runs.retry((await finish(runs)).id)).id);
  expect(output).toBe('done');
});

it('never gives an answer to the next interrupt of a subgraph', async () => {
  const stored = emptySaver();
  const fencedBy = stored.saver.fencedBy.bind(stored.saver);
  stored.saver.fencedBy = (...lease) => {
    const [fenced, run] = [fencedBy(...lease), currentRun()!];
    const putWrites = fenced.putWrites.bind(fenced);
    fenced.putWrites = async (config, writes, ...task) => {
      const isOfRoot = writes[0]?.[0] === '__interrupt__' && !config.configurable?.['checkpoint_ns'];
      if (isOfRoot && run.answers.size > 0 && run.attempt === 1) await run.lease.release();
      return putWrites(config, writes, ...task);
    };
    return fenced;
  };
  const { runs } = serve(nested(chain(() => (interrupt('look?'), interrupt('pay?'), {}))), {}, stored);
  expect(await finish(runs)).toMatchObject({ answers: [{ data: 'look?' }, { data: 'pay?' }], attempts: 2 });
});
