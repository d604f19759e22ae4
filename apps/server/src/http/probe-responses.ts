import type { ReadinessCheck } from '#replication';
import type { Lifecycle } from '../process/lifecycle';

/** A response to a health probe. */
export interface ProbeResponse {
  readonly status: number;
  readonly contentType: string;
  readonly text: string;
}

/** Liveness: the process responds, regardless of the state of its groups. */
export const ALIVE: ProbeResponse = { status: 200, contentType: 'text/plain; charset=utf-8', text: 'ok' };

/** Reports `status`, the names of all `failed` checks, and each check by name with `ok` or its detail. */
export function readinessResponse(
  checks: readonly ReadinessCheck[],
  { isDraining, isLeaving }: Pick<Lifecycle, 'isDraining' | 'isLeaving'>,
): ProbeResponse {
  const failed = checks.filter((check) => !check.ok).map((check) => check.name);
  if (isDraining) failed.push('draining');
  else if (isLeaving) failed.push('leaving');
  const isReady = failed.length === 0;
  const states = checks.map(({ name, ok, detail }) => [name, detail || (ok ? 'ok' : 'failed')] as const);
  const report = { status: isReady ? 'ready' : 'not_ready', failed, ...Object.fromEntries(states) };
  return { status: isReady ? 200 : 503, contentType: 'application/json', text: JSON.stringify(report) };
}
