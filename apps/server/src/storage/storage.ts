import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { LostEntries } from '#raft';
import { RegionChanged, StateCorruption, StateDiskFull, type NodeIdentity } from '#replication';
import {
  openArchive,
  RestoreSwitch,
  SnapshotCorruption,
  SnapshotFormatUnsupported,
  type Archive,
} from '#snapshots';
import { UnknownStateFormat } from '#state-machine';
import {
  DEFAULT_STATE_MEMORY,
  FolderInUse,
  ForeignFolder,
  type FolderLock,
  IdentityFile,
  RocksStateStores,
  UnknownFolderFormat,
  lockFolder,
} from '#storage';
import { LogCorruption, LogFormatUnsupported, nodeDisk, openLog, type Log } from '#wal';
import { memoryBudget, type ServerConfig, StartError } from '../config';
import type { Logger } from '../logging';
import type { EngineObserver } from '../metrics';
import { endAtOnce } from '../process/end-at-once';
import type { Lifecycle } from '../process/lifecycle';
import type { Shards } from '../shards/shards';
import { prepareDataFolder } from './data-folder';
import { Quarantine } from './quarantine';

/** The open files of a node. A running node closes its log and states itself, after it has flushed them. */
export interface NodeData {
  readonly log: Log;
  readonly stores: RocksStateStores;
  /** Temporary states, in which named snapshots are rewritten. */
  readonly scratch: RocksStateStores;
  readonly snapshots: Archive;
}

export interface StorageContext {
  readonly config: ServerConfig;
  readonly metrics: EngineObserver;
  readonly logger: Logger;
  readonly lifecycle: Lifecycle;
  readonly shards: Shards;
}

/** The data folder: its lock, the identity of the node, the log, the groups' states and the snapshots. */
export class Storage {
  readonly identities: IdentityFile;
  readonly quarantine: Quarantine;
  private identity: NodeIdentity | undefined;
  private log: Log | undefined;

  /** Locks the data folder, and completes a restore or quarantine that was interrupted. */
  static async open(context: StorageContext): Promise<Storage> {
    const { config, logger } = context;
    await new IdentityFile(config.dataDir).refuseNewerFormat();
    await prepareDataFolder(config.dataDir, logger);
    const lock = await lockFolder(config.dataDir);
    const storage = new Storage(context, lock);
    try {
      const kept = await new RestoreSwitch(config.dataDir).resume();
      if (kept !== undefined) logger.info({ folder: kept }, 'completed an interrupted restore');
      const resumed = await storage.quarantine.resume();
      if (resumed !== undefined) logger.error({ folder: resumed }, quarantineMessage(resumed));
      await context.shards.prepareFolders();
    } catch (error) {
      await lock.release();
      throw error;
    }
    return storage;
  }

  private constructor(
    readonly context: StorageContext,
    private readonly lock: FolderLock,
  ) {
    const { dataDir } = context.config;
    this.identities = new IdentityFile(dataDir);
    this.quarantine = new Quarantine(dataDir);
  }

  async openData(identity: NodeIdentity): Promise<NodeData> {
    const { config, metrics, logger, shards } = this.context;
    this.identity = identity;
    await this.identities.claimFolders(identity);
    if (await this.identities.upgradeFormat()) {
      logger.info(
        { folder: config.dataDir },
        'upgraded the format of the data folder; earlier releases refuse it',
      );
    }
    // In a cluster, other nodes have an intact copy. A single node continues with the data that it can still read.
    const onCorruption = (error: Error): void => {
      if (!this.isOnlyCopy(identity)) return this.fail(error);
      const fields = { alarm: 'state_damaged', err: error };
      logger.error(fields, 'a read found corrupt data on disk; restore this node');
    };
    const budget = memoryBudget(config.memoryLimitBytes);
    const writeBufferBytes = config.writeBufferBytes ?? budget.writeBufferBytes;
    const shares = Math.max(DEFAULT_STATE_MEMORY.shares, groupsPerShard(identity, config));
    const memory = { cacheBytes: budget.blockCacheBytes, writeBufferBytes, shares };
    const stores = new RocksStateStores({ folder: join(config.dataDir, 'groups'), memory, onCorruption });
    const scratch = new RocksStateStores({ folder: join(config.dataDir, 'groups', 'scratch'), memory });
    this.log = await openLog({
      dir: join(config.dataDir, 'wal'),
      segmentBytes: config.walSegmentBytes,
      reservedBytes: () => stores.workingBytes(),
      onFatal: this.fail,
      observer: { synced: (seconds, bytes) => metrics.walSynced(seconds, bytes) },
    });
    const snapshots = await openArchive({
      dir: join(config.dataDir, 'snapshots'),
      disk: nodeDisk,
      // Without these parts, those of the other shards are useless. A restore rejects any that remain.
      onDeleted: (ids) =>
        void shards.each((shard) => shards.call(shard, 'deleteSnapshots', ids)).catch(() => undefined),
    });
    shards.handle({
      deleteSnapshots: (ids) => snapshots.retain(({ snapshotId }) => !ids.includes(snapshotId)),
    });
    return { log: this.log, stores, scratch, snapshots };
  }

