import { type Pass, pauseAfter, type ScheduledJob, type StateStore } from '#replication';
import { spaceOf } from '#volume';
import type { DiskSpace } from '../deletion-compaction';
import type { Row } from '../derived-scan';
import type { RocksStateStore } from '../rocks-state-store';
import { inTurn, type StateJobs, WHOLE_STATE_PACE } from '../state-jobs';
import { filesToEmpty, type FileUse, freesRoom, type Pressure, thatFit } from './collection-plan';
import { DeadBytesCount } from './dead-bytes-count';
import { LARGE_VALUE_BYTES, MARKER_KEY, storedBytesOf } from './reference';
import { BATCH_BYTES, type ValueMover } from './value-mover';
import type { ValueReader } from './value-reader';

const MIB = 1_048_576;
const CHECK_MS = 1_000;
/** The rows are counted again after this share of all values was deleted, so the cost of counting follows the changes. */
const RECOUNT_SHARE = 1 / 32;
/** With less in RocksDB's blob files, nothing is migrated. Its own compactions remove the values that have moved. */
const LEAST_BLOBS = { bytes: 8 * MIB, share: 1 / 16 };
/** A round moves at most this many bytes before it removes their old files. */
const ROUND = { bytes: 128 * MIB, share: 1 / 16 };

export interface ValueCollectorOptions extends StateJobs {
  readonly reader: ValueReader;
  readonly tables: Pick<StateStore, 'flush'>;
  readonly rocks: Pick<RocksStateStore, 'blobBytes' | 'compaction'>;
  readonly mover: ValueMover;
  readonly disk: DiskSpace | undefined;
}

/**
 * Frees the space of deleted values: it empties value files and removes them. It also migrates the values in RocksDB's blob
 * files, which an earlier release or a busy mover has left there.
 *
 * Invariant: a file is removed only after a pass over all rows has moved its values, the tables are flushed, and all
 * earlier reads have ended. The counts only select the files, so they need not be exact or stored.
 */
export class ValueCollector {
  /** Set while the state lacks some of the rows that refer to its files. */
  isPaused = false;
  private readonly job: ScheduledJob;
  /** The dead bytes of each file, as of the last count. */
  private deadBytes: ReadonlyMap<number, number> | undefined;
  private deletedSinceCount = 0;
  /** The bytes of blob files that the last complete migration has left, such as those of other tables. */
  private unmovableBytes = 0;
  /** The emptied files, each with the test whether its reads have ended. */
  private readonly emptied = new Map<number, () => boolean>();

  constructor(private readonly options: ValueCollectorOptions) {
    this.job = options.jobs.add({
      name: 'value_collection',
      keyOf: options.keyOf,
      isDue: () => !this.isPaused,
      work: (pass) => this.collect(pass),
      pace: { shortestMs: CHECK_MS },
      freesSpace: true,
    });
  }

  noteDeleted(bytes: number): void {
    this.deletedSinceCount += bytes;
  }

  /** A round in progress fails at its next step. */
  stop(): void {
    this.job.stop();
  }

  private async collect(pass: Pass): Promise<void> {
    const { clock } = this.options.jobs;
    const startMs = clock.monotonicMs();
    // Moving values frees space, so only counting them and failed work delay the next pass.
    let unproductiveMs = 0;
    try {
      if (this.isCountDue()) {
        await this.count(pass);
        unproductiveMs = clock.monotonicMs() - startMs;
      }
      await this.removeEmptied();
      let hasProgressed = true;
      while (hasProgressed && this.plan().length > 0)
        hasProgressed = await inTurn(pass, () => this.emptyFiles(pass));
      if (this.isMigrationDue()) await this.migrate(pass);
    } catch (error) {
      unproductiveMs = clock.monotonicMs() - startMs;
      throw error;
    } finally {
      if (unproductiveMs > 0) this.job.startIn(pauseAfter(unproductiveMs, WHOLE_STATE_PACE));
    }
  }

  private get pressure(): Pressure {
    const { disk } = this.options;
    if (disk?.isLow() === true) return 'low';
    return disk?.isAwaited() === true ? 'awaited' : 'none';
  }

  private isCountDue(): boolean {
    const { files, tables } = this.options.reader;
    if (this.deadBytes === undefined) return files.sizes.size > 0 || tables.get(MARKER_KEY) !== undefined;
    return this.deletedSinceCount > (this.pressure === 'low' ? 0 : files.bytes * RECOUNT_SHARE);
  }

  private async count(pass: Pass): Promise<void> {
    const { reader, mover } = this.options;
    const deletedBytes = this.deletedSinceCount;
    pass.progress = 'counting the deleted values';
    const count = new DeadBytesCount(await mover.exclusively(() => new Map(reader.files.sizes)));
    for await (const page of this.pages(pass)) {
      for (const piece of page.flatMap((row) => reader.piecesIn(...row))) {
        reader.files.check(piece);
        count.addLive(piece);
      }
    }
    this.deadBytes = count.deadBytes;
    this.deletedSinceCount -= deletedBytes;
  }

  private plan(): readonly FileUse[] {
    const { files } = this.options.reader;
    const usesOf = (isShared: (file: number) => boolean): readonly FileUse[] =>
      [...files.sizes]
        .filter(([file]) => !this.emptied.has(file) && !files.corrupt.has(file))
        .map(([file, bytes]) => {
          const deadBytes = this.deadBytes?.get(file) ?? 0;
          return { file, deadBytes, liveBytes: bytes - deadBytes, isShared: isShared(file) };
        });
    // An idle state doesn't read the links of its files each time.
    const unshared = usesOf(() => false);
    if (filesToEmpty(unshared, this.pressure).length === 0) return [];
    const uses = usesOf((file) => files.isShared(file));
    return filesToEmpty(uses, this.pressure);
  }

