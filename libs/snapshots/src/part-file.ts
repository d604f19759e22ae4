import type { PartWriter, SnapshotPart } from '#replication';
import type { StatePiece } from '#state-machine';
import { type Compression, withoutCompression } from './compression';
import { BlockKind, encodeBlockHeader, encodePreamble, encodeTrailer } from './part-format';
import { completed, type SnapshotDisk, type SnapshotFile } from './snapshot-disk';

/** Bytes between two syncs, so that a sync of the log never queues behind a whole snapshot. */
const SYNC_EVERY_BYTES = 4 * 1024 * 1024;

/**
 * Random text, such as an image in base64, shrinks by only a quarter, and that takes most of the time of a snapshot. After a
 * piece that keeps more than this share of its size, some pieces are stored as they are.
 */
const POOR_RATIO = 0.7;
const UNCOMPRESSED_PIECES = 32;

export interface PartFileOptions {
  readonly disk: SnapshotDisk;
  readonly path: string;
  readonly snapshotId: string;
  readonly compression: Compression;
}

/**
 * Writes a part from front to back into a new file. One piece is compressed and written while the next one is read, so
 * that a part of any size needs the memory of only a few pieces.
 */
export class PartFile implements PartWriter {
  private readonly file: SnapshotFile;
  private position = 0;
  private syncedTo = 0;
  private pending: Promise<void> = Promise.resolve();
  private isOpen = true;
  private piecesToStore = 0;

  /** Throws when the file exists or cannot be created. */
  constructor(private readonly options: PartFileOptions) {
    this.file = options.disk.create(options.path);
  }

  get writtenBytes(): number {
    return this.position;
  }

  async write(piece: StatePiece): Promise<void> {
    const before = this.pending;
    const compressed = this.compress(piece.bytes);
    this.pending = before.then(async () => {
      const stored = await compressed;
      const header = {
        kind: BlockKind.rows,
        rows: piece.rows,
        rawBytes: piece.bytes.length,
        storedBytes: stored.length,
      };
      await this.append([encodeBlockHeader(header, stored), stored]);
    });
    // Later calls await both promises. Until then, a rejection must not end the process as unhandled.
    compressed.catch(() => undefined);
    this.pending.catch(() => undefined);
    await before;
  }

  async finish(part: Omit<SnapshotPart, 'bytes'>): Promise<SnapshotPart> {
    const end = this.pending.then(async () => {
      const stored = encodeTrailer({ snapshotId: this.options.snapshotId, part });
      const header = { kind: BlockKind.end, rows: 0, rawBytes: stored.length, storedBytes: stored.length };
      await this.append([encodeBlockHeader(header, stored), stored]);
      await this.sync();
    });
    this.pending = end;
    await end;
    await this.close();
    return { ...part, bytes: this.position };
  }

  /** Closes the file, finished or not, after pending writes have completed. */
  async close(): Promise<void> {
    if (!this.isOpen) return;
    this.isOpen = false;
    await this.pending.catch(() => undefined);
    this.file.close();
  }

  private async compress(bytes: Uint8Array): Promise<Uint8Array> {
    if (this.piecesToStore-- > 0) return withoutCompression(bytes);
    const stored = await this.options.compression.deflate(bytes);
    if (stored.length > POOR_RATIO * bytes.length) this.piecesToStore = UNCOMPRESSED_PIECES;
    return stored;
  }

  private async append(parts: readonly Uint8Array[]): Promise<void> {
    if (!this.isOpen) throw new Error('the part is already closed');
    const all = this.position === 0 ? [encodePreamble(), ...parts] : parts;
    await completed((done) => this.file.write(all, this.position, done));
    for (const { length } of all) this.position += length;
    if (this.position - this.syncedTo >= SYNC_EVERY_BYTES) await this.sync();
  }

  private async sync(): Promise<void> {
    if (!this.isOpen) throw new Error('the part is already closed');
    await completed((done) => this.file.sync(done));
    this.syncedTo = this.position;
  }
}
