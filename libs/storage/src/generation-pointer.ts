import { existsSync } from 'node:fs';
import { open, readFile, rename, rm, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { StateCorruption, UncertainInstall } from '#replication';

/** Version of the folder layout and of the pointer file. */
export const FOLDER_FORMAT_VERSION = 1;
const POINTER_FILE = 'CURRENT';
/** The pointer's name while the state is deleted to make room. A rename needs no free space. */
const DELETED_FILE = 'DELETED';
const POINTER_PATTERN = /^agentstate-state (\d+)\ngeneration (\d+)\n$/;

/** Returns the generation that a group's pointer file names; `undefined` without a pointer file. */
export async function readPointer(groupFolder: string): Promise<number | undefined> {
  let text: string;
  try {
    text = await readFile(join(groupFolder, POINTER_FILE), 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
  const match = POINTER_PATTERN.exec(text);
  // Another version is a flipped bit: a later release also raises the format in `node.json`, which is read first.
  if (match === null || Number(match[1]) !== FOLDER_FORMAT_VERSION)
    throw new StateCorruption(groupFolder, `invalid content of the file ${POINTER_FILE}`);
  return Number(match[2]);
}

/**
 * Makes `generation` the current one. A crash leaves either the old pointer or the new one: the new content is first
 * synced under another name, and the rename is durable once the folder is synced. Rejects with `UncertainInstall` when
 * that last sync fails.
 */
export async function writePointer(groupFolder: string, generation: number): Promise<void> {
  const temporary = join(groupFolder, `${POINTER_FILE}.new`);
  const file = await open(temporary, 'w');
  try {
    await file.writeFile(`agentstate-state ${FOLDER_FORMAT_VERSION}\ngeneration ${generation}\n`);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(temporary, join(groupFolder, POINTER_FILE));
  await syncFolder(groupFolder).catch((error: unknown) => {
    throw new UncertainInstall(groupFolder, error);
  });
  // A mark beside a pointer has no meaning, so a failure does no harm.
  await rm(join(groupFolder, DELETED_FILE), { force: true }).catch(() => undefined);
}

/** Turns the pointer into the mark of a deleted state, so that no generation is current. */
export async function markDeleted(groupFolder: string): Promise<void> {
  await rename(join(groupFolder, POINTER_FILE), join(groupFolder, DELETED_FILE));
  await syncFolder(groupFolder);
}

export function isMarkedDeleted(groupFolder: string): boolean {
  return existsSync(join(groupFolder, DELETED_FILE)) && !existsSync(join(groupFolder, POINTER_FILE));
}

/** Removes the pointer, so that no generation is current. */
export async function removePointer(groupFolder: string): Promise<void> {
  try {
    await unlink(join(groupFolder, POINTER_FILE));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw error;
  }
  await syncFolder(groupFolder);
}

/** Makes created, renamed and removed names in a folder durable. */
export async function syncFolder(folder: string): Promise<void> {
  const handle = await open(folder, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}
