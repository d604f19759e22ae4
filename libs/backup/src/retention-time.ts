/** The time by which backups age. It lags behind the clock after a step forward, and after downtime. */
export interface RetentionTime {
  readonly timeMs: number;
  /** A difference from the clock, which is added when `timeMs` reaches `dueMs`. */
  readonly step?: { readonly byMs: number; readonly dueMs: number } | undefined;
}

/** Smaller differences are drift. */
const STEP_MS = 1_000;

/**
 * Advances by elapsed time. A step of the clock counts only once it has lasted for the whole retention, when the moments
 * before it are due anyway. So even a step that the cluster has accepted deletes no restore point early.
 */
export function advanceRetentionTime(
  before: RetentionTime,
  { elapsedMs, nowMs, retentionMs }: Readonly<Record<'elapsedMs' | 'nowMs' | 'retentionMs', number>>,
): RetentionTime {
  const timeMs = Math.min(Math.round(before.timeMs + elapsedMs), nowMs);
  if (nowMs - timeMs < STEP_MS) return { timeMs };
  const byMs = Math.min(before.step?.byMs ?? Infinity, nowMs - timeMs);
  const dueMs = Math.min(before.step?.dueMs ?? Infinity, timeMs + retentionMs);
  return timeMs < dueMs ? { timeMs, step: { byMs, dueMs } } : { timeMs: timeMs + byMs };
}
