// A fork that replaces an emptied namespace must neither undo its erasures nor lose their receipts.
import { ByteReader } from '#codec';
import { type Applied, LIMITS } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { PREFIX_BYTES } from '../moves/portable-rows';
import { countedErasures, erasureKey } from '../rows/erasure-rows';
import { readLink, writeLink } from '../rows/fork-rows';
import { rejected } from '../rows/rejection';
import { Table } from '../store/format';
import { joinKey, namespacePrefix, prefixRange } from '../store/keys';
import { inPages } from '../store/pages';
import type { KeyRange, StateReader } from '../store/state-reader';
import { ROW_BYTES, type Steps } from '../store/steps';

type Row = readonly [key: Uint8Array, value: Uint8Array];

interface Replacement {
  /** The numbers of the replaced namespace, and of the draft that gets its name. */
  readonly from: number;
  readonly to: number;
  /** The draft has the receipts with lower ids. */
  readonly nextReceipt: number;
}

/** Records a fork in its origin, with a position before which no erasure has data left that the fork could copy. */
export function linkFork({ rows, budget, counters }: BatchState, origin: number, fork: string): void {
  const known = readLink(rows, origin, fork);
  const hasSettledErasures =
    budget.isOn && hasErasureAfter(rows, origin, 0) && countedErasures(rows, origin) === 0;
  if (known !== undefined && !hasSettledErasures) return;
  const settledSeq = hasSettledErasures ? counters.commitSeq : 0;
  writeLink(rows, origin, fork, { mergedSeq: known?.mergedSeq ?? 0, settledSeq });
}

/** The filters are gone, so only the target's own later copies are known to lack the erased data. */
export function refuseErasedData(state: BatchState, name: string, source: string): Applied | undefined {
  const { rows, budget } = state;
  // Under earlier rules, a namespace with erasures is never empty.
  const target = budget.isOn ? state.namespace(name) : undefined;
  if (target === undefined) return undefined;
  const settledSeq = readLink(rows, target.number, source)?.settledSeq ?? 0;
  if (!hasErasureAfter(rows, target.number, settledSeq)) return undefined;
  return rejected(
    'namespace_not_empty',
    'the fork could restore data that was erased in the target, because its origin was not copied from there after the last erasure; rewind the target, or choose another name',
  );
}

/**
 * Copies receipts until the budget is spent. Ends at the oldest unfinished erasure, which can still become a receipt. Returns
 * the next id, and whether it has reached that end.
 */
export function* copyReceipts(
  state: BatchState,
  { from, to, nextReceipt }: Replacement,
): Steps<{ readonly nextReceipt: number; readonly isDone: boolean }> {
  const [unfinished] = state.rows.scan({ ...rowsOf(Table.erasures, from), limit: 1 });
  const end = unfinished ? idOf(unfinished) : Number.MAX_SAFE_INTEGER;
  const gte = erasureKey(Table.erasureReceipts, from, nextReceipt);
  for (const row of inPages(state.rows, { gte, lt: erasureKey(Table.erasureReceipts, from, end) })) {
    if (state.takePause()) yield;
    if (state.budget.isSpent) return { nextReceipt: idOf(row), isDone: false };
    copyRow(state, row, to);
  }
  return { nextReceipt: end, isDone: true };
}

/** Moves the unfinished erasures, with the rows that change while they run. Changes nothing if that exceeds a share of the budget. */
export function* moveErasures(
  state: BatchState,
  { from, to, nextReceipt }: Replacement,
): Steps<Applied | undefined> {
  const { rows, budget } = state;
  const counter = namespacePrefix(Table.erasureReceipts, from);
  const count = rows.get(counter);
  if (count === undefined) return undefined;
  budget.renew();
  // Receipts name this many forks of their namespace.
  const moved: Row[] = [
    [counter, count],
    ...rows.scan({ ...rowsOf(Table.forkLinks, from), limit: LIMITS.pageRows }),
  ];
  const receipts = { ...prefixRange(counter), gte: erasureKey(Table.erasureReceipts, from, nextReceipt) };
  for (const range of [rowsOf(Table.erasures, from), rowsOf(Table.erasureMarks, from), receipts]) {
    for (const row of inPages(rows, range)) {
      if (state.takePause()) yield;
      if (budget.isSpent) return tooManyErasures();
      state.spend(ROW_BYTES + row[1].length);
      moved.push(row);
    }
  }
  for (const row of moved) {
    if (state.takePause()) yield;
    copyRow(state, row, to);
    // The leader finds its work in this table. Expire commands remove the other old rows.
    if (row[0][0] === Table.erasures) rows.delete(row[0]);
  }
  return undefined;
}

function tooManyErasures(): Applied {
  const detail =
    'the unfinished erasures of the target are too large to keep; try again after their receipts';
  return rejected('not_ready', detail, { retry_after: 60 });
}

/** The id of an erasure is the commit position of its request. */
export function hasErasureAfter(reader: StateReader, ns: number, seq: number): boolean {
  return [Table.erasures, Table.erasureReceipts].some((table) => {
    const [row] = reader.scan({ ...rowsOf(table, ns), gte: erasureKey(table, ns, seq + 1), limit: 1 });
    return row !== undefined;
  });
}

function copyRow({ rows }: BatchState, [key, value]: Row, to: number): void {
  rows.put(joinKey(namespacePrefix(key[0] as number, to), key.subarray(PREFIX_BYTES)), value);
}

function rowsOf(table: number, ns: number): KeyRange {
  return prefixRange(namespacePrefix(table, ns));
}

function idOf([key]: Row): number {
  return new ByteReader(key, PREFIX_BYTES).u64();
}
