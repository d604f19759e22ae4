// Goal: a served graph reaches the state and the result of a called one. Method: each shape gets two messages through
// `invoke` with LangGraph's own checkpointer, and through runs that are disturbed at every step. With `FULL_MATRIX=1`,
// each shape meets each disturbance.
import { randomUUID } from 'node:crypto';
import { currentRun, type Runs, validOutput } from '@agentstate/client';
import { AgentStateSaver, type Graph, runGraph } from '@agentstate/langgraph';
import type { BaseMessage } from '@langchain/core/messages';
import { Command, MemorySaver } from '@langchain/langgraph';
import { eventsOf, THREAD, until, work } from './serving.js';
import { described, SHAPES, World } from './shapes.js';
import { client } from './threads.js';

interface Output {
  readonly __interrupt__?: { readonly id: string; readonly value: unknown }[];
  readonly messages?: BaseMessage[];
}
interface Agent extends Graph {
  invoke(input: unknown, config: object): Promise<Output>;
  getState(config: object): Promise<{ values: unknown }>;
}
const INPUTS = [{ messages: ['kettle'] }, { messages: ['lamp'] }];

/** Without `FULL_MATRIX`, the shapes get these in turn. */
const DISTURBANCES = ['none', 'last', 'kill before', 'deploy', 'first', 'kill after', 'deploy', 'kill after'];
const matrix = (...disturbances: string[]) =>
  Object.keys(SHAPES).flatMap((shape, at) =>
    disturbances
      .filter((one) => process.env['FULL_MATRIX'] || one === DISTURBANCES[at % DISTURBANCES.length])
      .map((one) => [shape, one] as const),
  );

const answerTo = (question: unknown): unknown =>
  typeof question === 'string' ? `yes to ${question}` : { decisions: [{ type: 'approve' }] };
const sorted = (all: readonly unknown[]): string[] => all.map((one) => JSON.stringify(one)).sort();

/** Returns the questions, and the result in the form of a run's output. */
async function call(graph: Agent, input: unknown): Promise<unknown> {
  const questions: unknown[] = [];
  for (;;) {
    const { __interrupt__: interrupts = [], ...output } = await graph.invoke(input, THREAD);
    if (interrupts.length === 0) return [questions, output.messages?.at(-1)?.text ?? output];
    questions.push(...interrupts.map(({ value }) => value));
    input = new Command({
      resume: Object.fromEntries(interrupts.map(({ id, value }) => [id, answerTo(value)])),
    });
  }
}

async function send(runs: Runs, input: unknown, id: string): Promise<unknown> {
  const asked: unknown[] = [];
  await runs.send('t', input, { id });
  for (;;) {
    const { status, error, questions, output } = await runs.wait(id);
    expect(status, error ?? '').not.toBe('failed');
    if (status !== 'waiting') return [asked, output];
    asked.push(...questions.map(({ data }) => data));
    for (const question of questions) await runs.answer(id, question.id, answerTo(question.data));
  }
}

/** Ends the attempt at each step as a kill does: without a report, and with nothing stored afterwards. */
function dying(saver: AgentStateSaver, disturbance: string): AgentStateSaver {
  const [fencedBy, fatal] = [saver.fencedBy.bind(saver), new Set<string>()];
  saver.fencedBy = (thread, lease) => {
    const fenced = fencedBy(thread, lease);
    const put = fenced.put.bind(fenced);
    fenced.put = async (...args) => {
      const [{ configurable }, , { source, step }] = args;
      const name = `${String(configurable?.['checkpoint_ns'])} ${step}`;
      if (source !== 'loop' || !disturbance.includes('kill') || fatal.has(name)) return put(...args);
      fatal.add(name);
      if (disturbance === 'kill after') await put(...args);
      await currentRun()!.lease.release();
      throw new Error('killed');
    };
    return fenced;
  };
  return saver;
}

function prepare(shape: string, disturbance: string) {
  const [expected, actual, namespace] = [new World(), new World(), `agent://${randomUUID()}`];
  const called = SHAPES[shape]!(expected, new MemorySaver()) as Agent;
  const served = SHAPES[shape]!(
    actual,
    dying(new AgentStateSaver(client, { namespace }), disturbance),
  ) as Agent;
  return { expected, actual, called, served, ...work(namespace, runGraph(served), { maxAttempts: 100 }) };
}

it.each(matrix('none', 'kill after', 'kill before', 'deploy'))(
  'a served graph equals a called one: %s, %s',
  async (shape, disturbance) => {
    const { expected, actual, called, served, runs, deploy } = prepare(shape, disturbance);
    if (disturbance === 'deploy') actual.disturb = () => currentRun()!.isEnding || deploy();
    const tokens: unknown[] = [];
    for (const [id, input] of INPUTS.entries()) {
      expect(await send(runs, input, `${id}`)).toEqual(await call(called, input));
      const [state, oracle] = [await served.getState(THREAD), await called.getState(THREAD)];
      expect(described(state.values)).toEqual(described(oracle.values));
      tokens.push(...validOutput(await eventsOf(runs, `${id}`)).map(({ data }) => data));
      if (!disturbance.includes('kill')) expect(await runs.get(`${id}`)).toMatchObject({ attempts: 1 });
    }
    expect(sorted(tokens)).toEqual(sorted(expected.tokens));
    // A kill before a checkpoint can overtake the writes of its tasks, which then run again.
    const counted = (all: unknown[]) => (disturbance === 'kill before' ? new Set(sorted(all)) : sorted(all));
    expect(counted(actual.effects)).toEqual(counted(expected.effects));
    expect(counted(actual.requests)).toEqual(counted(expected.requests));
  },
);

it.each(matrix('first', 'last'))(
  'after a stop, the next message works as in a called graph: %s, %s',
  async (shape, disturbance) => {
    const { expected, actual, called, runs } = prepare(shape, disturbance);
    let visits = 0;
    expected.disturb = () => visits++;
    await call(called, INPUTS[0]);
    let remaining = disturbance === 'first' ? 1 : visits;
    actual.disturb = async () => {
      if (--remaining !== 0) return;
      const run = currentRun()!;
      await runs.stop(run.id);
      await until(() => run.isStopped);
      run.signal.throwIfAborted();
    };
    await send(runs, INPUTS[0], 'a');
    expect(await runs.get('a')).toMatchObject({ status: 'stopped' });
    for (const world of [expected, actual]) [world.effects, world.requests] = [[], []];
    expect(await send(runs, INPUTS[1], 'b')).toEqual(await call(called, INPUTS[1]));
    expect(sorted(actual.effects)).toEqual(sorted(expected.effects));
    expect(sorted(actual.requests.map(([name]) => name))).toEqual(
      sorted(expected.requests.map(([name]) => name)),
    );
    for (const [, messages] of actual.requests) {
      const asked = messages.filter(([type]) => type === 'human').map(([, text]) => text);
      expect([asked, asked.at(-1)]).toEqual([[...new Set(asked)], 'lamp']);
      for (const [at, [, , calls]] of messages.entries())
        expect(messages.slice(at + 1, at + 1 + calls.length).map(([type]) => type)).toEqual(
          calls.map(() => 'tool'),
        );
    }
  },
);
