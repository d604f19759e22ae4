import path from 'node:path';
import {
  keysOf,
  listGroup,
  rootOf,
  withOperations,
  type BackupTarget,
  type HistoryName,
  type Mark,
} from '#backup';
import { META_GROUP, type GroupId, type NodeName } from '#contracts';
import { shardName, type ClusterView, type Engine, type Pass } from '#replication';
import { partAsFile } from '#snapshots';
import { RocksCheckpoints } from '#storage';
import { nodeDisk } from '#wal';
import { memoryBudget, type ServerConfig } from '../config';
import type { Logger } from '../logging';
import { GroupBackup, pruneIntervalMs, type GroupBackupOptions } from './group-backup';
import { OtherHistories } from './other-histories';
import { Progress } from './progress';
import { digest } from './replay';
import { groupsIn, hasLeavingReplicas, pinsIn } from './shares';

export interface BackupContext {
  readonly target: BackupTarget;
  readonly config: ServerConfig;
  readonly engine: Engine;
  readonly logger: Logger;
  /** Aborted when the engine stops. */
  readonly signal: AbortSignal;
  /** Counts a failure, and has the pass of a job report it. Without a pass, it is logged. */
  readonly failed: (error: unknown, pass?: Pass) => void;
}

export interface UploaderOptions extends BackupContext {
  readonly history: HistoryName;
  /** The time at which the history began. */
  readonly sinceMs: number;
  /** The groups that another copy of the data folder may have uploaded. */
  readonly suspects: readonly GroupId[];
  readonly shard: number;
  /** Folder for the states that the purge of a namespace needs. */
  readonly workFolder: string;
  readonly isResharding: () => boolean;
}

/** Small, because a replay needs this memory in addition to the budget of the node. */
const REPLAY_WRITE_BUFFER_BYTES = 16 * 1024 * 1024;

/** Keeps the backups of the groups that this node uploads up to date, in one history. */
export class Uploader {
  readonly root: string;
  /** Every write to the target fails unless this is set. */
  isOpen = false;
  readonly progress: Progress;
  readonly others: OtherHistories;
  private readonly target: BackupTarget;
  private readonly groups = new Map<GroupId, GroupBackup>();
  /** For each uploaded group, the newest mark from a time when all of its needed objects were known to be intact. */
  private readonly verified = new Map<GroupId, Mark>();
  private own: readonly GroupId[] = [];
  /** The cluster as of the last round, and the groups that had a quorum. */
  private lastRound: { readonly view: ClusterView; readonly available: readonly GroupId[] } | undefined;
  private pruneAtMs = 0;
  private removedPins = '';

  constructor(private readonly options: UploaderOptions) {
    const { target, history, signal } = options;
    const closed = (): Promise<never> =>
      Promise.reject(new Error('this node no longer uploads to that history'));
    this.root = rootOf(history);
    this.target = withOperations(target, {
      put: (key, bytes) => (this.isOpen ? target.put(key, bytes) : closed()),
      remove: (key) => (this.isOpen ? target.remove(key) : closed()),
    });
    this.progress = this.newProgress();
    this.others = new OtherHistories({
      target: this.target,
      history,
      signal,
      ...this.purgeOptions('others'),
    });
  }

  /**
   * Returns the time up to which the objects that are in the target now restore a group; 0 if there is none. The metric, the
   * snapshots and their deletion all rely on this one result.
   */
  verifiedMs(group: GroupId): number {
    const mark = this.verified.get(group);
    const backup = this.groups.get(group);
    if (mark === undefined || backup?.restores(mark.index) !== true || backup.objectState === 'altered')
      return 0;
    // Every restore begins with the meta group.
    if (group !== META_GROUP && this.own.includes(META_GROUP) && this.verifiedMs(META_GROUP) === 0) return 0;
    // An alert compares the result with the real time.
    return mark.timeMs - this.options.engine.time.logAheadMs();
  }

