import { rename, rm } from 'node:fs/promises';
import path from 'node:path';
import type { BackupTarget, RestorePoint, Run, StoredSnapshot } from '#backup';
import {
  META_GROUP,
  NO_MEMBER,
  memberId,
  type GroupId,
  type LogIndex,
  type NodeName,
  type Term,
} from '#contracts';
import type { LogWrite, SnapshotPart } from '#replication';
import type { Archive } from '#snapshots';
import { foldersIn } from '../data/data-folder';
import { sha256 } from '../data/sha256';
import { UNKNOWN_CLUSTER } from './state-snapshot';

export interface DownloadOptions {
  /** Folder to create. */
  readonly into: string;
  /** The moment at which the logs are cut; `undefined` for their end. */
  readonly atMs: number | undefined;
  readonly onProgress: (what: string) => void;
}

export interface Downloaded {
  readonly snapshotId: string;
  /** The last entry of each group. */
  readonly indexes: ReadonlyMap<GroupId, LogIndex>;
}

/** The defaults of a server, for a backup without checkpoints whose meta group has no node yet. */
const DEFAULT_NODE = { name: 'node-1' as NodeName, region: 'local' };

/**
 * Downloads a snapshot of each group and the log after it, up to the requested moment, as the data of a stopped node.
 * From there, the restore is the same as from a node's own disk. Rejects with `BackupCorruption`.
 */
export async function downloadPoint(
  target: BackupTarget,
  { node = DEFAULT_NODE, runs }: RestorePoint,
  { into, atMs, onProgress }: DownloadOptions,
): Promise<Downloaded> {
  const meta = runs.find(({ stored }) => stored.group === META_GROUP)?.base.snapshot;
  if (meta === undefined) throw new Error('a restore point must have a snapshot of the meta group');
  const { snapshotId, createdMs } = meta;
  const folders = foldersIn(into);
  const parts = new Map<GroupId, SnapshotPart>();
  const { openArchive } = await import('#snapshots');
  const { nodeDisk } = await import('#wal');
  const archive = await openArchive({ dir: folders.snapshots, disk: nodeDisk });
  for (const { stored, base } of runs) {
    if (base.snapshot === undefined) continue;
    const to = { archive, snapshotId, group: stored.group, folder: folders.snapshots, onProgress };
    parts.set(stored.group, await importPart(target, base.snapshot, to));
  }
  await archive.publish({
    ...{ snapshotId, createdMs, clusterId: UNKNOWN_CLUSTER },
    ...{ node: { ...node, member: memberId(1) }, parts: [...parts.values()] },
  });
  const indexes = new Map<GroupId, LogIndex>();
  await inNewLog(folders.wal, async (append) => {
    for (const run of runs) {
      const { group } = run.stored;
      onProgress(`group ${group}: downloading the log`);
      indexes.set(group, await downloadLog(target, run, { part: parts.get(group), atMs, append }));
    }
  });
  return { snapshotId, indexes };
}

/** Downloads and verifies a part, and adds it to the snapshot that the restore starts from. */
async function importPart(
  target: BackupTarget,
  stored: StoredSnapshot,
  to: {
    readonly archive: Archive;
    readonly snapshotId: string;
    readonly group: GroupId;
    readonly folder: string;
    readonly onProgress: (what: string) => void;
  },
): Promise<SnapshotPart> {
  const { BackupCorruption, downloadPart } = await import('#backup');
  const { SnapshotCorruption, partName, readPart } = await import('#snapshots');
  const { rowsOfPiece } = await import('#state-machine');
  const { nodeDisk } = await import('#wal');
  const { archive, snapshotId, group, folder, onProgress } = to;
  const file = path.join(folder, `downloaded-${partName(stored.snapshotId, group)}`);
  await downloadPart(target, stored, file, (at) =>
    onProgress(`group ${group}: downloading the snapshot, ${at + 1} of ${stored.pieces.length}`),
  );
  // A file contains the id of its snapshot, so a part of another snapshot is written again.
  const writer = stored.snapshotId === snapshotId ? undefined : archive.begin(snapshotId, group);
  const [key = ''] = stored.pieces;
  const {
    snapshotId: ownId,
    part,
    bytes,
  } = await readPart({
    ...{ disk: nodeDisk, path: file, digest: sha256 },
    onPiece: (piece) => writer?.write({ bytes: piece, rows: [...rowsOfPiece(piece)].length, isLast: false }),
  }).catch(async (cause: unknown) => {
    await writer?.close();
    throw cause instanceof SnapshotCorruption ? new BackupCorruption(key, cause.reason, { cause }) : cause;
  });
  if (ownId !== stored.snapshotId || part.group !== group || part.index !== stored.index) {
    await writer?.close();
    throw new BackupCorruption(key, 'does not contain the state that its name promises');
  }
  await (writer ? rm(file) : rename(file, `${path.join(folder, partName(snapshotId, group))}.tmp`));
  return writer?.finish(part) ?? { ...part, bytes };
}

type Append = (write: LogWrite) => Promise<void>;

async function inNewLog(dir: string, fill: (append: Append) => Promise<void>): Promise<void> {
  const { openLog } = await import('#wal');
  let fail: (error: Error) => void = () => undefined;
  const failed = new Promise<never>((_, reject) => (fail = reject));
  failed.catch(() => undefined);
  const log = await openLog({ dir, lowWaterBytes: 0, onFatal: (error) => fail(error) });
  try {
    await fill((write) =>
      Promise.race([failed, new Promise<void>((resolve) => log.append([write], resolve))]),
    );
  } finally {
    await Promise.race([failed, log.close()]);
  }
}

/** Writes the entries of a group after its base, up to the last one or to a time. Resolves with the index at which they end. */
async function downloadLog(
  target: BackupTarget,
  { stored, base: { index }, through }: Run,
  to: { readonly part: SnapshotPart | undefined; readonly atMs: number | undefined; readonly append: Append },
): Promise<LogIndex> {
  const { part, atMs = Infinity, append } = to;
  const { entryTime, storedEntries } = await import('#backup');
  // A group without a part is built from its whole log.
  const term = part?.term ?? (1 as Term);
  const { group } = stored;
  const hardState = { term, vote: NO_MEMBER, commit: index };
  await append({ group, reset: { index, term }, hardState, entries: [] });
  for await (const entries of storedEntries(target, stored, index, through)) {
    const end = entries.findIndex((entry) => entryTime(entry) > atMs);
    await append({ group, entries: end < 0 ? entries : entries.slice(0, end) });
    const later = entries[end];
    if (later !== undefined) return (later.index - 1) as LogIndex;
  }
  return through;
}
