import type { RocksDatabase } from '@harperfast/rocksdb-js';
import { type Pass, pauseAfter, type ScheduledJob } from '#replication';
import { spaceOf } from '#volume';
import { inTurn, type StateJobs, WHOLE_STATE_PACE } from './state-jobs';

const MIB = 1_048_576;
const CHECK_MS = 2_000;
/** Less is not worth a compaction while the disk has room. Deleted rows also slow scans down, however small they are. */
const LEAST_DEAD = { bytes: 8 * MIB, rows: 20_000 };
/** The share of a state that must be deleted, normally and while a copy waits for room. */
const DEAD_SHARE = { usual: 1 / 2, awaited: 1 / 16 };
/** A removal is still in progress if the deletions grow by more than this share between two checks. */
const QUIET_GROWTH = 0.001;
/** A larger state takes more than seconds, so it is only compacted if the disk lacks room. */
const MAX_BYTES = 1024 * MIB;
/** Upper estimates of the output of one compaction. */
const MOST_WRITTEN = { tableBytes: 150 * MIB, blobBytes: 4096 * MIB };
/** Values from 2 KiB on are in blob files. Each compaction moves the live ones out of the oldest quarter of these files. */
const BLOB_PASSES = 4;
/** With fewer than four files, they only move all at once. The reserve allows that once half of them are deleted. */
const BLOB_FILE_BYTES = 256 * MIB;
/** No row has these keys, and all rows are between them. */
const OUTER_KEYS = [Uint8Array.of(0), Uint8Array.of(0xff)];

export interface DiskSpace {
  /** Whether the disk is nearly full. */
  readonly isLow: () => boolean;
  /** Whether a copy waits for more free space. */
  readonly isAwaited: () => boolean;
  /** The free space that the disk account keeps for writes and for other copies. */
  readonly keptBytes: () => number;
  /** The part of it below which the node refuses writes. */
  readonly marginBytes: () => number;
  /** Space that the node has set aside for compactions. */
  readonly reserve: { readonly bytes: number; release(): Promise<void> };
}

export interface DeletionCompactionOptions {
  readonly disk: DiskSpace | undefined;
  /** Without it, the state is only compacted on request. */
  readonly jobs: StateJobs | undefined;
  readonly toError: (cause: unknown) => Error;
  /** Reads all rows in steps, and yields the bytes of each step. */
  readonly readRows: (stepBytes: number) => Iterable<number>;
}

/** Free space that a compaction may need: RocksDB removes old files only after it has written new ones. */
export function compactionBytesOf({
  tableBytes,
  blobBytes,
}: Record<'tableBytes' | 'blobBytes', number>): number {
  const ofBlobs = Math.max(Math.min(blobBytes, BLOB_FILE_BYTES) / 2, blobBytes / BLOB_PASSES);
  return Math.min(tableBytes, MOST_WRITTEN.tableBytes) + Math.min(ofBlobs, MOST_WRITTEN.blobBytes);
}

/**
 * Frees the disk space of deleted rows: when they are half of a state, or when the disk lacks room. RocksDB
 * compacts only after further writes, so a node that is idle or refuses writes would keep these rows indefinitely.
 */
export class DeletionCompaction {
  private readonly job: ScheduledJob | undefined;
  private running: Promise<unknown> | undefined;
  private deletions = 0;
  /** The dead data that the last compaction could not remove, for example because an open read needs it. */
  private readonly left = { deletions: 0, garbageBytes: 0 };

  constructor(
    private readonly database: RocksDatabase,
    private readonly options: DeletionCompactionOptions,
  ) {
    this.job = options.jobs && this.addJob(options.jobs);
  }

  get workingBytes(): number {
    return compactionBytesOf(this.sizes());
  }

  /** Waits for the range of keys that is being compacted, which can't be cancelled. */
  async stop(): Promise<void> {
    this.job?.stop();
    await Promise.allSettled([this.running]);
  }

  /** Compacts now, if that leaves `keptBytes` free. The pass has the turn, and is cancelled before the state closes. */
  async run(pass: Pass, keptBytes = 0): Promise<void> {
    pass.throwIfCancelled();
    await (this.running = this.compact(pass, keptBytes).catch((cause: unknown) => {
      throw this.options.toError(cause);
    }));
  }

  private addJob({ jobs, keyOf }: StateJobs): ScheduledJob {
    const { clock } = jobs;
    const work = async (pass: Pass): Promise<void> => {
      // Not a test for each tick, because it compares the deletions of two passes.
      if (!this.isDue()) return;
      await inTurn(pass, () => {
        const startMs = clock.monotonicMs();
        return this.run(pass).finally(() =>
          job.startIn(pauseAfter(clock.monotonicMs() - startMs, WHOLE_STATE_PACE)),
        );
      });
    };
    const job = jobs.add({
      name: 'deletion_compaction',
      keyOf,
      work,
      pace: { shortestMs: CHECK_MS },
      freesSpace: true,
    });
    return job;
  }

