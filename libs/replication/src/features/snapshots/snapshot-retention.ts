import type { SnapshotRecord } from './archive';
import type { SnapshotKind, SnapshotPrefix } from './snapshot-operations';

export interface SnapshotRetention {
  /** Number of scheduled snapshots to keep, and of bases; 0 keeps all. */
  readonly keep: number;
  /** Number of requested snapshots to keep; 0 keeps all. */
  readonly keepRequested?: number;
}

const BASE_SUFFIX = '-base';

/** A base has the prefix of scheduled snapshots, so that no program mistakes it for a requested one. */
export function snapshotIdOf(kind: SnapshotKind, newId: (prefix: SnapshotPrefix) => string): string {
  return kind === 'base' ? newId('auto') + BASE_SUFFIX : newId(kind);
}

export function kindOf({ snapshotId }: Pick<SnapshotRecord, 'snapshotId'>): SnapshotKind {
  if (!snapshotId.startsWith('auto-')) return 'snap';
  return snapshotId.endsWith(BASE_SUFFIX) ? 'base' : 'auto';
}

/** Whether a nearly full disk deletes this snapshot once there is a newer one. */
export function yieldsToFullDisk(record: SnapshotRecord, { keepRequested = 0 }: SnapshotRetention): boolean {
  return kindOf(record) !== 'snap' || keepRequested > 0;
}

/**
 * Returns the snapshots to delete; `records` are oldest first. Each kind is counted separately: any client can cause a
 * base, which must not displace another kind. A nearly full disk keeps only the newest snapshot, and requested ones
 * without a limit.
 */
export function expiredSnapshots(
  records: readonly SnapshotRecord[],
  { keep, keepRequested = 0 }: SnapshotRetention,
  isDiskFull: boolean,
): readonly SnapshotRecord[] {
  if (isDiskFull) return records.slice(0, -1).filter((one) => yieldsToFullDisk(one, { keep, keepRequested }));
  const ofKind = (kind: SnapshotKind): readonly SnapshotRecord[] =>
    records.filter((one) => kindOf(one) === kind);
  const beyond = (kind: SnapshotKind, count: number): readonly SnapshotRecord[] =>
    count === 0 ? [] : ofKind(kind).slice(0, -count);
  const expired = new Set([
    ...beyond('snap', keepRequested),
    ...beyond('auto', keep),
    ...beyond('base', keep),
  ]);
  // A base doesn't outlive a newer scheduled snapshot.
  const expiredMs = beyond('auto', keep).at(-1)?.createdMs ?? 0;
  return records.filter((one) => expired.has(one) || (kindOf(one) === 'base' && one.createdMs < expiredMs));
}
