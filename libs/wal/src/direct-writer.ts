import fs from 'node:fs';

/** A multiple of the sector size of usual disks, and the unit in which the page cache would write too. */
const BLOCK_BYTES = 4_096;
/** Copying a longer write would hold up the event loop, and the page cache adds little to its time. */
const STAGING_BYTES = 1024 * 1024;

/** A direct write needs aligned memory. V8 gives a resizable buffer pages of its own; ES2023's types lack that option. */
const PagedBuffer = ArrayBuffer as new (bytes: number, options: { maxByteLength: number }) => ArrayBuffer;
/** A log uses at most two at a time: for a batch, and for the zeros of its next segment. */
const freeStaging: Uint8Array[] = [];

/** The same file, through the page cache. */
export interface CachedFile {
  sizeBytes(): number;
  read(into: Uint8Array, position: number): number;
  write(parts: readonly Uint8Array[], position: number, done: (error: Error | null) => void): void;
}

/**
 * Appends to a file with synced writes that bypass the page cache (`O_DIRECT`). They consist of whole blocks: the
 * bytes that the first block already has, the new bytes, and zeros. If that is impossible, an append uses the page
 * cache, with the same result.
 */
export class DirectWriter {
  /** The beginning of the block in which the last write ended. */
  private readonly lastBlock = new Uint8Array(BLOCK_BYTES);
  private lastEnd: number | undefined;
  private knownSize = 0;
  private isRefused = false;

  private constructor(
    private readonly descriptor: number,
    private readonly cached: CachedFile,
  ) {}

  /** Returns `undefined` if the system or the file system has no direct I/O. */
  static open(path: string, cached: CachedFile): DirectWriter | undefined {
    const { O_DIRECT, O_DSYNC, O_WRONLY } = fs.constants;
    if (process.platform !== 'linux') return undefined;
    try {
      return new DirectWriter(fs.openSync(path, O_WRONLY | O_DSYNC | O_DIRECT), cached);
    } catch {
      return undefined;
    }
  }

  /** See `DiskFile.append`. */
  append(parts: readonly Uint8Array[], position: number, done: (error: Error | null) => void): void {
    const kept = position % BLOCK_BYTES;
    const start = position - kept;
    let used = kept;
    for (const part of parts) used += part.byteLength;
    const length = Math.ceil(used / BLOCK_BYTES) * BLOCK_BYTES;
    if (this.isRefused || length > STAGING_BYTES || (length > used && !this.reaches(start + length)))
      return this.cached.write(parts, position, done);

    const staging = freeStaging.pop() ?? newStaging();
    if (position === this.lastEnd) staging.set(this.lastBlock);
    else if (kept > 0) this.cached.read(staging.subarray(0, kept), start);
    let at = kept;
    for (const part of parts) {
      staging.set(part, at);
      at += part.byteLength;
    }
    staging.fill(0, used, length);
    fs.write(this.descriptor, staging, 0, length, start, (error, written) => {
      freeStaging.push(staging);
      // The file system needs another alignment, and has written nothing. Any other error may have lost data.
      if (error?.code === 'EINVAL') this.isRefused = true;
      else if (error !== null) return done(error);
      if (error !== null || written < length) return this.cached.write(parts, position, done);
      done(null);
    });
    this.lastBlock.set(staging.subarray(length - BLOCK_BYTES, length));
    this.lastEnd = start + used;
  }

  /** Must be called when the file is changed in any other way. */
  forgetLastBlock(): void {
    this.lastEnd = undefined;
  }

  close(): void {
    fs.closeSync(this.descriptor);
  }

  /** The zeros that complete a block must not make the file longer. */
  private reaches(end: number): boolean {
    if (end > this.knownSize) this.knownSize = this.cached.sizeBytes();
    return end <= this.knownSize;
  }
}

function newStaging(): Uint8Array {
  return new Uint8Array(new PagedBuffer(STAGING_BYTES, { maxByteLength: STAGING_BYTES }), 0, STAGING_BYTES);
}
