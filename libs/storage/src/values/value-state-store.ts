import type { StateStore } from '#replication';
import type { WriteSet } from '#state-machine';
import type { BufferedStateStore } from '../buffered-state-store';
import type { DiskSpace } from '../deletion-compaction';
import { MappedScan, type Row } from '../derived-scan';
import { type RocksStateStore, toStateError } from '../rocks-state-store';
import type { StateJobs } from '../state-jobs';
import { linkFiles } from './file-copies';
import { isValueKey, LARGE_VALUE_BYTES, type Piece, pieceName, storedBytesOf } from './reference';
import { ALL_ROWS, SharedCopy } from './shared-copy';
import { ValueCollector } from './value-collector';
import type { ValueFiles } from './value-files';
import { ValueMover } from './value-mover';
import { ValueReader } from './value-reader';

/**
 * A state whose large values are in value files; see docs/adr/0225-value-files-and-checkpoints.md. The life of such a value:
 *
 * 1. A write stores it in `tables`, like any other row.
 * 2. The {@link ValueMover} appends it to a file, and replaces it in its row by a reference. A large member that the
 *    object's previous version has too is not appended again: both references have the same piece.
 * 3. The {@link ValueReader} follows that reference.
 * 4. A write deletes the row. The {@link ValueCollector} frees the space once enough values of the file are deleted.
 */
export class ValueStateStore extends ValueReader implements StateStore {
  private readonly mover: ValueMover;
  private readonly collector: ValueCollector;
  private largeWrite: { readonly ended: Promise<void>; end(): void } | undefined;
  private copy: SharedCopy | undefined;

  /** `rocks` is the database below `tables`. */
  constructor(
    override readonly tables: BufferedStateStore,
    readonly rocks: RocksStateStore,
    files: ValueFiles,
    disk: DiskSpace | undefined,
    jobs: StateJobs,
  ) {
    super(tables, files);
    this.mover = new ValueMover({
      ...jobs,
      reader: this,
      tables,
      largeWrite: () => this.largeWrite?.ended,
      isDiskLow: () => disk?.isLow() === true,
      onWasted: (bytes) => this.collector.noteDeleted(bytes),
    });
    this.collector = new ValueCollector({ ...jobs, reader: this, tables, rocks, mover: this.mover, disk });
  }

  write(writes: WriteSet): void {
    const droppedBytes = this.bytesDroppedBy(writes);
    this.tables.write(writes);
    this.wrote(writes, droppedBytes);
  }

  *writeInSteps(writes: WriteSet, wake: () => void): Generator<'working' | 'waiting', void, void> {
    const droppedBytes = this.bytesDroppedBy(writes);
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => (end = resolve));
    this.largeWrite = { ended, end };
    try {
      yield* this.tables.writeInSteps(writes, wake);
    } finally {
      this.endLargeWrite();
    }
    this.wrote(writes, droppedBytes);
  }

  flush(): Promise<void> {
    return this.tables.flush();
  }

  checkpoint(folder: string): Promise<void> {
    return this.mover.exclusively(async () => {
      this.files.seal();
      await this.tables.flush();
      await this.rocks.createCheckpoint(folder);
      await linkFiles(this.files.folder, folder, this.files.names()).catch((error: unknown) => {
        throw toStateError(this.rocks.location, error);
      });
    });
  }

  /** See `NextGeneration.rowsFrom`. Call {@link finishCopy} after all rows are written. */
  rowsFrom(source: StateStore): Iterable<Row> {
    if (!(source instanceof ValueReader)) return source.scan(ALL_ROWS);
    const copy = SharedCopy.begin(source, this.tables, this.files);
    if (copy === undefined) return source.scan(ALL_ROWS);
    this.copy = copy;
    this.collector.isPaused = true;
    return new MappedScan(source.tables.scan(ALL_ROWS)[Symbol.iterator](), (key, stored) => {
      copy.add(key, stored);
      return stored;
    });
  }

  async finishCopy(): Promise<void> {
    await this.copy?.finish();
    this.copy = undefined;
    this.collector.isPaused = false;
  }

  bytes(): number {
    return this.tables.bytes() + this.files.bytes;
  }

  sharedBytes(): number {
    return this.files.bytes;
  }

  get openReads(): number {
    return this.tables.openReads;
  }

  async close(): Promise<void> {
    this.collector.stop();
    const stopped = this.mover.stop();
    // The caller may have abandoned the steps of that write.
    this.endLargeWrite();
    await stopped;
    await this.tables.close();
  }

  private endLargeWrite(): void {
    this.largeWrite?.end();
    this.largeWrite = undefined;
  }

  /**
   * Leaves out large values that small ones replace: that is rare, and finding them would slow every put down. Includes
   * the pieces that remaining versions share, because only a count of all rows can identify those.
   */
  private bytesDroppedBy({ puts, deletes }: WriteSet): number {
    if (this.files.sizes.size === 0) return 0;
    const dropped = new Map<string, Piece>();
    const drop = (key: Uint8Array): void => {
      const stored = isValueKey(key) ? this.tables.get(key) : undefined;
      if (stored) for (const piece of this.piecesIn(key, stored)) dropped.set(pieceName(piece), piece);
    };
    for (const key of deletes) drop(key);
    for (const [key, value] of puts) if (value.length >= LARGE_VALUE_BYTES) drop(key);
    return storedBytesOf([...dropped.values()]);
  }

  private wrote({ puts }: WriteSet, droppedBytes: number): void {
    this.collector.noteDeleted(droppedBytes);
    for (const [key, value] of puts)
      if (value.length >= LARGE_VALUE_BYTES && isValueKey(key)) this.mover.add(key, value.length);
  }
}
