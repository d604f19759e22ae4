import { randomInt } from 'node:crypto';
import { readFile, readdir } from 'node:fs/promises';
import path from 'node:path';
import { inflateRawSync } from 'node:zlib';
import { Decompress } from 'fzstd';

/** Begins each frame of zstd; see RFC 8878. */
const ZSTD_MAGIC = Buffer.of(0x28, 0xb5, 0x2f, 0xfd);

/**
 * Returns random text that {@link filesWith} also finds in the tables of earlier releases. Their LZ4 replaces any four
 * bytes that it has seen before, so the text repeats no letter, and has none that hashes or timestamps contain.
 */
export function newCanary(): string {
  const letters = 'ABCDEFGHIJKLMNOPQRSUVWXY'.split('');
  let text = '';
  while (letters.length > 0) text += letters.splice(randomInt(letters.length), 1).join('');
  return `~${text}~`;
}

/** Returns all files under a folder that contain these bytes or have them in their names. Decompresses snapshots and tables. */
export async function filesWith(folder: string, wanted: Buffer): Promise<readonly string[]> {
  const found: string[] = [];
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    const file = path.join(entry.parentPath, entry.name);
    if (entry.name.includes(wanted.toString())) found.push(file);
    if (!entry.isFile()) continue;
    // The store may have removed an old file in the meantime.
    const bytes = await readFile(file).catch(() => Buffer.alloc(0));
    if (contentsOf(bytes).some((content) => content.includes(wanted))) found.push(file);
  }
  return found;
}

/** Returns a file, and its decompressed blocks. */
export function contentsOf(file: Buffer): readonly Buffer[] {
  return [file, ...snapshotBlocks(file), ...zstdBlocks(file)];
}

/** RocksDB stores each compressed block of a table or blob file as a frame. It needs no index to find them. */
function zstdBlocks(file: Buffer): readonly Buffer[] {
  const blocks: Buffer[] = [];
  for (let start = file.indexOf(ZSTD_MAGIC); start >= 0;) {
    const next = file.indexOf(ZSTD_MAGIC, start + 1);
    const pieces: Uint8Array[] = [];
    try {
      new Decompress((piece) => pieces.push(piece.slice())).push(
        file.subarray(start, next < 0 ? undefined : next),
      );
    } catch {
      // Other bytes follow the frame, or these four were part of other data.
    }
    blocks.push(Buffer.concat(pieces));
    start = next;
  }
  return blocks;
}

/**
 * Returns the decompressed blocks of a snapshot, and none for other files. See libs/snapshots/FORMAT.md. Also reads the
 * complete blocks of an unfinished part.
 */
function snapshotBlocks(file: Buffer): readonly Buffer[] {
  const blocks: Buffer[] = [];
  if (file.toString('latin1', 0, 6) !== 'ASSNAP') return blocks;
  for (let at = 16; at + 20 <= file.length && file.readUInt32BE(at) === 1;) {
    const end = at + 20 + file.readUInt32BE(at + 12);
    if (end <= file.length) blocks.push(inflateRawSync(file.subarray(at + 20, end)));
    at = end;
  }
  return blocks;
}
