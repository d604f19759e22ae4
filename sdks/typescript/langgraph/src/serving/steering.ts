// Adds the messages that arrive during a run to its conversation.
//
// While a checkpoint is stored, the run takes its messages. If there are any, the graph pauses before the next step. They are
// stored on that checkpoint like the update of a `Command`, and the graph resumes. If it ends without a response to a
// message, the run starts another turn.
import type { WorkerRunContext } from '@agentstate/client';
import type { RunnableConfig } from '@langchain/core/runnables';
import type { CheckpointTuple } from '@langchain/langgraph-checkpoint';
import { NO_TASK, RETURN } from '../private-names.js';
import type { AgentStateSaver } from '../saver.js';
import { hasNextNodes } from '../summaries.js';
import { addToJumps, Boundaries, hasOpenCalls } from './boundaries.js';
import { closeTurn, identityOf, messagesIn, updateWith } from './closing.js';
import type { Position } from './position.js';
import type { Steps } from './steps.js';
import { STEERING, TakenMessages } from './taken-messages.js';
import { isEdit, type Pregel, type State, type Thread } from './thread.js';

export class Steering {
  private readonly boundaries: Boundaries;
  private readonly messages: TakenMessages;
  private readonly store: AgentStateSaver['put'];
  private takes = 0;
  private hasRecovered = false;
  /** A stored checkpoint names this run as a taker. Until then, no later run would find its messages. */
  private isNamed = false;
  private lastUnanswered: unknown;

  /** Makes the checkpointer of the attempt report its checkpoints. */
  constructor(
    private readonly run: WorkerRunContext,
    private readonly thread: Thread,
    private readonly steps: Steps,
    readonly declines: boolean,
  ) {
    const { saver } = thread;
    this.boundaries = new Boundaries(thread.graph);
    this.messages = new TakenMessages(thread);
    this.store = saver.put.bind(saver);
    saver.put = (...args) => this.put(...args);
    const load = saver.getTuple.bind(saver);
    saver.getTuple = (config) => load(config).then(withMessagesInJumps);
  }

  /** Call it before any write. Without a readable state, the thread may lose steps that have added messages. */
  async recover(state: State | undefined): Promise<void> {
    if (!state || state.metadata?.[STEERING] || isEdit(state.metadata))
      this.isNamed = await this.messages.recover({ trustsRecord: state !== undefined });
    this.hasRecovered = true;
  }

  /** Adds the messages that a closed turn lacks, before the input of a run. */
  async catchUp(): Promise<void> {
    await this.addToClosedTurn();
    this.messages.forgetEarlierRuns();
  }

  /** Adds the messages of earlier attempts, and those that have arrived since. */
  async resume(position: Position): Promise<void> {
    for (const [ns, found] of position.latest) if (ns) this.messages.recoverSubgraph(found);
    // A node that has got an answer must get its earlier input again, or it may ask another question.
    await this.deliver(position, { takes: this.isNamed && this.run.answers.size === 0 });
  }

  /** Adds the pending messages to the innermost running graph, if its step has not begun. */
  async deliver(position: Position, { takes = false }: { readonly takes?: boolean } = {}): Promise<void> {
    const { thread } = this;
    const [newest] = position.latest;
    if (!newest || position.fork) return;
    const [ns, { pendingWrites = [] }] = newest;
    const parentsFirst = [...position.latest].sort(([a], [b]) => a.length - b.length);
    const graphs = new Map(
      parentsFirst.map(([name, { checkpoint }]) => [
        name,
        this.boundaries.reach(name, checkpoint.channel_values),
      ]),
    );
    const graph = graphs.get(ns);
    // A parent keeps the interrupt of its subgraph after the answer, so only the writes of this graph count.
    const { finishedTasks, interruptedTasks } = position;
    const hasBegun = pendingWrites.some(([task]) => finishedTasks.has(task) || interruptedTasks.has(task));
    if (!graph || hasBegun) return;
    const state = ns ? await thread.state(thread.configOf(ns)) : position.state;
    if (takes && !hasOpenCalls(messagesIn(state.values))) await this.take();
    await this.add(graph, ns, state);
  }

