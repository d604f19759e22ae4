// Goal: a message reaches the model before its next call, and the conversation exactly once.
// Method: tools and nodes send messages to their own thread, and a scripted model records its prompts.
import { currentRun, RunFailed, type Runs, type ServeOptions } from '@agentstate/client';
import { AgentStateSaver, runGraph } from '@agentstate/langgraph';
import { BaseChatModel } from '@langchain/core/language_models/chat_models';
import { AIMessage, type BaseMessage, RemoveMessage } from '@langchain/core/messages';
import type { ChatResult } from '@langchain/core/outputs';
import { tool } from '@langchain/core/tools';
import { Annotation, interrupt, MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';
import { ToolNode, toolsCondition } from '@langchain/langgraph/prebuilt';
import { createDeepAgent } from 'deepagents';
import { type AgentMiddleware, createAgent, createMiddleware, humanInTheLoopMiddleware } from 'langchain';
import { z } from 'zod';
import { type Builder, chain, finish, HELLO, type Node, nested, THREAD, until, work } from './serving.js';
import { client, emptySaver } from './threads.js';

const DECLINED = 'The user declined this tool call, and sent a new message instead.';
const SHAPES = ['loop', 'createAgent', 'deep agent', 'subgraph'];
const APPROVALS = ['middleware', 'loop', 'subgraph'];
const BYE = { messages: ['bye'] };

type Graph = Parameters<typeof runGraph>[0];
interface Message {
  readonly content: unknown;
}

const texts = (messages: readonly Message[]): string[] =>
  messages.map(({ content }) => content as string).filter((text) => text.length > 0);

/** Calls the tool `work` until the conversation has two results. It refuses a history that an API would refuse. */
class Model extends BaseChatModel {
  readonly prompts: string[][] = [];
  before = (): unknown => undefined;

  _llmType(): string {
    return 'scripted';
  }

  override bindTools(): this {
    return this;
  }

  async _generate(prompt: BaseMessage[]): Promise<ChatResult> {
    const messages = prompt.filter(({ type }) => type !== 'system');
    const calls = messages.slice(0, -1).map((one) => Boolean((one as AIMessage).tool_calls?.length));
    expect(calls).toEqual(messages.slice(1).map(({ type }) => type === 'tool'));
    this.prompts.push(texts(messages));
    await this.before();
    const number = messages.filter(({ type }) => type === 'tool').length + 1;
    const call = { name: 'work', args: { number }, id: `call${number}` };
    const message = new AIMessage(number <= 2 ? { content: '', tool_calls: [call] } : 'done');
    return { generations: [{ text: message.text, message }] };
  }
}

class Chat {
  readonly model = new Model({});
  readonly saver = emptySaver().saver;
  readonly runs = client.runs(this.saver.namespace);
  readonly sent = new Set<string>();
  /** Functions by the number of the tool call. */
  during: Record<number, () => unknown> = {};
  private readonly tool = tool(
    async ({ number }) => {
      await this.during[number]?.();
      return `result ${number}`;
    },
    { name: 'work', schema: z.object({ number: z.number() }) },
  );

  /** A repeated tool call sends nothing new. */
  async say(...contents: string[]): Promise<object> {
    for (const text of contents) {
      await this.runs.send('t', { messages: [text] }, { id: text, ifBusy: 'join' });
      this.sent.add(text);
    }
    return {};
  }

  agent(...middleware: AgentMiddleware[]): Graph {
    return createAgent({ model: this.model, tools: [this.tool], middleware, checkpointer: this.saver });
  }

  graph(shape: string): Graph {
    const { model, saver: checkpointer } = this;
    if (shape === 'createAgent') return this.agent();
    if (shape === 'deep agent') return createDeepAgent({ model, tools: [this.tool], checkpointer });
    const loop = new StateGraph(MessagesAnnotation)
      .addNode('model', async ({ messages }) => ({ messages: [await model.invoke(messages)] }))
      .addNode('tools', new ToolNode([this.tool]))
      .addEdge(START, 'model')
      .addConditionalEdges('model', toolsCondition)
      .addEdge('tools', 'model') as unknown as Builder;
    return (shape === 'subgraph' ? nested(loop) : loop).compile({ checkpointer });
  }

  withApproval(shape: string): Graph {
    if (shape === 'middleware') return this.agent(humanInTheLoopMiddleware({ interruptOn: { work: true } }));
    const ask = (): unknown => interrupt('May I?');
    this.during = { 1: ask, 2: ask };
    return this.graph(shape);
  }

  serve(graph: Graph, steering: true | 'decline' = true, options: ServeOptions = {}) {
    const history = async (): Promise<string[]> => {
      const state = await (graph as ReturnType<Builder['compile']>).getState(THREAD);
      return texts((state.values as { messages: Message[] }).messages);
    };
    return { ...work(this.saver.namespace, runGraph(graph, {}, { steering }), options), history };
  }

  serveChain(...nodes: Node[]) {
    return this.serve(chain(...nodes).compile({ checkpointer: this.saver }));
  }
}

async function decide(runs: Runs, id: string, type: string): Promise<void> {
  const { questions } = await runs.wait(id);
  expect(questions).toHaveLength(1);
  await runs.answer(id, questions[0]!.id, { decisions: [{ type }] });
}

let chat: Chat;
beforeEach(() => {
  chat = new Chat();
});
afterEach(() => {
  vi.restoreAllMocks();
});

test.each(SHAPES)('%s: messages follow the result of the running tool', async (shape) => {
  chat.during = { 1: () => chat.say('a', 'b'), 2: () => chat.say('c') };
  const { runs, history } = chat.serve(chat.graph(shape));
  const run = await finish(runs);
  const expected = ['hello', 'result 1', 'a', 'b', 'result 2', 'c'];
  expect(run).toMatchObject({ output: 'done', attempts: 1 });
  expect(chat.model.prompts).toEqual([['hello'], expected.slice(0, 4), expected]);
  expect((await runs.list({ takenBy: run.id })).map(({ id }) => id)).toEqual(['a', 'b', 'c']);
  await finish(runs, BYE);
  expect(await history()).toEqual([...expected, 'done', 'bye', 'done']);
});

test('queued messages reach the first call, and other runs stay queued', async () => {
  await chat.say('a', 'b');
  await chat.runs.send('t', { messages: ['no message'] });
  await chat.runs.send('t', 'text', { ifBusy: 'join' });
  const result = { role: 'tool', tool_call_id: 'x', content: 'y' };
  await chat.runs.send('t', { messages: [result] }, { ifBusy: 'join' });
  const last = await chat.runs.send('t', 'other topic', { ifBusy: 'join', topic: 'other' });
  const { runs, history } = chat.serve(chat.graph('loop'));
  expect((await runs.wait(last.id)).takenBy).toBeNull();
  expect(chat.model.prompts[0]).toEqual(['a', 'b', 'text', expect.stringContaining('"tool_call_id":"x"')]);
  expect((await history()).slice(-4)).toEqual(['no message', 'done', 'other topic', 'done']);
});

test('hooks see each message, and the last call leaves it to the next run', async () => {
  const before: unknown[] = [];
  const after = new Set<unknown>();
  const hooks = createMiddleware({
    name: 'guard',
    beforeModel: ({ messages }) => void before.push(messages.at(-1)?.content),
    afterModel: ({ messages }) => void after.add(messages.at(-1)?.type),
  });
  chat.during = { 1: () => chat.say('a') };
  chat.model.before = () => chat.model.prompts.length === 3 && chat.say('late');
  const { runs, history } = chat.serve(chat.agent(hooks));
  await finish(runs);
  expect((await runs.wait('late')).takenBy).toBeNull();
  expect(await history()).toEqual(['hello', 'result 1', 'a', 'result 2', 'done', 'late', 'done']);
  expect([before, [...after]]).toEqual([['hello', 'a', 'result 2', 'late'], ['ai']]);
});

const STATES = {
  messages: MessagesAnnotation,
  appended: Annotation.Root({
    messages: Annotation<Message[]>({ reducer: (a, b) => [...a, ...b], default: () => [] }),
  }),
  replaced: Annotation.Root({ messages: Annotation<Message[]>() }),
};

test.each(Object.entries(STATES))(
  '%s: a graph that ends without a response gets another turn',
  async (kind, state) => {
    const graph = new StateGraph(state as typeof STATES.replaced)
      .addNode('respond', async ({ messages }) => {
        await chat.say('a');
        const reply = { role: 'assistant', content: `to ${texts(messages).at(-1)}` };
        return { messages: [...(kind === 'replaced' ? messages : []), reply] };
      })
      .addNode('log', () => ({}))
      .addEdge(START, 'respond')
      .addEdge('respond', 'log')
      .compile({ checkpointer: chat.saver });
    const { runs, history } = chat.serve(graph);
    expect((await finish(runs)).output).toBe('to a');
    expect(await history()).toEqual(['hello', 'to hello', 'a', 'to a']);
  },
);

test('a node can refuse messages', async () => {
  const seen: unknown[] = [];
  const save: Node = ({ messages }) => (seen.push(messages.at(-1)?.content), {});
  const graph = chain(() => chat.say('a').then(() => ({ messages: [new AIMessage('reply')] })))
    .addNode('save', save, { metadata: { steering: false } })
    .addEdge('node0', 'save')
    .compile({ checkpointer: chat.saver });
  const { runs } = chat.serve(graph);
  await finish(runs);
  expect([(await runs.wait('a')).takenBy, seen]).toEqual([null, ['reply', 'reply']]);
});

// Like a kill, the error comes before or after the commit. If it fails the run, the next run completes the thread.
test.each([
  ['loop', 'attempt'],
  ['subgraph', 'run'],
])('%s: each message arrives once, whichever write fails the %s', async (shape, failing) => {
  let countdown = 0;
  const count = (): void => {
    if (--countdown === 0) throw failing === 'run' ? new RunFailed('scripted') : new Error('scripted');
  };
  const saver = AgentStateSaver.prototype as unknown as Record<
    'put' | 'putWrites',
    (...args: unknown[]) => Promise<unknown>
  >;
  for (const name of ['put', 'putWrites'] as const) {
    const write = saver[name];
    vi.spyOn(saver, name).mockImplementation(async function (this: unknown, ...args) {
      count();
      const stored = await write.apply(this, args);
      count();
      return stored;
    });
  }
  // An odd stride tries errors both before and after a commit.
  const stride = process.env['FULL_MATRIX'] ? 1 : 9;
  for (let point = stride, hasFailed = true; hasFailed; point += stride) {
    countdown = point;
    chat = new Chat();
    chat.during = { 1: () => chat.say('a', 'b'), 2: () => chat.say('c') };
    const { runs, history, end } = chat.serve(chat.graph(shape));
    const run = await finish(runs);
    hasFailed = countdown <= 0;
    countdown = 0;
    if (failing === 'attempt') expect(run.error, `point ${point}`).toBeNull();
    expect((await finish(runs, BYE)).error).toBeNull();
    const messages = (await history()).filter((text) => text.length === 1);
    expect(messages, `point ${point}`).toEqual([...chat.sent]);
    void end();
  }
});

test.each(SHAPES)('%s: the next run adds the messages of a stopped taker', async (shape) => {
  const saver = AgentStateSaver.prototype as { putWrites: AgentStateSaver['putWrites'] };
  const { putWrites } = saver;
  let last: ReturnType<typeof finish> | undefined;
  vi.spyOn(saver, 'putWrites').mockImplementation(async function (this: unknown, ...args) {
    if (last || String(args[1].at(-1)?.[1]) !== 'b') return putWrites.apply(this, args);
    last = finish(chat.runs, { messages: ['stop'] }, { ifBusy: 'interrupt' });
    const { signal } = currentRun()!;
    await until(() => signal.aborted);
    signal.throwIfAborted();
  });
  chat.during = { 1: () => chat.say('a'), 2: () => chat.say('b') };
  const { runs, history } = chat.serve(chat.graph(shape));
  const first = await finish(runs);
  await last;
  expect([first.status, (await runs.get('b')).takenBy]).toEqual(['stopped', first.id]);
  expect(await history()).toEqual(['hello', 'result 1', 'a', 'result 2', 'b', 'stop', 'done']);
});

test('a message that the graph has removed does not return', async () => {
  const { runs, history } = chat.serveChain(
    () => chat.say('a'),
    ({ messages }) => ({
      messages: messages.filter(({ text }) => text === 'a').map(({ id = '' }) => new RemoveMessage({ id })),
    }),
    ({ messages }) => (messages.at(-1)?.text === 'bye' ? {} : Promise.reject(new RunFailed('scripted'))),
  );
  const run = await finish(runs);
  expect([run.status, (await runs.get('a')).takenBy]).toEqual(['failed', run.id]);
  await finish(runs, BYE);
  expect(await history()).toEqual(['hello', 'bye']);
});

test('a repeated call gets the messages that have arrived since the failure', async () => {
  chat.model.before = async () => {
    if (chat.model.prompts.length > 1) return;
    await chat.say('a');
    throw new Error('scripted');
  };
  await finish(chat.serve(chat.graph('loop')).runs);
  expect(chat.model.prompts.slice(0, 2)).toEqual([['hello'], ['hello', 'a']]);
});

test('takes do not count as progress', async () => {
  const graph = chain(() => Promise.reject(new Error('scripted'))).compile({ checkpointer: chat.saver });
  const { runs } = chat.serve(graph, true, { maxAttempts: 3 });
  expect(await finish(runs)).toMatchObject({ status: 'failed', attempts: 3 });
});

test.each(APPROVALS)('%s: a message waits for an open approval', async (shape) => {
  const { runs } = chat.serve(chat.withApproval(shape));
  const { id } = await runs.wait((await runs.send('t', HELLO)).id);
  await chat.say('a');
  expect((await runs.get('a')).status).toBe('queued');
  await decide(runs, id, 'approve');
  await decide(runs, id, 'approve');
  expect((await runs.wait(id)).output).toBe('done');
  expect(chat.model.prompts.slice(1)).toEqual([
    ['hello', 'result 1', 'a'],
    ['hello', 'result 1', 'a', 'result 2'],
  ]);
});

test('a message follows a rejection', async () => {
  const { runs, history } = chat.serve(chat.withApproval('middleware'));
  const { id } = await runs.wait((await runs.send('t', HELLO)).id);
  await chat.say('a');
  await decide(runs, id, 'reject');
  await runs.wait(id);
  expect([chat.model.prompts[1]?.slice(2), (await history()).slice(2)]).toEqual([['a'], ['a']]);
});

test.each(APPROVALS)('%s: a message declines an open approval', async (shape) => {
  const { runs, history } = chat.serve(chat.withApproval(shape), 'decline');
  const { id } = await runs.wait((await runs.send('t', HELLO)).id);
  await chat.say('a');
  await until(() => chat.model.prompts.length === 2);
  await decide(runs, id, 'approve');
  expect([(await runs.wait(id)).output, (await runs.get('a')).takenBy]).toEqual(['done', id]);
  expect(await history()).toEqual(['hello', DECLINED, 'a', 'result 2', 'done']);
});

test('the option is checked', () => {
  const counter = new StateGraph(Annotation.Root({ count: Annotation<number>() }))
    .addNode('node', () => ({}))
    .addEdge(START, 'node')
    .compile({ checkpointer: chat.saver });
  expect(() => runGraph(counter, {}, { steering: 'yes' as 'decline' })).toThrow(
    "use true, false or 'decline'",
  );
  expect(() => runGraph(counter, { steering: true })).toThrow('has the key "messages"');
});
