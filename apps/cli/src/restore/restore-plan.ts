import { commandTime } from '#codec';
import { EntryKind, type GroupId } from '#contracts';
import type {
  LogGroupState,
  NodeIdentity,
  RequestedErasure,
  RollTarget,
  SnapshotPart,
  SnapshotRecord,
} from '#replication';
import type { LogReader } from '#wal';
import { type CheckedParts, checkParts, snapshotIdOf } from '../data/check-parts';
import { exists, foldersIn, snapshotsIn } from '../data/data-folder';
import { CommandFailure } from '../terminal';
import { continuesFrom, withLaterParts } from './later-parts';
import { groupOfPosition } from './position-group';
import { UNKNOWN_CLUSTER } from './state-snapshot';
import { openNodeLog } from '../data/stored-groups';

export interface RestoreRequest {
  readonly dataDir: string;
  readonly record: SnapshotRecord;
  readonly target: RollTarget;
  /** The namespace that a target position refers to. */
  readonly ns?: string | undefined;
  /** NODE_ID of the restored node, if it changes. */
  readonly nodeId: string | undefined;
  /** Restores exactly the snapshot if the log is unusable. */
  readonly ignoreDamagedLog: boolean;
  /** Value of RAFT_SKIP_ENTRIES, with the same meaning as for a running node. */
  readonly skippedEntries: string | undefined;
  /** The snapshot is the node's own state, so the node's log continues it. It is not published yet. */
  readonly isOwnState: boolean;
  /** The namespaces whose later erasures and removal are not repeated. */
  readonly keepErased: readonly string[];
}

/** A restore whose input has been read and verified. */
export interface RestorePlan extends RestoreRequest {
  /** The node in the folder; `undefined` if the folder contains only snapshots. */
  readonly identity: NodeIdentity | undefined;
  /** Whether the log in the folder continues the snapshot. */
  readonly isOfThisLog: boolean;
  /** Range of the log per group; empty without a log. */
  readonly log: ReadonlyMap<GroupId, LogGroupState>;
  readonly damagedLog: string | undefined;
  /** The group that a target position refers to. */
  readonly seqGroup: GroupId | undefined;
  readonly rows: number;
  /** Set if a copy has no room. The restored states then get hard links to the value files of the checkpoints. */
  readonly sharesValues: boolean;
  /** Set if the data was downloaded from a backup, which doesn't show how many positions were assigned after it. */
  readonly backup?: {
    readonly laterErasures: readonly RequestedErasure[];
    /** Without a checkpoint, the node of the snapshot is only a placeholder. */
    readonly isNodeKnown: boolean;
  };
}

/** Space for the log of the restored node: the current segment and the next one. */
const LOG_BYTES = 2 * 64 * 1024 * 1024;
/** While RocksDB compacts, the state can take more space than its rows. */
const STATE_SHARE = 1.5;
/** Large values are not compacted, but some pass through the tables. */
const VALUE_SHARE = 1.1;

/** Reads and verifies all input without changing it. Rejects with a one-line reason if the restore is impossible. */
export async function planRestore(
  request: RestoreRequest,
  onBytes: (bytes: number) => void,
): Promise<RestorePlan> {
  const { dataDir, isOwnState, ignoreDamagedLog } = request;
  const identity = await identityIn(dataDir);
  const { reader, damage } = await readLog(request);
  try {
    const mayStartLater = reader !== undefined && request.target.kind === 'latest' && !isOwnState;
    const start = mayStartLater
      ? await withLaterParts(request.record, await snapshotsIn(dataDir), reader)
      : request.record;
    const checked = await checkParts(dataDir, start, onBytes, isOwnState);
    const { record, rows } = checked;
    const log = reader?.groups ?? new Map<GroupId, LogGroupState>();
    const clusterId = identity?.clusterId ?? UNKNOWN_CLUSTER;
    const isOfThisLog =
      clusterId === record.clusterId &&
      reader !== undefined &&
      record.parts.every((part) => continuesFrom(part, reader));
    const target: RollTarget =
      isOwnState && ignoreDamagedLog && !isOfThisLog ? { kind: 'snapshot' } : request.target;
    if (target.kind !== 'snapshot') {
      if (reader === undefined) {
        throw new CommandFailure(
          `${dataDir} has no log to roll the snapshot forward${isOwnState ? `. ${MISSING_LOG_ADVICE}` : '. Restore exactly the snapshot instead.'}`,
        );
      }
      expectReach({ record, clusterId, reader, target });
    }
    const seqGroup =
      target.kind === 'seq' && reader ? groupOfPosition(record, reader, target.seq, request.ns) : undefined;
    const sharesValues = (await planSpace(dataDir, checked)) === 'share';
    return {
      ...request,
      record,
      sharesValues,
      target,
      identity,
      isOfThisLog,
      log,
      damagedLog: damage,
      seqGroup,
      rows,
    };
  } finally {
    reader?.close();
  }
}

/** Returns `undefined` if the folder contains no node. */
export async function identityIn(dataDir: string): Promise<NodeIdentity | undefined> {
  const { IdentityFile } = await import('#storage');
  const { StateCorruption } = await import('#replication');
  try {
    return await new IdentityFile(dataDir).load();
  } catch (error) {
    if (!(error instanceof StateCorruption)) throw error;
    throw new CommandFailure(`${error.message}. Move that file elsewhere to restore without it.`);
  }
}