  /** Waits for the answers or a message. After a message, it closes the turn, and returns true. */
  async askOrDecline(ids: readonly string[], ask: () => Promise<unknown>): Promise<boolean> {
    const { messages, thread } = this;
    if (messages.pending.length === 0) {
      const outcome = await this.run.race([
        () => ask().then(() => undefined),
        // The name is the same in each attempt, so that the replay after a suspension gets the outcome.
        () => this.run.receive(`decline ${ids.toSorted()[0]}`),
      ]);
      if (!outcome) return false;
      messages.take(outcome);
    }
    messages.endSubgraphs({ haveFinished: false });
    this.steps.end();
    await closeTurn(thread, await thread.state(), { isDeclined: true });
    return true;
  }

  /** Returns the input of another turn, if the graph has ended without a response to a message. */
  async nextTurn(): Promise<object | undefined> {
    const { messages, thread } = this;
    if (messages.isEmpty) return undefined;
    let state = await thread.state();
    if (state.tasks.length > 0) return undefined;
    if (messages.pending.length > 0) {
      this.steps.end();
      await closeTurn(thread, state, { nextInput: { messages: [] } });
      await this.addToClosedTurn();
      state = await thread.state();
    }
    const history = messagesIn(state.values);
    const channel = thread.graph.channels['messages'];
    const last = history.at(-1);
    // A graph may not respond at all, so each message gets one such turn.
    if (identityOf(last) === this.lastUnanswered || !messages.includes(last, channel)) return undefined;
    this.lastUnanswered = identityOf(last);
    return { messages: updateWith(channel, history, []) };
  }

  private async put(
    ...[config, checkpoint, metadata, versions]: Parameters<AgentStateSaver['put']>
  ): Promise<RunnableConfig> {
    const { messages } = this;
    const ns = (config.configurable?.['checkpoint_ns'] ?? '') as string;
    const values = checkpoint.channel_values;
    const isStep = metadata.source === 'loop';
    const isBoundary = this.boundaries.reach(ns, values) && isStep && !hasOpenCalls(messagesIn(values));
    // Without a record at the end of a turn, the next run needs no request for messages.
    const isEnd = isStep && !ns && !hasNextNodes(values);
    const hasRecord = this.hasRecovered && !(isEnd && messages.isEmpty);
    const record = hasRecord ? messages.record({ withNested: isStep || ns !== '' }) : {};
    const takesInParallel = isBoundary && this.isNamed;
    const [stored] = await Promise.all([
      this.store(config, checkpoint, { ...metadata, ...record }, versions),
      takesInParallel ? this.take() : undefined,
    ]);
    if (!ns) this.isNamed = hasRecord;
    if (isStep && !ns) messages.endSubgraphs({ haveFinished: true });
    if (isBoundary && this.isNamed && !takesInParallel) await this.take();
    if (isBoundary && messages.pending.length > 0) this.steps.pause();
    return stored;
  }

  private async take(): Promise<void> {
    const { run } = this;
    if (!(await run.hasQueuedRuns()) || run.isEnding) return;
    // An attempt skips the steps behind its checkpoint, so it must not replay their takes.
    this.messages.take(
      await run.receive(`steering ${run.lease.token}.${this.takes++}`, { timeoutSeconds: 0 }),
    );
  }

  private async addToClosedTurn(): Promise<void> {
    const { thread } = this;
    if (this.messages.pending.length > 0 && (await this.add(thread.graph, '', await thread.state())))
      await thread.update(thread.config, '__end__');
  }

  /** Stores the pending messages with their receipt, unless they must wait for a later checkpoint. */
  private async add(graph: Pregel, ns: string, state: State): Promise<boolean> {
    const { messages, thread } = this;
    const ids = messages.pending;
    const history = messagesIn(state.values);
    if (ids.length === 0 || hasOpenCalls(history)) return false;
    const found = await thread.read(thread.configOf(ns));
    // A checkpointer ignores a second write of the same task.
    if (!found || found.pendingWrites?.some(([task]) => task === NO_TASK)) return false;
    const channel = graph.channels['messages'];
    const update = updateWith(channel, history, messages.lackingIn(history, channel));
    await thread.saver.putWrites(
      found.config,
      [
        ['messages', update],
        [RETURN, ids],
      ],
      NO_TASK,
    );
    messages.add(ids, { isNested: ns !== '' });
    return true;
  }
}

function withMessagesInJumps(found: CheckpointTuple | undefined): CheckpointTuple | undefined {
  const added = found?.pendingWrites?.find(([task, channel]) => task === NO_TASK && channel === 'messages');
  if (found && added) addToJumps(found.checkpoint.channel_values, added[2] as unknown[]);
  return found;
}
