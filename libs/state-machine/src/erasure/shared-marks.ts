import type { BatchState } from '../batch/batch-state';
import { decodeErasure, type Erasure, erasureKey } from '../rows/erasure-rows';
import { Table } from '../store/format';

/**
 * Whether another erasure of the namespace has not reached `files`, and so still needs the marks. Usually the next one
 * decides that. Returns `undefined` after `limit` rows; the erasure then records where its next step continues. No erasure
 * leaves `files` for an earlier phase, so none is read twice.
 */
export function sharesMarks(
  { rows, budget }: BatchState,
  number: number,
  erasure: Erasure,
  limit: number,
): boolean | undefined {
  const unchecked = erasure.unchecked ?? { newer: erasure.id + 1, older: 0 };
  const ends = { newer: Number.MAX_SAFE_INTEGER, older: erasure.id };
  // Earlier rules read the whole queue in one step, and record nothing.
  if (budget.isOn) erasure.unchecked = unchecked;
  let left = budget.isOn ? Math.max(1, limit) : Infinity;
  for (const side of ['newer', 'older'] as const) {
    const gte = erasureKey(Table.erasures, number, unchecked[side]);
    for (const [, row] of rows.scan({ gte, lt: erasureKey(Table.erasures, number, ends[side]) })) {
      const { id, phase } = decodeErasure(row);
      if (phase !== 'files') return true;
      unchecked[side] = id + 1;
      if (--left === 0) return undefined;
    }
  }
  return false;
}
