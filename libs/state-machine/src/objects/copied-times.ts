// The times of a version that an import or a merge copies from another namespace.
import { type CopiedVersion, PREVIOUS_TIME } from '#contracts';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { ChangeRow } from '../rows/change-row';
import { changeKey } from '../store/keys';

/**
 * Returns the `ts` of the namespace's last commit; 0 if it has no objects, and `tsMs` if the commit is unknown. Lists by
 * the last activity end at the first older object, so no later version may have an earlier `ts`.
 */
export function previousTime({ rows }: BatchState, ns: OpenNamespace, tsMs: number): number {
  if (ns.objects === 0) return 0;
  const range = { gte: changeKey(ns.number, ns.commitSeq, 0), lt: changeKey(ns.number, ns.commitSeq + 1, 0) };
  // The last version of a merge has its latest time. A batch can't be scanned in reverse.
  const row = Array.from(rows.scan(range)).at(-1)?.[1];
  if (!row) return tsMs;
  return new ChangeRow(row).shownMs;
}

/** Returns the `ts` of a copy. Commits that are older than the previous one follow it by a millisecond each. */
export function shownTime({ timeMs, mergeOrder }: CopiedVersion, previousMs: number, tsMs: number): number {
  if (timeMs === PREVIOUS_TIME) return previousMs || tsMs;
  if (timeMs === previousMs && mergeOrder === 0) return timeMs;
  return Math.min(tsMs, Math.max(timeMs, previousMs + 1 + mergeOrder));
}

/** A copy expires with its original, but no later than a new object. Expiry never returns to a time that has passed. */
export function expiryOf(
  ttlSeconds: number | undefined,
  copied: CopiedVersion | undefined,
  tsMs: number,
): number {
  if (ttlSeconds === undefined) return 0;
  const latestMs = tsMs + ttlSeconds * 1000;
  return copied?.expiresAtMs ? Math.min(latestMs, Math.max(copied.expiresAtMs, tsMs + 1)) : latestMs;
}
