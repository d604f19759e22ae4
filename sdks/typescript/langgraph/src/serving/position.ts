// A turn between two steps: its open tasks and interrupts.
import { RunFailed } from '@agentstate/client';
import {
  type CheckpointPendingWrite,
  type CheckpointTuple,
  ERROR,
  INTERRUPT,
  RESUME,
  TASKS,
} from '@langchain/langgraph-checkpoint';
import { EDGE_PREFIX, ERROR_SOURCE, JOIN_PREFIX } from '../private-names.js';
import { TURN } from './steps.js';
import { type Interrupt, isEdit, type Pregel, type State, type Thread } from './thread.js';

const NO_RESULT = [ERROR, ERROR_SOURCE, INTERRUPT, RESUME];

/** Returns the task id at the end of a step or a path. */
export const taskOf = (path: string): string => path.slice(path.lastIndexOf(':') + 1);

export class Position {
  /** Names the checkpoint of `state`, if it is not the thread's latest. */
  fork: object | undefined;
  readonly finishedTasks: ReadonlySet<string>;
  readonly interruptedTasks: ReadonlySet<string>;
  /** The graphs of `latest` that LangGraph can find. It finds none that a tool calls. */
  readonly subgraphs: Map<string, Pregel> = new Map();
  private readonly unedited: State;
  private readonly writes: readonly CheckpointPendingWrite[];

  private constructor(
    private readonly thread: Thread,
    readonly state: State,
    /** If `state` is an edit: the earlier edits, newest first, and then the state that the graph has left. */
    private readonly earlier: readonly State[],
    /** Newest first: the latest checkpoint of each subgraph that the current step has started, and of the root graph. */
    readonly latest: ReadonlyMap<string, CheckpointTuple>,
  ) {
    this.unedited = earlier.at(-1) ?? state;
    this.writes = [...latest.values()].flatMap(({ pendingWrites = [] }) => pendingWrites);
    const tasksWith = (matches: (channel: string) => boolean): string[] =>
      this.writes.filter(([, channel]) => matches(channel)).map(([task]) => task);
    this.finishedTasks = new Set(tasksWith((channel) => !NO_RESULT.includes(channel)));
    const interrupted = tasksWith((channel) => channel === INTERRUPT);
    this.interruptedTasks = new Set(interrupted.filter((task) => !this.finishedTasks.has(task)));
    const known = new Map(latest.size > 1 ? thread.graph.getSubgraphs(undefined, true) : []);
    for (const ns of [...latest.keys()].sort()) {
      const graph = known.get(ns.replace(/:[^|]*|\|\d+(?=\||$)/g, ''));
      if (graph) this.subgraphs.set(ns, graph);
    }
  }

  /** Returns `undefined` unless this run, or the one that it retries, has written the thread's last step. */
  static async own(thread: Thread, state: State, hasBegun: boolean): Promise<Position | undefined> {
    const states = [state];
    let last = state;
    while (isEdit(last.metadata) && !thread.isOwn(last.metadata) && last.parentConfig)
      states.push((last = await thread.state(last.parentConfig)));
    // With `keepLast`, an edit replaces the checkpoints of the run.
    if (thread.isOwn(last.metadata) || (hasBegun && !last.metadata && last !== state))
      return Position.at(thread, state, ...states.slice(1).filter(({ metadata }) => metadata));
    if (last.tasks.length === 0 || !(await thread.retries(last.metadata))) return undefined;
    if (state.tasks.length > 0) return Position.at(thread, state, ...states.slice(1));
    // A stop has dropped the tasks of the retried run.
    return Object.assign(await Position.at(thread, last), { fork: last.config.configurable });
  }

  static async at(thread: Thread, state: State, ...earlier: State[]): Promise<Position> {
    const latest = new Map<string, CheckpointTuple>();
    for (const ns of await thread.saver.namespacesOfStep(thread.run.thread)) {
      const found = await thread.read(thread.configOf(ns));
      if (found) latest.set(ns, found);
    }
    return new Position(thread, state, earlier, latest);
  }

  /** As for a caller of the graph, each answer starts a new count towards `recursionLimit`. */
  firstStep(): number {
    const { metadata } = this.state;
    const isContinued = this.thread.isOwn(metadata) && this.interruptedTasks.size === 0;
    return (isContinued ? metadata?.[TURN]?.first_step : undefined) ?? (metadata?.step ?? 0) + 1;
  }

