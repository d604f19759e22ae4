// The fence of a run's tenant, and the progress of its attempt, for the stores of adapters. The lease
// identifies an attempt, because a handler may pass on a copy of its context.
import type { Fence } from '../lease/fence.js';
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
}

/** A program can load this package with both `import` and `require`. */
const ATTEMPTS = Symbol.for('agentstate.attempts');

export function attempts(): Attempts {
  const host = globalThis as { [ATTEMPTS]?: Attempts };
  return (host[ATTEMPTS] ??= { inProgress: new Map(), finished: new WeakSet() });
}

/** Returns the fence of a store that is bound to a run: its lease, if the server has sent no tenancy. */
export function fenceOf(run: RunContext): RunFence {
  return run.tenancy ? { key: run.tenancy.key, token: run.tenancy.token, run } : run.lease;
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
