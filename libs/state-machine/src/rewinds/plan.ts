// The plan of a rewind has a row for each object to write, which names the object's first change after the moment. The rows
// are ordered like the versions that they restore, because clients list and rank objects by their commit positions.
import { ByteReader, decodeUtf8 } from '#codec';
import { LIMITS, RUN_IDS } from '#contracts';
import { isIdOfRuns } from '../batch/batch-state';
import { changedStreams, ChangeRow } from '../rows/change-row';
import { threadOf } from '../rows/conversations';
import { type ChangePosition, planKey } from '../rows/rewind-rows';
import { ChangeKind, Table } from '../store/format';
import {
  changeKey,
  namespacePrefix,
  positionBytes,
  prefixRange,
  readPosition,
  versionKey,
} from '../store/keys';
import type { KeyRange } from '../store/state-reader';
import type { Steps } from '../store/steps';
import { inPages } from '../store/pages';
import type { RewindContext } from './context';
import { reversalOf, storedBytes } from './reversal';
import { isOfSkippedThread, lacksStream, skipThread } from './skipped-threads';

/** The work of examining one change or row of the plan, beyond that of its rows. Fixed, because logs are replayed. */
const CHANGE_BYTES = 1_024;
/** A scan costs much more than the rows that it returns. */
const SEEK_BYTES = 2_048;

/** Finds the threads to skip. That precedes the plan, because any object of a thread can be the reason. */
export function* checkThreads(context: RewindContext): Steps<void> {
  const { rewind } = context;
  yield* examineChanges(context, (change, position) => {
    const hasEndedVersionOfMoment = change.endedSeq !== 0 && change.endedSeq <= rewind.report.atSeq;
    if (!hasEndedVersionOfMoment || threadOf(decodeUtf8(change.id)) === undefined) return;
    if (isOfSkippedThread(context, change)) return;
    const { restored } = reversalOf(context, change);
    if (restored && lacksStream(context, restored)) skipThread(context, change, position);
  });
  if (rewind.next === undefined) rewind.phase = 'planning';
}

export function* extendPlan(context: RewindContext): Steps<void> {
  const { rewind } = context;
  const streams = new Set(rewind.report.streams);
  yield* examineChanges(context, (change, position) => {
    if (change.kind === ChangeKind.streams) return noteStreams(context, streams, change);
    if (isIdOfRuns(change.id) || isOfSkippedThread(context, change)) return;
    if (isFirstChange(context, change, position)) planObject(context, change, position);
  });
  rewind.report.streams = [...streams];
  if (rewind.next === undefined) rewind.phase = 'planned';
}

/** Examines the next changes between the moment and the start of the rewind, until the budget is spent. */
function* examineChanges(
  { state, ns, rewind }: RewindContext,
  examine: (change: ChangeRow, position: ChangePosition) => void,
): Steps<void> {
  const { atSeq, undoSeq } = rewind.report;
  const { seq, operation } = rewind.next ?? { seq: atSeq + 1, operation: 0 };
  const range = { gte: changeKey(ns.number, seq, operation), lt: changeKey(ns.number, undoSeq + 1, 0) };
  rewind.next = undefined;
  for (const [key, row] of inPages(state.rows, range)) {
    if (state.takePause()) yield;
    const position = readPosition(key);
    if (state.budget.isSpent) {
      rewind.next = position;
      break;
    }
    state.spend(CHANGE_BYTES + row.length);
    examine(new ChangeRow(row), position);
  }
}

function noteStreams({ rewind }: RewindContext, streams: Set<string>, change: ChangeRow): void {
  for (const id of changedStreams(change)) {
    if (id.startsWith(RUN_IDS.all) || streams.has(id)) continue;
    if (streams.size < LIMITS.rewindStreams) streams.add(id);
    else rewind.report.hasMoreStreams = true;
  }
}

function isFirstChange(
  { state, ns, rewind }: RewindContext,
  change: ChangeRow,
  { seq }: ChangePosition,
): boolean {
  const { atSeq } = rewind.report;
  if (change.endedSeq !== 0) return change.endedSeq <= atSeq;
  // The change has created the object, possibly after a deletion.
  state.spend(SEEK_BYTES);
  const since = {
    gte: versionKey(ns.number, change.id, atSeq + 1),
    lt: versionKey(ns.number, change.id, seq),
  };
  const [earlier] = state.rows.scan(since);
  return earlier === undefined;
}

function planObject(context: RewindContext, change: ChangeRow, position: ChangePosition): void {
  const { state, ns, rewind } = context;
  const reversal = reversalOf(context, change);
  const { live, restored } = reversal;
  if (reversal.effect === undefined) {
    if (reversal.hasExpired) rewind.report.expired += 1;
    return;
  }
  const order = restored ? { seq: change.endedSeq, operation: change.endedOperation } : position;
  state.rows.put(planKey(ns.number, order), positionBytes(position.seq, position.operation));
  rewind.growth.objects += Number(restored !== undefined) - Number(live !== undefined);
  rewind.growth.bytes += (restored?.jsonBytes ?? 0) - (live?.jsonBytes ?? 0);
  rewind.unwrittenBytes += storedBytes(reversal);
}

/** Removes rows from the plan until the budget is spent, and yields the changes that they name. */
export function* takePlanned(context: RewindContext): Generator<ChangePosition> {
  const { state, rewind } = context;
  for (const [key, value] of inPages(state.rows, restOfPlan(context))) {
    rewind.next = readPosition(key);
    if (state.budget.isSpent) return;
    state.spend(CHANGE_BYTES);
    state.rows.delete(key);
    const isSkippedThread = value.length === 0;
    if (isSkippedThread) continue;
    const position = new ByteReader(value);
    yield { seq: position.u64(), operation: position.u16() };
  }
}

export function hasPlanRows(context: RewindContext): boolean {
  const [first] = context.state.rows.scan(restOfPlan(context));
  return first !== undefined;
}

/** A scan from the start would pass all deleted rows again. */
function restOfPlan({ ns, rewind }: RewindContext): KeyRange {
  const all = prefixRange(namespacePrefix(Table.rewindPlans, ns.number));
  return rewind.next ? { ...all, gte: planKey(ns.number, rewind.next) } : all;
}