  /** LangGraph skips a pending node that a deploy has removed or renamed, and reports success. */
  checkNodes(): void {
    for (const [ns, graph] of [['', this.thread.graph] as const, ...this.subgraphs]) {
      const { channel_values: values = {}, channel_versions: versions = {} } =
        this.latest.get(ns)?.checkpoint ?? {};
      const versionOf = (name: string): number => parseInt(String(versions[name] ?? 0));
      // A channel that the graph no longer has keeps its value, also in later turns.
      const names = Object.keys(values).filter((name) => versionOf(name) >= versionOf('__start__'));
      const sends = [values[TASKS] ?? []].flat(2) as { readonly node: string }[];
      const edges = names.filter((name) => name.startsWith(EDGE_PREFIX)).map(taskOf);
      const joins = names.filter(
        (name) => name.startsWith(JOIN_PREFIX) && [values[name]].flat(2).some(Boolean),
      );
      const gone =
        [...sends.map(({ node }) => node), ...edges].find((node) => !(node in graph.nodes)) ??
        joins.find((name) => !(name in graph.channels));
      if (gone)
        throw new RunFailed(`the run continues at "${gone}", which the graph no longer has; send it again`);
    }
  }

  /** A run ends at a breakpoint. If its worker has died there, resuming the graph would pass it. */
  async isAtBreakpoint(): Promise<boolean> {
    const { interruptBefore = [], interruptAfter = [] } = this.thread.graph;
    const { parentConfig } = this.unedited;
    const matches = (nodes: '*' | readonly string[], { tasks }: State): boolean =>
      tasks.some(({ name }) => name !== '__start__' && (nodes === '*' || nodes.includes(name)));
    if (matches(interruptBefore, this.unedited)) return true;
    if (interruptAfter.length === 0 || !parentConfig) return false;
    return matches(interruptAfter, await this.thread.state(parentConfig));
  }

  openInterrupts(): Interrupt[] {
    const open = this.writes.filter(
      ([task, channel]) => channel === INTERRUPT && this.interruptedTasks.has(task),
    );
    return open.flatMap(([, , value]) => value as Interrupt | Interrupt[]);
  }

  /**
   * Names the open interrupts, with the number of answers that their tasks have used. After an error, a task has both its
   * interrupt and the answer. Giving it again would answer the next question.
   */
  questionIds(): Map<string, string> {
    const used = new Map<string, number>();
    for (const [task, channel, value] of this.writes) {
      if (channel !== INTERRUPT || !this.interruptedTasks.has(task)) continue;
      const answers = this.writes.find(([id, name]) => id === task && name === RESUME)?.[2] ?? [];
      for (const { id } of [value].flat() as Interrupt[])
        used.set(id, (used.get(id) ?? 0) + [answers].flat().length);
    }
    return new Map([...used].map(([id, count]) => [id, count > 0 ? `${id}.${count}` : id]));
  }

  /**
   * Returns the answers only if no interrupt lacks one. Otherwise the graph first raises its open ones again. After a
   * crash, a parent can still have the previous interrupt of its subgraph, whose answer LangGraph would apply to the next.
   */
  answers(): Record<string, unknown> | undefined {
    const [ids, { answers }] = [[...this.questionIds()], this.thread.run];
    if (ids.length === 0 || ids.some(([, question]) => !answers.has(question))) return undefined;
    return Object.fromEntries(ids.map(([interrupt, question]) => [interrupt, answers.get(question)]));
  }

  /** Returns the steps of the run's output that run again, because they have no stored result. */
  async unfinished(): Promise<Set<unknown>> {
    const unfinished = new Set<unknown>();
    for (const step of new Set(this.thread.run.output.map((event) => event.step)))
      if (step && (await this.isUnfinished(step))) unfinished.add(step);
    return unfinished;
  }

  private async isUnfinished(step: string): Promise<boolean> {
    const { thread, unedited, finishedTasks } = this;
    const path = step.slice(step.indexOf(' ') + 1).split('|');
    if (!path[0]) return parseInt(step) > (unedited.metadata?.step ?? 0);
    // A subgraph with `checkpointer: true` has no task ids in its path.
    const rootTask = path[0].split(':')[1];
    const tasks = [this.state, ...this.earlier].flatMap((state) => state.tasks);
    const isOpen = tasks.some(
      ({ id, result }) => id === rootTask && result === undefined && !finishedTasks.has(id),
    );
    if (rootTask && !isOpen) return false;
    if (path.length === 1) return true;
    const parent = path.slice(0, -1).join('|');
    const metadata = (rootTask ? this.latest.get(parent) : await thread.read(thread.configOf(parent)))
      ?.metadata;
    if (metadata && metadata.step - Number(metadata.source === 'update') >= parseInt(step)) return false;
    return !finishedTasks.has(taskOf(step));
  }
}
