import { isDiskFull } from '#volume';
import type { Activity } from './activity';
import type { Disk, DiskDone, DiskFile } from './disk';
import { PREPARED_NAME, type Segment } from './segment';

/** Zeros are written and synced in pieces, so that a sync of the log never queues behind a whole segment. */
const PIECE_BYTES = 1024 * 1024;
/**
 * A piece consists of writes of this size. Linux caches a file in units as large as its first writes, and each later
 * append marks a whole unit as dirty.
 */
const ZEROS = new Uint8Array(128 * 1024);

export interface SegmentSupplyOptions {
  readonly disk: Disk;
  readonly folder: string;
  readonly segmentBytes: number;
  readonly activity: Activity;
  readonly onFatal: (error: Error) => void;
  /** Runs when the disk has no room for another segment. */
  readonly onDiskFull: () => void;
}

/**
 * Prepares the next segment in advance: a synced file of zeros under a temporary name. Starting a segment is then only
 * a rename, and `fdatasync` does not have to write file metadata. On a full disk, the prepared segment is the reserve
 * for hard states.
 */
export class SegmentSupply {
  private prepared: DiskFile | undefined;
  private preparing = false;
  private waiting: { readonly segment: Segment; readonly ready: () => void } | undefined;
  private stopped = false;
  private full = false;

  constructor(private readonly options: SegmentSupplyOptions) {}

  /** Takes over a valid prepared file of an earlier run. */
  adopt(file: DiskFile): void {
    this.prepared = file;
  }

  /** Whether the last attempt to prepare a segment found no room. */
  get lacksRoom(): boolean {
    return this.full;
  }

  /** Whether a batch is waiting for room for its segment. */
  get isStalled(): boolean {
    return this.full && this.waiting !== undefined;
  }

  /** Renames the prepared file to the segment's name; `ready` runs once the name is durable. One call at a time. */
  place(segment: Segment, ready: () => void): void {
    this.waiting = { segment, ready };
    this.prepare();
    this.putInPlace();
  }

  /** Tries to prepare a segment: at start, and whenever room may have been freed. */
  prepare(bytes = this.options.segmentBytes): void {
    if (this.preparing || this.stopped || this.prepared !== undefined) return;
    this.preparing = true;
    this.options.activity.begin();
    const path = `${this.options.folder}/${PREPARED_NAME}`;
    let file: DiskFile;
    try {
      file = this.options.disk.create(path, 'synced');
    } catch (error) {
      this.failed(error as Error);
      return;
    }
    this.fill(file, 0, bytes, (error) => {
      if (error === null) {
        this.preparing = false;
        this.full = false;
        if (this.stopped) file.close();
        else this.prepared = file;
        this.putInPlace();
        this.options.activity.end();
        return;
      }
      file.close();
      // Frees the space of the incomplete file, because other components can use it.
      this.options.disk.remove(path, (removeError) => this.failed(removeError ?? error));
    });
  }

  stop(): void {
    this.stopped = true;
    this.prepared?.close();
    this.prepared = undefined;
  }

  private fill(file: DiskFile, position: number, end: number, done: (error: Error | null) => void): void {
    const next = Math.min(end, position + PIECE_BYTES);
    writeZeros(file, position, next, (writeError) => {
      if (writeError !== null) return done(writeError);
      if (next === end) this.options.disk.syncFolder(this.options.folder, done);
      else if (this.stopped) done(null);
      else this.fill(file, next, end, done);
    });
  }

  private putInPlace(): void {
    const { disk, folder } = this.options;
    const file = this.prepared;
    const waiting = this.waiting;
    if (file === undefined || waiting === undefined) return;
    this.preparing = true;
    this.options.activity.begin();
    disk.rename(`${folder}/${PREPARED_NAME}`, `${folder}/${waiting.segment.name}`, (renameError) => {
      if (renameError !== null) return this.options.onFatal(renameError);
      disk.syncFolder(folder, (syncError) => {
        this.preparing = false;
        if (syncError !== null) return this.options.onFatal(syncError);
        waiting.segment.file = file;
        this.prepared = undefined;
        this.waiting = undefined;
        waiting.ready();
        this.prepare();
        this.options.activity.end();
      });
    });
  }

  private failed(error: Error): void {
    this.preparing = false;
    if (isDiskFull(error)) {
      this.full = true;
      this.options.onDiskFull();
    } else {
      this.options.onFatal(error);
    }
    this.options.activity.end();
  }
}

/** Starts all writes at once: on a busy event loop, one for each turn would not keep up with the log. */
function writeZeros(file: DiskFile, from: number, to: number, done: DiskDone): void {
  let pending = Math.ceil((to - from) / ZEROS.length);
  let failure: Error | null = null;
  for (let position = from; position < to; position += ZEROS.length) {
    file.write([ZEROS.subarray(0, to - position)], position, (error) => {
      // A full disk must not hide a fatal error.
      if (error !== null && (failure === null || isDiskFull(failure))) failure = error;
      if (--pending === 0) done(failure);
    });
  }
}
