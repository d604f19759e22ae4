import { access, mkdir, readdir, readFile, rm, stat, symlink } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { StateCorruption } from '#replication';
import { StateStoreFailure, RocksStateStore } from './rocks-state-store';
import { emptyClone } from './read-only-clone';
import { isStateFile } from './rocks-options';

/** Another process has locked the folder. */
export class FolderInUse extends Error {
  constructor(readonly folder: string) {
    super(`${folder} is in use by another process`);
    this.name = 'FolderInUse';
  }
}

export interface FolderLock {
  release(): Promise<void>;
}

/**
 * Whether the kernel reports a lock of another process on the folder. Changes nothing. `false` is no guarantee: before
 * using the folder, the caller must take the lock.
 */
export async function isKnownInUse(folder: string): Promise<boolean> {
  try {
    const { dev, ino } = await stat(join(folder, 'lock', 'LOCK'));
    // Linux splits device numbers into a major and a minor part, see glibc's gnu_dev_major and gnu_dev_minor.
    const major = ((dev >>> 8) & 0xfff).toString(16).padStart(2, '0');
    const minor = ((dev & 0xff) | ((dev >>> 12) & 0xfff00)).toString(16).padStart(2, '0');
    return (await readFile('/proc/locks', 'utf8')).includes(` ${major}:${minor}:${ino} `);
  } catch {
    return false;
  }
}

const LEAST_MEMORY = { cacheBytes: 0, writeBufferBytes: 0, shares: 1 };

/**
 * Locks a data folder for this process by holding an empty RocksDB database in `<folder>/lock` open, because Node.js
 * has no API for file locks. The kernel releases the lock when the process ends in any way. Unlike a file with a
 * process id, the lock also works between containers that share the folder. Rejects with {@link FolderInUse}.
 */
export async function lockFolder(folder: string): Promise<FolderLock> {
  const location = join(folder, 'lock');
  await mkdir(location, { recursive: true });
  const open = (create: boolean): Promise<RocksStateStore> =>
    RocksStateStore.open(location, { memory: LEAST_MEMORY, create });
  try {
    const held = await open(false).catch(async (error: unknown) => {
      if (!(error instanceof StateCorruption)) throw error;
      // The database is missing or corrupt. Only the file LOCK matters, because another process may hold it.
      for (const name of await readdir(location))
        if (isStateFile(name)) await rm(join(location, name), { force: true });
      return open(true);
    });
    return { release: () => held.close() };
  } catch (error) {
    throw asInUse(error, folder);
  }
}

/**
 * Takes the same lock without changing the folder: the empty database is temporary, and its lock file is a link to the
 * one in the folder. If the folder was never locked, there is no lock file to link to, and no other process is blocked.
 */
export async function lockUntouched(folder: string): Promise<FolderLock> {
  const file = resolve(folder, 'lock', 'LOCK');
  const clone = await emptyClone();
  try {
    await access(file).then(
      () => symlink(file, join(clone.location, 'LOCK')),
      () => undefined,
    );
    const held = await RocksStateStore.open(clone.location, { memory: LEAST_MEMORY, create: true });
    const release = async (): Promise<void> => {
      await held.close();
      await clone.remove();
    };
    return { release };
  } catch (error) {
    await clone.remove();
    throw asInUse(error, folder);
  }
}

/**
 * The binding has no codes for errors. These are the words for a lock of another process, of this process, and on
 * Windows. The rest of a message can contain "lock" in any path.
 */
const LOCKED =
  /IO error: (While lock file: .*: (Resource temporarily unavailable|Permission denied)|lock hold by current process|Failed to create lock file)|: already open in this process$/;

function asInUse(error: unknown, folder: string): unknown {
  const isLocked = error instanceof StateStoreFailure && LOCKED.test(error.message);
  return isLocked ? new FolderInUse(folder) : error;
}
