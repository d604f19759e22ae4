import { isDiskFull } from '#volume';
import { completed, type Disk } from './disk';
import type { ScannedSegment, TornTail } from './log-scan';
import { TORN_FOLDER } from './segment';

/**
 * Writes the newest batch again, with zeros in place of a torn tail, and saves the torn bytes. A sync alone is not
 * enough: after a failed sync, Linux lets processes read data that never reached the disk, and later syncs skip it and
 * succeed. Everything before the newest batch was synced before that batch was written. A crash before the last step is
 * harmless, because the next start repeats all steps.
 */
export async function rewriteTail(
  disk: Disk,
  dir: string,
  segment: ScannedSegment,
  torn: TornTail | undefined,
): Promise<void> {
  const offset = segment.newestBatchOffset;
  const bytes = new Uint8Array((torn?.endOffset ?? segment.usedBytes) - offset);
  segment.file.read(bytes, offset);
  if (torn !== undefined) {
    const cut = bytes.subarray(torn.offset - offset);
    try {
      await saveTornBytes(disk, `${dir}/${TORN_FOLDER}`, `${segment.name}-${torn.offset}`, cut.slice());
    } catch (error) {
      // The cut bytes were never acknowledged. They help an investigation, but a full disk must not prevent a start.
      if (!isDiskFull(error)) throw error;
    }
    cut.fill(0);
  }
  await completed((done) => segment.file.write([bytes], offset, done));
}

async function saveTornBytes(disk: Disk, folder: string, name: string, bytes: Uint8Array): Promise<void> {
  await completed((done) => disk.createFolder(folder, done));
  const taken = new Set(disk.list(folder));
  let freeName = name;
  for (let copy = 2; taken.has(freeName); copy++) freeName = `${name}-${copy}`;
  const file = disk.create(`${folder}/${freeName}`);
  try {
    await completed((done) => file.write([bytes], 0, done));
    await completed((done) => file.sync(done));
  } finally {
    file.close();
  }
  await completed((done) => disk.syncFolder(folder, done));
}

/** Whether saved torn bytes exist. */
export function hasTornTails(disk: Disk, dir: string): boolean {
  return namesIn(disk, `${dir}/${TORN_FOLDER}`).length > 0;
}

/** Deletes the saved torn bytes permanently: they may contain data that has to be erased. */
export async function forgetTornTails(disk: Disk, dir: string): Promise<void> {
  const folder = `${dir}/${TORN_FOLDER}`;
  const names = namesIn(disk, folder);
  if (names.length === 0) return;
  for (const name of names) await completed((done) => disk.remove(`${folder}/${name}`, done));
  await completed((done) => disk.syncFolder(folder, done));
}

/** Returns the names that {@link saveTornBytes} has given; none when the folder does not exist yet. */
function namesIn(disk: Disk, folder: string): readonly string[] {
  try {
    return disk.list(folder).filter((name) => /^\d{16}\.wal-\d+(-\d+)?$/.test(name));
  } catch {
    return [];
  }
}
