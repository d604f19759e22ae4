import type { SnapshotRecord } from './archive';
import { isComplete } from './snapshot-gaps';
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
  return kindOf(record) !== 'snap' || keepRequested > 0 || !isComplete(record);
}

/**
 * Returns the snapshots to delete; `records` are oldest first. Each kind is counted separately: any client can cause a
 * base, which must not displace another kind. A nearly full disk keeps only the newest snapshot, and requested ones
 * without a limit.
 *
 * Invariant: the last complete snapshot stays, however many incomplete ones follow it.
 */
export function expiredSnapshots(
  records: readonly SnapshotRecord[],
  retention: SnapshotRetention,
  isDiskFull: boolean,
): readonly SnapshotRecord[] {
  const expired = isDiskFull
    ? records.slice(0, -1).filter((one) => yieldsToFullDisk(one, retention))
    : beyondLimits(records, retention);
  const lastComplete = records.findLast(isComplete);
  return expired.filter((one) => one !== lastComplete);
}

function beyondLimits(
  records: readonly SnapshotRecord[],
  { keep, keepRequested = 0 }: SnapshotRetention,
): readonly SnapshotRecord[] {
  const ofKind = (kind: SnapshotKind): readonly SnapshotRecord[] =>
    records.filter((one) => kindOf(one) === kind);
  const beyond = (some: readonly SnapshotRecord[], count: number): readonly SnapshotRecord[] =>
    count === 0 ? [] : some.slice(0, -count);
  const lastScheduled = ofKind('auto').findLast(isComplete);
  const scheduled = beyond(ofKind('auto'), keep).filter((one) => one !== lastScheduled);
  // A request that ends incomplete has failed, and a script may repeat it for as long as the group is in trouble.
  const refused = ofKind('snap').filter((one) => !isComplete(one));
  const expired = new Set([
    ...beyond(ofKind('snap').filter(isComplete), keepRequested),
    ...beyond(refused, keep),
    ...scheduled,
    ...beyond(ofKind('base'), keep),
  ]);
  // A base doesn't outlive a newer scheduled snapshot.
  const expiredMs = scheduled.at(-1)?.createdMs ?? 0;
  return records.filter((one) => expired.has(one) || (kindOf(one) === 'base' && one.createdMs < expiredMs));
}

/** Returns the oldest snapshots whose deletion frees `bytes` for a new one; none if all that may go free less. */
export function snapshotsToFree(
  records: readonly SnapshotRecord[],
  retention: SnapshotRetention,
  bytes: number,
): readonly SnapshotRecord[] {
  const chosen: SnapshotRecord[] = [];
  let freedBytes = 0;
  for (const record of expiredSnapshots(records, retention, true)) {
    chosen.push(record);
    freedBytes += record.parts.reduce((sum, part) => sum + part.bytes, 0);
    if (freedBytes >= bytes) return chosen;
  }
  return [];
}
