import { ByteWriter, encodeUtf8 } from '#codec';
import {
  type Applied,
  type ChangeBatch,
  type CommitSeq,
  EARLY_ROUND,
  type ErasureCommand,
  type ErasureRoundCommand,
  type ErasureStepCommand,
  LIMITS,
} from '#contracts';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { Table } from '../store/format';
import { applyOnce, recordedOutcome } from '../batch/idempotency';
import { namespacePrefix, tableRange } from '../store/keys';
import { rejected, unchanged } from '../rows/rejection';
import {
  awaitsSnapshots,
  countedErasures,
  encodeRow,
  hasErasedNothing,
  NOTHING_ERASED,
  type Erasure,
  erasureKey,
  generationOf,
  isRemoving,
  isRoundOpen,
  readErasureRound,
  readRow,
  requestedRound,
  ROUND_KEY,
  statusOf,
} from '../rows/erasure-rows';
import { owesAnyRepair } from '../rows/repair-rows';
import { RowErasureStep } from './row-erasure-step';
import { paceAfterOpening } from './round-pace';
import { sharesMarks } from './shared-marks';

/** Stores a new erasure. The leader carries it out in steps, so it survives crashes and changes of the leader. */
export function applyErasure(state: BatchState, command: ErasureCommand, tsMs: number): Applied {
  const { rows, counters } = state;
  const ns = state.namespace(command.ns) ?? state.createNamespace(command.ns);
  const known = command.digestsKeys && findErasure(state, command, tsMs);
  // No idempotency record stores this rejection, so that a retry can succeed.
  if (!known && countedErasures(rows, ns.number) >= LIMITS.pendingErasures) {
    const detail = `the namespace has ${LIMITS.pendingErasures} erasures in progress; try again later, and combine filters with "in"`;
    return rejected('rate_limited', detail, { retry_after: state.budget.isOn ? 1 : 60 });
  }
  const applied =
    known ??
    applyOnce(state, command, tsMs, () => {
      const id = (counters.commitSeq = (counters.commitSeq + 1) as CommitSeq);
      const { filter, provenance, digestsKeys, coversStreams } = command;
      ns.historyBytes ??= 0;
      addCounted(state, ns, 1);
      const erasure: Erasure = {
        id,
        filter,
        provenance,
        startedMs: tsMs,
        phase: 'objects',
        from: '',
        since: id,
        objects: 0,
        versions: 0,
        deletedMs: 0,
        round: 0,
        generation: 0,
        digestsKeys,
        streams: coversStreams && 0,
      };
      rows.put(erasureKey(Table.erasures, ns.number, id), encodeRow(erasure));
      return unchanged({ kind: 'done', commitSeq: id, results: [{ kind: 'checked', commitSeq: id }] });
    });
  if (applied.outcome.kind === 'done' && applied.outcome.replayed)
    coverRetry(state, ns, applied.outcome.commitSeq);
  return applied;
}

/** Older releases stored the record of an erasure under a line break and the digest of its key. */
function findErasure(
  state: BatchState,
  { ns, idempotency }: ErasureCommand,
  tsMs: number,
): Applied | undefined {
  if (!idempotency) return undefined;
  const older = { ...idempotency, key: `\n${state.digest(encodeUtf8(idempotency.key))}` };
  return (
    recordedOutcome(state, { ns, idempotency }, tsMs) ??
    recordedOutcome(state, { ns, idempotency: older }, tsMs)
  );
}

/** A retry puts the filter into the log again, possibly behind the entry that opened the round of its erasure. */
function coverRetry(state: BatchState, ns: OpenNamespace, id: number): void {
  const key = erasureKey(Table.erasures, ns.number, id);
  const erasure = readRow<Erasure>(state.rows, key);
  // After the receipt, no snapshot has the data any more. The round only has to rewrite the log.
  if (!erasure) return requestRound(state, state.counters.commitSeq + 1);
  if (erasure.phase !== 'files') return;
  joinNextRound(state, ns, erasure);
  state.rows.put(key, encodeRow(erasure));
}

