// The names that LangGraph uses but doesn't export. `serving/version-check.ts` looks for each in the installed version.

/** The channel that triggers a node has this prefix, followed by the node's name. */
export const EDGE_PREFIX = 'branch:to:';
/** The prefix of a channel that waits for several nodes. */
export const JOIN_PREFIX = 'join:';
/** The prefix of the tag that marks the callbacks of a task. */
export const TASK_TAG_PREFIX = 'graph:step:';
/** The channel with the result of a task of an entrypoint. */
export const RETURN = '__return__';
/** The channel that names a failed node for its error handler. */
export const ERROR_SOURCE = '__error_source_node__';
/** The key of a config with which a subgraph continues from its checkpoint. */
export const RESUMING = '__pregel_resuming';
/** As the node of `updateState`, this makes a checkpoint the latest, without its writes. */
export const COPY = '__copy__';
/** The task under which the writes of a `Command` are stored. */
export const NO_TASK = '00000000-0000-0000-0000-000000000000';
/** The method that starts a graph, however it is invoked. */
export const START_METHOD = '_streamIterator';

/** Whether the metadata belongs to a function of `task`, whose path contains that of its caller. */
export const isSubtask = (metadata: Readonly<Record<string, unknown>> | undefined): boolean =>
  Array.isArray((metadata?.['langgraph_path'] as unknown[] | undefined)?.[1]);

/** Makes LangGraph treat an error like `signal`, one of its own errors for control flow. Returns the function that undoes it. */
export function disguise(error: object, signal: Error): () => void {
  const own = Object.getOwnPropertyDescriptors(error);
  const fields = { name: signal.name, is_bubble_up: true, interrupts: [] };
  for (const [name, value] of Object.entries(fields))
    Reflect.defineProperty(error, name, { value, configurable: true });
  return () => {
    for (const name of Object.keys(fields)) {
      Reflect.deleteProperty(error, name);
      if (own[name]) Reflect.defineProperty(error, name, own[name]);
    }
  };
}
