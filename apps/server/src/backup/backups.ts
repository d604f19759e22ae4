import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { Inject, Injectable, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import {
  checkpointKey,
  encodeCheckpoint,
  openTarget,
  putVerified,
  type BackupTarget,
  type Checkpoint,
} from '#backup';
import { META_GROUP, type GroupId, type LogIndex, type NodeName } from '#contracts';
import {
  shardName,
  type ClusterView,
  type Engine,
  type NodeManifest,
  type SnapshotRecord,
} from '#replication';
import { Counter, Gauge } from 'prom-client';
import { SERVER_CONFIG, type ServerConfig } from '../config';
import { LOGGER, type Logger } from '../logging';
import { ServerMetrics } from '../metrics';
import { ENGINE } from '../replication';
import { GroupBackup } from './group-backup';
import { Resharding } from '../shards/resharding';
import { Shards } from '../shards/shards';

/**
 * Copies the cluster to storage outside of it: the newest named snapshot, and in each interval the new entries of the
 * log. A node only writes to the target of its own region. The nodes of a region hold no namespace that is pinned to
 * others, so its target doesn't either.
 */
@Injectable()
export class Backups implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly stopping = new AbortController();
  /** The groups that this node uploads. */
  private readonly groups = new Map<GroupId, GroupBackup>();
  /** The groups of the newest stored checkpoint. */
  private reached: ReadonlyMap<GroupId, Checkpoint['groups'][number]> = new Map();
  private uploading: Promise<void> | undefined;
  private withoutTarget = '';

  constructor(
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(LOGGER) private readonly logger: Logger,
    private readonly metrics: ServerMetrics,
    private readonly shards: Shards,
    private readonly resharding: Resharding,
  ) {}

  onApplicationBootstrap(): void {
    if (this.config.backupTargets.size > 0) void this.run(new BackupMetrics(this.metrics));
  }

  /** The engine stops after this call. Each step checks the signal before it uses the engine. */
  onModuleDestroy(): void {
    this.stopping.abort();
  }

  private async run(metrics: BackupMetrics): Promise<void> {
    const { backupTargets, backupIntervalSeconds, region } = this.config;
    const location = backupTargets.get(region);
    const target = location && openTarget(location);
    const { signal } = this.stopping;
    const failed = (error: unknown): void => {
      if (signal.aborted) return;
      metrics.failures.inc();
      this.logger.warn({ err: error }, 'a backup failed; retrying');
    };
    // All nodes and shards upload at the same times, so that the backups of their groups end at the same moment.
    const intervalMs = backupIntervalSeconds * 1_000;
    const pause = (): Promise<void> =>
      setTimeout(intervalMs - (Date.now() % intervalMs), undefined, { signal }).catch(() => undefined);
    for (await pause(); !signal.aborted; await pause()) {
      await this.round(target, metrics, failed).catch(failed);
    }
  }

  private async round(
    target: BackupTarget | undefined,
    metrics: BackupMetrics,
    failed: (error: unknown) => void,
  ): Promise<void> {
    const { config, engine, groups } = this;
    const { own, without } = shareOf(await engine.cluster.view(), config);
    this.reportWithoutTarget(without);
    for (const group of groups.keys()) if (!own.includes(group)) groups.delete(group);
    try {
      if (target === undefined || own.length === 0) return;
      this.stopping.signal.throwIfAborted();
      const manifest = await engine.snapshots.manifest();
      const newest = manifest.snapshots.findLast(({ clusterId }) => clusterId === manifest.clusterId);
      for (const group of own) {
        if (!groups.has(group)) groups.set(group, await this.resume(target, manifest.clusterId, group));
      }
      await this.uploadLogs(target, manifest, newest, failed);
      // A large snapshot takes longer than an interval. Meanwhile, the log is uploaded as usual.
      this.uploading ??= this.uploadSnapshot(newest)
        .catch(failed)
        .finally(() => (this.uploading = undefined));
    } finally {
      // Also after a failure: the alert needs the series of a backup that never succeeds.
      const timeOf = (group: GroupId): number => this.reached.get(group)?.timeMs ?? 0;
      metrics.show(new Map([...own, ...without].map((group) => [group, timeOf(group)])));
    }
  }

  private resume(target: BackupTarget, clusterId: string, group: GroupId): Promise<GroupBackup> {
    const { dataDir, backupRetentionSeconds } = this.config;
    return GroupBackup.resume({
      ...{ target, clusterId, group },
      snapshots: this.engine.snapshots,
      folder: path.join(dataDir, 'snapshots'),
      retentionMs: backupRetentionSeconds * 1_000,
      signal: this.stopping.signal,
    });
  }

  /** Uploads the log of all groups up to one moment, and then records that moment. */
  private async uploadLogs(
    target: BackupTarget,
    { clusterId, groups: held }: NodeManifest,
    newest: SnapshotRecord | undefined,
    failed: (error: unknown) => void,
  ): Promise<void> {
    const { engine, config } = this;
    const reached = new Map(this.reached);
    const timeMs = Date.now();
    this.stopping.signal.throwIfAborted();
    const ends = await Promise.all(
      [...this.groups].map(async ([group, backup]) => {
        const end = await engine.snapshots.committed(group).catch(failed);
        return { group, backup, end };
      }),
    );
    for (const { group, backup, end: index } of ends) {
      if (index === undefined) continue;
      const first = held.find((one) => one.group === group)?.firstIndex ?? 1;
      const base = newest?.parts.find((part) => part.group === group)?.index;
      await backup
        .uploadLog(index, (first - 1) as LogIndex, base)
        .then(() => backup.isRestorable && reached.set(group, { group, index, timeMs }))
        .catch(failed);
    }
    const node = { name: config.nodeId as NodeName, region: config.region };
    const checkpoint = encodeCheckpoint({ node, groups: [...reached.values()] });
    const key = checkpointKey(clusterId, shardName(node.name, this.shards.own));
    if (reached.size > 0) await putVerified(target, key, checkpoint);
    this.reached = reached;
  }

  /** The meta group comes last, because a restore begins with it. */
  private async uploadSnapshot(newest: SnapshotRecord | undefined): Promise<void> {
    if (newest === undefined) {
      // A group that changes shards would lose its part.
      if (this.groups.has(META_GROUP) && !this.resharding.isRunning) await this.engine.snapshots.take('auto');
      return;
    }
    for (const part of [...newest.parts].sort((left, right) => right.group - left.group)) {
      await this.groups.get(part.group)?.uploadSnapshot(newest, part);
    }
  }

  private reportWithoutTarget(groups: readonly GroupId[]): void {
    if (groups.join() === this.withoutTarget) return;
    this.withoutTarget = groups.join();
    if (groups.length === 0) return;
    this.logger.error(
      { alarm: 'backup_without_target', groups },
      'these groups are not backed up, because BACKUP_TARGETS has no target for their regions; add one',
    );
  }
}

