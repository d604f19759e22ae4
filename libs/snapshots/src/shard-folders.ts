import { existsSync, readdirSync } from 'node:fs';
import { link, readdir, rename } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { META_GROUP, type GroupId } from '#contracts';
import { shardFor, type SnapshotPart, type SnapshotRecord } from '#replication';
import { openArchive, withParts, type Archive } from './archive';
import { nodeFolders, syncFolder } from './folder-disk';
import { MANIFEST_NAME } from './manifest';
import { isPartName, storedName, UNFINISHED } from './part-names';
import type { SnapshotDisk } from './snapshot-disk';

// The first shard of a node stores its data in the data folder itself, the others in `shards/<number>/`. Each has the
// parts of a snapshot for its own groups, and one for the meta group.

export const SHARDS_FOLDER = 'shards';

export const shardFolder = (dataDir: string, shard: number): string =>
  shard === 0 ? dataDir : join(dataDir, SHARDS_FOLDER, String(shard));

const snapshotsOf = (dataDir: string, shard: number): string =>
  join(shardFolder(dataDir, shard), 'snapshots');

/** Returns the shards that have a folder, in order. */
export function shardsIn(dataDir: string): readonly number[] {
  const folder = join(dataDir, SHARDS_FOLDER);
  const names = existsSync(folder) ? readdirSync(folder).filter((name) => /^[1-9]\d?$/.test(name)) : [];
  return [0, ...names.map(Number).sort((left, right) => left - right)];
}

/** Returns the file or folder of a part in the first shard that has it. */
export function partPath(dataDir: string, snapshotId: string, part: SnapshotPart): string {
  const pathIn = (shard: number): string => join(snapshotsOf(dataDir, shard), storedName(snapshotId, part));
  return pathIn(shardsIn(dataDir).find((shard) => existsSync(pathIn(shard))) ?? 0);
}

/**
 * Moves the snapshots of each shard aside if their manifest is missing, because an archive would delete them. The data
 * folder must be locked. Returns the old and the new path of each moved folder.
 */
export async function setAsideUnlisted(
  dataDir: string,
  prefix: string,
): Promise<{ from: string; to: string }[]> {
  const moved = [];
  for (const shard of shardsIn(dataDir)) {
    const from = snapshotsOf(dataDir, shard);
    const names = existsSync(from) ? readdirSync(from) : [];
    const hasParts = names.some((name) => isPartName(name) && !name.endsWith(UNFINISHED));
    if (names.includes(MANIFEST_NAME) || !hasParts) continue;
    // Not in the folder of the shard, which is deleted if the node has fewer shards.
    const to = join(dataDir, `${prefix}-snapshots${shard === 0 ? '' : `-${shard}`}`);
    await rename(from, to);
    moved.push({ from, to });
  }
  return moved;
}

/** Joins the snapshots of all shards into those of their node. The first shard must come first. */
export function joinRecords([
  first = [],
  ...others
]: readonly (readonly SnapshotRecord[])[]): readonly SnapshotRecord[] {
  return first.map((record) => {
    const missing = [...(record.missing ?? []), ...(record.shardGroups ?? [])];
    const ofOthers = others.flat().filter((one) => one.snapshotId === record.snapshotId);
    // Only the groups that no shard has a part of stay missing.
    return withParts({ ...record, missing }, ofOthers);
  });
}

/**
 * Moves each part to the shard that holds its group among this number of shards, so that snapshots survive a change of
 * that number. All shards must be stopped. A part is removed after its copy is durable, so a crash loses none.
 */
export async function spreadSnapshots(disk: SnapshotDisk, dataDir: string, shards: number): Promise<void> {
  const archives = new Map<number, Archive>();
  for (const shard of shardsIn(dataDir))
    archives.set(shard, await openArchive({ dir: snapshotsOf(dataDir, shard), disk }));
  for (const [from, source] of archives) {
    for (const [to, target] of archives) {
      if (to === from) continue;
      const moves = (group: GroupId): boolean => group !== META_GROUP && shardFor(group, shards) === to;
      for (const record of source.records()) {
        const known = target.records().find(({ snapshotId }) => snapshotId === record.snapshotId);
        const parts = record.parts.filter(
          ({ group }) => moves(group) && !known?.parts.some((one) => one.group === group),
        );
        for (const part of parts) {
          const name = storedName(record.snapshotId, part);
          await (part.checkpoint ? linkFolder : link)(
            join(snapshotsOf(dataDir, from), name),
            join(snapshotsOf(dataDir, to), name + UNFINISHED),
          );
        }
        if (parts.length > 0) await target.publish({ ...record, parts });
      }
      await source.retain((_, { group }) => !moves(group));
    }
  }
}

async function linkFolder(from: string, to: string): Promise<void> {
  await nodeFolders.makeFolder(dirname(to), basename(to));
  for (const entry of await readdir(from, { withFileTypes: true }))
    await (entry.isDirectory() ? linkFolder : link)(join(from, entry.name), join(to, entry.name));
  await syncFolder(to);
}
