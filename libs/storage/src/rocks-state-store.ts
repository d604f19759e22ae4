import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import os from 'node:os';
import { join, resolve } from 'node:path';
import { RocksDatabase, Transaction } from '@harperfast/rocksdb-js';
import { allocate } from '#codec';
import { StateCorruption, StateDiskFull, type StateStore } from '#replication';
import type { KeyRange, PinnedRows, WriteSet } from '#state-machine';
import { isDiskFull } from '#volume';
import { DeletionCompaction, type DiskSpace } from './deletion-compaction';
import { storeLargeWrite } from './large-write-thread';
import { manifestDamage } from './manifest-check';
import { openDatabase } from './open-database';
import type { ReadOnlyClone } from './read-only-clone';
import { RocksPin, RocksScan, RocksSnapshot, type Row, type StoredRange } from './rocks-reads';
import { copyOf, NO_SNAPSHOT, ROCKS_DATA_FILE, type StateMemory } from './rocks-options';
import { restored, shortened } from './short-rows/short-row';
import type { StateJobs } from './state-jobs';
import { noteUnclosed, releaseUnclosed } from './unclosed-databases';
import { WriteHung } from './write-thread';

/** Folder in which Linux lists the threads of this process with their names. */
const THREADS = '/proc/self/task';
/**
 * Name of RocksDB's compaction threads. Flush threads (`rocksdb:high`) keep their priority, because writes wait for
 * them.
 */
const COMPACTION = 'rocksdb:low';
/** Gives a thread about a tenth of the CPU time of a normal one when both compete. */
const NICE = 10;

/**
 * Lowers the priority of RocksDB's compaction threads, so that requests get the CPU first. The threads belong to the
 * process, not to one database, and exist once a database is open. Has no effect on systems without priorities per
 * thread.
 */
async function lowerCompaction(): Promise<void> {
  for (const thread of await readdir(THREADS).catch(() => [])) {
    try {
      if (readFileSync(`${THREADS}/${thread}/comm`, 'utf8').trim() === COMPACTION)
        os.setPriority(Number(thread), NICE);
    } catch {
      // The thread has ended or its priority may not be changed. Compaction then runs with normal priority.
    }
  }
}

const TABLE_BYTES = 'rocksdb.total-sst-files-size';
const MEMORY_TABLE_BYTES = 'rocksdb.cur-size-all-mem-tables';
const BLOB_BYTES = 'rocksdb.total-blob-file-size';
const STAT_BLOCK_BYTES = 512;

/** The binding would register an exit handler that writes all tables to disk. After a crash, the log replays them. */
RocksDatabase.config({ shutdownOnExit: false });

/** Folders that are open for writing in this process. RocksDB's lock only excludes other processes. */
const openFolders = new Set<string>();

/** A value with `end` is at the start of a buffer that the next read overwrites. Values above 64 KiB have their own. */
type FastValue = Uint8Array & { readonly end?: number };

interface OpenOptions {
  readonly memory: StateMemory;
  readonly create: boolean;
  /** No file then changes, and RocksDB deletes none, not even one that a corrupt manifest no longer names. */
  readonly readOnly?: boolean;
  readonly reportedLocation?: string;
  readonly disk?: DiskSpace | undefined;
  readonly jobs?: StateJobs | undefined;
  readonly onCorruption?: ((error: StateCorruption) => void) | undefined;
}

/** Limits the cache that all states of this process share. */
export function limitCache(bytes: number): void {
  RocksDatabase.config({ blockCacheSize: bytes });
}

/**
 * One replica's state in RocksDB. All calls except {@link writeInSteps}, {@link flush} and {@link close} run synchronously
 * on the caller's thread.
 *
 * Invariant: a batch is in one table file with the applied index that follows it, and table files are added in order.
 * So after a crash, or the loss of the newest files, the state is a prefix of the written batches.
 */
export class RocksStateStore implements StateStore {
  private closed = false;
  /** Set after a failed sync: written data may be missing from the disk, even if later syncs succeed. */
  private syncFailure: Error | undefined;
  private reads = 0;
  /** Set while another thread commits a large write. Reads use the state before it. */
  private commit: { readonly before: RocksSnapshot; readonly ended: Promise<void> } | undefined;

  readonly compaction: DeletionCompaction;

  private constructor(
    readonly location: string,
    private readonly folder: string,
    private readonly database: RocksDatabase,
    private readonly options: OpenOptions,
    private readonly clone: ReadOnlyClone | undefined,
  ) {
    this.compaction = new DeletionCompaction(database, {
      disk: options.disk,
      jobs: options.jobs,
      toError: (cause) => toStateError(location, cause),
      readRows: (stepBytes) => this.readRows(stepBytes),
    });
  }

