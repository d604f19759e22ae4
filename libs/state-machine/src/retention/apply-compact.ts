import type { Applied, CommitSeq, CompactCommand, Lifetime, TrimCommand } from '#contracts';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { keepForRecord } from '../batch/record-versions';
import { ChangeRow, type CommitRow, decodeCommit } from '../rows/change-row';
import { encodeForkRow, readOrigin } from '../rows/fork-rows';
import { owesRepair } from '../rows/repair-rows';
import { withDeleted } from '../forks/unmerged-changes';
import { ChangeKind, Table } from '../store/format';
import {
  changeKey,
  commitKey,
  namespacePrefix,
  readCommitKey,
  readPosition,
  versionKey,
} from '../store/keys';
import { versionOf } from '../history/read-history';
import { isNeededForRewind, rewindInProgress } from '../rewinds/lock';
import { inPages } from '../store/pages';
import type { Steps } from '../store/steps';
import { UnservedRows } from '../moves/unserved-rows';
import { isCutOff, untrimmedRange } from './next-trimmed';

/**
 * Removes commits, oldest first, while they are older than the retention time or beyond the retained number of
 * positions. Each removed change also removes the version that it replaced, so the remaining history stays complete.
 * The row of a put is its version; it stays until that version has been replaced and the replacing change is removed.
 * A commit is removed completely or not at all. Once `limit` rows are removed or the budget is spent, no further commit is
 * started.
 */
export function* applyCompact(state: BatchState, retention: CompactCommand, tsMs: number): Steps<Applied> {
  const { counters, rows } = state;
  const keepFromMs = tsMs - retention.retentionMs;
  const keepFromSeq = counters.commitSeq - retention.retentionCommits + 1;
  const range = { gte: commitKey(counters.historyFrom, 0), lt: commitKey(counters.commitSeq + 1, 0) };
  const removable = new Map<number, Map<number, CommitRow>>();
  let removed = 0;
  let historyFrom = (counters.commitSeq + 1) as CommitSeq;
  const unserved = new UnservedRows(rows, retention.servedOnly === true);
  let lastSeq = 0;
  for (const [key, value] of rows.scan(range)) {
    const { seq, ns } = readCommitKey(key);
    const commit = decodeCommit(value);
    const isRetained = commit.tsMs >= keepFromMs && seq >= keepFromSeq;
    if (isRetained || removed >= retention.limit || (unserved.hasReachedLimit && seq > lastSeq)) {
      historyFrom = seq as CommitSeq;
      break;
    }
    lastSeq = seq;
    if (unserved.skip(ns, { commitSeq: seq as CommitSeq })) continue;
    const isRewinding = isNeededForRewind(rows, ns, seq);
    // A rejection makes the leader wait for its next tick.
    if (isRewinding && seq === counters.historyFrom && removable.size === 0) return rewindInProgress();
    if (isRewinding || isNeededForRepair(state, ns, seq)) {
      historyFrom = seq as CommitSeq;
      break;
    }
    const commits = removable.get(ns) ?? new Map<number, CommitRow>();
    removable.set(ns, commits.set(seq, commit));
    removed += commit.changes;
  }
  state.budget.renew();
  for (const [ns, commits] of removable) {
    const keptFrom = yield* removeCommits(state, state.namespaceByNumber(ns), commits);
    historyFrom = Math.min(historyFrom, keptFrom) as CommitSeq;
  }
  counters.historyFrom = historyFrom;
  return { outcome: { kind: 'done', commitSeq: counters.commitSeq, results: [] }, changes: [] };
}

/** Removes the oldest commits of one namespace, by the same rules, while its history exceeds its bytes or the cutoff. */
export function* applyTrim(state: BatchState, command: TrimCommand): Steps<Applied> {
  const { counters, rows } = state;
  const ns = state.namespace(command.ns);
  if (ns) yield* trim(state, ns, command);
  // Otherwise every search for the oldest commit would pass all removed rows again.
  const [oldest] = rows.scan({
    gte: commitKey(counters.historyFrom, 0),
    lt: commitKey(counters.commitSeq + 1, 0),
  });
  counters.historyFrom = (oldest ? readCommitKey(oldest[0]).seq : counters.commitSeq + 1) as CommitSeq;
  return { outcome: { kind: 'done', commitSeq: counters.commitSeq, results: [] }, changes: [] };
}

