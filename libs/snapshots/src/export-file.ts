import { ByteReader, ByteWriter } from '#codec';
import type { SnapshotPart, SnapshotRecord } from '#replication';
import { SnapshotCorruption, SnapshotFormatUnsupported } from './errors';
import { decodeManifest, encodeManifest } from './manifest';
import { completed, type SnapshotDisk, type SnapshotFile } from './snapshot-disk';

/** Version of the frame of an exported snapshot; its parts have their own version. */
export const EXPORT_FORMAT_VERSION = 2;
const MAGIC = Uint8Array.from([0x41, 0x53, 0x45, 0x58, 0x50, 0x4f, 0x52, 0x54]);
const HEAD_BYTES = 16;
const COPY_BYTES = 1024 * 1024;
/** Enough for about ten thousand groups. */
const MAX_MANIFEST_BYTES = 4 * 1024 * 1024;

/**
 * Writes a snapshot into one synced file: a header, a manifest of this snapshot, and its parts as files of rows. All parts
 * must have their digest. Returns the size of the file.
 */
export async function exportSnapshot(
  disk: SnapshotDisk,
  fileOf: (part: SnapshotPart) => AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  record: SnapshotRecord,
  to: { readonly folder: string; readonly name: string },
): Promise<number> {
  // The length of a checkpoint's rows is only known once they are written, so the manifest comes last.
  const longest = record.parts.map((part) =>
    part.checkpoint ? asRows(part, Number.MAX_SAFE_INTEGER) : part,
  );
  const manifestBytes = encodeManifest([{ ...record, parts: longest }]).length;
  const head = new ByteWriter(HEAD_BYTES);
  head.raw(MAGIC);
  head.u32(EXPORT_FORMAT_VERSION);
  head.u32(manifestBytes);
  const target = disk.create(`${to.folder}/${to.name}`);
  try {
    const parts: SnapshotPart[] = [];
    let position = HEAD_BYTES + manifestBytes;
    for (const part of record.parts) {
      const start = position;
      for await (const chunk of fileOf(part)) {
        await completed((done) => target.write([chunk], position, done));
        position += chunk.length;
      }
      parts.push(asRows(part, position - start));
    }
    const exported = [{ ...record, parts }];
    const manifest = encodeManifest(exported, manifestBytes - encodeManifest(exported).length);
    await completed((done) => target.write([head.finish(), manifest], 0, done));
    await completed((done) => target.sync(done));
    await completed((done) => disk.syncFolder(to.folder, done));
    return position;
  } finally {
    target.close();
  }
}

const asRows = (part: SnapshotPart, bytes: number): SnapshotPart => ({
  ...part,
  bytes,
  checkpoint: undefined,
});

/** Reads the header of an exported file. Throws `SnapshotCorruption` or `SnapshotFormatUnsupported`. */
export function readExported(disk: SnapshotDisk, path: string): ExportedSnapshot {
  const file = disk.open(path, 'read');
  try {
    return new ExportedSnapshot(file, path);
  } catch (error) {
    file.close();
    throw error;
  }
}

/** An exported snapshot that is open for reading. */
export class ExportedSnapshot {
  readonly record: SnapshotRecord;
  private readonly offsets = new Map<number, number>();

  constructor(
    private readonly file: SnapshotFile,
    private readonly path: string,
  ) {
    const head = new Uint8Array(HEAD_BYTES);
    const isExport = file.read(head, 0) === HEAD_BYTES && MAGIC.every((byte, at) => head[at] === byte);
    if (!isExport) throw new SnapshotCorruption(path, 'not an exported snapshot');
    const reader = new ByteReader(head, MAGIC.length);
    const version = reader.u32();
    if (version > EXPORT_FORMAT_VERSION) {
      throw new SnapshotFormatUnsupported(path, version, EXPORT_FORMAT_VERSION);
    }
    const manifestBytes = reader.u32();
    let position = HEAD_BYTES + manifestBytes;
    if (position > file.sizeBytes() || manifestBytes > MAX_MANIFEST_BYTES) {
      throw new SnapshotCorruption(path, 'corrupt or truncated');
    }
    const manifest = new Uint8Array(manifestBytes);
    file.read(manifest, HEAD_BYTES);
    const [record, ...others] = decodeManifest(manifest, path);
    if (record === undefined || others.length > 0) {
      throw new SnapshotCorruption(
        path,
        `contains ${others.length + (record ? 1 : 0)} snapshots instead of one`,
      );
    }
    if (record.parts.some(({ checkpoint }) => checkpoint))
      throw new SnapshotCorruption(path, 'invalid manifest: it names a checkpoint');
    this.record = record;
    for (const { group, bytes } of record.parts) {
      this.offsets.set(group, position);
      position += bytes;
    }
    if (position !== file.sizeBytes()) {
      throw new SnapshotCorruption(path, `the file has ${file.sizeBytes()} bytes instead of ${position}`);
    }
  }

  /** Copies a part into the new file `to` and syncs it. The caller must validate its content. */
  async extract(disk: SnapshotDisk, part: SnapshotRecord['parts'][number], to: string): Promise<void> {
    const at = this.offsets.get(part.group);
    if (at === undefined) throw new SnapshotCorruption(this.path, `contains no group ${part.group}`);
    const target = disk.create(to);
    try {
      await copy(this.file, { at, bytes: part.bytes }, target, 0);
      await completed((done) => target.sync(done));
    } finally {
      target.close();
    }
  }

  close(): void {
    this.file.close();
  }
}

async function copy(
  source: SnapshotFile,
  from: { readonly at: number; readonly bytes: number },
  target: SnapshotFile,
  to: number,
): Promise<void> {
  for (let done = 0; done < from.bytes;) {
    const piece = new Uint8Array(Math.min(COPY_BYTES, from.bytes - done));
    if (source.read(piece, from.at + done) < piece.length) {
      throw new Error('a part of the snapshot is truncated');
    }
    const position = to + done;
    await completed((written) => target.write([piece], position, written));
    done += piece.length;
  }
}