  /**
   * Opens the database in the folder `location`, or creates a new one there with `create`. Errors name
   * `reportedLocation` if it is set. `onCorruption` receives corruption that is detected after opening.
   */
  static async open(location: string, options: OpenOptions): Promise<RocksStateStore> {
    const folder = resolve(location);
    const reported = options.reportedLocation ?? location;
    if (openFolders.has(folder)) throw new StateStoreFailure(reported, 'already open in this process');
    // The binding creates a missing database.
    if (existsSync(join(folder, 'CURRENT')) === options.create)
      throw options.create
        ? new StateStoreFailure(reported, 'the folder already contains a database')
        : new StateCorruption(reported, 'the file CURRENT is missing');
    const damage = manifestDamage(folder);
    if (damage !== undefined) throw new StateCorruption(reported, damage);
    if (options.readOnly !== true) openFolders.add(folder);
    try {
      if (options.create) releaseUnclosed(folder);
      const { database, clone } = await openDatabase(folder, options.memory, options.readOnly === true);
      await lowerCompaction();
      return new RocksStateStore(reported, folder, database, options, clone);
    } catch (error) {
      openFolders.delete(folder);
      throw toStateError(reported, error);
    }
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const found = this.guard(
      () => (this.commit?.before.rows ?? this.database).getBinaryFastSync(key) as FastValue | undefined,
    );
    const stored = found?.end === undefined ? found : copyOf(found, 0, found.end, allocate(found.end));
    return stored && restored(key, stored);
  }

  scan({
    gte,
    lt,
    reverse = false,
    limit,
    keepsShortRows = false,
  }: StoredRange): Iterable<readonly [key: Uint8Array, value: Uint8Array]> {
    const snapshot = this.commit?.before;
    const rows = this.guard(() => {
      const range = (snapshot?.rows ?? this.database).getRange({
        start: reverse ? lt : gte,
        end: reverse ? gte : lt,
        exclusiveStart: false,
        inclusiveEnd: false,
        reverse,
        limit,
        fillCache: true,
      }) as Iterable<Row>;
      return range[Symbol.iterator]();
    });
    return new RocksScan(rows, this, snapshot?.share(), keepsShortRows);
  }

  pin(range: Pick<KeyRange, 'gte' | 'lt'>): PinnedRows {
    return new RocksPin(this.commit?.before.share() ?? this.snapshot(), range, this);
  }

  write(writes: WriteSet): void {
    if (this.syncFailure !== undefined) throw this.syncFailure;
    this.guard(() =>
      this.database.transactionSync((batch) => {
        for (const [key, value] of writes.puts) batch.putSync(key, outsideHeap(shortened(key, value)));
        for (const key of writes.deletes) batch.removeSync(key);
      }, NO_SNAPSHOT),
    );
  }

  /** Lets another thread store the rows. */
  *writeInSteps(writes: WriteSet, wake: () => void): Generator<'working' | 'waiting', void, void> {
    // Copying the rows for that thread is a step of its own.
    yield 'working';
    if (this.syncFailure !== undefined) throw this.syncFailure;
    const before = this.snapshot();
    let result: { readonly failure: Error | undefined } | undefined;
    const target = { folder: this.folder, memory: this.options.memory };
    const ended = storeLargeWrite(target, writes).then((failure) => {
      result = { failure };
      wake();
    });
    this.commit = { before, ended };
    while (result === undefined) yield 'waiting';
    this.commit = undefined;
    const { failure } = result;
    this.guard(() => {
      before.release();
      if (failure) throw failure;
    });
  }

  private snapshot(): RocksSnapshot {
    return this.guard(() => new RocksSnapshot(new Transaction(this.database.store)));
  }

  async flush(): Promise<void> {
    if (this.syncFailure !== undefined) throw this.syncFailure;
    if (this.closed) throw this.closedError();
    try {
      await this.database.flush();
    } catch (cause) {
      const error = this.reported(cause);
      // The kernel has marked the pages clean, so the next sync could report success without writing them.
      if (!(error instanceof StateDiskFull)) this.syncFailure = error;
      throw error;
    }
  }

  /** Creates a folder with the database as it is now. RocksDB syncs that folder. */
  async createCheckpoint(folder: string): Promise<void> {
    await this.guard(() => this.database.createCheckpoint(resolve(folder))).catch((cause: unknown) => {
      throw toStateError(this.location, cause);
    });
  }

  /**
   * Whether a full disk has stopped all writes until the database is opened again. RocksDB recovers automatically from a
   * flush without room, but not from a compaction.
   */
  isStuck(): boolean {
    const error = this.database.getLastError();
    if (error === null || !(toStateError(this.location, error) instanceof StateDiskFull)) return false;
    try {
      this.database.resume();
      return false;
    } catch (cause) {
      return toStateError(this.location, cause) instanceof StateDiskFull;
    }
  }

  *verify(stepBytes: number): Generator<void, void, void> {
    for (const steps = this.readRows(stepBytes); steps.next().done !== true;) yield;
  }

