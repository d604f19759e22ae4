import { rmSync } from 'node:fs';
import { copyFile, mkdtemp, readdir, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDataFile, isStateFile } from './rocks-options';

/** A temporary folder that is opened instead of another one, so that nothing changes there. */
export interface ReadOnlyClone {
  readonly location: string;
  remove(): Promise<void>;
}

/** Creates an empty folder in the system's temporary folder. */
export async function emptyClone(): Promise<ReadOnlyClone> {
  const location = await mkdtemp(join(tmpdir(), 'agentstate-view-'));
  // If stdout is a closed pipe, the process may exit before `remove` is called.
  const atExit = (): void => rmSync(location, { recursive: true, force: true });
  process.once('exit', atExit);
  const remove = (): Promise<void> => {
    process.off('exit', atExit);
    return rm(location, { recursive: true, force: true });
  };
  return { location, remove };
}

/**
 * Creates a clone of the RocksDB database in `folder`. Opening a database writes a manifest, options and table files with
 * the content of the log, and removes the files that those replace. The clone links to the data files and copies all
 * other files, which are small by comparison. RocksDB then removes only links.
 */
export async function readOnlyClone(folder: string): Promise<ReadOnlyClone> {
  const clone = await emptyClone();
  try {
    for (const name of await readdir(folder)) {
      const [from, to] = [join(folder, name), join(clone.location, name)];
      if (isDataFile(name)) await symlink(from, to);
      else if (isStateFile(name)) await copyFile(from, to);
    }
  } catch (error) {
    await clone.remove();
    throw error;
  }
  return clone;
}
