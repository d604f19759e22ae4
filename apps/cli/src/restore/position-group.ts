import { commandNamespace, viewCommand } from '#codec';
import { EntryKind, META_GROUP, type CommitSeq, type GroupId, type LogIndex } from '#contracts';
import type { SnapshotPart, SnapshotRecord } from '#replication';
import type { LogReader } from '#wal';
import { CommandFailure } from '../terminal';

/** The entries of one group after a snapshot, as far as they concern a namespace, or all if none is named. */
interface GroupLog {
  readonly group: GroupId;
  /** `undefined` for a group that is younger than the snapshot. */
  readonly part: SnapshotPart | undefined;
  /** Each call of a shared request counts as an entry. */
  readonly entries: number;
  readonly isWritten: boolean;
  /** Whether an entry of any namespace may have skipped positions. */
  readonly hasJumps: boolean;
  /** Moves to this group. The positions above `seqFloor` are this group's. */
  readonly arrivals: readonly { readonly generation: number; readonly seqFloor: CommitSeq }[];
  /** Generations of the moves away from this group. */
  readonly departures: readonly number[];
}

/**
 * Each group counts its own positions. Returns the group that served `ns` at a position, or without `ns`, the only one
 * that clients wrote to after the snapshot. Fails if the log can't lead from the snapshot to the position, as far as
 * this is known without applying it.
 */
export function groupOfPosition(
  record: SnapshotRecord,
  reader: LogReader,
  seq: CommitSeq,
  ns: string | undefined,
): GroupId {
  const logs = [...reader.groups.keys()]
    .filter((group) => group !== META_GROUP)
    .sort((left, right) => left - right)
    .map((group) => readGroupLog(record, reader, group, ns));
  const { group, part, entries, hasJumps } = ns === undefined ? onlyWritten(logs) : serving(logs, ns, seq);
  const first = part?.commitSeq ?? 0;
  if (seq < first)
    throw new CommandFailure(`position ${seq} is before the snapshot (${first}). Use an earlier snapshot.`);
  // All other entries assign at most one position.
  if (!hasJumps && seq > first + entries) {
    throw new CommandFailure(
      `position ${seq} is after the end of the log, which is at most ${first + entries}. Use an earlier one, or --to latest.`,
    );
  }
  return group;
}

function onlyWritten(logs: readonly GroupLog[]): GroupLog {
  const older = logs.filter(({ part }) => part !== undefined);
  const written = (older.some(({ isWritten }) => isWritten) ? older : logs).filter(
    ({ isWritten }) => isWritten,
  );
  if (written.length > 1) {
    throw new CommandFailure(
      'several groups count their own positions. Name the namespace of the position with --ns, or use --to-time.',
    );
  }
  const only = written[0] ?? older[0];
  if (only !== undefined) return only;
  throw new CommandFailure('the snapshot contains no commit positions; use --to-time instead of --to-seq');
}

function serving(logs: readonly GroupLog[], ns: string, seq: CommitSeq): GroupLog {
  const arrivals = logs
    .flatMap((log) => log.arrivals.map((arrival) => ({ log, ...arrival })))
    .sort((left, right) => left.generation - right.generation);
  const [first] = arrivals;
  const found =
    arrivals.findLast(({ seqFloor }) => seqFloor < seq)?.log ??
    logs.find(({ departures }) => departures.some((generation) => generation === first?.generation)) ??
    logs.find(({ isWritten, departures }) => isWritten && departures.length > 0) ??
    logs.find(({ isWritten }) => isWritten);
  if (found !== undefined) return found;
  throw new CommandFailure(
    `the log has no writes of ${ns} after the snapshot. Check the name, or use --to-time.`,
  );
}

function readGroupLog(
  record: SnapshotRecord,
  reader: LogReader,
  group: GroupId,
  ns: string | undefined,
): GroupLog {
  const part = record.parts.find((one) => one.group === group);
  const after = part?.index ?? reader.groups.get(group)?.floorIndex ?? 0;
  const log = { group, part, entries: 0, isWritten: false, hasJumps: false };
  const arrivals: GroupLog['arrivals'][number][] = [];
  const departures: number[] = [];
  let loading: number | undefined;
  for (const { kind, data } of reader.entries(group, (after + 1) as LogIndex)) {
    log.entries++;
    const owner = kind === EntryKind.normal && data.length > 0 ? commandNamespace(data) : undefined;
    if (owner === undefined) continue;
    const command = viewCommand(data);
    if (command.kind === 'calls') log.entries += command.calls.length - 1;
    log.hasJumps ||= command.kind === 'fork' || command.kind === 'ownership';
    if (owner.ns !== (ns ?? owner.ns)) continue;
    log.isWritten ||= owner.isWrite;
    if (command.kind !== 'ownership') continue;
    const { state, generation, seqFloor } = command;
    if (state === 'loading') loading = generation;
    if (state === 'released') departures.push(generation);
    // The cancellation of a move has the same state, but no floor.
    if (state === 'owned' && (seqFloor > 0 || loading === generation))
      arrivals.push({ generation, seqFloor });
  }
  return { ...log, arrivals, departures };
}