  /** Reads all rows without adding them to the cache. Yields the bytes of each step, and holds no snapshot then. */
  private *readRows(stepBytes: number): Generator<number, void, void> {
    let start: Uint8Array | undefined;
    let bytes = 0;
    const step = (): boolean => {
      bytes = 0;
      const range = this.database.getRange({
        start,
        exclusiveStart: true,
        fillCache: false,
      }) as Iterable<Row>;
      for (const { key, value } of range) {
        start = key;
        bytes += key.length + value.length;
        if (bytes >= stepBytes) return true;
      }
      return false;
    };
    while (!this.closed && this.guard(step)) yield bytes;
  }

  bytes(): number {
    return this.property(TABLE_BYTES) + this.property(BLOB_BYTES) + this.property(MEMORY_TABLE_BYTES);
  }

  blobBytes(): number {
    return this.property('rocksdb.live-blob-file-size');
  }

  /** Free disk space that RocksDB may need temporarily. Without that space it rejects all writes. */
  workingBytes(): Record<'flushBytes' | 'compactionBytes', number> {
    return { flushBytes: this.property(MEMORY_TABLE_BYTES), compactionBytes: this.compaction.workingBytes };
  }

  /** The part of that space which a running compaction has taken. It reads the sizes of all files. */
  compactingBytes(): number {
    if (this.property('rocksdb.num-running-compactions') === 0) return 0;
    let bytes = 0;
    for (const name of readdirSync(this.folder)) {
      if (!ROCKS_DATA_FILE.test(name)) continue;
      bytes += (statSync(join(this.folder, name), { throwIfNoEntry: false })?.blocks ?? 0) * STAT_BLOCK_BYTES;
    }
    const liveBytes = this.property('rocksdb.live-sst-files-size') + this.blobBytes();
    return Math.max(0, bytes - liveBytes);
  }

  get isClosed(): boolean {
    return this.closed;
  }

  /**
   * Idempotent. Open scans throw on their next call. Never rejects: rows that cannot be written to a table file are
   * still in the Raft log.
   */
  async close(): Promise<void> {
    if (this.closed) return;
    this.closed = true;
    await this.commit?.ended;
    await this.compaction.stop();
    // Closing writes the tables in memory to disk on this thread, so do it in the background first.
    await this.database.flush().catch(() => undefined);
    try {
      this.database.close();
    } catch (cause) {
      // The binding prints the failure.
      noteUnclosed(this.folder, this.database, toStateError(this.location, cause));
    } finally {
      openFolders.delete(this.folder);
    }
    await this.clone?.remove();
  }

  get openReads(): number {
    return this.reads;
  }

  beginRead(): void {
    this.reads += 1;
  }

  endRead(end: () => void): void {
    this.reads -= 1;
    // Closing the database has already ended its reads.
    if (!this.closed) this.guard(end);
  }

  private property(name: string): number {
    return this.guard(() => this.database.getDBIntProperty(name) ?? 0);
  }

  private closedError(): Error {
    return new Error(`state in ${this.location} is closed`);
  }

  /** Runs a call of the binding and classifies its errors. */
  guard<T>(call: () => T): T {
    if (this.closed) throw this.closedError();
    try {
      return call();
    } catch (cause) {
      throw this.reported(cause);
    }
  }

  private reported(cause: unknown): Error {
    const error = toStateError(this.location, cause);
    if (error instanceof StateCorruption) this.options.onCorruption?.(error);
    return error;
  }
}

/** One reusable array for each length up to 64 bytes, the largest that V8 stores on its own heap. */
const SMALL_VALUES = Array.from({ length: 65 }, (_, length) => new Uint8Array(new ArrayBuffer(length)));

/**
 * Native code makes V8 move a small array to newly allocated memory, which costs far more than this copy. The result is
 * valid until the next call.
 */
function outsideHeap(value: Uint8Array): Uint8Array {
  const reused = SMALL_VALUES[value.length];
  reused?.set(value);
  return reused ?? value;
}

/** RocksDB failed for a reason other than corruption or a full disk, such as a locked file. */
export class StateStoreFailure extends Error {
  constructor(
    readonly location: string,
    detail: string,
    options?: { cause?: unknown },
  ) {
    super(`state in ${location}: ${detail}`, options);
    this.name = 'StateStoreFailure';
  }
}

/** Classifies a failure by RocksDB's message, because the binding sets an error code for some calls only. */
export function toStateError(location: string, cause: unknown): Error {
  if (cause instanceof WriteHung) return cause;
  const { message } = cause as { message?: unknown };
  const detail = typeof message === 'string' ? message : String(cause);
  // A full disk is checked first: RocksDB can report a write that it cut short as corruption.
  if (isDiskFull(cause)) return new StateDiskFull(location, { cause });
  if (
    /\bCorruption: |No such file or directory|Input\/output error|Database does not exist|^(ENOENT|EIO): /.test(
      detail,
    )
  )
    return new StateCorruption(location, detail, { cause });
  return new StateStoreFailure(location, detail, { cause });
}
