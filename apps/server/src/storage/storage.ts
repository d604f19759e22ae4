import { closeSync, existsSync, fsyncSync, mkdirSync, openSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { LostEntries } from '#raft';
import {
  hasOtherNodes,
  RegionChanged,
  StateCorruption,
  StateDiskFull,
  type NodeIdentity,
} from '#replication';
import {
  MANIFEST_NAME,
  openArchive,
  readManifest,
  RestoreSwitch,
  setAsideUnlisted,
  SnapshotCorruption,
  SnapshotFormatUnsupported,
  type Archive,
} from '#snapshots';
import { UnknownStateFormat } from '#state-machine';
import {
  DEFAULT_STATE_MEMORY,
  deleteDiagnosticLogs,
  FolderInUse,
  ForeignFolder,
  type FolderLock,
  type StateMemory,
  IdentityFile,
  RocksCheckpoints,
  RocksStateStores,
  UnknownFolderFormat,
  WriteHung,
  lockFolder,
} from '#storage';
import { isDiskFull } from '#volume';
import { LogCorruption, LogFormatUnsupported, LogRepair, nodeDisk, openLog, type Log } from '#wal';
import { memoryBudget, type ServerConfig, StartError } from '../config';
import type { Logger } from '../logging';
import type { EngineObserver } from '../metrics';
import { endAtOnce } from '../process/end-at-once';
import type { Lifecycle } from '../process/lifecycle';
import type { Shards } from '../shards/shards';
import { Ballast } from './ballast';
import { prepareDataFolder } from './data-folder';
import { canLinkStates } from './hard-links';
import { Quarantine, quarantineName } from './quarantine';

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
  /** Whether a copy waits for room on the disk. The node sets it once it is open. */
  isRoomAwaited: () => boolean = () => false;
  /** The free space that the disk account keeps. Before the node is open, that is all of it. */
  keptBytes: () => number = () => Infinity;
  private readonly logRepair: LogRepair;
  private identity: NodeIdentity | undefined;
  private log: Log | undefined;
  private endTimer: NodeJS.Timeout | undefined;
  private spaceTimer: NodeJS.Timeout | undefined;

  /** Locks the data folder, and completes a restore or repair that was interrupted. */
  static async open(context: StorageContext): Promise<Storage> {
    const { config, logger } = context;
    await new IdentityFile(config.dataDir).refuseNewerFormat();
    await prepareDataFolder(config.dataDir, logger);
    const ballast = new Ballast(config.dataDir, config.walSegmentBytes);
    // Even the lock needs free space.
    await ballast.adjust();
    const lock = await lockFolder(config.dataDir);
    const storage = new Storage(context, lock, ballast);
    try {
      const kept = await new RestoreSwitch(config.dataDir).resume();
      if (kept !== undefined) logger.info({ folder: kept }, 'completed an interrupted restore');
      const resumed = await storage.quarantine.resume();
      if (resumed !== undefined) logger.error({ folder: resumed }, quarantineMessage(resumed));
      if (await storage.identities.repair())
        storage.reportCorruption(new Error('node.json was corrupt or missing, and was replaced by its copy'));
      await storage.repairLog();
      await storage.checkSnapshots();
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
    private readonly ballast: Ballast,
  ) {
    const { dataDir, memoryLimitBytes } = context.config;
    const memory = { ...DEFAULT_STATE_MEMORY, cacheBytes: memoryBudget(memoryLimitBytes).blockCacheBytes };
    const stores = new RocksStateStores({ folder: join(dataDir, 'groups'), memory });
    this.identities = new IdentityFile(dataDir);
    this.logRepair = new LogRepair({
      dir: join(dataDir, 'wal'),
      disk: nodeDisk,
      identities: this.identities,
      stores,
    });
    this.quarantine = new Quarantine(dataDir);
  }

  async openData(identity: NodeIdentity): Promise<NodeData> {
    const { config, metrics, logger } = this.context;
    this.identity = identity;
    await this.ballast.adjust();
    await this.identities.claimFolders(identity);
    if (await this.identities.upgradeFormat()) {
      logger.info(
        { folder: config.dataDir },
        'upgraded the format of the data folder; earlier releases refuse it',
      );
    }
    const budget = memoryBudget(config.memoryLimitBytes);
    const writeBufferBytes = config.writeBufferBytes ?? budget.writeBufferBytes;
    const shares = Math.max(DEFAULT_STATE_MEMORY.shares, groupsPerShard(identity, config));
    const memory = {
      cacheBytes: budget.blockCacheBytes,
      writeBufferBytes,
      shares,
      openFiles: config.files.tableFiles,
    };
    const stores = new RocksStateStores({
      folder: join(config.dataDir, 'groups'),
      memory,
      disk: {
        isLow: () => this.log?.space() === 'low',
        isAwaited: () => this.isRoomAwaited(),
        keptBytes: () => this.keptBytes(),
        marginBytes: () => this.log?.stats().marginBytes ?? Infinity,
        reserve: this.ballast,
      },
      onHung: this.fail,
    });
    const scratch = new RocksStateStores({
      folder: join(config.dataDir, 'groups', 'scratch'),
      memory,
      onHung: this.fail,
    });
    const log = (this.log = await openLog({
      dir: join(config.dataDir, 'wal'),
      segmentBytes: config.walSegmentBytes,
      reservedBytes: () => stores.workingBytes(this.spareBytes()) - this.ballast.bytes,
      onFatal: this.fail,
      observer: { synced: (seconds, bytes) => metrics.walSynced(seconds, bytes) },
    }));
    // An earlier record stays valid, and a failing disk shows in the writes of the log itself.
    this.endTimer = setInterval(() => void log.recordEnd().catch(() => undefined), RECORD_END_MS).unref();
    this.spaceTimer = setInterval(() => {
      void log.checkSpace();
      void this.ballast.adjust({
        dataBytes: log.stats().bytes + stores.bytes(),
        workingBytes: stores.workingBytes(),
      });
    }, CHECK_SPACE_MS).unref();
    return { log, stores, scratch, snapshots: await this.openSnapshots(memory) };
  }

  private async openSnapshots(memory: StateMemory): Promise<Archive> {
    const { config, logger, shards } = this.context;
    const statesFolder = join(config.dataDir, 'groups');
    const canLink = await canLinkStates(config.dataDir);
    if (!canLink)
      logger.info('the folder snapshots cannot have hard links to the states; each snapshot writes all rows');
    const snapshots = await openArchive({
      checkpoints: new RocksCheckpoints({ statesFolder, memory }),
      // A checkpoint would copy all files while its group applies nothing.
      leastStateBytes: canLink ? undefined : Infinity,
      dir: join(config.dataDir, 'snapshots'),
      disk: nodeDisk,
      // Without these parts, those of the other shards are useless. A restore rejects any that remain.
      onDeleted: (ids) =>
        void shards.each((shard) => shards.call(shard, 'deleteSnapshots', ids)).catch(() => undefined),
    });
    shards.handle({
      deleteSnapshots: (ids) => snapshots.retain(({ snapshotId }) => !ids.includes(snapshotId)),
    });
    return snapshots;
  }

  /** While the states need less than this, an upper bound of their needs is good enough. */
  private spareBytes(): number {
    const { freeBytes = 0, lowWaterBytes = 0 } = this.log?.stats() ?? {};
    return freeBytes / 2 - lowWaterBytes;
  }

  /**
   * Ends the process after a fatal error, so that no write with an uncertain outcome is acknowledged. The next start
   * of a cluster member must not trust a log that has lost entries.
   */
  readonly fail = (error: Error): void => {
    const { identity, log } = this;
    // Only another member can reveal lost entries of a running node.
    if (error instanceof LostEntries && identity !== undefined) createFolderSync(this.logRepair.planFolder);
    this.context.logger.fatal({ err: error }, 'fatal error; shutting down');
    if (error instanceof WriteHung || (log?.stats().pendingMs ?? 0) > HUNG_WRITE_MS) endAtOnce();
    process.exitCode = 1;
    process.exit(1);
  };

  /** Logs and counts corrupt data; `group` is set for the state of a replica. */
  reportCorruption(error: Error, group?: number): void {
    const { logger, metrics } = this.context;
    metrics.corruptionFound();
    const fields = { alarm: group === undefined ? 'file_damaged' : 'state_damaged', group, err: error };
    logger.error(
      fields,
      'found corrupt data; check the disk, and see /ready for groups that are not repaired',
    );
  }

  /** After a failed start, replaces the log if it is corrupt and other nodes can complete it. Returns whether it did. */
  async repairLogAfter(error: unknown): Promise<boolean> {
    const { identity, logRepair } = this;
    if (!isLogCorruption(error) || identity === undefined || !hasOtherNodes(identity)) return false;
    if (!(await logRepair.isPossible())) return false;
    this.reportCorruption(error);
    await logRepair.plan();
    await this.repairLog();
    return true;
  }

  private async repairLog(): Promise<void> {
    const identity = this.logRepair.isPlanned ? await this.identities.load() : undefined;
    if (identity === undefined) return;
    await this.identities.upgradeFormat();
    const folder = await this.logRepair.run(identity, quarantineName());
    this.context.logger.warn(
      { folder },
      'the corrupt log was moved aside; the groups get its lost entries from their other members',
    );
  }

  /**
   * Moves the snapshots aside if their manifest is missing, because the archive would delete them. A node of a cluster
   * also starts without snapshots whose manifest is corrupt.
   */
  private async checkSnapshots(): Promise<void> {
    const { dataDir } = this.context.config;
    const report = (kept: string, cause: unknown): void =>
      this.reportCorruption(new Error(`the snapshots were moved to ${kept}`, { cause }));
    for (const { from, to } of await setAsideUnlisted(dataDir, quarantineName()))
      report(to, new Error(`${join(from, MANIFEST_NAME)} is missing`));
    const folder = join(dataDir, 'snapshots');
    if (!existsSync(join(folder, MANIFEST_NAME))) return;
    try {
      readManifest(nodeDisk, folder);
    } catch (error) {
      const identity = await this.identities.load();
      if (identity === undefined || !hasOtherNodes(identity)) throw error;
      const kept = join(dataDir, `${quarantineName()}-snapshots`);
      await rename(folder, kept);
      report(kept, error);
    }
  }

  /** Closes the log if no node has done so, and releases the lock. */
  async close(): Promise<void> {
    await this.closeLog();
    await this.lock.release();
  }

  async closeLog(): Promise<void> {
    clearInterval(this.endTimer);
    clearInterval(this.spaceTimer);
    await this.ballast.settled();
    await this.log?.close().catch(() => undefined);
  }
}

/** A log write that has been pending for longer may never complete. */
const HUNG_WRITE_MS = 1_000;

/** The loss of records that are younger than this can't be told from a torn write; see docs/explanation/guarantees.md. */
const RECORD_END_MS = 200;

const CHECK_SPACE_MS = 500;
const FULL_DISK_RETRY_MS = 5_000;

/** Repeats a step of the start until the disk has space for it. */
export async function whenDiskHasSpace<Result>(
  { config, logger, lifecycle }: Pick<StorageContext, 'config' | 'logger' | 'lifecycle'>,
  step: () => Promise<Result>,
): Promise<Result> {
  for (;;) {
    try {
      return await step();
    } catch (error) {
      if (!(error instanceof StateDiskFull || isDiskFull(error))) throw error;
      logger.error({ err: error }, 'disk full; the node will start once space is available');
      lifecycle.startingOn = 'waiting for disk space';
      for (const folder of ['groups', 'lock']) await deleteDiagnosticLogs(join(config.dataDir, folder));
    }
    await setTimeout(FULL_DISK_RETRY_MS);
  }
}

/** Durable on return, for a process that exits immediately. */
function createFolderSync(path: string): void {
  mkdirSync(path, { recursive: true });
  const parent = openSync(dirname(path), 'r');
  fsyncSync(parent);
  closeSync(parent);
}

function isLogCorruption(error: unknown): error is Error {
  return error instanceof LogCorruption || error instanceof LostEntries;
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
  if (isLogCorruption(error) || error instanceof StateCorruption) {
    return new StartError(
      `DATA_DIR=${dataDir}: ${error.message}. The data was not changed. If a volume is not mounted, mount it and start again. Otherwise run: agentstate wal verify --data-dir ${dataDir}, and see: agentstate restore --help`,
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
