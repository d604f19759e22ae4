import { type CommitSeq, META_GROUP } from '#contracts';
import { firstWatchable, forgottenPositions, hasChangeThrough } from '#state-machine';
import type { NodeContext } from '../../cluster/node-context';
import { patternOf } from '../../group/prefix-map';
import type { Replica } from '../../group/replica';

/** Returns the first commit position from which a replica has every change of a namespace. */
export type WatchableFrom = (replica: Replica, ns: string) => CommitSeq;

/**
 * A group has no record of the history that a reopened name has lost, and the names below a pattern are unknown. So the
 * meta group records the position at which each name or pattern was reopened; see `PositionFloor`.
 *
 * A pattern can also match names that were never lost. Their group is still below that position, or has their changes
 * from before it.
 */
export function watchableFrom({
  driver,
  directory,
}: Pick<NodeContext, 'driver' | 'directory'>): WatchableFrom {
  return ({ store, commitSeq }, ns) => {
    let first = firstWatchable(store, ns);
    const meta = driver.get(META_GROUP);
    if (meta === undefined) return first;
    const patterns = directory.patterns.enclosing(ns).map(({ prefix }) => patternOf(prefix));
    for (const name of [ns, ...patterns]) {
      const reopenedAt = forgottenPositions(meta.store, name).commitSeq;
      const isLater = first <= reopenedAt && reopenedAt <= commitSeq;
      if (isLater && !hasChangeThrough(store, ns, reopenedAt)) first = (reopenedAt + 1) as CommitSeq;
    }
    return first;
  };
}
