// A command that fails, or that the user declines, removes everything that it has added to a data folder.
import { mkdir, rename, rm, rmdir } from 'node:fs/promises';
import path from 'node:path';
import type { Archive } from '#snapshots';
import type { Terminal } from '../terminal';
import { exists, foldersIn, lockData } from './data-folder';

/** Runs `work` under the lock of the data folder, which is created if it is missing. */
export function withLock<Result>(dataDir: string, terminal: Terminal, work: () => Promise<Result>): Promise<Result> {
  return withFolder(dataDir, async () => {
    const lockFolder = path.join(dataDir, 'lock');
    const isNew = !(await exists(lockFolder));
    const lock = await lockData(dataDir);
    try {
      return await withoutUnlisted(dataDir, terminal, work);
    } catch (error) {
      // Before the release: afterwards, the lock may be that of another process.
      if (isNew) await rm(lockFolder, { recursive: true, force: true });
      throw error;
    } finally {
      await lock.release();
    }
  });
}

/** Keeps snapshots whose manifest is missing. Beside a new manifest, the next start would delete them as leftovers. */
async function withoutUnlisted<Result>(dataDir: string, terminal: Terminal, work: () => Promise<Result>): Promise<Result> {
  const { setAsideUnlisted } = await import('#snapshots');
  const time = new Date(terminal.nowMs()).toISOString().replaceAll(/[:.]/g, '-');
  const moved = await setAsideUnlisted(dataDir, `quarantine-${time}`);
  try {
    return await work();
  } catch (error) {
    // This fails if `work` has published a snapshot there.
    for (const move of moved.splice(0)) await rename(move.to, move.from).catch(() => moved.push(move));
    throw error;
  } finally {
    for (const { from, to } of moved) terminal.err(`${from} had no manifest, and was moved to ${to}\n`);
  }
}

/** Runs `work`, which writes one snapshot and publishes it as its last step. The caller holds the lock. */
export async function withArchive<Result>(
  dataDir: string,
  snapshotId: string,
  work: (archive: Archive) => Promise<Result>,
): Promise<Result> {
  const { Archive, readManifest } = await import('#snapshots');
  const { syncFolder } = await import('#storage');
  const { nodeDisk: disk } = await import('#wal');
  const dir = foldersIn(dataDir).snapshots;
  return withFolder(dir, async () => {
    await syncFolder(dataDir);
    // Unlike `openArchive`, this deletes no files.
    const archive = new Archive({ dir, disk }, readManifest(disk, dir));
    // An attempt that was killed may have left parts.
    await archive.discard(snapshotId);
    return work(archive).catch(async (error: unknown) => {
      await archive.discard(snapshotId);
      throw error;
    });
  });
}

/** Creates a folder and its parents for `work`. If that fails, it removes the new ones that are empty. */
async function withFolder<Result>(folder: string, work: () => Promise<Result>): Promise<Result> {
  const missing = [];
  for (let at = path.resolve(folder); !(await exists(at)); at = path.dirname(at)) missing.push(at);
  await mkdir(folder, { recursive: true });
  try {
    return await work();
  } catch (error) {
    for (const created of missing) await rmdir(created).catch(() => undefined);
    throw error;
  }
}
