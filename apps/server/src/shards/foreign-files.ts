import { existsSync } from 'node:fs';
import { mkdtemp, readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isArchiveName, nodeFolders } from '#snapshots';
import { syncFolder } from '#storage';
import { isNodeEntry } from '../config';

/**
 * Moves the files that no node has written out of a shard's folder, which is about to be deleted. Returns their new folder,
 * whose path begins with `prefix`; `undefined` if there are none.
 */
export async function moveForeignFiles(shardFolder: string, prefix: string): Promise<string | undefined> {
  const snapshots = join(shardFolder, 'snapshots');
  const inShard = (await readdir(shardFolder)).filter((name) => !isNodeEntry(name));
  const inSnapshots = (existsSync(snapshots) ? await readdir(snapshots) : []).filter(
    (name) => !isArchiveName(name),
  );
  if (inShard.length + inSnapshots.length === 0) return undefined;
  const kept = await mkdtemp(prefix);
  await syncFolder(dirname(kept));
  await moveAll(inShard, shardFolder, kept);
  if (inSnapshots.length > 0) await nodeFolders.makeFolder(kept, 'snapshots');
  await moveAll(inSnapshots, snapshots, join(kept, 'snapshots'));
  return kept;
}

async function moveAll(names: readonly string[], from: string, to: string): Promise<void> {
  for (const name of names) await nodeFolders.move({ folder: from, name }, { folder: to, name });
}
