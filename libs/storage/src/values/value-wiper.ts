import { hash } from 'node:crypto';
import { type BigIntStats, readdirSync, renameSync, statSync, writeSync } from 'node:fs';
import { type FileHandle, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ReserveRoom } from '#replication';
import { syncFolder } from '../generation-pointer';
import { copyUsed, PIECE_BYTES, replaceByLink, REPLACEMENT } from './file-copies';
import { gapsIn, joined, type Span, UsedSpans } from './used-spans';
import { isValueFile } from './value-files';

/** One value file, with the folders that link to it. */
interface LinkedFile {
  readonly name: string;
  readonly stats: BigIntStats;
  readonly folders: [string, ...string[]];
}

type Folders = () => readonly string[];

export const fileId = ({ dev, ino }: BigIntStats): string => `${dev}:${ino}`;

/** Returns the names in a folder, which may have been removed or not be created yet. */
export function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return [];
    throw error;
  }
}

/**
 * Overwrites the bytes of value files that no folder uses.
 *
 * Invariant: a file is changed in place only if all its links are known. Another link, such as an operator's `cp -al` of a
 * snapshot, may need the bytes. The known folders then get a copy without them.
 */
export class ValueWiper {
  /** The fingerprints of the files that wipes have left clean. They are not read again. */
  private clean = new Set<string>();

  async wipe(folders: Folders, reserve?: ReserveRoom): Promise<void> {
    const records = new Map<string, UsedSpans>();
    const recordOf = (folder: string): UsedSpans => {
      const record = records.get(folder) ?? UsedSpans.readOrAll(folder);
      records.set(folder, record);
      return record;
    };
    // A crash may have left one.
    for (const folder of folders())
      if (namesIn(folder).includes(REPLACEMENT)) await rm(join(folder, REPLACEMENT));
    const clean = new Set<string>();
    for (const name of new Set(folders().flatMap(namesIn).filter(isValueFile))) {
      for (const file of filesNamed(name, folders)) {
        const used = joined(file.folders.flatMap((folder) => recordOf(folder).of(name)));
        if (gapsIn([0, Number(file.stats.size)], used).length === 0) continue;
        const fingerprint = hash('sha1', [name, fileId(file.stats), file.stats.mtimeNs, used.join()].join());
        if (!this.clean.has(fingerprint)) await this.wipeFile(file, used, folders, reserve);
        // A wipe that waits for room is repeated often.
        this.clean.add(fingerprint);
        clean.add(fingerprint);
      }
      await nextTurn();
    }
    this.clean = clean;
  }

  private async wipeFile(
    file: LinkedFile,
    used: readonly Span[],
    folders: Folders,
    reserve?: ReserveRoom,
  ): Promise<void> {
    const hasUnknownLinks = file.stats.nlink > file.folders.length;
    const handle = await open(join(file.folders[0], file.name), 'r+');
    try {
      for await (const gaps of filledGaps(handle, used)) {
        if (hasUnknownLinks) return await this.replace(file, used, folders, reserve);
        // These pages were just read, so the writes don't wait for the disk.
        for (const gap of gaps) writeZeros(handle, gap);
      }
      await handle.datasync();
    } finally {
      await handle.close();
    }
  }

  private async replace(
    file: LinkedFile,
    used: readonly Span[],
    folders: Folders,
    reserve?: ReserveRoom,
  ): Promise<void> {
    const { name, stats } = file;
    const [first] = file.folders;
    const room = await reserve?.(Number(stats.size));
    let writtenBytes = 0;
    const copy = join(first, REPLACEMENT);
    try {
      await copyUsed(join(first, name), copy, used, (bytes) => room?.wrote((writtenBytes += bytes)));
      // During the copy, a new checkpoint may have linked the file, or a state may have removed it.
      const current = filesNamed(name, folders).find((other) => fileId(other.stats) === fileId(stats));
      const owners: readonly string[] = current?.folders ?? [];
      for (const folder of owners) if (folder !== first) replaceByLink(copy, folder, name);
      if (owners.includes(first)) renameSync(copy, join(first, name));
      for (const folder of owners) await syncFolder(folder);
    } finally {
      await rm(copy, { force: true }).finally(() => room?.release());
    }
  }
}

/** Returns the files with this name: the original, and the copies of detached checkpoints. */
function filesNamed(name: string, folders: Folders): readonly LinkedFile[] {
  const files = new Map<string, LinkedFile>();
  for (const folder of new Set(folders())) {
    const stats = statSync(join(folder, name), { bigint: true, throwIfNoEntry: false });
    if (stats === undefined) continue;
    const known = files.get(fileId(stats));
    if (known) known.folders.push(folder);
    else files.set(fileId(stats), { name, stats, folders: [folder] });
  }
  return [...files.values()];
}

/** Reads a file in pieces, and yields the unused spans of each that contain more than zeros. */
async function* filledGaps(
  file: FileHandle,
  used: readonly Span[],
): AsyncGenerator<readonly Span[], void, void> {
  const { size } = await file.stat();
  const piece = Buffer.allocUnsafe(PIECE_BYTES);
  const zeros = Buffer.alloc(PIECE_BYTES);
  for (let offset = 0; offset < size; offset += PIECE_BYTES) {
    const gaps = gapsIn([offset, Math.min(size, offset + PIECE_BYTES)], used);
    if (gaps.length === 0) continue;
    await file.read(piece, 0, PIECE_BYTES, offset);
    const filled = gaps.filter(
      ([start, end]) => !piece.subarray(start - offset, end - offset).equals(zeros.subarray(0, end - start)),
    );
    if (filled.length > 0) yield filled;
  }
}

function writeZeros({ fd }: FileHandle, [start, end]: Span): void {
  const zeros = Buffer.alloc(end - start);
  for (let position = start; position < end;) position += writeSync(fd, zeros, 0, end - position, position);
}
