import { rm } from 'node:fs/promises';
import path from 'node:path';
import {
  Inject,
  Injectable,
  Optional,
  type OnApplicationBootstrap,
  type OnModuleDestroy,
} from '@nestjs/common';
import { openTarget, type BackupTarget } from '#backup';
import type { GroupId } from '#contracts';
import type { Engine, Pass } from '#replication';
import { SERVER_CONFIG, type ServerConfig } from '../config';
import { LOGGER, type Logger } from '../logging';
import { ServerMetrics } from '../metrics';
import { BackupLink, ENGINE } from '../replication';
import { Shards } from '../shards/shards';
import { Resharding } from '../whole-node/resharding';
import { BackupMetrics } from './backup-metrics';
import { HistoryGate, UploadsHeld } from './history-gate';
import { NodeRequests } from './node-requests';
import { shareOf } from './shares';
import { addUploadJobs } from './upload-jobs';
import type { Uploader } from './uploader';

/**
 * Copies the cluster to storage outside of it: a named snapshot each day, and in each interval the new entries of the
 * log. A node only writes to the target of its own region. The nodes of a region hold no namespace that is pinned to
 * others, so its target doesn't either.
 */
@Injectable()
export class Backups implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly stopping = new AbortController();
  private requests: NodeRequests | undefined;
  private withoutTarget = '';

  constructor(
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(LOGGER) private readonly logger: Logger,
    private readonly metrics: ServerMetrics,
    private readonly shards: Shards,
    private readonly resharding: Resharding,
    @Optional() @Inject(BackupLink) private readonly link?: BackupLink,
  ) {}

  async onApplicationBootstrap(): Promise<void> {
    const { config, engine, logger, link } = this;
    // After a crash, this folder has data that was about to be erased.
    const workFolder = path.join(config.dataDir, 'backup-work');
    await rm(workFolder, { recursive: true, force: true });
    if (config.backupTargets.size === 0) return;
    const metrics = new BackupMetrics(this.metrics);
    const { signal } = this.stopping;
    const failed = (error: unknown, pass?: Pass): void => {
      if (signal.aborted) return;
      metrics.failures.inc();
      if (error instanceof UploadsHeld) {
        logger.warn(`no backup was uploaded: ${error.message}`);
        pass?.waitFor(error.message);
      } else if (pass) pass.tolerate(error);
      else logger.warn({ err: error }, 'a backup failed; retrying');
    };
    const target = this.openTarget();
    const shared = { config, engine, logger, signal, failed };
    const isResharding = (): boolean => this.resharding.isRunning;
    const gate =
      target && new HistoryGate({ target, workFolder, shard: this.shards.own, isResharding, ...shared });
    if (gate && link) link.backups = this.requests = new NodeRequests({ target, gate, ...shared });
    addUploadJobs({ ...shared, gate }, (pass) => this.round(pass, gate, metrics));
  }

  /** The engine stops after this call. Each step checks the signal before it uses the engine. */
  async onModuleDestroy(): Promise<void> {
    this.stopping.abort();
    await this.requests?.settled();
  }

  private openTarget(): BackupTarget | undefined {
    const { backupTargets, backupTimeoutSeconds, backupPathStyle: pathStyle, region } = this.config;
    const location = backupTargets.get(region);
    const onVersioned = (): void =>
      this.logger.warn(
        { alarm: 'backup_bucket_versioned' },
        'the backup bucket has versioning, so deleted backups and the erased data in them stay; add a lifecycle rule that expires noncurrent versions',
      );
    const { signal } = this.stopping;
    return (
      location &&
      openTarget(location, { timeoutMs: backupTimeoutSeconds * 1_000, pathStyle, signal, onVersioned })
    );
  }

  /** Resolves with the uploader that has completed the round. */
  private async round(
    pass: Pass,
    gate: HistoryGate | undefined,
    metrics: BackupMetrics,
  ): Promise<Uploader | undefined> {
    const timeMs = this.engine.time.logMs();
    const view = await this.engine.cluster.view();
    const { own, without } = shareOf(view, this.config);
    this.reportWithoutTarget(without);
    try {
      const uploader = own.length > 0 ? await gate?.enter(view, own) : gate?.current;
      await uploader?.round(pass, view, own, timeMs);
      return uploader;
    } finally {
      // Also after a failure: the alert needs the series of a backup that never succeeds.
      metrics.show(
        new Map([...own, ...without].map((group) => [group, gate?.current?.verifiedMs(group) ?? 0])),
      );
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
