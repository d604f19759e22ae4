// Goal: a node of a served graph gets its context, can wait, and reaches readers with its output once.
import { currentRun, type RunContext, validOutput } from '@agentstate/client';
import { runGraph } from '@agentstate/langgraph';
import { AIMessage } from '@langchain/core/messages';
import { FakeListChatModel } from '@langchain/core/utils/testing';
import { getConfig, interrupt, MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';
import {
  chain,
  eventsOf,
  failsOnce,
  finish,
  HELLO,
  type Node,
  says,
  serve,
  subgraph,
  textOf,
  until,
  work,
} from './serving.js';
import { emptySaver } from './threads.js';

const retryPolicy = { initialInterval: 1, jitter: false, logWarning: false };

it('derives the config and the context from the run', async () => {
  const { namespace, saver } = emptySaver();
  const graph = chain(() => {
    const { configurable, context } = getConfig();
    return { messages: [new AIMessage(JSON.stringify([configurable?.['shop'], context]))] };
  }).compile({ checkpointer: saver });
  const config = (run: RunContext) => ({ configurable: { shop: run.thread } });
  const { runs } = work(namespace, runGraph(graph, config, { context: (run) => ({ user: run.id }) }));
  expect(await finish(runs, HELLO, { id: 'ada' })).toMatchObject({ output: '["t",{"user":"ada"}]' });
});

it('counts each chunk of a stream mode once', async () => {
  const reports =
    (text: string, then = (): unknown => undefined): Node =>
    () => (getConfig().writer?.(text), then(), {});
  const inner = subgraph(
    chain(
      reports('looking'),
      reports('paying', () => interrupt('pay?')),
    ),
  );
  const { runs } = serve(chain(reports('hello'), inner), { streamMode: ['custom', 'updates'] });
  const output = validOutput(await eventsOf(runs, (await finish(runs)).id));
  expect(output.map(({ data }) => data)).toMatchObject([
    { mode: 'custom', data: 'hello' },
    { mode: 'updates', data: { node0: {} } },
    { mode: 'custom', data: 'looking' },
    { mode: 'custom', data: 'paying' },
    { mode: 'updates', data: { node1: {} } },
  ]);
});

it('voids the tokens of a failed model call', async () => {
  class Broken extends FakeListChatModel {
    override async *_streamResponseChunks(...args: Parameters<FakeListChatModel['_streamResponseChunks']>) {
      yield* super._streamResponseChunks(...args);
      throw new Error('scripted');
    }
  }
  const { runs } = serve(
    chain(async (state) => {
      await says('It ')(state);
      const fallback = new FakeListChatModel({ responses: ['It ships'] });
      return { messages: [await new Broken({ responses: ['It shi'] }).withFallbacks([fallback]).invoke('')] };
    }),
  );
  expect(textOf(await eventsOf(runs, (await finish(runs)).id))).toBe('It It ships');
});

it.each([undefined, false])(
  'voids the output that a retry policy repeats; checkpointer: %s',
  async (checkpointer) => {
    const inner = subgraph(chain(says('one '), says('two', failsOnce())), checkpointer);
    const { runs } = serve(
      new StateGraph(MessagesAnnotation).addNode('inner', inner, { retryPolicy }).addEdge(START, 'inner'),
    );
    const { id, attempts } = await finish(runs);
    expect([textOf(await eventsOf(runs, id)), attempts]).toEqual(['one two', 1]);
  },
);

it('keeps the sets and maps of a question, and warns of a model call before its interrupt', async () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  const value = new Map([['risks', new Set([1])]]);
  const { runs } = serve(
    chain(
      () => (interrupt(value), {}),
      says('unsafe', () => interrupt('b')),
    ),
  );
  expect((await finish(runs)).answers[0]?.data).toEqual({ risks: [1] });
  expect(warn.mock.calls).toEqual([
    [expect.stringContaining('node "node1" calls a model before an interrupt')],
  ]);
});

it('applies an answer with a warning if its interrupt returns with another value', async () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  const fail = failsOnce();
  const changing: Node = async () => {
    const { answers, attempt } = currentRun()!;
    if (answers.size > 0 && attempt === 1) await until(() => getConfig().signal?.throwIfAborted());
    return { messages: [new AIMessage(`paid ${interrupt<number, boolean>(attempt)}`)] };
  };
  const { runs } = serve(
    chain(() => (interrupt('sure?'), fail(), {}))
      .addNode({ changing })
      .addEdge(START, 'changing'),
  );
  expect(await finish(runs)).toMatchObject({ output: 'paid true', answers: { length: 2 } });
  expect(warn.mock.calls).toEqual([
    [expect.stringContaining('the value of an answered interrupt has changed')],
  ]);
});