  /**
   * Checks the objects of these groups, and resolves with one whose log has diverged. A group that fails is checked again before
   * its upload. Only after the uploads of another copy does it keep the others from writing.
   */
  async confirm(groups: readonly GroupId[]): Promise<GroupId | undefined> {
    const backups = groups.map((group) => this.backupOf(group));
    const results = await Promise.allSettled(backups.map((backup) => backup.confirm()));
    const diverged = groups.find((_, at) => backups[at]?.hasDiverged);
    const failure = results.find((result) => result.status === 'rejected');
    if (diverged === undefined && failure && this.options.suspects.length > 0 && !this.isOpen)
      throw failure.reason;
    return diverged;
  }

  /** Uploads the log of the groups up to one moment, and then records that moment. `timeMs` precedes the view. */
  async round(pass: Pass, view: ClusterView, own: readonly GroupId[], timeMs: number): Promise<void> {
    const { engine, config, signal } = this.options;
    const failed = (error: unknown): void => this.options.failed(error, pass);
    const { progress } = this;
    this.own = own;
    for (const known of [this.groups, this.verified])
      for (const group of known.keys()) if (!own.includes(group)) known.delete(group);
    await progress.resume(own);
    this.advanceVerified((group) => !this.verified.has(group));
    signal.throwIfAborted();
    const ends = await Promise.all(own.map((group) => engine.snapshots.committed(group).catch(failed)));
    const available = own.filter((_, at) => ends[at] !== undefined);
    const reached: { readonly mark: Mark; readonly backup: GroupBackup }[] = [];
    for (const [at, group] of own.entries()) {
      const [backup, index] = [this.backupOf(group), ends[at]];
      if (index === undefined) continue;
      pass.progress = `the log of group ${group}`;
      await backup
        .uploadLog(index)
        .then(() => backup.restores(index) && reached.push({ mark: { group, index, timeMs }, backup }))
        .catch(failed);
    }
    await progress.store(reached, { pins: pinsIn(view, config.region), timeMs });
    this.advanceVerified((group) => this.backupOf(group).objectState === 'intact');
    this.lastRound = { view, available };
  }

  /** Uploads new bases, and deletes expired objects. `onMaintained` is called before a missing snapshot is taken. */
  async maintain(pass: Pass, onMaintained: () => void): Promise<void> {
    const { engine, signal, isResharding } = this.options;
    const { own, lastRound } = this;
    if (lastRound === undefined) return;
    await this.maintainGroups(pass, own);
    onMaintained();
    signal.throwIfAborted();
    const manifest = await engine.snapshots.manifest();
    // A snapshot would lack an unavailable group again, so that group must not cause one after another.
    const isNeeded = lastRound.available.some((group) => this.groups.get(group)?.needsSnapshot(manifest));
    if (isResharding() || hasLeavingReplicas(lastRound.view) || !isNeeded) return;
    await engine.snapshots.take('base');
    // Until the next round, an erasure might rewrite the snapshot.
    await this.maintainGroups(pass, own);
  }

  /** No node uploads other histories, or a group that has ended or has left the region. So this one applies the rules to them. */
  async tendAbandoned(): Promise<void> {
    if (this.lastRound === undefined || !this.own.includes(META_GROUP)) return;
    const retentionMs = this.options.config.backupRetentionSeconds * 1_000;
    const isDue = performance.now() >= this.pruneAtMs;
    if (isDue && retentionMs > 0) await this.pruneEnded(this.lastRound.view);
    // Until this history can be restored, another one may be the only backup.
    if (isDue && this.own.every((group) => this.verifiedMs(group) > 0)) {
      await this.others.prune(retentionMs > 0 ? await this.progress.keptFromMs() : -Infinity);
      this.pruneAtMs = performance.now() + pruneIntervalMs(retentionMs);
      this.removedPins = '';
    }
    if (this.others.exist) await this.removePinned();
  }

  holdsPart(snapshotId: string, group: GroupId): boolean {
    return this.groups.get(group)?.holds(snapshotId) === true;
  }