/**
 * Returns the groups that this node uploads: in each region, the first live node with a replica of the group does. Also
 * returns the groups that this node must report, because none of their regions has a target.
 */
export function shareOf(
  { nodes, groups, member: self }: ClusterView,
  { region, backupTargets }: Pick<ServerConfig, 'region' | 'backupTargets'>,
): { readonly own: readonly GroupId[]; readonly without: readonly GroupId[] } {
  const own: GroupId[] = [];
  const without: GroupId[] = [];
  for (const { group, replicas, regions } of groups) {
    const holders = nodes
      .filter(({ member, alive }) => alive && replicas.some((replica) => replica.member === member))
      .sort((left, right) => left.member - right.member);
    const isAllowed = regions?.includes(region) ?? true;
    const isFirstHere = holders.find((node) => node.region === region)?.member === self;
    if (isAllowed && isFirstHere && backupTargets.has(region)) own.push(group);
    if (holders[0]?.member === self && !holders.some((node) => backupTargets.has(node.region)))
      without.push(group);
  }
  return { own, without };
}

class BackupMetrics {
  readonly failures: Counter;
  private readonly verified: Gauge;

  constructor({ registry }: ServerMetrics) {
    this.failures = new Counter({
      name: 'backup_failures_total',
      help: 'Failed attempts to upload a part of a backup',
      registers: [registry],
    });
    this.verified = new Gauge({
      name: 'backup_verified_timestamp_seconds',
      help: 'Time up to which the backup of a group is complete and verified; 0 if it has none',
      labelNames: ['group'],
      registers: [registry],
    });
  }

  /** Replaces all series, so that a group that another node uploads now has none here. */
  show(times: ReadonlyMap<GroupId, number>): void {
    this.verified.reset();
    for (const [group, timeMs] of times) this.verified.set({ group: String(group) }, timeMs / 1_000);
  }
}
