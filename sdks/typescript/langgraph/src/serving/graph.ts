// The type of a served graph. It needs no types of the optional package @langchain/langgraph.
import type { RunnableConfig } from '@langchain/core/runnables';

/** The parts of a compiled graph that `runGraph` uses. */
export interface Graph {
  /** Must be an `AgentStateSaver`. */
  readonly checkpointer?: unknown;
  /** Returns a copy of the graph. */
  withConfig(config: RunnableConfig): unknown;
}