  backupOf(group: GroupId): GroupBackup {
    const { engine, config, logger, signal, suspects } = this.options;
    const purge = this.purgeOptions(String(group));
    const backup =
      this.groups.get(group) ??
      new GroupBackup({
        target: this.target,
        root: this.root,
        group,
        signal,
        snapshots: engine.snapshots,
        rowsOf: (snapshotId, part) =>
          partAsFile({
            disk: nodeDisk,
            checkpoints: new RocksCheckpoints({ memory: purge.memory }),
            digest,
            dir: path.join(config.dataDir, 'snapshots'),
            snapshotId,
            part,
          }),
        skipped: config.raftSkipEntries
          .filter((name) => name.startsWith(`${group}:`))
          .map((name) => Number(name.split(':')[1])),
        retentionMs: config.backupRetentionSeconds * 1_000,
        keptFromMs: () => this.progress.keptFromMs(),
        nowMs: () => engine.time.logMs(),
        isSuspect: suspects.includes(group),
        onLost: (corrupt) => {
          if (!this.own.includes(group)) return;
          logger.error(
            { alarm: 'backup_objects_lost', group, corrupt },
            'objects of the backup are missing or corrupt; uploading them again, or a new base. `agentstate backup list` shows the restorable ranges',
          );
        },
        purge,
      });
    this.groups.set(group, backup);
    return backup;
  }

  private advanceVerified(isDue: (group: GroupId) => boolean): void {
    for (const group of this.own.filter(isDue)) {
      const mark = this.progress.newest(group);
      if (mark !== undefined) this.verified.set(group, mark);
    }
  }

  private purgeOptions(folder: string): GroupBackupOptions['purge'] {
    const { config, logger, workFolder } = this.options;
    const cacheBytes = memoryBudget(config.memoryLimitBytes).blockCacheBytes;
    return {
      folder: path.join(workFolder, folder),
      memory: { cacheBytes, writeBufferBytes: REPLAY_WRITE_BUFFER_BYTES, shares: 1 },
      skippedEntries: config.raftSkipEntries.join(),
      onCorrupt: (keys) =>
        logger.error(
          { alarm: 'backup_gap', keys },
          'deleted a corrupt object of the backup, which may contain a pinned namespace; the moments that need it cannot be restored',
        ),
    };
  }

  /** The meta group comes last, because a restore begins with it. */
  private async maintainGroups(pass: Pass, own: readonly GroupId[]): Promise<void> {
    const { engine, signal, failed } = this.options;
    for (const group of own.toSorted((left, right) => right - left)) {
      signal.throwIfAborted();
      const manifest = await engine.snapshots.manifest();
      pass.progress = `group ${group}`;
      await this.groups
        .get(group)
        ?.maintain(manifest)
        .catch((error: unknown) => failed(error, pass));
    }
  }

  private async pruneEnded(view: ClusterView): Promise<void> {
    const { target, root, progress } = this;
    const held = groupsIn(view, this.options.config.region);
    for (const group of progress.endedBefore(await progress.keptFromMs())) {
      if (held.includes(group)) continue;
      for (const key of keysOf(await listGroup(target, root, group))) await target.remove(key);
    }
  }

  /** A name that only another history has leaves no trace in this one, so its pin starts no purge. */
  private async removePinned(): Promise<void> {
    const { engine, config } = this.options;
    const pinned = (await engine.namespaces.list())
      // Any client can cause an inherited pin, by a fork.
      .filter(
        ({ settings }) =>
          settings.inheritedFrom === undefined && settings.regions?.includes(config.region) === false,
      )
      .map(({ ns }) => ns);
    if (pinned.join() === this.removedPins) return;
    await this.others.removeNamespaces(pinned);
    this.removedPins = pinned.join();
  }

  private newProgress(): Progress {
    const { config, engine, logger, shard, sinceMs } = this.options;
    const node = { name: config.nodeId as NodeName, region: config.region };
    const onGap = ({ group, timeMs }: Mark): void =>
      logger.warn(
        { alarm: 'backup_gap', group, after: new Date(timeMs).toISOString() },
        'the backup lacks log entries after this time, and continues from a newer snapshot; `agentstate backup list` shows the restorable ranges',
      );
    return new Progress({
      target: this.target,
      root: this.root,
      sinceMs,
      node,
      name: shardName(node.name, shard),
      retentionMs: config.backupRetentionSeconds * 1_000,
      nowMs: () => engine.time.logMs(),
      trustedMs: () => engine.time.nowMs(),
      onGap,
    });
  }
}
