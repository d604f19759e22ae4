// One attempt of a run: it starts or resumes the graph, and returns a result or questions.
import { isDeepStrictEqual } from 'node:util';
import {
  AgentStateError,
  type RunContext,
  RunFailed,
  RunInterrupted,
  type WorkerRunContext,
} from '@agentstate/client';
import { WorkUnit } from '@agentstate/client/session-log';
import { mergeConfigs, type RunnableConfig } from '@langchain/core/runnables';
import { Command, GraphDrained, isGraphDrained } from '@langchain/langgraph';
import { asJson, isRecord, plain } from '../json.js';
import type { AgentStateSaver } from '../saver.js';
import { textsOf } from '../summaries.js';
import { closeTurn, messagesIn } from './closing.js';
import type { Graph } from './graph.js';
import { Output } from './output.js';
import { Position } from './position.js';
import { Steering } from './steering.js';
import { RUN, Steps } from './steps.js';
import { Tasks } from './tasks.js';
import { checkSaver, separateCaches, tenantConfig, withStore } from './tenants.js';
import { type Interrupt, isEdit, Thread, UnreadableState } from './thread.js';
import { Timeouts } from './timeouts.js';
import { ToolErrors } from './tool-errors.js';

type Config = RunnableConfig & { readonly context: unknown };

const FINAL_ERRORS = ['GraphRecursionError', 'InvalidUpdateError', 'EmptyInputError', 'GraphValueError'];
const LOST_THREAD =
  'the checkpoints of this run have expired or were deleted; starting over would repeat its finished steps';
const TAKEN_THREAD =
  'the graph was invoked on this thread outside the run; starting over would repeat its finished steps';
const SAFE_PATTERN =
  'LangGraph applies the answer even then; compute the value in an earlier node, or use currentRun().ask';

export class Attempt {
  private readonly root = new WorkUnit();
  private readonly steps: Steps;
  private readonly output: Output;
  private readonly thread: Thread;
  private readonly tasks: Tasks;
  private readonly timeouts: Timeouts;
  private readonly steering: Steering | undefined;
  private readonly input: unknown;
  private readonly questions = new Map<string, Promise<unknown>>();

  constructor(
    graph: Graph,
    saver: AgentStateSaver,
    private readonly run: RunContext,
    private readonly modes: readonly string[],
    steering: boolean | 'decline',
  ) {
    checkSaver(saver, run);
    const fenced = saver.injected(run).fencedBy(run.thread, run.lease);
    // The claim is later than all writes of earlier attempts and runs.
    fenced.readFrom(run.lease.token);
    this.tasks = new Tasks(run, this.root);
    this.steps = new Steps(run, this.tasks, modes.length > 0);
    this.output = new Output(run, this.steps);
    this.thread = new Thread(graph, this.steps.observe(fenced), run);
    separateCaches(run);
    this.timeouts = new Timeouts(this.thread.graph, this.tasks, this.steps);
    if (steering && run.canReceive)
      this.steering = new Steering(run as WorkerRunContext, this.thread, this.steps, steering === 'decline');
    // A message has the same effect whether it is taken or becomes a run.
    const isText = steering && typeof run.input === 'string';
    this.input = isText ? { messages: [{ role: 'user', content: run.input }] } : run.input;
  }

  advance(given: Config): Promise<unknown> {
    const config = withStore(given, this.thread.graph, this.run);
    // A stopped worker waits for this function, which `Steps` ends after the next stored step.
    return this.root.hold(
      this.run,
      () =>
        this.runTurns(config).catch(async (error: unknown) => {
          // A stopped child continues from its last step if its parent is retried.
          if (this.run.isStopped && !this.run.parent) await this.keepPartialResponse();
          throw error;
        }),
      () => this.askBesideWaits(),
    );
  }

  private async runTurns(config: Config): Promise<unknown> {
    const { steering } = this;
    const position = await this.position();
    await this.output.begin(await position?.unfinished());
    if (await position?.isAtBreakpoint()) return this.outputOf(position?.state.values);
    if (position) await steering?.resume(position);
    this.steps.begin(position?.firstStep());
    // For LangGraph, `null` continues the previous run.
    let values = await this.runTurn(position ? null : (this.input ?? {}), config, position);
    for (let input = await steering?.nextTurn(); input; input = await steering?.nextTurn()) {
      await this.output.begin();
      this.steps.begin(undefined);
      values = await this.runTurn(input, config);
    }
    return this.outputOf(values);
  }

