import { stat } from 'node:fs/promises';
import path from 'node:path';
import type { SnapshotRecord } from '#replication';
import type { FolderLock } from '#storage';
import { CommandFailure } from '../terminal';

/** Folders in a node's data folder that commands read. */
export const foldersIn = (dataDir: string): Readonly<Record<'wal' | 'groups' | 'snapshots', string>> => ({
  wal: path.join(dataDir, 'wal'),
  groups: path.join(dataDir, 'groups'),
  snapshots: path.join(dataDir, 'snapshots'),
});

/** Returns one of these folders for the first shard, and for each other shard that has it. */
export async function foldersOfShards(
  dataDir: string,
  kind: keyof ReturnType<typeof foldersIn>,
): Promise<readonly string[]> {
  const { shardFolder, shardsIn } = await import('#snapshots');
  const folders = [];
  for (const shard of shardsIn(dataDir)) {
    const folder = foldersIn(shardFolder(dataDir, shard))[kind];
    if (shard === 0 || (await exists(folder))) folders.push(folder);
  }
  return folders;
}

/** Whether a file or folder exists. Fails if this user has no permission to find out. */
export async function exists(file: string): Promise<boolean> {
  try {
    await stat(file);
    return true;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return false;
    throw code === 'EACCES' ? notReadable(file) : error;
  }
}

export function notReadable(file: string): CommandFailure {
  return new CommandFailure(`${file} is not readable by this user. Run the command as the user of the node.`);
}

export const noNodeData = (dataDir: string): CommandFailure =>
  new CommandFailure(`${dataDir} contains no node data. Check --data-dir.`);

export async function expectFolder(dataDir: string): Promise<void> {
  if (!(await exists(dataDir)))
    throw new CommandFailure(`the folder ${dataDir} does not exist. Check --data-dir.`);
}

/** Fails if the folder may have files of both the old node and a restored one. */
export async function expectNoRestore(dataDir: string): Promise<void> {
  if (await exists(path.join(dataDir, 'restore.json'))) {
    throw new CommandFailure(
      `a restore in ${dataDir} was interrupted in its last step. Start the node or repeat the restore to complete it.`,
    );
  }
}

/** Fails if the data folder does not exist or a running node uses it. The check does not change the folder. */
export async function expectStopped(dataDir: string): Promise<void> {
  const { isKnownInUse } = await import('#storage');
  await expectFolder(dataDir);
  if (await isKnownInUse(dataDir)) throw inUse(dataDir);
}

/** Locks the data folder for this process. `untouched` locks it without changing it, for read-only commands. */
export async function lockData(dataDir: string, how?: 'untouched'): Promise<FolderLock> {
  const { FolderInUse, lockFolder, lockUntouched } = await import('#storage');
  try {
    return await (how === 'untouched' ? lockUntouched : lockFolder)(dataDir);
  } catch (error) {
    throw error instanceof FolderInUse ? inUse(dataDir) : error;
  }
}

/** Named snapshots in a data folder, oldest first. */
export async function snapshotsIn(dataDir: string): Promise<readonly SnapshotRecord[]> {
  const { joinRecords, readManifest } = await import('#snapshots');
  const { nodeDisk } = await import('#wal');
  if (!(await exists(foldersIn(dataDir).snapshots))) return [];
  return joinRecords(
    (await foldersOfShards(dataDir, 'snapshots')).map((folder) => readManifest(nodeDisk, folder)),
  );
}

export async function snapshotIn(dataDir: string, snapshotId: string): Promise<SnapshotRecord> {
  const records = await snapshotsIn(dataDir);
  const record = records.find((one) => one.snapshotId === snapshotId);
  if (record !== undefined) return record;
  const known = records.map((one) => one.snapshotId).join(', ');
  const there = known === '' ? 'the folder contains none' : `available: ${known}`;
  throw new CommandFailure(`no snapshot ${snapshotId} in ${foldersIn(dataDir).snapshots}; ${there}`);
}

function inUse(dataDir: string): CommandFailure {
  return new CommandFailure(`${dataDir} is in use by a running node. Stop the node first.`);
}
