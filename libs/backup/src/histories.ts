// A target may contain several histories. A restored cluster has a new id, and so has a node that started without its
// volume. A data folder that was put back keeps its id, and begins a later history of its cluster.
import { META_GROUP, type GroupId } from '#contracts';
import { catalogOf, type StoredHistory } from './catalog';
import { newestHeld, readIntactCheckpoints, type Predecessor, type Stay } from './checkpoint';
import { FIRST_HISTORY, checkpointKey } from './keys';
import { RestorePoints, recordedBeginMs, type RecordedHistory, type TimeRange } from './restore-points';
import type { BackupTarget } from './target';

export interface History extends RecordedHistory {
  /** The keys of the missing and corrupt checkpoints, as far as they are known. */
  readonly lostCheckpoints: readonly string[];
  readonly points: RestorePoints;
  /** The time of its last upload. Without a checkpoint, the upload may have been later. */
  readonly writtenMs: number;
  /** The time in which it was written, whether or not all of its moments can be restored. */
  readonly span: TimeRange;
}

/** Reads a history, even if none of its moments can be restored. */
export async function readHistory(target: BackupTarget, stored: StoredHistory): Promise<History> {
  const intact = await readIntactCheckpoints(target, stored.checkpoints);
  const claimed = stored.claims.map(({ node }) => checkpointKey(stored.root, node));
  // Without claims, a corrupt checkpoint looks the same as a file of another program.
  const lostCheckpoints = (claimed.length > 0 ? claimed : stored.checkpoints).filter(
    (key) => !intact.has(key),
  );
  const lacksCheckpoints = intact.size === 0 || lostCheckpoints.length > 0;
  const checkpoints = [...intact.values()];
  const recorded = { stored, checkpoints, lacksCheckpoints };
  const points = await RestorePoints.read(target, recorded);
  // Checkpoints of 0.2 have no time of their own.
  const recordedMs =
    Math.max(0, ...checkpoints.map(({ writtenMs }) => writtenMs ?? 0)) || newestBaseMs(stored);
  const writtenMs = lacksCheckpoints ? Math.max(recordedMs, points.lastMs) : recordedMs;
  return {
    ...recorded,
    lostCheckpoints,
    points,
    writtenMs,
    span: { fromMs: beginOf(recorded), untilMs: points.lastMs },
  };
}

/**
 * Returns the histories that have uploaded anything, by their last upload, newest first. Those that have lost objects are
 * included, so that a restore never takes another one in their place. A clock may have been wrong, so a history that has
 * uploaded nothing since another one began always comes after that one.
 */
export async function historiesInOrder(
  target: BackupTarget,
  catalog: readonly StoredHistory[],
): Promise<readonly History[]> {
  const all = await Promise.all(catalog.map((stored) => readHistory(target, stored)));
  const left = all.filter(({ stored, checkpoints }) => stored.groups.size > 0 || checkpoints.length > 0);
  left.sort((one, other) => other.writtenMs - one.writtenMs);
  const isCurrent = (history: History): boolean => !left.some((other) => hasEndedBefore(history, other));
  const ordered: History[] = [];
  while (left.length > 0) ordered.push(...left.splice(Math.max(0, left.findIndex(isCurrent)), 1));
  return ordered;
}

/** Returns the other histories of a target, for one that begins to upload. */
export async function predecessorsOf(root: string, target: BackupTarget): Promise<readonly Predecessor[]> {
  const others = catalogOf(await target.list('')).filter((stored) => stored.root !== root);
  const histories = await historiesInOrder(target, others);
  return histories.map(({ stored: { clusterId, history }, writtenMs }) => ({
    clusterId,
    history,
    writtenMs,
  }));
}

/** Whether a history has uploaded nothing since another one began, as far as its remaining objects show. */
export function hasEndedBefore(history: History, successor: History): boolean {
  const record = recordOf(history, successor);
  if (record === undefined) return false;
  return history.lacksCheckpoints
    ? history.writtenMs <= record.writtenMs
    : history.writtenMs === record.writtenMs;
}

/** Returns the pinned groups that a predecessor had at its end, and that its successor has never had. */
export function pinnedGroupsLeftBehind(history: History, successor: History): readonly GroupId[] {
  const mayPrecede = successor.lacksCheckpoints || recordOf(history, successor) !== undefined;
  if (!mayPrecede || history === successor) return [];
  const continued = staysIn(successor);
  // After the restore of an earlier moment, another group can get the same number.
  const isContinued = ({ group, pin }: Stay): boolean =>
    continued.some((stay) => stay.group === group && (!pin || !stay.pin || pin.join() === stay.pin.join()));
  return staysIn(history)
    .filter(
      ({ group, untilMs }) =>
        untilMs === undefined && group !== META_GROUP && history.stored.groups.has(group),
    )
    .filter((stay) => stay.pin?.length !== 0 && !isContinued(stay))
    .map(({ group }) => group);
}

/** Without a record, every group with objects counts, and may have a pin. */
function staysIn({ stored, checkpoints }: History): readonly Stay[] {
  return (
    newestHeld(checkpoints)?.stays ?? Array.from(stored.groups.keys(), (group) => ({ group, fromMs: 0 }))
  );
}

function recordOf({ stored }: History, successor: History): Predecessor | undefined {
  return successor.checkpoints
    .flatMap(({ predecessors }) => predecessors ?? [])
    .find(
      ({ clusterId, history = FIRST_HISTORY }) =>
        clusterId === stored.clusterId && history === stored.history,
    );
}

function newestBaseMs({ groups }: StoredHistory): number {
  return groups.get(META_GROUP)?.snapshots.findLast(({ isComplete }) => isComplete)?.createdMs ?? 0;
}

/** The first history can restore the moments since a snapshot that is older than its first upload. */
function beginOf({ stored, checkpoints }: RecordedHistory): number {
  const recordedMs = recordedBeginMs(checkpoints);
  if (recordedMs !== undefined && stored.history !== FIRST_HISTORY) return recordedMs;
  const snapshots = [...stored.groups.values()].flatMap((group) => group.snapshots);
  const times = [
    ...snapshots.map(({ createdMs }) => createdMs),
    ...(recordedMs === undefined ? [] : [recordedMs]),
  ];
  return times.length === 0 ? 0 : Math.min(...times);
}
