import { META_GROUP, type GroupId, type LogEntry, type LogIndex } from '#contracts';
import { BackupCorruption } from './errors';
import {
  parseKey,
  removalsPrefix,
  type ParsedKey,
  type Removal,
  type Revision,
  type SnapshotName,
} from './keys';
import { decodeSegment } from './segment';
import type { BackupTarget } from './target';

/** The log of a new group begins after this entry, which stands for its first configuration. */
export const FIRST_INDEX = 1 as LogIndex;

/** One group's part of a named snapshot, as a sequence of pieces. */
export interface StoredSnapshot extends SnapshotName {
  /** Keys of the pieces, in order. */
  readonly pieces: readonly string[];
  readonly isComplete: boolean;
}

/** Consecutive entries of a log: `first` to `last`. */
export interface StoredSegment {
  readonly key: string;
  readonly first: LogIndex;
  readonly last: LogIndex;
}

/** One group's objects in a target. */
export interface StoredGroup {
  readonly group: GroupId;
  /** Oldest first. */
  readonly snapshots: readonly StoredSnapshot[];
  /** Sorted by their last entry. They may overlap, because two nodes may upload the same group for a while. */
  readonly segments: readonly StoredSegment[];
  readonly removals: readonly Removal[];
  /** Keys that no restore reads: replaced objects, those of an incomplete removal, and unfinished files. */
  readonly leftovers: readonly string[];
}

/** One cluster's objects in a target. A restored cluster has a new id, so a target may contain several. */
export interface StoredCluster {
  readonly clusterId: string;
  readonly checkpoints: readonly string[];
  readonly groups: ReadonlyMap<GroupId, StoredGroup>;
}

/** A state that the log after it can be applied to. */
export interface Base {
  readonly index: LogIndex;
  /** `undefined` for the empty state of a new group. */
  readonly snapshot: StoredSnapshot | undefined;
}

type GroupKey = Exclude<ParsedKey, { kind: 'checkpoint' }> & { readonly key: string };

/** Sorts the keys of a target. Ignores keys that are not part of a backup. */
export function catalogOf(keys: readonly string[]): readonly StoredCluster[] {
  const clusters = new Map<string, { checkpoints: string[]; groups: Map<GroupId, GroupKey[]> }>();
  // Keys contain padded numbers, so they sort by log index.
  for (const key of [...keys].sort()) {
    const parsed = parseKey(key);
    if (parsed === undefined) continue;
    if (!clusters.has(parsed.clusterId))
      clusters.set(parsed.clusterId, { checkpoints: [], groups: new Map() });
    const cluster = clusters.get(parsed.clusterId);
    if (parsed.kind === 'checkpoint') cluster?.checkpoints.push(key);
    else if (cluster?.groups.has(parsed.group)) cluster.groups.get(parsed.group)?.push({ key, ...parsed });
    else cluster?.groups.set(parsed.group, [{ key, ...parsed }]);
  }
  return [...clusters].map(([clusterId, { checkpoints, groups }]) => ({
    ...{ clusterId, checkpoints },
    groups: new Map([...groups].map(([group, parsed]) => [group, groupOf(group, parsed)])),
  }));
}

/** Lists the objects of one group. */
export async function listGroup(
  target: BackupTarget,
  clusterId: string,
  group: GroupId,
): Promise<StoredGroup> {
  // In this order, the objects of every listed removal are listed, too.
  const removals = await target.list(removalsPrefix(clusterId, group));
  const [cluster] = catalogOf([...removals, ...(await target.list(`${clusterId}/group-${group}/`))]);
  return cluster?.groups.get(group) ?? groupOf(group, []);
}

/** Of each object, only the newest revision of a completed removal counts. */
function groupOf(group: GroupId, keys: readonly GroupKey[]): StoredGroup {
  const removals = keys.filter((one) => one.kind === 'removal');
  const objects = keys.filter((one) => one.kind === 'segment' || one.kind === 'piece');
  const completed = new Set(['', ...removals.map(({ revision }) => revision)]);
  const nameOf = (one: (typeof objects)[number]): string =>
    one.kind === 'segment' ? `${one.first}/${one.last}` : one.snapshotId;
  const newest = new Map<string, Revision>();
  for (const one of objects) {
    if (completed.has(one.revision) && one.revision >= (newest.get(nameOf(one)) ?? ''))
      newest.set(nameOf(one), one.revision);
  }
  const snapshots: StoredSnapshot[] = [];
  const segments: StoredSegment[] = [];
  const leftovers = keys.filter(({ kind }) => kind === 'unfinished').map(({ key }) => key);
  for (const one of objects) {
    if (newest.get(nameOf(one)) !== one.revision) leftovers.push(one.key);
    else if (one.kind === 'segment') segments.push({ key: one.key, first: one.first, last: one.last });
    else {
      const { snapshotId, createdMs, index, count, key } = one;
      const before = snapshots.at(-1)?.snapshotId === snapshotId ? snapshots.pop() : undefined;
      const pieces = [...(before?.pieces ?? []), key];
      snapshots.push({ snapshotId, createdMs, index, pieces, isComplete: pieces.length === count });
    }
  }
  return { group, snapshots, segments, removals, leftovers };
}

/** Returns the last entry up to which the stored log continues without a gap after an entry. */
export function endOfLog({ segments }: Pick<StoredGroup, 'segments'>, after: LogIndex): LogIndex {
  let end = after;
  for (const { first, last } of segments) if (first <= end + 1 && last > end) end = last;
  return end;
}

/**
 * Returns the states that a restore of the group can start from, oldest first. A group only needs its whole log; the
 * meta group always needs a snapshot, because a restore begins with it.
 */
export function basesOf(stored: StoredGroup): readonly Base[] {
  const isWhole = stored.group !== META_GROUP && endOfLog(stored, FIRST_INDEX) > FIRST_INDEX;
  return [
    ...(isWhole ? [{ index: FIRST_INDEX, snapshot: undefined }] : []),
    ...stored.snapshots
      .filter(({ isComplete }) => isComplete)
      .map((snapshot) => ({ index: snapshot.index, snapshot })),
  ];
}

/** Returns the keys that are not needed to restore the group from its state at an index, or to any later moment. */
export function keysBefore({ snapshots, segments }: StoredGroup, index: LogIndex): readonly string[] {
  return [
    ...snapshots.filter((snapshot) => snapshot.index < index).flatMap(({ pieces }) => pieces),
    ...segments.filter(({ last }) => last <= index).map(({ key }) => key),
  ];
}

/**
 * Yields the entries after `after`, up to `through`, in order and without duplicates. Throws {@link BackupCorruption} if
 * one is missing.
 */
export async function* storedEntries(
  target: BackupTarget,
  { group, segments }: StoredGroup,
  after: LogIndex,
  through: LogIndex,
): AsyncGenerator<readonly LogEntry[]> {
  let at = after;
  while (at < through) {
    // The one that reaches furthest, so that overlapping segments are read once.
    const next = segments.findLast(({ first, last }) => first <= at + 1 && last > at);
    if (next === undefined) {
      throw new BackupCorruption(
        `group ${group}`,
        `the log entries from ${at + 1} to ${through} are missing`,
      );
    }
    const from = at + 1;
    const entries = (await decodeSegment(await target.get(next.key), next.key)).filter(
      ({ index }) => index >= from && index <= through,
    );
    at = entries.at(-1)?.index ?? at;
    if (entries[0]?.index !== from || entries.length !== at - from + 1) {
      throw new BackupCorruption(next.key, 'does not contain the entries that its name promises');
    }
    yield entries;
  }
}
