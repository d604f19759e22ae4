// Keeps the tenants of a pool apart, although they share one graph.
import { currentRun, type RunContext, RunFailed } from '@agentstate/client';
import { Pregel as AnyGraph } from '@langchain/langgraph/pregel';
import { BaseCache, type CacheFullKey, type CacheNamespace } from '@langchain/langgraph-checkpoint';
import { START_METHOD } from '../private-names.js';
import type { AgentStateSaver } from '../saver.js';
import { AgentStateStore } from '../store.js';
import type { Pregel } from './thread.js';

/** The lease of a run fences only the writes in its own namespace, so not even a `shared` checkpointer may use another. */
export function checkSaver({ namespace }: AgentStateSaver, run: RunContext): void {
  if (namespace === run.namespace || namespace.endsWith('*')) return;
  const problem = `the checkpointer uses the namespace "${namespace}"; use "${run.pattern ?? run.namespace}", as the runs`;
  throw run.pattern === undefined ? new Error(problem) : new RunFailed(problem);
}

/** Adds the store of the run. That checks it before the graph starts, because a tool would pass that error to the model. */
export function withStore<Config extends object>(config: Config, graph: Pregel, run: RunContext): Config {
  const { store = graph.store } = config as Pick<Pregel, 'store'>;
  return store instanceof AgentStateStore ? { ...config, store: store.forRun(run) } : config;
}

/** LangGraph ignores a cache in the config, so this replaces those of the graphs. Outside a pool, they work as before. */
export function separateCaches(root: Pregel): void {
  separateCache(root);
  for (const [, subgraph] of root.getSubgraphs(undefined, true)) separateCache(subgraph);
  followInvokedGraphs();
}

function separateCache(graph: Pick<Pregel, 'cache'>): void {
  if (graph.cache && !(graph.cache instanceof TenantCache))
    Object.assign(graph, { cache: new TenantCache(graph.cache) });
}

let followsInvokedGraphs = false;

/** No list has the graphs that nodes invoke themselves, and no hook gets them. Each invocation passes this method. */
function followInvokedGraphs(): void {
  if (followsInvokedGraphs) return;
  followsInvokedGraphs = true;
  const graphs = AnyGraph.prototype as Record<typeof START_METHOD, (...given: never[]) => unknown>;
  const stream = graphs[START_METHOD];
  graphs[START_METHOD] = function (this: Pick<Pregel, 'cache'>, ...given: never[]): unknown {
    if (currentRun()?.pattern !== undefined) separateCache(this);
    return stream.apply(this, given);
  };
}

/** Empty outside a pool. */
function tenantPrefix(): string {
  const run = currentRun();
  return run?.pattern === undefined ? '' : `${encodeURIComponent(run.namespace)}/`;
}

/** LangGraph's key of a node's result has only its input. This adds the tenant, and keeps `clearCache` working. */
class TenantCache extends BaseCache {
  constructor(private readonly cache: BaseCache) {
    super(cache.serde);
  }

  async get(keys: CacheFullKey[]): Promise<{ key: CacheFullKey; value: unknown }[]> {
    const found = await this.cache.get(keys.map((key) => this.keyOf(key)));
    return found.map(({ key: [names, key], value }) => ({
      key: [names, key.slice(tenantPrefix().length)],
      value,
    }));
  }

  set(pairs: { key: CacheFullKey; value: unknown; ttl?: number }[]): Promise<void> {
    return this.cache.set(pairs.map((pair) => ({ ...pair, key: this.keyOf(pair.key) })));
  }

  clear(namespaces: CacheNamespace[]): Promise<void> {
    return this.cache.clear(namespaces);
  }

  private keyOf([names, key]: CacheFullKey): CacheFullKey {
    return [names, tenantPrefix() + key];
  }
}
