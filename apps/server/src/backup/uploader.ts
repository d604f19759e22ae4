import path from 'node:path';
import { catalogOf, keysOf, type BackupTarget, type Mark } from '#backup';
import { META_GROUP, type GroupId, type NodeName } from '#contracts';
import { shardName, type ClusterView, type Engine } from '#replication';
import { partAsFile } from '#snapshots';
import { RocksCheckpoints } from '#storage';
import { nodeDisk } from '#wal';
import { memoryBudget, type ServerConfig } from '../config';
import type { Logger } from '../logging';
import { GroupBackup, pruneIntervalMs } from './group-backup';
import { Progress } from './progress';
import { digest } from './replay';
import { groupsIn, hasLeavingReplicas } from './shares';

export interface BackupContext {
  readonly target: BackupTarget;
  readonly config: ServerConfig;
  readonly engine: Engine;
  readonly logger: Logger;
  /** Aborted when the engine stops. */
  readonly signal: AbortSignal;
  /** Counts and logs a failure. */
  readonly failed: (error: unknown) => void;
}

export interface UploaderOptions extends BackupContext {
  readonly shard: number;
  /** Folder for the states that the removal of a namespace needs. */
  readonly workFolder: string;
  readonly isResharding: () => boolean;
}

/** Small, because a replay needs this memory in addition to the budget of the node. */
const REPLAY_WRITE_BUFFER_BYTES = 16 * 1024 * 1024;

/** Keeps the backups of the groups that this node uploads up to date. */
export class Uploader {
  private readonly groups = new Map<GroupId, GroupBackup>();
  private progress: Progress | undefined;
  private maintaining: Promise<void> | undefined;
  private pruneAtMs = 0;

  constructor(private readonly options: UploaderOptions) {}

  /** Returns the time up to which the objects in the target restore a group; 0 if there is none. */
  verifiedMs(group: GroupId): number {
    const mark = this.progress?.newest(group);
    if (mark === undefined || this.groups.get(group)?.restores(mark.index) !== true) return 0;
    // An alert compares the result with the real time.
    return mark.timeMs - this.options.engine.time.logAheadMs();
  }

  /** Uploads the log of the groups up to one moment, and then records that moment. `timeMs` precedes the view. */
  async round(view: ClusterView, own: readonly GroupId[], timeMs: number): Promise<void> {
    const { engine, config, signal, failed } = this.options;
    for (const group of this.groups.keys()) if (!own.includes(group)) this.groups.delete(group);
    const progress = (this.progress ??= this.newProgress(view.clusterId));
    await progress.resume(own);
    signal.throwIfAborted();
    const ends = await Promise.all(own.map((group) => engine.snapshots.committed(group).catch(failed)));
    const available = own.filter((_, at) => ends[at] !== undefined);
    const reached: { readonly mark: Mark; readonly backup: GroupBackup }[] = [];
    for (const [at, group] of own.entries()) {
      const [backup, index] = [this.backupOf(view.clusterId, group), ends[at]];
      if (index === undefined) continue;
      await backup
        .uploadLog(index)
        .then(() => backup.restores(index) && reached.push({ mark: { group, index, timeMs }, backup }))
        .catch(failed);
    }
    await progress.store(reached, { held: groupsIn(view, config.region), timeMs });
    // A large snapshot takes longer than an interval. During its upload, the log is uploaded as usual.
    this.maintaining ??= this.maintain(view, own, available)
      .catch(failed)
      .finally(() => (this.maintaining = undefined));
  }

  holdsPart(snapshotId: string, group: GroupId): boolean {
    return this.groups.get(group)?.holds(snapshotId) === true;
  }

