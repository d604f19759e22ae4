// LangGraph's timers can't pause during a wait. So an attempt's copy of the graph has timers that count only work.
import { mergeConfigs, type Runnable, type RunnableConfig } from '@langchain/core/runnables';
import type { StructuredTool } from '@langchain/core/tools';
import { type LangGraphRunnableConfig, NodeTimeoutError, type TimeoutPolicy } from '@langchain/langgraph';
import type { Steps } from './steps.js';
import type { Tasks } from './tasks.js';

interface Graph {
  nodes: object;
  stepTimeout?: number;
}
interface Node {
  readonly bound: Runnable;
  readonly timeout?: TimeoutPolicy;
}
/** The packages @langchain/langgraph and langchain each have a class of this name. */
interface ToolNode extends Runnable {
  readonly tools: readonly StructuredTool[];
  readonly constructor: new (tools: readonly StructuredTool[], options: object) => Runnable;
}

const HEARTBEATS_PER_TIMEOUT = 4;

export class Timeouts {
  private readonly stepMs: number | undefined;

  /** Changes `graph`, but none of the nodes and tools that it shares with its original. */
  constructor(
    graph: Graph,
    private readonly tasks: Tasks,
    private readonly steps: Steps,
  ) {
    this.stepMs = graph.stepTimeout;
    graph.stepTimeout = undefined;
    graph.nodes = this.nodesOf(graph);
  }

  /** Applies the `timeout` of the config and the `stepTimeout` to one call of the graph. */
  around<Result>(
    { timeout, ...config }: RunnableConfig,
    call: (config: RunnableConfig) => Promise<Result>,
  ): Promise<Result> {
    const { steps, stepMs } = this;
    if (!timeout && !stepMs) return call(config);
    return this.tasks.within((unit) => {
      const expired = new AbortController();
      const abort = (): void => expired.abort(timeoutError());
      if (timeout) unit.setTimeout(abort, timeout);
      if (stepMs) {
        let cancel = unit.setTimeout(abort, stepMs);
        steps.onStep = () => {
          cancel();
          cancel = unit.setTimeout(abort, stepMs);
        };
      }
      return call(limited(config, expired.signal, timeout));
    });
  }

  /** Returns the same object if nothing in it has a timeout. */
  private nodesOf({ nodes }: Graph): object {
    const copies: Record<string, Node> = {};
    for (const [name, node] of Object.entries(nodes as Record<string, Node>)) {
      const bound = this.runnableOf(node.bound);
      if (node.timeout) copies[name] = this.timedNode(name, copyWith(node, { bound }), node.timeout);
      else if (bound !== node.bound) copies[name] = copyWith(node, { bound });
    }
    return Object.keys(copies).length > 0 ? { ...nodes, ...copies } : nodes;
  }

  private runnableOf(bound: Runnable): Runnable {
    if (isGraph(bound)) {
      const nodes = this.nodesOf(bound);
      return nodes === bound.nodes ? bound : Object.assign(bound.withConfig({}), { nodes });
    }
    if (!isToolNode(bound) || !bound.tools.some((tool) => tool.defaultConfig?.timeout)) return bound;
    return new bound.constructor(
      bound.tools.map((tool) => this.timedTool(tool)),
      bound,
    );
  }

  /** LangGraph keeps the `idleTimeout`, which heartbeats can postpone. */
  private timedNode(name: string, node: Node, policy: TimeoutPolicy): Node {
    const { runTimeout, idleTimeout } = policy;
    const invoke = (input: unknown, config: LangGraphRunnableConfig = {}): Promise<unknown> =>
      this.tasks.within(
        (unit) =>
          new Promise((resolve, reject) => {
            const expired = new AbortController();
            const expire = (elapsed: number): void => {
              reject(new NodeTimeoutError({ node: name, kind: 'run', elapsed, runTimeout, idleTimeout }));
              expired.abort();
            };
            const timed = limited(config, expired.signal);
            // A node that ignores its signal must not hold the run.
            const abandon = (): void => reject(timed.signal?.reason as Error);
            timed.signal?.addEventListener('abort', abandon);
            if (runTimeout) unit.setTimeout(() => expire(runTimeout), runTimeout);
            if (idleTimeout) unit.during('wait', () => sendHeartbeats(config, idleTimeout));
            const writer = (chunk: unknown): void => void (expired.signal.aborted || config.writer?.(chunk));
            void node.bound
              .invoke(input, Object.assign(timed, { writer }))
              .then(resolve, reject)
              .finally(() => timed.signal?.removeEventListener('abort', abandon));
          }),
      );
    return copyWith(node, {
      bound: copyWith(node.bound, { invoke }),
      timeout: { ...policy, runTimeout: undefined },
    });
  }

  private timedTool(tool: StructuredTool): StructuredTool {
    const { timeout, ...defaultConfig } = tool.defaultConfig ?? {};
    if (!timeout) return tool;
    const call = (input: unknown, config: RunnableConfig = {}): Promise<unknown> =>
      this.tasks.within((unit) => {
        const expired = new AbortController();
        unit.setTimeout(() => expired.abort(timeoutError()), timeout);
        return tool.call(input, limited(config, expired.signal, timeout));
      });
    return copyWith(tool, { defaultConfig, call: call as StructuredTool['call'] });
  }
}

/** As in LangChain, the metadata has the timeout, which MCP tools pass to their requests. */
const limited = (config: RunnableConfig, signal: AbortSignal, timeoutMs?: number): RunnableConfig =>
  mergeConfigs<RunnableConfig>({ signal, ...(timeoutMs && { metadata: { timeoutMs } }) }, config);

function sendHeartbeats(config: LangGraphRunnableConfig, idleMs: number): () => void {
  const beat = (): void => config.heartbeat?.();
  const timer = setInterval(beat, idleMs / HEARTBEATS_PER_TIMEOUT);
  beat();
  return () => {
    clearInterval(timer);
    beat();
  };
}

const timeoutError = (): Error =>
  new DOMException('The operation was aborted due to timeout', 'TimeoutError');

const isGraph = (bound: Runnable): bound is Runnable & Graph => 'nodes' in bound && 'channels' in bound;

const isToolNode = (bound: Runnable): bound is ToolNode =>
  bound.constructor.name === 'ToolNode' && 'tools' in bound;

const copyWith = <Value extends object>(value: Value, fields: Partial<Value>): Value =>
  Object.assign(Object.create(value) as Value, fields);
