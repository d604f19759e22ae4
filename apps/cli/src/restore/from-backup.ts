import { rename, rm } from 'node:fs/promises';
import path from 'node:path';
import type { BackupTarget, RestorePoint, Run, StoredSnapshot, TimeRange } from '#backup';
import { META_GROUP, NO_MEMBER, memberId, type GroupId, type Term } from '#contracts';
import type { Gaps, LogWrite, SnapshotArchive, SnapshotPart } from '#replication';
import { foldersIn } from '../data/data-folder';
import { sha256 } from '../data/sha256';
import { CommandFailure } from '../terminal';
import { clustersIn, openBackup, timeText, type OpenedBackup } from './open-backup';
import { UNKNOWN_CLUSTER } from './state-snapshot';

/** What to restore from a backup, and where to put it. */
export interface BackupRequest {
  /** `s3://bucket/prefix` or a folder. */
  readonly from: string;
  readonly environment: NodeJS.ProcessEnv;
  /** The moment to restore; `undefined` for the newest one. */
  readonly atMs: number | undefined;
  /** Accepts a moment that some groups don't reach. */
  readonly allowIncomplete: boolean;
  /** Folder to create. */
  readonly into: string;
  readonly onProgress: (what: string) => void;
}

export interface Downloaded {
  readonly snapshotId: string;
  /** Everything acknowledged before this time is included. */
  readonly timeMs: number;
  readonly gaps: Gaps;
}

/**
 * Downloads a snapshot of each group and the log after it, up to the requested moment, as the data of a stopped node.
 * From there, the restore is the same as from a node's own disk.
 */
export async function downloadBackup(request: BackupRequest): Promise<Downloaded> {
  const { from, environment, atMs, into, onProgress } = request;
  onProgress('reading the list of objects');
  const backup = await openBackup(from, environment);
  const { target } = backup;
  const { node, runs, timeMs, gaps } = await (atMs === undefined
    ? endOf(backup, from)
    : pointAt(backup, request, atMs));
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
  await inNewLog(folders.wal, async (append) => {
    for (const run of runs) {
      onProgress(`group ${run.stored.group}: downloading the log`);
      await downloadLog(target, run, { part: parts.get(run.stored.group), atMs, append });
    }
  });
  return { snapshotId, timeMs, gaps };
}

/** Prefers a cluster that has a backup of every group to a newer one whose first backup is incomplete. */
async function endOf(backup: OpenedBackup, from: string): Promise<RestorePoint> {
  let incomplete: RestorePoint | undefined;
  for await (const { points } of clustersIn(backup)) {
    const end = points.end();
    if (end !== undefined && points.ranges.length > 0) return end;
    incomplete ??= end;
  }
  if (incomplete !== undefined) return incomplete;
  throw new CommandFailure(`${from} contains no complete backup. Check the location.`);
}

async function pointAt(
  backup: OpenedBackup,
  { from, allowIncomplete }: BackupRequest,
  atMs: number,
): Promise<RestorePoint> {
  const { describeGaps } = await import('#replication');
  let ranges: readonly TimeRange[] = [];
  let incomplete: RestorePoint | undefined;
  for await (const { points } of clustersIn(backup, atMs)) {
    const point = points.at(atMs);
    if (point !== undefined) return point;
    ranges = [...ranges, ...points.ranges];
    incomplete ??= points.partlyAt(atMs);
  }
  if (incomplete !== undefined && allowIncomplete) return incomplete;
  const lastMs = Math.max(...ranges.map(({ untilMs }) => untilMs).filter((untilMs) => untilMs < atMs));
  const nextMs = Math.min(...ranges.map(({ fromMs }) => fromMs).filter((fromMs) => fromMs > atMs));
  const problem =
    lastMs === -Infinity
      ? `${from} contains no complete backup that begins before ${timeText(atMs)}. Check the location and the time.`
      : nextMs === Infinity
        ? `the backup ends at ${timeText(lastMs)}. Choose that time or an earlier one.`
        : `the backup lacks the moments between ${timeText(lastMs)} and ${timeText(nextMs)}. Choose one of these times.`;
  const others = incomplete
    ? ` With --allow-incomplete, it restores the other groups to that time, but ${describeGaps(incomplete.gaps)}.`
    : '';
  throw new CommandFailure(`${problem} \`agentstate backup list\` shows the restorable times.${others}`);
}

/** Downloads and verifies a part, and adds it to the snapshot that the restore starts from. */
async function importPart(
  target: BackupTarget,
  stored: StoredSnapshot,
  to: {
    readonly archive: SnapshotArchive;
    readonly snapshotId: string;
    readonly group: GroupId;
    readonly folder: string;
    readonly onProgress: (what: string) => void;
  },
): Promise<SnapshotPart> {
  const { downloadPart } = await import('#backup');
  const { partName, readPart } = await import('#snapshots');
  const { rowsOfPiece } = await import('#state-machine');
  const { nodeDisk } = await import('#wal');
  const { archive, snapshotId, group, folder, onProgress } = to;
  const file = path.join(folder, `downloaded-${partName(stored.snapshotId, group)}`);
  await downloadPart(target, stored, file, (at) =>
    onProgress(`group ${group}: downloading the snapshot, ${at + 1} of ${stored.pieces.length}`),
  );
  // A file contains the id of its snapshot, so a part of another snapshot is written again.
  const writer = stored.snapshotId === snapshotId ? undefined : archive.begin(snapshotId, group);
  const { part, bytes } = await readPart({
    ...{ disk: nodeDisk, path: file, digest: sha256 },
    onPiece: (piece) => writer?.write({ bytes: piece, rows: [...rowsOfPiece(piece)].length, isLast: false }),
  });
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
  await fill((write) => Promise.race([failed, new Promise<void>((resolve) => log.append([write], resolve))]));
  await Promise.race([failed, log.close()]);
}

/** Writes the entries of a group after its base, up to the last one or to a time. */
async function downloadLog(
  target: BackupTarget,
  { stored, base: { index }, through }: Run,
  to: { readonly part: SnapshotPart | undefined; readonly atMs: number | undefined; readonly append: Append },
): Promise<void> {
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
    if (end >= 0) return;
  }
}