  /** Calls the graph until it ends, or a message declines its interrupts. Returns its last values. */
  private async runTurn(first: unknown, config: Config, position?: Position): Promise<unknown> {
    const { thread } = this;
    let answers = position?.answers();
    const given = [answers];
    for (let input = first, fork = position?.fork; ; input = null, fork = undefined) {
      if (answers) input = new Command({ resume: answers });
      const { interrupts, values, isPaused } = await this.timeouts.around(config, (limited) =>
        this.stream(input, limited, fork),
      );
      if (interrupts.length === 0 && !isPaused) return values;
      const reached = await Position.at(thread, await thread.state());
      if (isPaused) {
        await this.steering?.deliver(reached);
        answers = undefined;
      } else {
        answers = await this.ask(interrupts, reached);
        if (!answers) return values;
        if (given.some((one) => isDeepStrictEqual(one, answers)))
          throw new RunFailed(
            'the graph repeats an answered interrupt; give the subgraph with it a checkpointer',
          );
        given.push(answers);
      }
      await this.output.begin(await reached.unfinished());
    }
  }

  /** Returns the position to continue from. For a new turn, it prepares the thread and returns `undefined`. */
  private async position(): Promise<Position | undefined> {
    const { run, thread } = this;
    const hasBegun = run.isReplaying || run.output.some(({ step }) => step);
    const state = await thread.state().catch(UnreadableState.ignore);
    await this.steering?.recover(state);
    if (state) {
      const position = await Position.own(thread, state, hasBegun);
      position?.checkNodes();
      if (position) return position;
      if (hasBegun && !state.metadata?.[RUN] && !isEdit(state.metadata))
        throw new RunFailed(state.metadata ? TAKEN_THREAD : LOST_THREAD);
    }
    await closeTurn(thread, state ?? (await thread.rollBack()), { nextInput: this.input });
    await this.steering?.catchUp();
    return undefined;
  }

  /** Runs the graph, and returns its interrupts and its output. */
  private async stream(
    input: unknown,
    given: RunnableConfig,
    fork: object | undefined,
  ): Promise<{ interrupts: Interrupt[]; values: unknown; isPaused: boolean }> {
    const { run, modes, steps, thread } = this;
    const configurable = { thread_id: run.thread, ...fork, ...tenantConfig(run) };
    const streaming = new AbortController();
    const abort = (): void => streaming.abort(run.signal.reason);
    if (run.signal.aborted) abort();
    run.signal.addEventListener('abort', abort);
    const config = {
      ...mergeConfigs(given, {
        configurable,
        callbacks: [this.tasks, this.output, new ToolErrors()],
        signal: streaming.signal,
      }),
      ...(modes.includes('custom') && { writer: this.output.writer }),
      streamMode: [...new Set(['values', ...modes])],
      subgraphs: modes.length > 0,
      outputKeys: thread.graph.outputChannels,
      durability: 'sync',
      control: steps.control,
    };
    const interrupts = new Map<string, Interrupt>();
    let values: unknown;
    let isPaused = false;
    try {
      for await (const found of await thread.agent.stream(input, config)) {
        const [path, mode, chunk] = (modes.length > 0 ? found : [[], ...found]) as [
          string[],
          string,
          unknown,
        ];
        if (modes.includes(mode)) this.output.emitChunk(path.length === 0, mode, chunk);
        if (path.length > 0 || mode !== 'values') continue;
        if (!isRecord(chunk) || !('__interrupt__' in chunk)) values = chunk;
        else for (const one of chunk['__interrupt__'] as Interrupt[]) interrupts.set(one.id, one);
      }
      if (this.output.hasDrainedTool && interrupts.size === 0) throw new GraphDrained();
    } catch (error) {
      isPaused = isGraphDrained(error) && steps.endPause();
      if (!isPaused) throw await this.endOf(error);
    }
    // After a step whose results were all cached, LangGraph turns a later abort into an unhandled rejection.
    run.signal.removeEventListener('abort', abort);
    return { interrupts: [...interrupts.values()], values, isPaused };
  }

