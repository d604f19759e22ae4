// The fence of a run's tenant, and the progress of its attempt, for the stores of adapters. The lease
// identifies an attempt, because a handler may pass on a copy of its context.
import type { Fence } from '../lease/fence.js';
import type { Endpoint } from '../options.js';
import type { RunContext } from './context.js';

/** The fence of a store. If it is the tenancy of a run, it also has that run. */
export interface RunFence extends Fence {
  readonly run?: RunContext;
}

interface Attempts {
  /** Those whose handlers have not returned, by their leases. The newest one is last. */
  readonly inProgress: Map<Fence, RunContext>;
  /** The leases of those that have ended their runs, or are reporting that end. */
  readonly finished: WeakSet<Fence>;
  /** The moments at which handlers have returned, by their leases. */
  readonly returned: WeakMap<Fence, number>;
  /** By namespace, the tenancy of the latest run that a worker of only that namespace has started. */
  readonly latestTenancies: Map<string, Fence>;
  /** The URLs of each client, and of the client behind each run's lease. */
  readonly endpoints: WeakMap<object, readonly Endpoint[]>;
  moment: number;
}

/** A program can load this package with both `import` and `require`. */
const ATTEMPTS = Symbol.for('agentstate.attempts');

export function attempts(): Attempts {
  const host = globalThis as { [ATTEMPTS]?: Attempts };
  return (host[ATTEMPTS] ??= {
    inProgress: new Map(),
    finished: new WeakSet(),
    returned: new WeakMap(),
    latestTenancies: new Map(),
    endpoints: new WeakMap(),
    moment: 0,
  });
}

/** Call it before the handler. */
export function noteStart(run: RunContext): void {
  attempts().inProgress.set(run.lease, run);
  if (run.pattern === undefined && run.tenancy) attempts().latestTenancies.set(run.namespace, run.tenancy);
}

/** Call it after the handler. */
export function noteReturn(run: RunContext): void {
  attempts().returned.set(run.lease, nextMoment());
  attempts().inProgress.delete(run.lease);
}

/**
 * Whether the tenancy of a run applies to a store with this client. Outside pools, a store may have the name of the run's
 * namespace in another cluster, which would refuse that fence.
 */
export function isFencedBy(run: RunContext, client: object | undefined): boolean {
  const own = client && attempts().endpoints.get(client);
  const ofWorker = attempts().endpoints.get(run.lease);
  if (run.pattern !== undefined || !own || !ofWorker) return true;
  return own.some(({ url }) => ofWorker.some((endpoint) => endpoint.url === url));
}

/** Returns a number that is greater than all earlier ones. */
export function nextMoment(): number {
  return ++attempts().moment;
}

export function hasReturnedBefore(run: RunContext, moment: number): boolean {
  return (attempts().returned.get(run.lease) ?? moment) < moment;
}

/** Returns the fence of a store that is bound to a run: its lease, if the server has sent no tenancy. */
export function fenceOf(run: RunContext): RunFence {
  return run.tenancy ? { key: run.tenancy.key, token: run.tenancy.token, run } : run.lease;
}

/**
 * Returns the fence of a store that is not bound, in the async context of a run of its namespace. Outside pools, a task that
 * one run has started may write for all later runs, also for those after a rewind.
 */
export function fenceInContextOf(run: RunContext): RunFence | undefined {
  if (!run.tenancy) return undefined;
  const followsLaterRuns = run.pattern === undefined && !isInProgress(run);
  const latest = followsLaterRuns ? attempts().latestTenancies.get(run.namespace) : undefined;
  return latest ? { key: latest.key, token: latest.token, run } : fenceOf(run);
}

export function isInProgress(run: RunContext): boolean {
  return attempts().inProgress.has(run.lease);
}

/** Returns the newest run of a namespace that a pool of this process has in progress. */
export function poolRunIn(namespace: string): RunContext | undefined {
  let newest: RunContext | undefined;
  for (const run of attempts().inProgress.values())
    if (run.pattern !== undefined && run.namespace === namespace) newest = run;
  return newest;
}
