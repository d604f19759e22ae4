// Serves the runs of AgentState with a graph.
import { type OutputEvent, type RunContext, RunFailed, type RunHandler } from '@agentstate/client';
import {
  AIMessage,
  type BaseMessageLike,
  coerceMessageLikeToMessage,
  ToolMessage,
} from '@langchain/core/messages';
import { ensureConfig, mergeConfigs, type RunnableConfig } from '@langchain/core/runnables';
import { isRecord } from './json.js';
import { AgentStateSaver } from './saver.js';
import { textsOf } from './summaries.js';
import { stepOf, Tokens } from './tokens.js';

/** The parts of a compiled graph that `runGraph` uses. */
export interface Graph {
  /** Must be an `AgentStateSaver`. */
  readonly checkpointer?: unknown;
  /** Returns a copy of the graph. */
  withConfig(config: RunnableConfig): unknown;
}

interface Interrupt {
  readonly id: string;
  readonly value: unknown;
}
interface State {
  readonly values: unknown;
  readonly next: readonly string[];
  readonly metadata?: Readonly<Record<string, unknown>>;
  readonly tasks: readonly {
    readonly id: string;
    readonly result?: unknown;
    readonly interrupts: readonly Interrupt[];
  }[];
}
interface Copy {
  checkpointer: AgentStateSaver;
  invoke(input: unknown, config: object): Promise<unknown>;
  getState(config: RunnableConfig): Promise<State>;
  updateState(config: RunnableConfig, values: unknown, asNode: string): Promise<unknown>;
}

/** The metadata of a checkpoint names the run that wrote it. */
const RUN = 'agentstate_run';
const END = '__end__';
const NO_RESULT = ['__error__', '__error_source_node__', '__interrupt__', '__resume__'];
const LOST_THREAD =
  'the checkpoints of this run have expired or were deleted; starting over would repeat its finished steps';
const UNFINISHED_CALL =
  'The run ended before this tool call had a result. It may or may not have had an effect.';

/**
 * Returns a handler for `runs.serve`. The run's input is that of the graph, which needs an `AgentStateSaver` on the
 * namespace of the runs. The handler emits the model's tokens, turns `interrupt` into questions, and returns the text of
 * the last message, or the state if that has no `messages`. `config` applies to every run.
 */
export function runGraph(graph: Graph, config: RunnableConfig = {}): RunHandler {
  const saver = graph.checkpointer;
  if (!(saver instanceof AgentStateSaver))
    throw new TypeError(
      'the graph has no AgentStateSaver; use builder.compile({ checkpointer: new AgentStateSaver(client) })',
    );
  return async (run) => new GraphRun(graph, saver, run).advance(config);
}

/** One attempt. */
class GraphRun {
  private readonly saver: AgentStateSaver;
  private readonly graph: Copy;
  private readonly thread: RunnableConfig;

  constructor(
    private readonly original: Graph,
    saver: AgentStateSaver,
    private readonly run: RunContext,
  ) {
    if (saver.namespace !== run.namespace)
      throw new Error(
        `the checkpointer uses the namespace "${saver.namespace}"; use "${run.namespace}", as the runs`,
      );
    this.saver = saver.fencedBy(run.thread, run.lease);
    // The claim is later than all writes of earlier attempts and runs.
    this.saver.readFrom(run.lease.token);
    this.graph = this.graphWith(this.saver);
    this.thread = { configurable: { thread_id: run.thread } };
  }

  async advance(config: RunnableConfig): Promise<unknown> {
    const { run } = this;
    const state = await this.state();
    if (!state.metadata && (run.isReplaying || run.output.some(({ step }) => step)))
      throw new RunFailed(LOST_THREAD);
    const repeated = new Set(await this.unfinishedOutput(state));
    await run.resume(
      run.output.filter((event) => !repeated.has(event)),
      () => stepOf(ensureConfig().metadata),
    );
    let values: unknown;
    try {
      values = await this.invoke(
        await (this.isOwn(state) ? this.resumption(state) : this.beginning(state)),
        config,
      );
    } catch (error) {
      if (run.isStopped) await this.keepUnfinishedAnswer();
      throw error;
    }
    const interrupts = isRecord(values)
      ? (values['__interrupt__'] as readonly Interrupt[] | undefined)
      : undefined;
    if (interrupts?.length) {
      const ids = await this.questionIds();
      await Promise.all(interrupts.map(({ id, value }) => run.ask(ids.get(id) ?? id, value)));
    }
    const last = messagesIn(values).slice(-1);
    return last.length > 0 ? textsOf(last).join('') : values;
  }

  /** An earlier run may have left tool calls without results, which the APIs of models refuse. */
  private async beginning(state: State): Promise<unknown> {
    const { values } = state.tasks.length > 0 ? await this.dropTasks() : state;
    // For LangGraph, `null` continues the previous run.
    const input = this.run.input ?? {};
    if (!isRecord(input) || !('messages' in input) || missingResults(values).length === 0) return input;
    const added = ([input['messages']].flat() as BaseMessageLike[]).map(coerceMessageLikeToMessage);
    return { ...input, messages: [...missingResults(values, added), ...added] };
  }

  private async resumption({ tasks }: State): Promise<unknown> {
    const { answers } = this.run;
    const ids = tasks.some(({ interrupts }) => interrupts.length > 0) ? [...(await this.questionIds())] : [];
    const resume = ids
      .filter(([, id]) => answers.has(id))
      .map(([interrupt, id]) => [interrupt, answers.get(id)] as const);
    if (resume.length === 0) return null;
    const { Command } = await import('@langchain/langgraph');
    return new Command({ resume: Object.fromEntries(resume) });
  }