/** Removes more rows of an erasure. After its round was confirmed, replaces it with its receipt. */
export function applyErasureStep(state: BatchState, command: ErasureStepCommand, tsMs: number): Applied {
  const { rows } = state;
  const ns = state.namespace(command.ns);
  if (!ns) return done(state);
  const key = erasureKey(Table.erasures, ns.number, command.id);
  const erasure = readRow<Erasure>(rows, key);
  if (!erasure || erasure.receipt) return done(state);
  if (command.report) {
    const { snapshots, givenUp, isInLog } = command.report;
    if (isInLog && awaitsSnapshots(erasure)) erasure.isInLog = true;
    if (givenUp.length > 0) erasure.givenUp = givenUp;
    // A report that arrives late must not undo the confirmation, because marks may be gone.
    if (snapshots && awaitsSnapshots(erasure)) erasure.snapshots = snapshots;
    const isWaiting = snapshots !== undefined || awaitsSnapshots(erasure);
    const isShared =
      !isWaiting && erasure.phase === 'marks' && sharesMarks(state, ns.number, erasure, command.limit);
    rows.put(key, encodeRow(erasure));
    if (isWaiting || isShared === undefined) return done(state);
    // Another erasure still needs the marks for its snapshots. The last one removes them.
    if (isShared) erasure.phase = 'files';
  }
  if (
    erasure.phase === 'files' &&
    erasure.filter === undefined &&
    erasure.generation === generationOf(rows, ns.name)
  ) {
    if (erasure.round <= readErasureRound(rows).confirmed.number) storeReceipt(state, ns, erasure, tsMs);
    return done(state);
  }
  // A repair reads the versions that this step may erase, and may write further ones. Expire commands complete it.
  if (state.budget.isOn && owesAnyRepair(rows, ns.number)) return done(state);
  const changes = new RowErasureStep(state, ns, erasure, { ...command, tsMs }).run();
  if (erasure.phase === 'files') joinNextRound(state, ns, erasure);
  if (state.budget.isOn && !isRemoving(erasure) && !erasure.isUncounted) {
    erasure.isUncounted = true;
    addCounted(state, ns, -1);
  }
  rows.put(key, encodeRow(erasure));
  return done(state, changes);
}

function storeReceipt(state: BatchState, ns: OpenNamespace, erasure: Erasure, completedMs: number): void {
  const { rows } = state;
  const key = erasureKey(Table.erasures, ns.number, erasure.id);
  const status = statusOf(rows, ns.name, erasure);
  if (erasure.isRemoval)
    return rows.put(key, encodeRow({ ...erasure, receipt: { nodes: status.nodes, completedMs } }));
  const receipt = encodeRow({ ...status, state: 'done', completedMs });
  rows.put(erasureKey(Table.erasureReceipts, ns.number, erasure.id), receipt);
  rows.delete(key);
  if (!erasure.isUncounted) addCounted(state, ns, -1);
}

/** Also called after a move: the log of the new group has the rows that were copied before their removal. */
function joinNextRound(state: BatchState, ns: OpenNamespace, erasure: Erasure): void {
  const { rows, counters } = state;
  erasure.filter = undefined;
  erasure.round = readErasureRound(rows).number + 1;
  erasure.generation = generationOf(rows, ns.name);
  if (erasure.snapshots && hasErasedNothing(erasure, ns, counters))
    return requestRound(state, NOTHING_ERASED);
  // Without the whole history in this group, any snapshot may have a matching version that the state no longer has.
  const isComplete = ns.compactedThrough === 0 && counters.historyFloor <= 1 && erasure.generation === 0;
  requestRound(state, isComplete ? erasure.since : 0);
}

function requestRound({ rows }: BatchState, since: number): void {
  rows.put(ROUND_KEY, requestedRound(rows, since));
}

export function applyErasureRound(
  state: BatchState,
  { round: number, nodes, costMs }: ErasureRoundCommand,
  tsMs: number,
): Applied {
  if (number === EARLY_ROUND) return requestEarlyRound(state, tsMs);
  const { rows, counters } = state;
  const round = readErasureRound(rows);
  const { confirmed, nextSince: since } = round;
  // A proposal that timed out can arrive after its repetition.
  if (number !== confirmed.number + 1) return done(state);
  if (isRoundOpen(round)) {
    const isConfirmed = nodes.every(({ erasedMs }) => erasedMs !== undefined);
    const tookMs = round.openedMs === undefined ? undefined : tsMs - round.openedMs;
    const end = isConfirmed ? { confirmed: { number, nodes }, tookMs } : {};
    rows.put(ROUND_KEY, encodeRow({ ...round, nodes, ...end }));
  } else if (since !== undefined) {
    const pace = state.budget.isOn
      ? paceAfterOpening(round, costMs, tsMs)
      : { spentUntilMs: Math.max(round.spentUntilMs, tsMs) + costMs };
    rows.put(
      ROUND_KEY,
      encodeRow({ number, index: counters.appliedIndex, since, ...pace, nodes, confirmed }),
    );
  }
  return done(state);
}

/** Ignored if the group needs no round. */
function requestEarlyRound(state: BatchState, tsMs: number): Applied {
  const round = readErasureRound(state.rows);
  const [erasure] = state.rows.scan({ ...tableRange(Table.erasures), limit: 1 });
  if (erasure !== undefined || round.nextSince !== undefined)
    state.rows.put(ROUND_KEY, encodeRow({ ...round, requestedMs: tsMs }));
  return done(state);
}

function addCounted(state: BatchState, ns: OpenNamespace, count: number): void {
  const writer = new ByteWriter(1);
  writer.u8(countedErasures(state.rows, ns.number) + count);
  state.rows.put(namespacePrefix(Table.erasureReceipts, ns.number), writer.finish());
}

function done({ counters }: BatchState, changes: readonly ChangeBatch[] = []): Applied {
  return { outcome: { kind: 'done', commitSeq: counters.commitSeq, results: [] }, changes };
}
