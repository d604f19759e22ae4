// Follows the steps that a graph stores, and stops the graph between two of them when its attempt must end.
import { type RunContext, RunFailed } from '@agentstate/client';
import type { RunnableConfig } from '@langchain/core/runnables';
import { INTERRUPT, RunControl } from '@langchain/langgraph';
import type { CheckpointMetadata, CheckpointTuple } from '@langchain/langgraph-checkpoint';
import { RESUMING, RETURN } from '../private-names.js';
import type { AgentStateSaver } from '../saver.js';
import { hasNextNodes } from '../summaries.js';
import type { Tasks } from './tasks.js';

/** The metadata of a checkpoint has the key of the run that wrote it, and that run's id and first step. */
export const RUN = 'agentstate_run';
export const TURN = 'agentstate_turn';
export type Metadata = CheckpointMetadata<{
  agentstate_run?: string;
  agentstate_turn?: { readonly run: string; readonly first_step: number };
  agentstate_steering?: {
    readonly takers: Readonly<Record<string, string>>;
    readonly added: readonly string[];
  };
}>;

export class Steps {
  control: RunControl = new RunControl();
  /** The number of the root graph's current step. */
  number = -1;
  /** Whether a task has stored an interrupt in this attempt. */
  hasInterrupts = false;
  /** Called when the root graph begins a step. */
  onStep: (() => void) | undefined;
  private isRunning = false;
  private isPausing = false;
  private first: number | undefined;
  private exceededLimit: number | undefined;

  constructor(
    private readonly run: RunContext,
    private readonly tasks: Tasks,
    private readonly emitsChunks: boolean,
  ) {}

  /** LangGraph counts towards `recursionLimit` from each call. This class counts from `firstStep`. */
  begin(firstStep: number | undefined): void {
    [this.isRunning, this.first] = [true, firstStep];
  }

  /** Later checkpoints are no steps of the run. */
  end(): void {
    this.isRunning = false;
  }

  /** Stops the graph before its next step, without ending the attempt. */
  pause(): void {
    this.isPausing = true;
    this.control.requestDrain();
  }

  /** Returns whether the graph has stopped only because of `pause`. It can then be called again. */
  endPause(): boolean {
    if (!this.isPausing || this.run.isEnding || this.exceededLimit !== undefined) return false;
    this.isPausing = false;
    this.control = new RunControl();
    return true;
  }

  throwIfExhausted(): void {
    if (this.exceededLimit !== undefined)
      throw new RunFailed(
        `Recursion limit of ${this.exceededLimit} reached; end the graph earlier, or raise recursionLimit`,
      );
  }

  /** Returns a checkpointer that reports to this object. */
  observe(saver: AgentStateSaver): AgentStateSaver {
    const { run, tasks } = this;
    const observed = Object.create(saver) as AgentStateSaver;
    observed.getTuple = async (config) => {
      tasks.addStoredGraph(config);
      const found = await saver.getTuple(config);
      if (this.isRunning) saver.readFrom(undefined);
      if (this.isRunning && found) this.onLoad(config, found);
      return found;
    };
    observed.put = async (config, checkpoint, metadata, versions) => {
      if (!this.isRunning) return saver.put(config, checkpoint, metadata, versions);
      // A stored step is not repeated, so its chunks must be durable first.
      if (this.emitsChunks) await run.flush();
      const stored = await saver.put(config, checkpoint, this.marked(config, metadata), versions);
      if (metadata.source !== 'loop') return stored;
      run.progressed();
      if (!config.configurable?.['checkpoint_ns']) this.onStep?.();
      if (run.isEnding || this.exceededLimit !== undefined) this.control.requestDrain();
      return stored;
    };
    observed.putWrites = (config, writes, task, path) =>
      tasks.hold(async () => {
        if (this.emitsChunks) await run.flush();
        await saver.putWrites(config, writes, task, path);
        // All tasks of an entrypoint belong to one step.
        if (writes.some(([channel]) => channel === RETURN)) run.progressed();
        this.hasInterrupts ||= writes.some(([channel]) => channel === INTERRUPT);
      });
    return observed;
  }

  /** LangGraph doesn't store the metadata of a config. */
  private marked({ configurable, recursionLimit = Infinity }: RunnableConfig, metadata: Metadata): Metadata {
    const marked = { ...metadata, [RUN]: this.run.key };
    if (configurable?.['checkpoint_ns']) return marked;
    this.number = metadata.step + 1;
    this.first ??= metadata.step;
    if (this.number > this.first + recursionLimit + 1) this.exceededLimit = recursionLimit;
    return { ...marked, [TURN]: { run: this.run.id, first_step: this.first } };
  }

  private onLoad({ configurable = {} }: RunnableConfig, found: CheckpointTuple): void {
    const metadata = found.metadata as Metadata;
    if (!configurable['checkpoint_ns']) {
      this.number = metadata.step + 1;
      return;
    }
    // A resumed graph also resumes its subgraphs, even one with `checkpointer: true` that this step has not started. That
    // subgraph would ignore its input, and return the state of its previous call. No public option avoids this.
    const ancestors = Object.entries((configurable['checkpoint_map'] ?? {}) as Record<string, string>);
    const isOfThisStep = ancestors.every(([ns, id]) => metadata.parents[ns] === id);
    const isUnfinished = metadata[RUN] === this.run.key && hasNextNodes(found.checkpoint.channel_values);
    if (!isOfThisStep && !isUnfinished) delete configurable[RESUMING];
  }
}