  private isDue(): boolean {
    const { tableBytes, blobBytes, garbageBytes } = this.sizes();
    const [bytes, isDiskLow] = [tableBytes + blobBytes, this.options.disk?.isLow() === true];
    const isAwaited = this.options.disk?.isAwaited() === true;
    if (bytes > MAX_BYTES && !isDiskLow && !isAwaited) return false;
    const { deletions, puts } = this.rows();
    const isQuiet = Math.abs(deletions - this.deletions) <= deletions * QUIET_GROWTH;
    this.deletions = deletions;
    const { left } = this;
    left.deletions = Math.min(left.deletions, deletions);
    left.garbageBytes = Math.min(left.garbageBytes, garbageBytes);
    const [deadRows, newGarbageBytes] = [deletions - left.deletions, garbageBytes - left.garbageBytes];
    // Only a compaction reveals the size of deleted rows, and a single one may be large.
    if (isDiskLow) return deadRows > 0 || newGarbageBytes > 0;
    const deadShare = Math.min(1, deadRows / (puts || 1) + newGarbageBytes / (bytes || 1));
    const leastShare = isAwaited ? DEAD_SHARE.awaited : DEAD_SHARE.usual;
    const isWorthwhile = deadShare * bytes >= LEAST_DEAD.bytes || deadRows >= LEAST_DEAD.rows;
    return isQuiet && deadShare >= leastShare && isWorthwhile;
  }

  private async compact(pass: Pass, keptBytes: number): Promise<void> {
    const makeRoomFor = (bytes: number): Promise<boolean> => this.makeRoomFor(pass, bytes, keptBytes);
    // A write that finds the disk full interrupts the whole state.
    if (!(await makeRoomFor(this.workingBytes + this.property('cur-size-all-mem-tables')))) return;
    await this.database.flush();
    const { deletions } = this.rows();
    await this.compactRanges(pass, false);
    for (let round = 0; round < BLOB_PASSES; round++) {
      const { tableBytes, blobBytes, garbageBytes } = this.sizes();
      if (garbageBytes <= (tableBytes + blobBytes) / 16) break;
      const isAtOnce = await makeRoomFor(
        blobBytes - garbageBytes + Math.min(tableBytes, MOST_WRITTEN.tableBytes),
      );
      if (!isAtOnce && !(await makeRoomFor(this.workingBytes))) return;
      // RocksDB skips the files of its last level unless a newer file overlaps them.
      if (!isAtOnce) for (const key of OUTER_KEYS) this.database.removeSync(key);
      await this.compactRanges(pass, isAtOnce);
    }
    // Rows that were deleted in the meantime are due at the next check.
    this.left.deletions = this.rows().deletions === deletions ? deletions : 0;
    this.left.garbageBytes = this.sizes().garbageBytes;
  }

  /** Compacts about one table file at a time. With `bottommost`, the binding moves the live values of all blob files. */
  private async compactRanges(pass: Pass, bottommost: boolean): Promise<void> {
    const lastLevel = this.database.getDBProperty('rocksdb.sstables')?.split('--- level').at(-1) ?? '';
    const ends = [...lastLevel.matchAll(/ \.\. '([0-9A-F]+)'/g)].map(([, hex = '']) =>
      Buffer.from(hex, 'hex'),
    );
    let start: Uint8Array | undefined;
    for (const [at, end] of [...ends.slice(0, -1), undefined].entries()) {
      pass.throwIfCancelled();
      pass.progress = `${at} of ${ends.length || 1} table files`;
      await this.database.compact({ bottommost, ...(start && { start }), ...(end && { end }) });
      start = end && Uint8Array.of(...end, 0);
    }
  }

  /** Returns whether this estimate fits on the disk, or else all live rows, which no compaction exceeds. */
  private async makeRoomFor(pass: Pass, bytes: number, keptBytes: number): Promise<boolean> {
    const { disk, readRows } = this.options;
    pass.reason = undefined;
    const freeBytes = (await spaceOf(this.database.path)).freeBytes - MIB - keptBytes;
    pass.throwIfCancelled();
    if (bytes < freeBytes) return true;
    const roomBytes = freeBytes + (keptBytes > 0 ? 0 : (disk?.reserve.bytes ?? 0));
    let liveBytes = 0;
    for (const stepBytes of readRows(MIB / 4)) {
      if ((liveBytes += stepBytes) > roomBytes) break;
      await pass.nextTurn();
    }
    if (Math.min(bytes, liveBytes) > roomBytes) {
      pass.waitFor('the disk has no room for a compaction');
      return false;
    }
    if (liveBytes > freeBytes) await disk?.reserve.release();
    return true;
  }

  private sizes(): Record<'tableBytes' | 'blobBytes' | 'garbageBytes', number> {
    return {
      tableBytes: this.property('live-sst-files-size'),
      blobBytes: this.property('live-blob-file-size'),
      garbageBytes: this.property('live-blob-file-garbage-size'),
    };
  }

  private rows(): Record<'deletions' | 'puts', number> {
    const tables = this.database.getDBProperty('rocksdb.aggregated-table-properties') ?? '';
    const inTables = (name: string): number => Number(new RegExp(`# ${name}=(\\d+)`).exec(tables)?.[1] ?? 0);
    const deletions = inTables('deletions') + this.property('num-deletes-active-mem-table');
    return {
      deletions,
      puts: inTables('entries') + this.property('num-entries-active-mem-table') - deletions,
    };
  }

  private property(name: string): number {
    return this.database.getDBIntProperty(`rocksdb.${name}`) ?? 0;
  }
}
