// A restored cluster has a new id, so a target may contain several clusters.
import { META_GROUP } from '#contracts';
import { catalogOf, type StoredCluster } from './catalog';
import { type Predecessor, readIntactCheckpoints } from './checkpoint';
import type { BackupTarget } from './target';

function newestSnapshotMs({ groups }: StoredCluster, atMs = Infinity): number {
  const { snapshots = [] } = groups.get(META_GROUP) ?? {};
  return snapshots.findLast(({ isComplete, createdMs }) => isComplete && createdMs <= atMs)?.createdMs ?? 0;
}

/** Returns the other clusters of a target, for a cluster that begins to upload. */
export async function predecessorsOf(
  clusterId: string,
  target: BackupTarget,
): Promise<readonly Predecessor[]> {
  return catalogOf(await target.list(''))
    .filter((cluster) => cluster.clusterId !== clusterId)
    .map((cluster) => ({ clusterId: cluster.clusterId, snapshotMs: newestSnapshotMs(cluster) }));
}

/**
 * Returns the clusters in the order in which a restore of a moment prefers them: by their newest snapshot that is not
 * after it. A wrong clock may have dated a snapshot in the future, so a cluster always comes after one that began to upload
 * later than that snapshot.
 */
export async function clustersInOrder(
  target: BackupTarget,
  keys: readonly string[],
  atMs = Infinity,
): Promise<readonly StoredCluster[]> {
  const left: (StoredCluster & { newestMs: number; predecessors: readonly Predecessor[] })[] = [];
  for (const cluster of catalogOf(keys)) {
    const newestMs = newestSnapshotMs(cluster, atMs);
    if (newestMs === 0) continue;
    const checkpoints = [...(await readIntactCheckpoints(target, cluster.checkpoints)).values()];
    left.push({ ...cluster, newestMs, predecessors: checkpoints.flatMap((one) => one.predecessors ?? []) });
  }
  left.sort((one, other) => other.newestMs - one.newestMs);
  const isCurrent = ({ clusterId, newestMs }: (typeof left)[number]): boolean =>
    !left.some(({ predecessors }) =>
      predecessors.some((one) => one.clusterId === clusterId && one.snapshotMs >= newestMs),
    );
  const ordered: StoredCluster[] = [];
  while (left.length > 0) ordered.push(...left.splice(Math.max(0, left.findIndex(isCurrent)), 1));
  return ordered;
}
