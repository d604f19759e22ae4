import type { SnapshotRecord } from './archive';
import { isComplete, isReliable, isVerified } from './snapshot-gaps';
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
 * base, which must not displace another kind. With `isDiskFull`, it returns all that may go for their room.
 *
 * Invariant: the last complete snapshot and the last reliable one stay, however many others follow them.
 */
export function expiredSnapshots(
  records: readonly SnapshotRecord[],
  retention: SnapshotRetention,
  isDiskFull: boolean,
): readonly SnapshotRecord[] {
  const expired = isDiskFull
    ? records.slice(0, -1).filter((one) => yieldsToFullDisk(one, retention))
    : beyondLimits(records, retention);
  const last = [records.findLast(isComplete), records.findLast(isDiskFull ? isReliable : isVerified)];
  return expired.filter((record) => !last.includes(record));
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

/** Returns the space that deleting these snapshots together would free. */
type FreedBytes = (records: readonly SnapshotRecord[]) => number;

/** Returns the snapshots that may go for their room, oldest first. The last scheduled one outlasts the bases after it. */
export function expendableSnapshots(
  records: readonly SnapshotRecord[],
  retention: SnapshotRetention,
): readonly SnapshotRecord[] {
  const lastScheduled = records.findLast((record) => kindOf(record) === 'auto' && isComplete(record));
  return expiredSnapshots(records, retention, true).toSorted(
    (left, right) => Number(left === lastScheduled) - Number(right === lastScheduled),
  );
}

/** Returns the first snapshots whose deletion frees `bytes`; none if all of them free less. */
export function snapshotsToFree(
  expendable: readonly SnapshotRecord[],
  freedBytes: FreedBytes,
  bytes: number,
): readonly SnapshotRecord[] {
  const last = expendable.findIndex((_, at) => freedBytes(expendable.slice(0, at + 1)) >= bytes);
  return expendable.slice(0, last + 1);
}

/**
 * Returns the first snapshots that must go, so that the others take no more space than stays free above the margin. Their
 * share is thus half of the room that all other data leaves, and it reaches zero before the disk refuses a write.
 */
export function snapshotsBeyondShare(
  expendable: readonly SnapshotRecord[],
  freedBytes: FreedBytes,
  spareBytes: number,
): readonly SnapshotRecord[] {
  if (mostBytesOf(expendable) <= spareBytes) return [];
  const takenBytes = freedBytes(expendable);
  const excessBytes = (takenBytes - spareBytes) / 2;
  return excessBytes > 0 ? snapshotsToFree(expendable, freedBytes, Math.min(excessBytes, takenBytes)) : [];
}

/**
 * Whether the files that only a newer snapshot can release take more space than stays free above the margin. The states
 * have replaced these files since the newest snapshot, which must then be replaced before the disk is full.
 */
export function needsSuccessor(
  records: readonly SnapshotRecord[],
  freedBytes: FreedBytes,
  spareBytes: number,
): boolean {
  const newest = records.at(-1);
  const isLinked = newest?.parts.some(({ checkpoint }) => checkpoint && !checkpoint.isDetached) === true;
  if (!isLinked || kindOf(newest) === 'snap' || mostBytesOf([newest]) <= spareBytes) return false;
  const automatic = records.filter((record) => kindOf(record) !== 'snap');
  return freedBytes(automatic) - freedBytes(automatic.slice(0, -1)) > spareBytes;
}

/** An upper bound. Most disks are so large that no links need to be counted. */
function mostBytesOf(records: readonly SnapshotRecord[]): number {
  return records.flatMap(({ parts }) => parts).reduce((sum, { bytes }) => sum + bytes, 0);
}
