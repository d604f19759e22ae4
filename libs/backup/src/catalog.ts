import { META_GROUP, type GroupId, type LogIndex } from '#contracts';
import {
  groupPrefix,
  parseKey,
  purgesPrefix,
  rootOf,
  type Claim,
  type HistoryName,
  type ParsedKey,
  type Purge,
  type Revision,
  type SnapshotName,
} from './keys';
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

/** One group's objects in a history. */
export interface StoredGroup {
  readonly group: GroupId;
  /** Oldest first. */
  readonly snapshots: readonly StoredSnapshot[];
  /** Sorted by their last entry. They may overlap, because two nodes may upload the same group for a while. */
  readonly segments: readonly StoredSegment[];
  readonly purges: readonly Purge[];
  /** Keys that no restore reads: replaced objects, those of an incomplete purge, and unfinished files. */
  readonly leftovers: readonly string[];
}

/** One history's objects in a target. A restored cluster has a new id, and so a history of its own. */
export interface StoredHistory extends HistoryName {
  readonly root: string;
  readonly checkpoints: readonly string[];
  readonly claims: readonly Claim[];
  readonly groups: ReadonlyMap<GroupId, StoredGroup>;
}

/** A state that the log after it can be applied to. */
export interface Base {
  readonly index: LogIndex;
  /** `undefined` for the empty state of a new group. */
  readonly snapshot: StoredSnapshot | undefined;
}

type Listed = ParsedKey & { readonly key: string };
type ListedObject = Extract<Listed, { kind: 'segment' | 'piece' }>;

/** Sorts the keys of a target. Ignores keys that are not part of a backup. */
export function catalogOf(keys: readonly string[]): readonly StoredHistory[] {
  // Keys contain padded numbers, so they sort by log index.
  const listed = keys.toSorted().flatMap((key): Listed[] => {
    const parsed = parseKey(key);
    return parsed === undefined ? [] : [{ key, ...parsed }];
  });
  return Array.from(groupedBy(listed, rootOf), ([root, own]) => {
    const { clusterId, history } = own[0] as Listed;
    const ofGroups = own.filter((parsed) => 'group' in parsed);
    const byGroup = groupedBy(ofGroups, ({ group }) => group);
    return {
      clusterId,
      history,
      root,
      checkpoints: own.filter(({ kind }) => kind === 'checkpoint').map(({ key }) => key),
      claims: own.filter((parsed) => parsed.kind === 'claim'),
      groups: new Map(Array.from(byGroup, ([group, ofGroup]) => [group, groupOf(group, ofGroup)])),
    };
  });
}

/** Lists the objects of one group. */
export async function listGroup(target: BackupTarget, root: string, group: GroupId): Promise<StoredGroup> {
  // In this order, the objects of every listed purge are listed, too.
  const purges = await target.list(purgesPrefix(root, group));
  const [history] = catalogOf([...purges, ...(await target.list(groupPrefix(root, group)))]);
  return history?.groups.get(group) ?? groupOf(group, []);
}

/** Of each object, only the newest revision of a completed purge counts. */
function groupOf(group: GroupId, listed: readonly Listed[]): StoredGroup {
  const objects = listed.filter((parsed) => parsed.kind === 'segment' || parsed.kind === 'piece');
  const purges = purgesOf(listed, objects);
  const completed = new Set(['', ...purges.map(({ revision }) => revision)]);
  const newest = new Map<string, Revision>();
  for (const object of objects) {
    if (completed.has(object.revision) && object.revision >= (newest.get(nameOf(object)) ?? ''))
      newest.set(nameOf(object), object.revision);
  }
  const snapshots: StoredSnapshot[] = [];
  const segments: StoredSegment[] = [];
  const leftovers = listed.filter(({ kind }) => kind === 'unfinished').map(({ key }) => key);
  for (const object of objects) {
    const { key } = object;
    if (newest.get(nameOf(object)) !== object.revision) leftovers.push(key);
    else if (object.kind === 'segment') segments.push({ key, first: object.first, last: object.last });
    else {
      const { snapshotId, createdMs, index, count } = object;
      const before = snapshots.at(-1)?.snapshotId === snapshotId ? snapshots.pop() : undefined;
      const pieces = [...(before?.pieces ?? []), key];
      snapshots.push({ snapshotId, createdMs, index, pieces, isComplete: pieces.length === count });
    }
  }
  return { group, snapshots, segments, purges, leftovers };
}

/**
 * Returns the completed purges. The replaced objects are only deleted after the markers are stored. So a revision without
 * markers is complete, too, if all objects that it replaces are gone.
 */
function purgesOf(listed: readonly Listed[], objects: readonly ListedObject[]): readonly Purge[] {
  const markers = listed.filter((parsed) => parsed.kind === 'purge');
  const purges = new Map<Revision, Purge>(markers.map((marker) => [marker.revision, marker]));
  const unmarked = objects.filter(({ revision }) => revision !== '' && !purges.has(revision));
  if (unmarked.length === 0) return [...purges.values()];
  const versions = groupedBy(objects, nameOf);
  const replacesAnother = (object: ListedObject): boolean =>
    versions.get(nameOf(object))?.some(({ revision }) => revision < object.revision) === true;
  for (const [revision, rewritten] of groupedBy(unmarked, (object) => object.revision)) {
    if (rewritten.some(replacesAnother)) continue;
    const before = rewritten.reduce((highest, object) => Math.max(highest, lastEntryIn(object)), 0);
    purges.set(revision, { revision, before: before as LogIndex, nsDigest: '' });
  }
  return [...purges.values()];
}

/** The same for all revisions of an object. */
const nameOf = (object: ListedObject): string =>
  object.kind === 'segment' ? `${object.first}/${object.last}` : object.snapshotId;

const lastEntryIn = (object: ListedObject): LogIndex =>
  object.kind === 'segment' ? object.last : object.index;

function groupedBy<Item, Key>(items: readonly Item[], keyOf: (item: Item) => Key): ReadonlyMap<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const key = keyOf(item);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}

/** Returns the last entry up to which the stored log continues without a gap after an entry. */
export function endOfLog({ segments }: Pick<StoredGroup, 'segments'>, after: LogIndex): LogIndex {
  let end = after;
  for (const { first, last } of segments) if (first <= end + 1 && last > end) end = last;
  return end;
}

/** Returns the last entry that any object of the group has or includes; 0 if there is no object. */
export const lastIndexOf = ({ snapshots, segments }: StoredGroup): LogIndex =>
  Math.max(segments.at(-1)?.last ?? 0, snapshots.at(-1)?.index ?? 0) as LogIndex;

/** Entries up to this one, and states before it, may contain a namespace that must stay out of the target. */
export const removedBefore = ({ purges }: StoredGroup): LogIndex =>
  Math.max(0, ...purges.map(({ before }) => before)) as LogIndex;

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

/** Returns the group as it would be without some objects, such as corrupt ones. */
export const withoutObjects = (stored: StoredGroup, keys: ReadonlySet<string>): StoredGroup => ({
  ...stored,
  snapshots: stored.snapshots.filter(({ pieces }) => !pieces.some((key) => keys.has(key))),
  segments: stored.segments.filter(({ key }) => !keys.has(key)),
});

/** Returns the keys that are not needed to restore the group from its state at an index, or to any later moment. */
export function keysBefore({ snapshots, segments }: StoredGroup, index: LogIndex): readonly string[] {
  return [
    ...snapshots.filter((snapshot) => snapshot.index < index).flatMap(({ pieces }) => pieces),
    ...segments.filter(({ last }) => last <= index).map(({ key }) => key),
  ];
}