  /** Returns whether any file had room. */
  private async emptyFiles(pass: Pass): Promise<boolean> {
    const { reader, mover, tables } = this.options;
    const planned = this.plan();
    const chosen = new Set((await this.withinRoom(planned)).map(({ file }) => file));
    if (chosen.size === 0) {
      if (planned.length > 0) pass.waitFor('the disk has no room for the values that must move');
      return false;
    }
    pass.progress = `emptying ${chosen.size} of ${planned.length} value files`;
    await mover.emptying(chosen, () =>
      this.moveRows(pass, (row) =>
        storedBytesOf(reader.piecesIn(...row).filter(({ file }) => chosen.has(file))),
      ),
    );
    const haveReadsEnded = reader.watchOpenReads();
    await tables.flush();
    for (const file of chosen) this.emptied.set(file, haveReadsEnded);
    await this.removeEmptied();
    return true;
  }

  private async withinRoom(files: readonly FileUse[]): Promise<readonly FileUse[]> {
    const { disk, reader } = this.options;
    const freeBytes = await this.freeBytes();
    const keptBytes = disk?.keptBytes() ?? 0;
    // A disk that lacks room only recovers if the next snapshot no longer has the dead values.
    const leftBytes = { none: keptBytes, awaited: disk?.marginBytes() ?? 0, low: keptBytes / 4 };
    const lastingBytes = freeBytes - leftBytes[this.pressure];
    const roundBytes = Math.max(ROUND.bytes, reader.files.bytes * ROUND.share);
    const fitting = thatFit(files, { lastingBytes, temporaryBytes: Math.min(lastingBytes, roundBytes) });
    if (fitting.length > 0 || this.emptied.size > 0) return fitting;
    // The margin of the disk has the room for one file that is removed right afterwards.
    const [first] = thatFit(files.filter(freesRoom), {
      lastingBytes,
      temporaryBytes: freeBytes + (disk?.reserve.bytes ?? 0),
    });
    if (first === undefined) return [];
    if (first.liveBytes > freeBytes) await disk?.reserve.release();
    return [first];
  }

  private async removeEmptied(): Promise<void> {
    const { reader, mover } = this.options;
    for (const [file, haveReadsEnded] of this.emptied) {
      if (!haveReadsEnded()) continue;
      await mover.exclusively(() => reader.files.remove(file));
      this.emptied.delete(file);
    }
  }

  private isMigrationDue(): boolean {
    const { rocks, reader, mover } = this.options;
    const blobBytes = rocks.blobBytes();
    this.unmovableBytes = Math.min(this.unmovableBytes, blobBytes);
    const leastBytes = Math.max(
      LEAST_BLOBS.bytes,
      reader.files.bytes * LEAST_BLOBS.share,
      this.unmovableBytes,
    );
    return !mover.isBusy && blobBytes - this.unmovableBytes >= leastBytes;
  }

  /** A step takes half of the room that the disk account has left. The other half is for compacting the blob files. */
  private migrate(pass: Pass): Promise<void> {
    const { rocks, disk } = this.options;
    const spareBytes = async (): Promise<number> => (await this.freeBytes()) - (disk?.keptBytes() ?? 0);
    return inTurn(pass, async () => {
      const stepBytes = (await spareBytes()) / 2;
      if (stepBytes < rocks.compaction.workingBytes) {
        pass.waitFor('the disk has no room to move values out of the tables');
        return;
      }
      pass.progress = 'moving values out of the tables';
      const isComplete = await this.moveRows(
        pass,
        ([, value]) => (value.length >= LARGE_VALUE_BYTES ? value.length : 0),
        async () => (await spareBytes()) > stepBytes,
      );
      await this.options.tables.flush();
      // Blob files without any live value are only deleted.
      await rocks.compaction.run(pass, isComplete ? 0 : disk?.keptBytes());
      if (isComplete) this.unmovableBytes = rocks.blobBytes();
    });
  }

  /** Moves each row for which `bytesToMove` is not 0. Returns false if the room has ended before the last one. */
  private async moveRows(
    pass: Pass,
    bytesToMove: (row: Row) => number,
    hasRoom?: () => Promise<boolean>,
  ): Promise<boolean> {
    const { mover } = this.options;
    const keys: Uint8Array[] = [];
    let batchBytes = 0;
    for await (const page of this.pages(pass)) {
      for (const row of page) {
        const bytes = bytesToMove(row);
        if (bytes > 0) keys.push(row[0]);
        batchBytes += bytes;
      }
      if (batchBytes < BATCH_BYTES.least) continue;
      if ((await hasRoom?.()) === false) return false;
      await mover.move(keys.splice(0));
      batchBytes = 0;
    }
    await mover.move(keys);
    return true;
  }

  private async *pages(pass: Pass): AsyncGenerator<readonly Row[], void, void> {
    for (const page of this.options.reader.pages(BATCH_BYTES.most)) {
      yield page;
      await pass.nextTurn();
    }
  }

  private async freeBytes(): Promise<number> {
    const { freeBytes } = await spaceOf(this.options.reader.files.folder);
    return freeBytes - MIB;
  }
}