  private invoke(input: unknown, given: RunnableConfig): Promise<unknown> {
    const { run, saver } = this;
    // LangGraph doesn't store the metadata of a config.
    const marking = Object.create(saver) as AgentStateSaver;
    marking.put = (config, checkpoint, metadata, versions) =>
      saver.put(config, checkpoint, Object.assign({ [RUN]: run.key }, metadata), versions);
    marking.getTuple = (config) => saver.getTuple(config).finally(() => saver.readFrom(undefined));
    const config = mergeConfigs(given, { ...this.thread, callbacks: [new Tokens(run)], signal: run.signal });
    return this.graphWith(marking).invoke(input, { ...config, durability: 'sync' });
  }

  /**
   * Names the stored interrupts, with the number of answers that their tasks have used. After an error, a task has both
   * its interrupt and the answer. Giving it again would answer the next question.
   */
  private async questionIds(): Promise<Map<string, string>> {
    const used = new Map<string, number>();
    for await (const { config, pendingWrites: writes = [] } of this.saver.list(this.thread)) {
      for (const [task, , value] of writes.filter(([, channel]) => channel === '__interrupt__')) {
        const answers = writes.find(([id, channel]) => id === task && channel === '__resume__')?.[2] ?? [];
        for (const { id } of [value].flat() as Interrupt[])
          used.set(id, (used.get(id) ?? 0) + [answers].flat().length);
      }
      // The checkpoints of running subgraphs are newer than that of the root graph.
      if (!config.configurable?.['checkpoint_ns']) break;
    }
    return new Map([...used].map(([id, count]) => [id, count > 0 ? `${id}.${count}` : id]));
  }

  /** Returns the output of the tasks that have no stored result. */
  private async unfinishedOutput({ tasks }: State): Promise<OutputEvent[]> {
    const { output } = this.run;
    const rootTasks = tasks.filter(({ result }) => result === undefined).map(({ id }) => id);
    const unfinished = new Set<unknown>();
    for (const step of new Set(output.map((event) => event.step)))
      if (step && (await this.isUnfinished(step, rootTasks))) unfinished.add(step);
    return output.filter(({ step }) => unfinished.has(step));
  }

  private async isUnfinished(step: string, rootTasks: readonly string[]): Promise<boolean> {
    const path = step.slice(step.indexOf(' ') + 1).split('|');
    // A subgraph with `checkpointer: true` has no task ids in its path.
    const rootTask = path[0]?.split(':')[1];
    if (rootTask !== undefined && !rootTasks.includes(rootTask)) return false;
    if (path.length === 1) return true;
    const latest = (checkpoint_ns: string): ReturnType<AgentStateSaver['getTuple']> =>
      this.saver.getTuple({ configurable: { thread_id: this.run.thread, checkpoint_ns } });
    const found = await latest(path.slice(0, -1).join('|'));
    if (found?.metadata && found.metadata.step >= parseInt(step)) return false;
    // A task of the functional API has no checkpoints of its own.
    const writes = (found ?? (await latest('')))?.pendingWrites ?? [];
    return !writes.some(([id, channel]) => step.endsWith(id) && !NO_RESULT.includes(channel));
  }

  private async keepUnfinishedAnswer(): Promise<void> {
    const state = await this.state();
    const [node] = state.next;
    if (!this.isOwn(state) || node === undefined) return;
    const said = (await this.unfinishedOutput(state)).map(({ data }) => data);
    const text = said.filter((data) => typeof data === 'string').join('');
    const { values } = await this.dropTasks();
    const messages = [...missingResults(values), ...(text ? [new AIMessage(text)] : [])];
    if (messages.length === 0 || messagesIn(values).length === 0) return;
    await this.graph.updateState(this.thread, { messages }, node);
    await this.dropTasks();
  }

  /** Keeps the results of those that have finished, and returns the state. */
  private async dropTasks(): Promise<State> {
    await this.graph.updateState(this.thread, null, END);
    return this.state();
  }

  private isOwn({ metadata }: State): boolean {
    return metadata?.[RUN] === this.run.key;
  }

  private state(): Promise<State> {
    return this.graph.getState(this.thread);
  }

  private graphWith(saver: AgentStateSaver): Copy {
    return Object.assign(this.original.withConfig({}) as Copy, { checkpointer: saver });
  }
}

function messagesIn(values: unknown): readonly unknown[] {
  return isRecord(values) && Array.isArray(values['messages']) ? values['messages'] : [];
}

/** Returns a result for each tool call of the last message of the model that lacks one. */
function missingResults(values: unknown, added: readonly unknown[] = []): ToolMessage[] {
  const answered = new Set<string>();
  for (const message of [
    ...messagesIn(values),
    ...added.filter((one) => ToolMessage.isInstance(one)),
  ].reverse()) {
    if (ToolMessage.isInstance(message)) {
      answered.add(message.tool_call_id);
      continue;
    }
    const ids = ((message as Partial<AIMessage> | null)?.tool_calls ?? []).map(({ id }) => id ?? '');
    return ids
      .filter((id) => !answered.has(id))
      .map((id) => new ToolMessage({ content: UNFINISHED_CALL, tool_call_id: id, status: 'error' }));
  }
  return [];
}
