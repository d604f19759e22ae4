import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter } from '#codec';
import {
  type CheckpointDraft,
  type CheckpointFile,
  type Checkpoints,
  type CopyProgress,
  type OpenCheckpoint,
  StateCorruption,
} from '#replication';
import { completed, type SnapshotDisk } from '#snapshots';
import { rowsOfPiece } from '#state-machine';
import { type CheckpointWriter, MemoryStateStore, type Row, type StateFiles } from './memory-state-store';

interface Content {
  /** Whether `saveAs` has written it, so that a wipe removes its leftovers. */
  readonly isCopied: boolean;
  readonly rows: Uint8Array;
  /** The bytes of deleted rows. */
  readonly leftovers: Uint8Array;
}

const ALL_KEYS = { gte: Uint8Array.of(0), lt: Uint8Array.of(0xff) };

/**
 * Checkpoints on a simulated disk, so that crashes and searches of files reach them. Each folder is one file, which shares
 * nothing. It keeps the deleted rows of its state until it has been both copied and wiped.
 */
export class SimCheckpoints implements Checkpoints, CheckpointWriter {
  constructor(private readonly disk: SnapshotDisk) {}

  /** Reads the store after a delay, so a write in that time makes the checkpoint wrong. */
  async create(folder: string, contents: () => StateFiles): Promise<void> {
    this.disk.create(folder).close();
    await this.write(folder, new Uint8Array(0), 0);
    const { rows, deleted } = contents();
    await this.write(folder, encode({ isCopied: false, rows: join(rows), leftovers: join(deleted) }), 0);
  }

  open(folder: string): Promise<OpenCheckpoint> {
    return Promise.resolve().then(() => {
      const state = storeOf(this.read(folder));
      return { state, close: () => state.close() };
    });
  }

  async edit(folder: string, scratch: string): Promise<CheckpointDraft> {
    const before = this.read(folder);
    const store = storeOf(before);
    await this.save(scratch, before);
    return {
      store,
      saveAs: async (target, keeps, onProgress) => {
        const rows = join([...store.scan(ALL_KEYS)].filter(([key]) => keeps(key)));
        const leftovers = Buffer.concat([before.rows, before.leftovers.filter((byte) => byte !== 0)]);
        await this.save(target, { isCopied: true, rows, leftovers });
        onProgress(rows.length);
      },
      close: () => this.remove(scratch),
    };
  }

  async detach(folder: string, _earlier: string | undefined, onProgress: CopyProgress): Promise<void> {
    await this.write(folder, this.bytesOf(folder), 0);
    onProgress(this.bytesToDetach(folder));
  }

  bytesToDetach(folder: string): number {
    return this.bytesOf(folder).length;
  }

  async wipe(folders: () => readonly string[]): Promise<void> {
    for (const folder of folders()) {
      const bytes = this.bytesOf(folder);
      const content = decode(bytes);
      if (content?.isCopied !== true || content.leftovers.every((byte) => byte === 0)) continue;
      const { length } = content.leftovers;
      await this.write(folder, new Uint8Array(length), bytes.length - length);
    }
  }

  files(folder: string): readonly CheckpointFile[] {
    return [{ id: folder, bytes: this.bytesOf(folder).length, links: 1, isValueFile: false }];
  }

  remove(folder: string): Promise<void> {
    return completed((done) => this.disk.remove(folder, done));
  }

  private read(folder: string): Content {
    const content = decode(this.bytesOf(folder));
    if (content === undefined) throw new StateCorruption(folder, 'checksum mismatch');
    return content;
  }

  private bytesOf(folder: string): Uint8Array {
    const file = this.disk.open(folder, 'read');
    const bytes = new Uint8Array(file.sizeBytes());
    file.read(bytes, 0);
    file.close();
    return bytes;
  }

  private save(folder: string, content: Content): Promise<void> {
    this.disk.create(folder).close();
    return this.write(folder, encode(content), 0);
  }

  private async write(folder: string, bytes: Uint8Array, position: number): Promise<void> {
    const file = this.disk.open(folder, 'write');
    try {
      await completed((done) => file.write([bytes], position, done));
      await completed((done) => file.sync(done));
    } finally {
      file.close();
    }
  }
}

function storeOf({ rows }: Content): MemoryStateStore {
  const store = new MemoryStateStore();
  store.write({ puts: [...rowsOfPiece(rows)], deletes: [] });
  return store;
}

function join(rows: Iterable<Row>): Uint8Array {
  const writer = new ByteWriter(1_024);
  for (const row of rows) for (const bytes of row) writer.sized(bytes);
  return writer.finish();
}

function encode({ isCopied, rows, leftovers }: Content): Uint8Array {
  const writer = new ByteWriter(rows.length + leftovers.length);
  writer.u32(Number(isCopied));
  writer.u32(crc32(rows));
  writer.sized(rows);
  writer.raw(leftovers);
  return writer.finish();
}

/** Returns `undefined` for a file that is unfinished or corrupt. */
function decode(bytes: Uint8Array): Content | undefined {
  try {
    const reader = new ByteReader(bytes);
    const isCopied = reader.u32() === 1;
    const checksum = reader.u32();
    const rows = reader.sized();
    const leftovers = bytes.subarray(bytes.length - reader.remaining);
    return crc32(rows) === checksum ? { isCopied, rows, leftovers } : undefined;
  } catch {
    return undefined;
  }
}
