// Serves the runs of AgentState with a graph.
import type { RunContext, RunHandler } from '@agentstate/client';
import type { RunnableConfig } from '@langchain/core/runnables';
import { AgentStateSaver } from '../saver.js';
import type { Graph } from './graph.js';

type PerRun<Value> = Value | ((run: RunContext) => Value | Promise<Value>);

/** Options of {@link runGraph}. As in LangGraph, the config can have them, too. */
export interface RunGraphOptions {
  /** The runtime context of the graph: a value, or a function of the run that each attempt calls. */
  readonly context?: PerRun<Readonly<Record<string, unknown>>>;
  /** Modes of LangGraph's stream, such as `custom`. Each chunk becomes the output `{ mode, data }`. */
  readonly streamMode?: string | readonly string[];
  /**
   * Makes the run take the messages that were sent with `ifBusy: 'join'`, and add them to `messages` before the model's
   * next call. During an `interrupt` they wait; with `'decline'`, they end that turn instead.
   */
  readonly steering?: boolean | 'decline';
}

/**
 * Returns a handler for `runs.serve`. The run's input is that of the graph, which needs an `AgentStateSaver` on the
 * namespace of the runs. The handler emits the model's tokens, turns `interrupt` into questions, and returns the text of
 * the last message, or the graph's output if that has no `messages`. `config` is a value, or a function of the run that
 * each attempt calls.
 *
 * In a pool, give the saver and the store the pattern as their `namespace`. One graph then serves all tenants.
 */
export function runGraph(
  graph: Graph,
  config: PerRun<RunnableConfig & RunGraphOptions> = {},
  options: RunGraphOptions = {},
): RunHandler {
  const saver = graph.checkpointer;
  if (!(saver instanceof AgentStateSaver))
    throw new TypeError(
      'the graph has no AgentStateSaver; use builder.compile({ checkpointer: new AgentStateSaver(client) })',
    );
  checkSteering(graph, { ...(typeof config === 'function' ? {} : config), ...options }.steering);
  // The saver and the store work without the package @langchain/langgraph.
  const loaded = import('./version-check.js')
    .then(({ checked }) => checked)
    .then(() => import('./attempt.js'));
  return async (run) => {
    const given = { ...(typeof config === 'function' ? await config(run) : config), ...options };
    checkSteering(graph, given.steering);
    const context = typeof given.context === 'function' ? await given.context(run) : given.context;
    const { Attempt } = await loaded;
    return new Attempt(graph, saver, run, [given.streamMode ?? []].flat(), given.steering ?? false).advance({
      ...given,
      context,
    });
  };
}

function checkSteering(graph: Graph, steering: unknown = false): void {
  if (typeof steering !== 'boolean' && steering !== 'decline')
    throw new TypeError(`steering is ${JSON.stringify(steering)}; use true, false or 'decline'`);
  // An agent of `createAgent` wraps its graph, and always has messages.
  const { channels } = graph as { readonly channels?: object };
  if (steering && channels && !('messages' in channels))
    throw new TypeError(
      'steering needs a graph whose state has the key "messages"; add it, or use run.receive',
    );
}