  /** Returns the error that ends the attempt. */
  private async endOf(error: unknown): Promise<unknown> {
    if (this.run.signal.aborted) return error;
    if (isGraphDrained(error)) {
      this.steps.throwIfExhausted();
      return new RunInterrupted(`run ${JSON.stringify(this.run.id)} continues from its last step`);
    }
    // A schema has refused the input or the context, if the graph has not started.
    if (isFinal(error) || (!this.output.hasStarted && !(error instanceof AgentStateError)))
      return new RunFailed(String(error), { cause: error });
    // If a reducer or a schema refuses the stored writes, each attempt would fail on them.
    await this.thread.state();
    return error;
  }

  /**
   * Returns the answers by the ids of their interrupts, or `undefined` if a message has declined them. Otherwise it ends
   * the attempt with the open questions.
   */
  private async ask(
    interrupts: readonly Interrupt[],
    position: Position,
  ): Promise<Record<string, unknown> | undefined> {
    const { run } = this;
    const ids = position.questionIds();
    const warn = (problem: string): void =>
      // eslint-disable-next-line no-console -- A handler has no logger, and the worker warns in the same way.
      console.warn(
        `run ${JSON.stringify(run.id)} in ${JSON.stringify(run.namespace)}: ${problem}. ${SAFE_PATTERN}`,
      );
    for (const node of this.output.nodesWithModelCalls(position.interruptedTasks))
      warn(
        `node "${node}" calls a model before an interrupt, whose value can change when the node runs again`,
      );
    const unanswered = new Map<string, unknown>();
    for (const { id, value } of interrupts) {
      const [question, data] = [ids.get(id) ?? id, plain(value)];
      const answer = run.answerOf(question);
      if (!answer) unanswered.set(question, data);
      else if (!isDeepStrictEqual(asJson(answer.data), asJson(data ?? null)))
        warn('the value of an answered interrupt has changed');
    }
    const askAll = (): Promise<unknown> =>
      Promise.all([...unanswered].map(([id, data]) => this.question(id, data)));
    if (unanswered.size > 0 && this.steering?.declines) {
      if (await this.steering.askOrDecline([...unanswered.keys()], askAll)) return undefined;
    } else await askAll();
    return Object.fromEntries(interrupts.map(({ id }) => [id, run.answerOf(ids.get(id) ?? id)?.value]));
  }

  /** LangGraph reports interrupts at the end of their step, which a waiting node can delay for days. */
  private async askBesideWaits(): Promise<void> {
    const { run, thread } = this;
    if (!this.steps.hasInterrupts || !this.tasks.hasOpen) return;
    const position = await Position.at(thread, await thread.state());
    const ids = position.questionIds();
    for (const { id, value } of position.openInterrupts()) {
      const question = ids.get(id) ?? id;
      if (!run.answers.has(question)) this.question(question, plain(value)).catch(() => undefined);
    }
  }

  /** LangGraph runs an interrupted node again, and only a replay gives that node its earlier errors and sleeps. */
  private question(id: string, data: unknown): Promise<unknown> {
    const answer = this.questions.get(id) ?? this.run.ask(id, data, { suspend: true });
    this.questions.set(id, answer);
    return answer;
  }

  private outputOf(values: unknown): unknown {
    const keys = this.thread.graph.outputChannels;
    const output =
      typeof keys === 'string'
        ? values
        : Object.fromEntries(Object.entries(values ?? {}).filter(([key]) => keys.includes(key)));
    const last = messagesIn(output).slice(-1);
    return last.length > 0 ? textsOf(last).join('') : plain(output);
  }

  private async keepPartialResponse(): Promise<void> {
    const { run, thread } = this;
    this.steps.end();
    const state = await thread.state();
    if (state.tasks.length === 0 || !thread.isOwn(state.metadata)) return;
    const unfinished = await (await Position.at(thread, state)).unfinished();
    await closeTurn(thread, state, { said: run.output.filter(({ step }) => unfinished.has(step)) });
  }
}

/** Middleware wraps the errors of nodes, and those of parallel nodes come together. */
function isFinal(error: unknown, depth = 0): boolean {
  if (!(error instanceof Error) || depth > 8) return false;
  const causes = error instanceof AggregateError ? (error.errors as unknown[]) : [error.cause];
  return (
    error instanceof RunFailed ||
    FINAL_ERRORS.includes(error.name) ||
    causes.some((one) => isFinal(one, depth + 1))
  );
}
