// Binds an adapter's store to the namespace of a run, so that one store can serve all tenants of a pool. The async context
// never selects the tenant, because a queue that runs share, such as p-queue, can call a job in the context of another run.
import { ConfigurationError, RunFailed } from '../../errors.js';
import type { Fence } from '../../lease/fence.js';
import { currentRun, type RunContext } from '../context.js';
import { isPattern } from '../run.js';

/** The namespaces whose state stays in memory. */
const KEPT_NAMESPACES = 256;

/** Options of {@link NamespaceScope}. */
export interface NamespaceScopeOptions<State> {
  /** Names the store in errors, such as `checkpointer`. */
  readonly subject: string;
  /** Allows the runs of all tenants of a pool to use one fixed namespace. */
  readonly shared?: boolean | undefined;
  /** Returns a state whose writes need the lease of a run. A handler then can't write to a tenant that was removed while it worked. */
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
  private readonly recent = new Map<string, State>();
  private isBound = false;

  constructor(
    /** The namespace or the pattern. */
    readonly name: string,
    private readonly create: (namespace: string) => State,
    private readonly options: NamespaceScopeOptions<State>,
  ) {
    // Also for a pattern, so that invalid options are refused at once.
    this.state = create(name);
  }

  /** Whether it needs {@link NamespaceScope.forRun} before it can be used. */
  get isPattern(): boolean {
    return isPattern(this.name);
  }

  /** The state. Throws as {@link NamespaceScope.namespace} does. */
  get current(): State {
    this.namespace();
    return this.state;
  }

  /**
   * Returns the namespace. Throws `ConfigurationError` for a pattern, and `RunFailed` if the current run would share the
   * namespace with other tenants.
   */
  namespace(): string {
    const { name } = this;
    if (this.isPattern)
      throw new ConfigurationError(
        `the ${this.options.subject} has the pattern "${name}", so this call has no tenant; in a run, use the result of its method forRun(run); outside a run, create one with a tenant's namespace, such as { namespace: "${name.slice(0, -1)}acme" }`,
      );
    const run = this.isBound ? undefined : currentRun();
    if (run) this.refuseOtherTenant(run);
    return name;
  }

  /**
   * Returns the scope of the run's namespace, or this one if it has no pattern. Throws `RunFailed` if the run is outside the
   * pattern, or would share the namespace with other tenants.
   */
  forRun(run: RunContext): NamespaceScope<State> {
    if (!this.isPattern) {
      this.refuseOtherTenant(run);
      return this;
    }
    if (!run.namespace.startsWith(this.name.slice(0, -1)))
      throw new RunFailed(
        `the ${this.options.subject} has the pattern "${this.name}", but the run is in "${run.namespace}"; use a pattern that matches all runs of the worker`,
      );
    const state = this.stateOf(run.namespace);
    return this.boundTo(run.namespace, this.options.fenced?.(state, run.lease) ?? state);
  }

  /** Returns a scope that has this state in any async context. */
  boundTo(namespace: string, state: State): NamespaceScope<State> {
    const scope = new NamespaceScope(namespace, () => state, this.options);
    scope.isBound = true;
    return scope;
  }

  private stateOf(namespace: string): State {
    const { recent } = this;
    const state = recent.get(namespace) ?? this.create(namespace);
    recent.delete(namespace);
    recent.set(namespace, state);
    const [oldest = namespace] = recent.keys();
    if (recent.size > KEPT_NAMESPACES) recent.delete(oldest);
    return state;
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