  backupOf(clusterId: string, group: GroupId): GroupBackup {
    const { target, engine, config, logger, signal, workFolder } = this.options;
    const cacheBytes = memoryBudget(config.memoryLimitBytes).blockCacheBytes;
    const memory = { cacheBytes, writeBufferBytes: REPLAY_WRITE_BUFFER_BYTES, shares: 1 };
    const backup =
      this.groups.get(group) ??
      new GroupBackup({
        target,
        clusterId,
        group,
        signal,
        snapshots: engine.snapshots,
        rowsOf: (snapshotId, part) =>
          partAsFile({
            disk: nodeDisk,
            checkpoints: new RocksCheckpoints({ memory }),
            digest,
            dir: path.join(config.dataDir, 'snapshots'),
            snapshotId,
            part,
          }),
        skipped: config.raftSkipEntries
          .filter((name) => name.startsWith(`${group}:`))
          .map((name) => Number(name.split(':')[1])),
        retentionMs: config.backupRetentionSeconds * 1_000,
        keptFromMs: async () => (await this.progress?.keptFromMs()) ?? 0,
        nowMs: () => engine.time.logMs(),
        removal: {
          folder: path.join(workFolder, String(group)),
          memory,
          skippedEntries: config.raftSkipEntries.join(),
          onCorrupt: (keys) =>
            logger.error(
              { alarm: 'backup_gap', group, keys },
              'deleted a corrupt object of the backup, which may contain a pinned namespace; the moments that need it cannot be restored',
            ),
        },
      });
    this.groups.set(group, backup);
    return backup;
  }

  private async maintain(
    view: ClusterView,
    own: readonly GroupId[],
    available: readonly GroupId[],
  ): Promise<void> {
    const { engine, signal, failed, isResharding } = this.options;
    await this.maintainGroups(own);
    if (own.includes(META_GROUP)) await this.pruneEnded(view).catch(failed);
    signal.throwIfAborted();
    const manifest = await engine.snapshots.manifest();
    // A snapshot would lack an unavailable group again, so that group must not cause one after another.
    const isNeeded = available.some((group) => this.groups.get(group)?.needsSnapshot(manifest));
    if (isResharding() || hasLeavingReplicas(view) || !isNeeded) return;
    await engine.snapshots.take('base');
    // Until the next round, an erasure might rewrite the snapshot.
    await this.maintainGroups(own);
  }

  /** The meta group comes last, because a restore begins with it. */
  private async maintainGroups(own: readonly GroupId[]): Promise<void> {
    const { engine, signal, failed } = this.options;
    for (const group of own.toSorted((left, right) => right - left)) {
      signal.throwIfAborted();
      const manifest = await engine.snapshots.manifest();
      await this.groups.get(group)?.maintain(manifest).catch(failed);
    }
  }

  /** No node uploads a group that has ended or has left the region, so this one deletes it after the retention. */
  private async pruneEnded(view: ClusterView): Promise<void> {
    const { target, config } = this.options;
    const retentionMs = config.backupRetentionSeconds * 1_000;
    if (retentionMs === 0 || performance.now() < this.pruneAtMs) return;
    const held = groupsIn(view, config.region);
    for (const group of this.progress?.endedBefore(await this.progress.keptFromMs()) ?? []) {
      if (held.includes(group)) continue;
      const [cluster] = catalogOf(await target.list(`${view.clusterId}/group-${group}/`));
      for (const key of [...(cluster?.groups.values() ?? [])].flatMap(keysOf)) await target.remove(key);
    }
    this.pruneAtMs = performance.now() + pruneIntervalMs(retentionMs);
  }

  private newProgress(clusterId: string): Progress {
    const { target, config, engine, logger, shard } = this.options;
    const node = { name: config.nodeId as NodeName, region: config.region };
    const onGap = ({ group, timeMs }: Mark): void =>
      logger.warn(
        { alarm: 'backup_gap', group, after: new Date(timeMs).toISOString() },
        'the backup lacks log entries after this time, and continues from a newer snapshot; `agentstate backup list` shows the restorable ranges',
      );
    return new Progress({
      target,
      clusterId,
      node,
      name: shardName(node.name, shard),
      retentionMs: config.backupRetentionSeconds * 1_000,
      nowMs: () => engine.time.logMs(),
      trustedMs: () => engine.time.nowMs(),
      onGap,
    });
  }
}