function* trim(
  state: BatchState,
  ns: OpenNamespace,
  { retentionBytes, cutoff, limit, limitBytes }: TrimCommand,
): Steps<void> {
  const commits = new Map<number, CommitRow>();
  let excess = (ns.historyBytes ??= 0) - retentionBytes;
  const read = { changes: 0, bytes: 0, through: 0 as CommitSeq };
  for (const [key, value] of state.rows.scan(untrimmedRange(ns))) {
    const { seq } = readPosition(key);
    if (seq !== read.through) {
      const isDue = excess > 0 || (cutoff && isCutOff({ seq, tsMs: new ChangeRow(value).tsMs }, cutoff));
      if (!isDue || read.changes >= limit || read.bytes >= limitBytes) break;
      if (isNeededForRepair(state, ns.number, seq)) break;
      read.through = seq as CommitSeq;
      const row = state.rows.get(commitKey(seq, ns.number));
      if (row) commits.set(seq, decodeCommit(row));
      excess -= commits.get(seq)?.bytes ?? 0;
    }
    read.changes += 1;
    read.bytes += value.length;
  }
  const { compactedThrough } = ns;
  state.budget.renew();
  const keptFrom = yield* removeCommits(state, ns, commits);
  ns.compactedThrough = Math.max(ns.compactedThrough, compactedThrough) as CommitSeq;
  ns.trimmedThrough = Math.max(ns.trimmedThrough ?? 0, Math.min(read.through, keptFrom - 1)) as CommitSeq;
}

function isNeededForRepair({ budget, rows }: BatchState, ns: number, seq: number): boolean {
  return budget.isOn && owesRepair(rows, ns, seq);
}

/**
 * Removes commits of one namespace, oldest first. `commits` maps each commit position to its row. Returns the position of
 * the first commit that has exceeded the budget and stays, or `Infinity`.
 */
function* removeCommits(
  state: BatchState,
  ns: OpenNamespace,
  commits: ReadonlyMap<number, CommitRow>,
): Steps<number> {
  const { rows, budget } = state;
  budget.allowAnySize();
  const left = new Map(Array.from(commits, ([seq, { changes }]) => [seq, changes]));
  const seqs = [...commits.keys()];
  const [first, last] = [seqs[0] ?? 0, seqs.at(-1) ?? 0];
  const range = { gte: changeKey(ns.number, first, 0), lt: changeKey(ns.number, last + 1, 0) };
  const origin = readOrigin(rows, ns.number);
  const deleted: Lifetime[] = [];
  if (budget.isSpent && commits.size > 0) return first;
  let begun = first;
  let keptFrom = Infinity;
  for (const [key, value] of inPages(rows, range)) {
    if (state.takePause()) yield;
    const { seq } = readPosition(key);
    const expected = left.get(seq);
    if (expected === undefined) continue;
    if (seq !== begun && budget.isSpent) {
      keptFrom = seq;
      break;
    }
    begun = seq;
    left.set(seq, expected - 1);
    const change = new ChangeRow(value);
    if (origin?.deleted && change.kind === ChangeKind.deleted && change.endedSeq !== 0)
      deleted.push([versionOf(rows, ns.number, change.endedSeq, change.endedOperation).row.createdSeq, seq]);
    removeChange(state, ns, seq, key, change);
  }
  if (origin && deleted.length > 0)
    rows.put(namespacePrefix(Table.origins, ns.number), encodeForkRow(withDeleted(origin, deleted)));
  for (const [seq, { changes, bytes }] of commits) {
    if (seq >= keptFrom) break;
    const missing = left.get(seq) ?? 0;
    if (missing !== 0) {
      throw new Error(`commit ${seq} has ${changes - missing} changes instead of ${changes}`);
    }
    rows.delete(commitKey(seq, ns.number));
    ns.compactedThrough = seq as CommitSeq;
    if (ns.historyBytes !== undefined) ns.historyBytes -= bytes;
  }
  if (ns.changes === 0) state.noteEmptied(ns.number);
  return keptFrom;
}

function removeChange(
  { rows }: BatchState,
  ns: OpenNamespace,
  seq: number,
  key: Uint8Array,
  { isPut, id, endedSeq, endedOperation }: ChangeRow,
): void {
  if (endedSeq !== 0) {
    keepForRecord(rows, ns.number, { seq: endedSeq, operation: endedOperation });
    rows.delete(versionKey(ns.number, id, endedSeq));
    rows.delete(changeKey(ns.number, endedSeq, endedOperation));
    ns.changes -= 1;
  }
  if (!isPut) {
    rows.delete(versionKey(ns.number, id, seq));
    rows.delete(key);
    ns.changes -= 1;
  }
}
