// Binds an adapter's store to the namespace of a run, so that one store can serve all tenants of a pool. The async context
// never selects the tenant, because a queue that runs share, such as p-queue, can call a job in the context of another run. It
// only decides whether a store that is not bound by `forRun` is refused, and which run fences its writes.
import { ConfigurationError, RunFailed } from '../../errors.js';
import type { Fence } from '../../lease/fence.js';
import { currentRun, type RunContext } from '../context.js';
import { isPattern } from '../run.js';
import {
  fenceInContextOf,
  fenceOf,
  hasReturnedBefore,
  isFencedBy,
  isInProgress,
  nextMoment,
  poolRunIn,
} from '../tenancy.js';

/** The namespaces whose state stays in memory. */
const KEPT_NAMESPACES = 256;

/** The run of a pool that has created a store, as with `namespace: run.namespace`. */
interface Creator {
  readonly run: RunContext;
  readonly fence: Fence | undefined;
}

function creatorIn(namespace: string): Creator | undefined {
  const current = currentRun();
  if (current?.pattern !== undefined && current.namespace === namespace && isInProgress(current))
    return { run: current, fence: fenceInContextOf(current) };
  // A queue has replaced the context. The lease of this run could be that of another thread.
  const run = poolRunIn(namespace);
  return run && { run, fence: run.tenancy };
}

/** Options of {@link NamespaceScope}. */
export interface NamespaceScopeOptions<State> {
  /** Names the store in errors, such as `checkpointer`. */
  readonly subject: string;
  /** The client of the store. Outside pools, a run fences it only if it has an endpoint of the worker. */
  readonly client?: object | undefined;
  /** Allows the runs of all tenants of a pool to use one fixed namespace. */
  readonly shared?: boolean | undefined;
  /** Returns a state whose writes need a fence of a run. A handler then can't write to a tenant that was removed or rewound. */
  readonly fenced?: (state: State, lease: Fence) => State;
}

/**
 * The state of a store in its namespace. A scope with a pattern has none until it is bound to a run. It keeps the states of
 * recent tenants, and creates the others again.
 *
 * @typeParam State - The objects that belong to one namespace.
 */
export class NamespaceScope<State> {
  private readonly state: State;
  /** The least recently used namespace is first. */
  private readonly recent = new Map<string, { readonly state: State; readonly token: number | undefined }>();
  private readonly creator: Creator | undefined;
  /** The moment of the creation or the injection. A run that had ended by then only lends its async context. */
  private since = nextMoment();
  private isBound = false;
  private binding: { readonly run: RunContext; readonly isInjected: boolean } | undefined;

  constructor(
    /** The namespace or the pattern. */
    readonly name: string,
    private readonly create: (namespace: string) => State,
    private readonly options: NamespaceScopeOptions<State>,
  ) {
    // Also for a pattern, so that invalid options are refused at once.
    this.state = create(name);
    this.creator = creatorIn(name);
  }

  /** Whether it needs {@link NamespaceScope.forRun} before it can be used. */
  get isPattern(): boolean {
    return isPattern(this.name);
  }

  /** The run that {@link NamespaceScope.forRun} has bound it to. */
  get boundRun(): RunContext | undefined {
    return this.binding?.run;
  }

  /** The state. Throws as {@link NamespaceScope.namespace} does. */
  get current(): State {
    const fence = this.check();
    return (fence && this.options.fenced?.(this.state, fence)) ?? this.state;
  }

  /**
   * Returns the namespace. Throws `ConfigurationError` for a pattern, and `RunFailed` if the current run would share the
   * namespace with other tenants.
   */
  namespace(): string {
    this.check();
    return this.name;
  }

  /**
   * Returns the scope of the run's namespace, or this one if it is shared or has another namespace. Throws `RunFailed`
   * if the run is outside the pattern, or would share the namespace with other tenants.
   */
  forRun(run: RunContext): NamespaceScope<State> {
    if (!this.isPattern) {
      this.refuseOtherTenant(run);
      if (this.options.shared || run.namespace !== this.name || !run.tenancy) return this;
      if (!isFencedBy(run, this.options.client)) return this;
    }
    const state = this.isPattern ? this.stateFor(run) : this.state;
    const scope = this.boundTo(run.namespace, this.options.fenced?.(state, fenceOf(run)) ?? state);
    scope.binding = { run, isInjected: false };
    return scope;
  }

