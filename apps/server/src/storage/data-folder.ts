import { access, chmod, constants, mkdir, readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isNodeEntry, StartError } from '../config';
import type { Logger } from '../logging';

/** Creates the data folder if it is missing, and removes the permissions of other users. */
export async function prepareDataFolder(dataDir: string, logger: Logger): Promise<void> {
  try {
    await makeFolder(dataDir);
    await access(dataDir, constants.R_OK | constants.W_OK);
  } catch (error) {
    const { code = 'error' } = error as NodeJS.ErrnoException;
    throw new StartError(
      `DATA_DIR=${dataDir} is not writable (${code}). Choose a folder that this user can write to.`,
    );
  }
  for (const path of await restrictAccess(dataDir)) {
    logger.warn(
      { path },
      'this path is readable by other users and owned by another user; restrict it with chmod',
    );
  }
}

/**
 * Creates a folder and its parents. Node's recursive `mkdir` never returns on file systems that report an existing
 * parent as missing.
 */
async function makeFolder(folder: string): Promise<void> {
  try {
    await mkdir(folder);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EEXIST') return;
    if (code !== 'ENOENT' || dirname(folder) === folder) throw error;
    await makeFolder(dirname(folder));
    await mkdir(folder);
  }
}

const SET_GROUP_ID = 0o2000;

/**
 * Removes the permissions of other users from the data folder. If the folder belongs to another user, like the root
 * of a Kubernetes volume, this applies to the node's subfolders instead. A folder with the setgid bit, as `fsGroup` sets it,
 * stays accessible to its group. Returns the folders that belong to other users and remain readable.
 */
async function restrictAccess(dataDir: string): Promise<readonly string[]> {
  if (await denyOthers(dataDir)) return [];
  const entries = await readdir(dataDir, { withFileTypes: true });
  const folders = entries
    .filter((entry) => entry.isDirectory() && isNodeEntry(entry.name))
    .map(({ name }) => join(dataDir, name));
  const closed = await Promise.all(folders.map(denyOthers));
  return folders.filter((_, at) => !closed[at]);
}

async function denyOthers(folder: string): Promise<boolean> {
  const { uid, mode } = await stat(folder);
  const open = mode & (mode & SET_GROUP_ID ? 0o007 : 0o077);
  if (open === 0) return true;
  if (uid !== process.getuid?.()) return false;
  await chmod(folder, mode & 0o7777 & ~open);
  return true;
}
