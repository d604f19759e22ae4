import type { GroupId } from '#contracts';
import type { SnapshotPart, SnapshotRecord } from './archive';

/** A group that a snapshot or a restore has from an earlier moment than the others. */
export interface EarlierGroup {
  readonly group: GroupId;
  /** The group's writes after this time may be absent. */
  readonly asOfMs: number;
}

/** The groups that make a snapshot or a restore incomplete. */
export interface Gaps {
  readonly missing: readonly GroupId[];
  readonly earlier: readonly EarlierGroup[];
}

/** An outvoted or corrupt part counts as missing, because no restore accepts it. */
export function gapsOf({ parts, missing = [] }: Pick<SnapshotRecord, 'parts' | 'missing'>): Gaps {
  const unusable = parts
    .filter(({ isOutvoted, isCorrupt }) => isOutvoted || isCorrupt)
    .map(({ group }) => group);
  return {
    missing: [...missing, ...unusable].sort((left, right) => left - right),
    earlier: parts.flatMap(({ group, asOfMs }) => (asOfMs === undefined ? [] : [{ group, asOfMs }])),
  };
}

export function groupsOfGaps({ missing, earlier }: Gaps): readonly GroupId[] {
  return [...missing, ...earlier.map(({ group }) => group)];
}

export function isComplete(record: Pick<SnapshotRecord, 'parts' | 'missing'>): boolean {
  return groupsOfGaps(gapsOf(record)).length === 0;
}

/** Whether the part is a new checkpoint whose rows have not been read. A revision is not compared, and waits for the scrubber. */
export function awaitsDigest({ digest, revision, isCorrupt }: SnapshotPart): boolean {
  return digest === '' && revision === undefined && !isCorrupt;
}

/**
 * Whether no log may be trimmed for this snapshot yet. If the only state of a group is corrupt, so is its new checkpoint,
 * and the data is only in the previous snapshot and the logs after it.
 */
export function isUnproven({ parts }: Pick<SnapshotRecord, 'parts'>): boolean {
  return parts.some((part) => part.checkpoint?.isDetached === true && awaitsDigest(part));
}

/** Whether the older snapshots may go for their room. `LoneGroups` has a further rule for linked checkpoints. */
export function isReliable(record: Pick<SnapshotRecord, 'parts' | 'missing'>): boolean {
  return isComplete(record) && !isUnproven(record);
}

export function isVerified(record: Pick<SnapshotRecord, 'parts' | 'missing'>): boolean {
  return isComplete(record) && !record.parts.some(awaitsDigest);
}

/** For example: `it lacks group 3, and has group 4 as of 2026-11-23T09:00:00.000Z`. */
export function describeGaps({ missing, earlier }: Gaps): string {
  const gaps = [
    ...missing.map((group) => `lacks group ${group}`),
    ...earlier.map(({ group, asOfMs }) => `has group ${group} as of ${new Date(asOfMs).toISOString()}`),
  ];
  return `it ${gaps.join(', and ')}`;
}
