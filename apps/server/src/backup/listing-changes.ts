// Compares two listings of a group's objects.
import { endOfLog, type StoredGroup } from '#backup';
import type { LogIndex } from '#contracts';

/** Returns the entry after which the oldest object begins. */
export function lowestIndex({ snapshots, segments }: StoredGroup): LogIndex | undefined {
  const lowest = Math.min(snapshots[0]?.index ?? Infinity, (segments[0]?.first ?? Infinity) - 1);
  return lowest === Infinity ? undefined : (lowest as LogIndex);
}

/** Returns the index of the oldest base if no object precedes it, as after a pruning. */
export function prunedThrough(stored: StoredGroup): LogIndex | undefined {
  const lowest = lowestIndex(stored);
  return stored.snapshots.some(({ index, isComplete }) => isComplete && index === lowest)
    ? lowest
    : undefined;
}

/** Returns the group with only the objects that the earlier listing lacks. */
export function addedObjects(earlier: StoredGroup, later: StoredGroup): StoredGroup {
  const keys = new Set(earlier.segments.map(({ key }) => key));
  const snapshotIds = new Set(earlier.snapshots.map(({ snapshotId }) => snapshotId));
  return {
    ...later,
    segments: later.segments.filter(({ key }) => !keys.has(key)),
    snapshots: later.snapshots.filter(({ snapshotId }) => !snapshotIds.has(snapshotId)),
  };
}

/** Whether a base or entries are gone that no other object replaces. The oldest ones don't count: a peer may have pruned them. */
export function hasLostObjects(earlier: StoredGroup, later: StoredGroup): boolean {
  const lowest = prunedThrough(later) ?? 0;
  const complete = ({ snapshots, ...rest }: StoredGroup): StoredGroup => ({
    ...rest,
    snapshots: snapshots.filter(({ isComplete }) => isComplete),
  });
  const { snapshots, segments } = addedObjects(complete(later), complete(earlier));
  return (
    snapshots.some(({ index }) => index >= lowest) ||
    segments.some(({ first, last }) => endOfLog(later, Math.max(first - 1, lowest) as LogIndex) < last)
  );
}
