// Selects the namespace of an adapter's store for each call, so that one store can serve all tenants of a pool.
import { ConfigurationError, RunFailed } from '../errors.js';
import { currentRun, type RunContext } from './context.js';
import { isPattern } from './run.js';

/** The namespaces whose state stays in memory. */
const KEPT_NAMESPACES = 256;

/** Options of {@link NamespaceScope}. */
export interface NamespaceScopeOptions {
  /** Names the store in errors, such as `checkpointer`. */
  readonly subject: string;
  /** Allows the runs of all tenants of a pool to use one fixed namespace. */
  readonly shared?: boolean | undefined;
}

/**
 * The state of a store in its namespace or, for a pattern, in the namespace of the current run. That of a pattern can be
 * dropped and created again at any time.
 *
 * @typeParam State - The objects that belong to one namespace.
 */
export class NamespaceScope<State> {
  /** The least recently used namespace is first. */
  private readonly states = new Map<string, State>();

  constructor(
    /** The namespace or the pattern. */
    readonly name: string,
    private readonly create: (namespace: string) => State,
    private readonly options: NamespaceScopeOptions,
  ) {
    // Also for a pattern, so that invalid options are refused at once.
    const state = create(name);
    if (!this.isPattern) this.states.set(name, state);
  }

  /** Whether it follows the current run. */
  get isPattern(): boolean {
    return isPattern(this.name);
  }

  /** The state for the caller. Throws as {@link NamespaceScope.namespace} does. */
  get current(): State {
    return this.stateOf(currentRun());
  }

  /** Like {@link NamespaceScope.current}, for a run that may not be that of the async context. */
  stateOf(run: RunContext | undefined): State {
    const { states } = this;
    const namespace = this.namespace(run);
    const state = states.get(namespace) ?? this.create(namespace);
    if (!this.isPattern) return state;
    states.delete(namespace);
    states.set(namespace, state);
    const [oldest = namespace] = states.keys();
    if (states.size > KEPT_NAMESPACES) states.delete(oldest);
    return state;
  }

  /**
   * Returns the namespace for the caller. Throws `RunFailed` if the current run would share it with other tenants, or is
   * outside the pattern. Throws `ConfigurationError` for a pattern outside a run.
   */
  namespace(run: RunContext | undefined = currentRun()): string {
    const { name } = this;
    const { subject, shared } = this.options;
    if (!this.isPattern) {
      // A worker of one namespace has only one tenant, so it can use any other.
      if (run?.pattern === undefined || run.namespace === name || shared) return name;
      throw new RunFailed(
        `the ${subject} uses the namespace "${name}", but the run is in "${run.namespace}"; pass namespace: "${run.pattern}" to separate the tenants, or shared: true if they may share its data`,
      );
    }
    if (!run)
      throw new ConfigurationError(
        `the ${subject} has the pattern "${name}", which works only in a run; outside a run, create one with a tenant's namespace, such as { namespace: "${name.slice(0, -1)}acme" }`,
      );
    if (run.namespace.startsWith(name.slice(0, -1))) return run.namespace;
    throw new RunFailed(
      `the ${subject} has the pattern "${name}", but the run is in "${run.namespace}"; use a pattern that matches all runs of the worker`,
    );
  }
}
