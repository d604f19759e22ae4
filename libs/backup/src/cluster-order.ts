// A restored cluster has a new id, and so has a node that started without its volume. A target may contain several.
import { META_GROUP } from '#contracts';
import { catalogOf, type StoredCluster } from './catalog';
import { type Predecessor, readIntactCheckpoints } from './checkpoint';
import type { BackupTarget } from './target';

interface DatedCluster extends StoredCluster, Predecessor {
  readonly predecessors: readonly Predecessor[];
}

function newestSnapshotMs({ groups }: StoredCluster, atMs = Infinity): number {
  const { snapshots = [] } = groups.get(META_GROUP) ?? {};
  return snapshots.findLast(({ isComplete, createdMs }) => isComplete && createdMs <= atMs)?.createdMs ?? 0;
}

async function dated(target: BackupTarget, cluster: StoredCluster): Promise<DatedCluster> {
  const checkpoints = [...(await readIntactCheckpoints(target, cluster.checkpoints)).values()];
  // Checkpoints of 0.2 have no time of their own.
  const writtenMs = Math.max(0, ...checkpoints.map((one) => one.writtenMs ?? 0)) || newestSnapshotMs(cluster);
  return { ...cluster, writtenMs, predecessors: checkpoints.flatMap((one) => one.predecessors ?? []) };
}

/** Returns the other clusters of a target, for a cluster that begins to upload. */
export async function predecessorsOf(own: string, target: BackupTarget): Promise<readonly Predecessor[]> {
  const others = catalogOf(await target.list('')).filter(({ clusterId }) => clusterId !== own);
  const clusters = await Promise.all(others.map((cluster) => dated(target, cluster)));
  return clusters.map(({ clusterId, writtenMs }) => ({ clusterId, writtenMs }));
}

/**
 * Returns the clusters in the order in which a restore prefers them: by their last upload or, for a moment, by their newest
 * snapshot that is not after it. A clock may have been wrong, so a cluster that has uploaded nothing since another one
 * began always comes after that one.
 */
export async function clustersInOrder(
  target: BackupTarget,
  keys: readonly string[],
  atMs = Infinity,
): Promise<readonly StoredCluster[]> {
  const restorable = catalogOf(keys).filter((cluster) => newestSnapshotMs(cluster, atMs) > 0);
  const left = await Promise.all(restorable.map((cluster) => dated(target, cluster)));
  const rankOf = (one: DatedCluster): number =>
    atMs === Infinity ? one.writtenMs : newestSnapshotMs(one, atMs);
  left.sort((one, other) => rankOf(other) - rankOf(one));
  const isCurrent = ({ clusterId, writtenMs }: DatedCluster): boolean =>
    !left.some(({ predecessors }) =>
      predecessors.some((one) => one.clusterId === clusterId && one.writtenMs === writtenMs),
    );
  const ordered: StoredCluster[] = [];
  while (left.length > 0) ordered.push(...left.splice(Math.max(0, left.findIndex(isCurrent)), 1));
  return ordered;
}