  /**
   * Ends the process after a fatal error, so that no write with an uncertain outcome is acknowledged. The next start
   * of a cluster member must not reuse an identity with corrupt data.
   */
  readonly fail = (error: Error): void => {
    const { identity, log } = this;
    if (isCorruption(error) && identity !== undefined && !this.isOnlyCopy(identity)) {
      this.quarantine.plan(identity, Date.now());
    }
    this.context.logger.fatal({ err: error }, 'fatal error; shutting down');
    if (log !== undefined && log.stats().pendingMs > HUNG_WRITE_MS) endAtOnce();
    process.exitCode = 1;
    process.exit(1);
  };

  /**
   * After a failed start, moves corrupt data of a cluster member aside, so that it can rejoin as a new one. Returns
   * false if the data is not corrupt, or is the only copy.
   */
  async setCorruptDataAside(error: unknown): Promise<boolean> {
    if (!isCorruption(error)) return false;
    const identity = await this.identities.load().catch(() => undefined);
    if (this.isOnlyCopy(identity)) return false;
    const folder = await this.quarantine.begin(identity, Date.now());
    this.context.logger.error({ err: error, folder }, quarantineMessage(folder));
    return true;
  }

  /** Whether no other node has the data. */
  private isOnlyCopy(identity: NodeIdentity | undefined): boolean {
    const { shards, config } = this.context;
    if (shards.start !== undefined) return shards.start.isOnlyCopy;
    return identity === undefined ? !isClustered(config) : isSingleNode(identity);
  }

  /** Closes the log if no node has done so, and releases the lock. */
  async close(): Promise<void> {
    await this.closeLog();
    await this.lock.release();
  }

  async closeLog(): Promise<void> {
    await this.log?.close().catch(() => undefined);
  }
}

/** A log write that has been pending for longer may never complete. */
const HUNG_WRITE_MS = 1_000;

const FULL_DISK_RETRY_MS = 5_000;

/** Repeats a step of the start until the disk has space for it. */
export async function whenDiskHasSpace<Result>(
  { logger, lifecycle }: Pick<StorageContext, 'logger' | 'lifecycle'>,
  step: () => Promise<Result>,
): Promise<Result> {
  for (;;) {
    try {
      return await step();
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (!(error instanceof StateDiskFull || code === 'ENOSPC' || code === 'EDQUOT')) throw error;
      logger.error({ err: error }, 'disk full; the node will start once space is available');
      lifecycle.startingOn = 'waiting for disk space';
    }
    await setTimeout(FULL_DISK_RETRY_MS);
  }
}

function isCorruption(error: unknown): boolean {
  return [LogCorruption, StateCorruption, LostEntries].some((corruption) => error instanceof corruption);
}

function quarantineMessage(folder: string): string {
  return `corrupt data was moved aside; this node rejoins its cluster as a new member (for details run: agentstate wal verify --data-dir ${folder})`;
}

/** The number of home groups that divide the memory of a shard. */
export function groupsPerShard({ homeGroups = 1 }: NodeIdentity, { shards }: ServerConfig): number {
  return Math.ceil(homeGroups / shards);
}

export function isClustered({ clusterNodes, clusterJoin }: ServerConfig): boolean {
  return clusterNodes.length > 1 || clusterJoin.length > 0;
}

export function isSingleNode({ founder, founders }: NodeIdentity): boolean {
  return founder && founders.length === 1;
}

/** Turns the errors of unusable data into messages for the operator; returns all others unchanged. */
export function startErrorOf(error: unknown, dataDir: string): unknown {
  if (
    [LogFormatUnsupported, UnknownFolderFormat, UnknownStateFormat].some((format) => error instanceof format)
  ) {
    return new StartError(`DATA_DIR=${dataDir}: ${(error as Error).message}`);
  }
  if (error instanceof SnapshotCorruption || error instanceof SnapshotFormatUnsupported) {
    return new StartError(
      `DATA_DIR=${dataDir}: cannot read the snapshots (${error.message}). Move the folder snapshots elsewhere to start without them.`,
    );
  }
  if (error instanceof ForeignFolder) return new StartError(`DATA_DIR=${dataDir}: ${error.message}.`);
  if (isCorruption(error)) {
    return new StartError(
      `DATA_DIR=${dataDir}: ${(error as Error).message}. The data was not changed. If a volume is not mounted, mount it and start again. Otherwise run: agentstate wal verify --data-dir ${dataDir}, and see: agentstate restore --help`,
    );
  }
  if (error instanceof RegionChanged) return new StartError(error.message);
  if (error instanceof FolderInUse) {
    return new StartError(
      `DATA_DIR=${dataDir} is in use by another node. Stop that node, or choose another folder.`,
    );
  }
  return error;
}
