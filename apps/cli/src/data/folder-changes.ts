// A command that fails, or that the user declines, removes everything that it has added to a data folder.
import { mkdir, rm, rmdir } from 'node:fs/promises';
import path from 'node:path';
import type { Archive } from '#snapshots';
import { exists, foldersIn, lockData } from './data-folder';

/** Runs `work` under the lock of the data folder, which is created if it is missing. */
export function withLock<Result>(dataDir: string, work: () => Promise<Result>): Promise<Result> {
  return withFolder(dataDir, async () => {
    const lockFolder = path.join(dataDir, 'lock');
    const isNew = !(await exists(lockFolder));
    const lock = await lockData(dataDir);
    try {
      return await work();
    } catch (error) {
      // Before the release: afterwards, the lock may be that of another process.
      if (isNew) await rm(lockFolder, { recursive: true, force: true });
      throw error;
    } finally {
      await lock.release();
    }
  });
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
    // `openArchive` would delete all other snapshots if their manifest is missing.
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
