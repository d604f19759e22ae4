// Keeps the tenants of a pool apart, although they share one graph.
import { currentRun, type RunContext, RunFailed } from '@agentstate/client';
import type { RunnableConfig } from '@langchain/core/runnables';
import { Pregel as AnyGraph } from '@langchain/langgraph/pregel';
import { BaseCache, type CacheFullKey, type CacheNamespace } from '@langchain/langgraph-checkpoint';
import { START_METHOD } from '../private-names.js';
import type { AgentStateSaver } from '../saver.js';
import { AgentStateStore } from '../store.js';
import { completeLateCalls } from './late-calls.js';
import type { Pregel } from './thread.js';

/** With the two underscores, LangGraph copies it into no metadata. */
const TENANT = '__agentstate_tenant';
/** By namespace, the first tenancy that this process has served outside pools. */
const firstTokens = new Map<string, number>();

/** The lease of a run fences only the writes in its own namespace, so not even a `shared` checkpointer may use another. */
export function checkSaver({ namespace }: AgentStateSaver, run: RunContext): void {
  if (namespace === run.namespace || namespace.endsWith('*')) return;
  const problem = `the checkpointer uses the namespace "${namespace}"; use "${run.pattern ?? run.namespace}", as the runs`;
  throw run.pattern === undefined ? new Error(problem) : new RunFailed(problem);
}

/** Adds the store of the run. That checks it before the graph starts, because a tool would pass that error to the model. */
export function withStore<Config extends object>(config: Config, graph: Pregel, run: RunContext): Config {
  const { store = graph.store } = config as Pick<Pregel, 'store'>;
  if (!(store instanceof AgentStateStore)) return config;
  completeLateCalls();
  return { ...config, store: store.injected(run) };
}

/** Returns the entries of `configurable` that name the tenant, also in the async context of another run. */
export function tenantConfig(run: RunContext | undefined): { [TENANT]?: string } {
  if (!run || usesPlainKeys(run)) return {};
  // A removal or a rewind changes the token, so no later run finds the earlier entries.
  return { [TENANT]: `${encodeURIComponent(run.namespace)}/${run.tenancy?.token ?? ''}/` };
}

/** Until a removal or a rewind, the worker of one namespace shares its entries with calls outside runs, and with earlier releases. */
function usesPlainKeys({ pattern, namespace, tenancy }: RunContext): boolean {
  if (pattern !== undefined) return false;
  if (tenancy && !firstTokens.has(namespace)) firstTokens.set(namespace, tenancy.token);
  return !tenancy || firstTokens.get(namespace) === tenancy.token;
}

interface CachingGraph {
  readonly cache?: BaseCache | undefined;
  readonly config?: RunnableConfig | undefined;
  withConfig(config: RunnableConfig): object;
}

let separatesCaches = false;

/** Each graph uses its own cache, and ignores one in the config. No hook gets a graph that a node invokes, but all pass this method. */
export function separateCaches(run: RunContext): void {
  if (usesPlainKeys(run) || separatesCaches) return;
  separatesCaches = true;
  const graphs = AnyGraph.prototype as Record<typeof START_METHOD, (...given: never[]) => unknown>;
  const stream = graphs[START_METHOD] as (input: unknown, config?: RunnableConfig) => unknown;
  graphs[START_METHOD] = function (this: CachingGraph, input: unknown, config?: RunnableConfig): unknown {
    // The config comes first, because the async context can be that of another run.
    const given = (config?.configurable?.[TENANT] ?? this.config?.configurable?.[TENANT]) as
      string | undefined;
    const prefix = given ?? tenantConfig(currentRun())[TENANT];
    if (!this.cache || prefix === undefined) return stream.call(this, input, config);
    const graph = Object.assign(this.withConfig({}), { cache: new TenantCache(this.cache, prefix) });
    return stream.call(graph, input, config);
  };
}

/** LangGraph's key of a node's result has only its input. This adds the tenant, and keeps `clearCache` working. */
class TenantCache extends BaseCache {
  constructor(
    private readonly cache: BaseCache,
    private readonly prefix: string,
  ) {
    super(cache.serde);
  }

  async get(keys: CacheFullKey[]): Promise<{ key: CacheFullKey; value: unknown }[]> {
    const found = await this.cache.get(keys.map((key) => this.keyOf(key)));
    return found.map(({ key: [names, key], value }) => ({
      key: [names, key.slice(this.prefix.length)],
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
    return [names, this.prefix + key];
  }
}
