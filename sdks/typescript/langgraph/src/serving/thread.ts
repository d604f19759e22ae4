// Reads the checkpoints of a run's thread, and finds out whose they are.
import { isDeepStrictEqual } from 'node:util';
import { AgentStateError, NotFoundError, type Run, type RunContext, RunFailed } from '@agentstate/client';
import type { RunnableConfig } from '@langchain/core/runnables';
import type { BaseChannel } from '@langchain/langgraph';
import type { BaseCache, CheckpointTuple } from '@langchain/langgraph-checkpoint';
import { COPY } from '../private-names.js';
import type { AgentStateSaver } from '../saver.js';
import type { Graph } from './graph.js';
import { type Metadata, RUN, TURN } from './steps.js';

export interface Interrupt {
  readonly id: string;
  readonly value: unknown;
}
export interface State {
  readonly values: unknown;
  readonly config: RunnableConfig;
  readonly parentConfig?: RunnableConfig;
  readonly metadata?: Metadata;
  readonly tasks: readonly { readonly id: string; readonly name: string; readonly result?: unknown }[];
}
export interface Pregel {
  readonly nodes: object;
  readonly store?: unknown;
  readonly cache?: BaseCache | undefined;
  readonly channels: Readonly<Record<string, BaseChannel>>;
  readonly outputChannels: string | readonly string[];
  readonly interruptBefore?: '*' | readonly string[];
  readonly interruptAfter?: '*' | readonly string[];
  getSubgraphs(namespace: undefined, recurse: true): Iterable<[string, Pregel]>;
  getState(config: RunnableConfig): Promise<State>;
  updateState(config: RunnableConfig, values: null, asNode: string): Promise<unknown>;
}
/** A graph, or an agent of `createAgent`, which wraps one. */
interface Agent {
  readonly graph?: Pregel;
  stream(input: unknown, config: object): Promise<AsyncIterable<unknown[]>>;
}

/** A reducer or a schema of the graph refuses the stored state. */
export class UnreadableState extends RunFailed {
  static ignore(this: void, error: unknown): undefined {
    if (!(error instanceof UnreadableState)) throw error;
  }
}

export const isEdit = (metadata: Pick<Metadata, 'source'> | undefined): boolean =>
  metadata?.source === 'update' || metadata?.source === 'fork';

export class Thread {
  readonly agent: Agent;
  readonly graph: Pregel;
  readonly config: RunnableConfig;

  constructor(
    original: Graph,
    readonly saver: AgentStateSaver,
    readonly run: RunContext,
  ) {
    this.agent = Object.assign(original.withConfig({}) as Agent, { checkpointer: saver });
    this.graph = this.agent.graph ?? (this.agent as Agent & Pregel);
    this.config = this.configOf('');
  }

  configOf(checkpoint_ns: string): RunnableConfig {
    return { configurable: { thread_id: this.run.thread, checkpoint_ns } };
  }

  /** Without a checkpoint in `config`, the values include the writes of the current step's finished tasks. */
  state(config: RunnableConfig = this.config): Promise<State> {
    return this.graph.getState(config).catch((error: unknown) => {
      throw error instanceof AgentStateError ? error : new UnreadableState(String(error), { cause: error });
    });
  }

  /** `__end__` drops the unfinished tasks. */
  async update(config: RunnableConfig, asNode: '__end__' | typeof COPY): Promise<State> {
    await this.graph.updateState(config, null, asNode);
    return this.state();
  }

  /** Returns to the last state that the graph accepts, unless this run has written the refused one. */
  async rollBack(): Promise<State> {
    let found = await this.read(this.config);
    if (this.isOwn(found?.metadata)) found = undefined;
    for (; found; found = await this.read(found.parentConfig))
      if (await this.state(found.config).catch(UnreadableState.ignore))
        return this.update(found.config, COPY);
    return this.state();
  }

  async read(config: RunnableConfig | undefined): Promise<CheckpointTuple | undefined> {
    return config && this.saver.getTuple(config);
  }

  isOwn(metadata: Metadata | undefined): boolean {
    return metadata?.[RUN] === this.run.key;
  }

  /** Whether this run repeats the one that wrote a checkpoint, with the same input. */
  async retries(metadata: Metadata | undefined): Promise<boolean> {
    const writer = metadata?.[TURN]?.run;
    const seen = new Set<string>();
    for (let id: string | null = this.run.id; writer && id && !seen.has(id);) {
      const run: Run | void = await this.saver
        .runs()
        .get(id)
        .catch((error: unknown) => {
          if (!(error instanceof NotFoundError)) throw error;
        });
      if (!run || !isDeepStrictEqual(run.input, this.run.input)) break;
      if (seen.size > 0 && id === writer) return true;
      seen.add(id);
      id = run.continues ?? run.retryOf;
    }
    return false;
  }
}