const MISSING_LOG_ADVICE =
  'If the log is on another volume, mount it. To restore without the newest writes, use --ignore-damaged-log.';

async function readLog({ dataDir, target, ignoreDamagedLog, isOwnState }: RestoreRequest): Promise<{
  readonly reader: LogReader | undefined;
  readonly damage: string | undefined;
}> {
  const { LogCorruption } = await import('#wal');
  const { wal } = foldersIn(dataDir);
  if (!(await exists(wal))) return { reader: undefined, damage: undefined };
  try {
    return { reader: await openNodeLog(dataDir), damage: undefined };
  } catch (error) {
    if (!(error instanceof LogCorruption)) throw error;
    const isEnough = isOwnState || target.kind === 'snapshot';
    if (ignoreDamagedLog && isEnough) return { reader: undefined, damage: error.message };
    const advice = isEnough
      ? '. To restore exactly the snapshot, use --ignore-damaged-log.'
      : '. Without the log, only the snapshot itself can be restored.';
    throw new CommandFailure(`the log in ${wal} is corrupt: ${error.message}${advice}`);
  }
}

/** Fails if the log cannot lead from the snapshot to the target, as far as this is known without applying it. */
function expectReach(reach: {
  readonly record: SnapshotRecord;
  readonly clusterId: string;
  readonly reader: LogReader;
  readonly target: RollTarget;
}): void {
  const { record, clusterId, reader, target } = reach;
  if (clusterId !== record.clusterId) {
    throw new CommandFailure(
      `the snapshot ${record.snapshotId} and the log belong to different clusters. Restore exactly the snapshot, without --to, --to-time or --to-seq.`,
    );
  }
  if (record.parts.some(({ revision }) => revision !== undefined)) {
    throw new CommandFailure(
      `the snapshot ${record.snapshotId} was rewritten without erased or pinned data, so the log does not continue it. Restore exactly the snapshot, a later one, or a backup.`,
    );
  }
  let endMs = 0;
  for (const part of record.parts) {
    const log = reader.groups.get(part.group);
    if (!continuesFrom(part, reader)) {
      const held =
        log === undefined ? 'no entries of the group' : `entries ${log.floorIndex + 1} to ${log.lastIndex}`;
      throw new CommandFailure(
        `the log does not continue the snapshot: group ${part.group} is at log index ${part.index}, and the log has ${held}. Restore exactly the snapshot, or a later one.`,
      );
    }
    if (target.kind === 'time') endMs = Math.max(endMs, endOfLog(reader, part));
  }
  if (target.kind === 'time') expectTime(target.timeMs, record.createdMs, endMs);
}

function endOfLog(reader: LogReader, part: SnapshotPart): number {
  let endMs = 0;
  for (const { kind, data } of reader.entries(part.group, (part.index + 1) as typeof part.index)) {
    if (kind === EntryKind.normal && data.length > 0) endMs = Math.max(endMs, commandTime(data));
  }
  return endMs;
}

function expectTime(timeMs: number, snapshotMs: number, endMs: number): void {
  const text = (ms: number): string => new Date(ms).toISOString();
  if (timeMs < snapshotMs) {
    throw new CommandFailure(
      `${text(timeMs)} is before the snapshot (${text(snapshotMs)}). Use an earlier snapshot.`,
    );
  }
  if (timeMs > endMs) {
    const end = endMs === 0 ? ', which has no entries after the snapshot' : ` (${text(endMs)})`;
    throw new CommandFailure(
      `${text(timeMs)} is after the end of the log${end}. To restore the complete log, use --to latest.`,
    );
  }
}

/** A copy is preferred, because the snapshot then stays independent of the restored node. */
async function planSpace(
  dataDir: string,
  { record, rawBytes, largeBytes }: CheckedParts,
): Promise<'copy' | 'share'> {
  const { partPath } = await import('#snapshots');
  const { RocksCheckpoints } = await import('#storage');
  const { spaceOf } = await import('#volume');
  const { freeBytes } = await spaceOf(dataDir);
  const tableBytes = (rawBytes - largeBytes) * STATE_SHARE + LOG_BYTES;
  if (freeBytes >= tableBytes + largeBytes * VALUE_SHARE) return 'copy';
  const sharedBytes = record.parts
    .filter(({ checkpoint }) => checkpoint)
    .flatMap((part) => new RocksCheckpoints().files(partPath(dataDir, snapshotIdOf(record, part), part)))
    .reduce((sum, { bytes, isValueFile }) => sum + (isValueFile ? bytes : 0), 0);
  const needed = tableBytes + Math.max(0, largeBytes - sharedBytes) * VALUE_SHARE;
  if (freeBytes >= needed) return 'share';
  throw new CommandFailure(
    `not enough space in ${dataDir}: the restore needs about ${megabytes(needed)} MB more, and ${megabytes(freeBytes)} MB are free. Free some space and try again.`,
  );
}

const megabytes = (bytes: number): number => Math.ceil(bytes / 1_000_000);
