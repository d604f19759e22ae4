import type { PartWriter, SnapshotPart } from '#replication';
import type { StatePiece } from '#state-machine';
import { BlockEncoder } from './block-encoder';
import type { Compression } from './compression';
import { encodePreamble } from './part-format';
import { completed, type SnapshotDisk, type SnapshotFile } from './snapshot-disk';

/** Bytes between two syncs, so that a sync of the log never queues behind a whole snapshot. */
const SYNC_EVERY_BYTES = 4 * 1024 * 1024;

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
  private readonly blocks: BlockEncoder;

  /** Throws when the file exists or cannot be created. */
  constructor(private readonly options: PartFileOptions) {
    this.file = options.disk.create(options.path);
    this.blocks = new BlockEncoder(options.compression);
  }

  get writtenBytes(): number {
    return this.position;
  }

  async write(piece: StatePiece): Promise<void> {
    const before = this.pending;
    const block = this.blocks.rows(piece);
    this.pending = before.then(async () => this.append(await block));
    // Later calls await both promises. Until then, a rejection must not end the process as unhandled.
    block.catch(() => undefined);
    this.pending.catch(() => undefined);
    await before;
  }

  async finish(part: Omit<SnapshotPart, 'bytes'>): Promise<SnapshotPart> {
    const end = this.pending.then(async () => {
      await this.append(this.blocks.end({ snapshotId: this.options.snapshotId, part }));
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
