import { createReadStream, linkSync, renameSync, rmSync } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { syncFolder } from '../generation-pointer';
import { NO_LINKS } from './shared-copy';
import { gapsIn, type Span, UsedSpans } from './used-spans';

/** Files are read and synced in pieces of this size, because one large sync would delay those of the log. */
export const PIECE_BYTES = 2 * 1_048_576;

/** Gives a folder these files of another one, durably: as hard links or, where those are impossible, as copies. */
export async function linkFiles(from: string, to: string, names: readonly string[]): Promise<void> {
  let used: UsedSpans | undefined;
  for (const name of names) {
    try {
      // A wipe counts the links of a file, so none may appear from another thread.
      linkSync(join(from, name), join(to, name));
    } catch (error) {
      if (!NO_LINKS.has((error as NodeJS.ErrnoException).code)) throw error;
      used ??= UsedSpans.readOrAll(from);
      await copyUsed(join(from, name), join(to, name), used.of(name));
    }
  }
  await syncFolder(to);
}

/**
 * Writes a synced copy with the same time of modification, and with zeros outside of `used`. It doesn't use `copyFile`,
 * whose result shares its blocks with the original on XFS and Btrfs.
 */
export async function copyUsed(
  from: string,
  to: string,
  used: readonly Span[],
  onPiece?: (bytes: number) => void,
): Promise<void> {
  const { atime, mtime } = await stat(from);
  const copy = await open(to, 'wx');
  try {
    let offset = 0;
    for await (const piece of createReadStream(from, {
      highWaterMark: PIECE_BYTES,
    }) as AsyncIterable<Buffer>) {
      for (const [start, end] of gapsIn([offset, offset + piece.length], used))
        piece.fill(0, start - offset, end - offset);
      await copy.appendFile(piece);
      await copy.datasync();
      offset += piece.length;
      onPiece?.(piece.length);
    }
    await copy.utimes(atime, mtime);
  } finally {
    await copy.close();
  }
}

/** The name under which the replacement of a file is prepared. */
export const REPLACEMENT = 'REPLACEMENT';

/** Atomically replaces a file of a folder by a hard link to `source`. */
export function replaceByLink(source: string, folder: string, name: string): void {
  const temporary = join(folder, REPLACEMENT);
  rmSync(temporary, { force: true });
  linkSync(source, temporary);
  renameSync(temporary, join(folder, name));
}