  /**
   * Like {@link NamespaceScope.forRun}, for a store that a framework passes to the application, which may keep it. After its
   * run, the result is refused in the runs of other tenants. Outside pools, the application keeps getting its own instance.
   */
  injected(run: RunContext): NamespaceScope<State> {
    if (run.pattern === undefined && !this.isPattern) return this;
    const scope = this.forRun(run);
    if (scope === this) return this;
    scope.binding = { run, isInjected: true };
    scope.since = nextMoment();
    return scope;
  }

  /** Returns a scope that has this state in any async context. */
  boundTo(namespace: string, state: State): NamespaceScope<State> {
    const scope = new NamespaceScope(namespace, () => state, this.options);
    scope.isBound = true;
    scope.binding = this.binding;
    if (this.binding) scope.since = this.since;
    return scope;
  }

  private stateFor({ namespace, tenancy }: RunContext): State {
    if (!namespace.startsWith(this.name.slice(0, -1)))
      throw new RunFailed(
        `the ${this.options.subject} has the pattern "${this.name}", but the run is in "${namespace}"; use a pattern that matches all runs of the worker`,
      );
    const { recent } = this;
    const token = tenancy?.token;
    const kept = recent.get(namespace);
    // A removal or a rewind changes the token.
    const entry = kept && kept.token === token ? kept : { state: this.create(namespace), token };
    recent.delete(namespace);
    recent.set(namespace, entry);
    const [oldest = namespace] = recent.keys();
    if (recent.size > KEPT_NAMESPACES) recent.delete(oldest);
    return entry.state;
  }

  /** Throws if the caller must not use the state. Returns the fence that the state lacks. */
  private check(): Fence | undefined {
    const { name } = this;
    if (this.isPattern)
      throw new ConfigurationError(
        `the ${this.options.subject} has the pattern "${name}", so this call has no tenant; in a run, use the result of its method forRun(run); outside a run, create one with a tenant's namespace, such as { namespace: "${name.slice(0, -1)}acme" }`,
      );
    if (this.binding?.isInjected && !isInProgress(this.binding.run)) this.refuseKeptStore();
    return this.isBound || this.options.shared ? undefined : this.fenceWithoutBinding();
  }

  /** An application may keep a store for each tenant, so a later run in its own async context uses its own fence. */
  private fenceWithoutBinding(): Fence | undefined {
    const run = currentRun();
    const { creator } = this;
    // The caller may be outside the pool, so only a run in progress can fence it.
    if (creator && run?.pattern === undefined)
      return (isInProgress(creator.run) ? creator.run : poolRunIn(this.name))?.tenancy;
    if (!run) return undefined;
    if (creator && this.worksFor(creator, run)) return creator.fence;
    if (run.namespace === this.name)
      return isFencedBy(run, this.options.client) ? fenceInContextOf(run) : undefined;
    this.refuseOtherTenant(run);
    return undefined;
  }

  /** Whether a call in the async context of `run` counts as a job of the creator in a shared queue. */
  private worksFor(creator: Creator, run: RunContext): boolean {
    if (hasReturnedBefore(run, this.since)) return true;
    if (run.namespace === this.name) return isInProgress(creator.run) && !isInProgress(run);
    return poolRunIn(this.name) !== undefined;
  }

  private refuseKeptStore(): void {
    const run = currentRun();
    if (!run || run.namespace === this.name || hasReturnedBefore(run, this.since)) return;
    const { subject } = this.options;
    throw new RunFailed(
      `the ${subject} belongs to a run in "${this.name}" that has ended, but this run is in "${run.namespace}"; get the ${subject} again in each run, and create the objects that keep it, such as a memory manager, within the run`,
    );
  }

  private refuseOtherTenant(run: RunContext): void {
    const { subject, shared } = this.options;
    // A worker of one namespace has only one tenant, so it can use any other.
    if (run.pattern === undefined || run.namespace === this.name || shared) return;
    throw new RunFailed(
      `the ${subject} uses the namespace "${this.name}", but the run is in "${run.namespace}"; pass namespace: "${run.pattern}" to separate the tenants, or shared: true if they may share its data`,
    );
  }
}
