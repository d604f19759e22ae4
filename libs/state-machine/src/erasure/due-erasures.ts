import {
  awaitsSnapshots,
  countedErasures,
  decodeErasure,
  type Erasure,
  generationOf,
  hasUnscannedRows,
  isRemoving,
  readErasureRound,
} from '../rows/erasure-rows';
import { Table } from '../store/format';
import { namespacePrefix, prefixRange } from '../store/keys';
import type { StateReader } from '../store/state-reader';

/** Time for watchers that read from the history to receive a deletion, before it is erased too. */
const WATCHERS_MS = 1_000;

/**
 * Returns the erasure of a namespace that removes rows next, and the time from which it may. Live objects are deleted at
 * once. Then erasures run one after another: they share their marks, and a later one must not complete while an earlier
 * one still removes the same data.
 */
export function nextRowErasure(
  reader: StateReader,
  number: number,
): { readonly erasure: Erasure; readonly dueMs: number } | undefined {
  const removing: Erasure[] = [];
  let unseen = countedErasures(reader, number);
  // Newest first, because thousands of older ones may wait for their round.
  for (const [, row] of reader.scan({
    ...prefixRange(namespacePrefix(Table.erasures, number)),
    reverse: true,
  })) {
    if (unseen === 0) break;
    const erasure = decodeErasure(row);
    if (!erasure.isUncounted) unseen -= 1;
    if (isRemoving(erasure)) removing.unshift(erasure);
  }
  const erasure = removing.find(({ phase }) => phase === 'objects') ?? removing[0];
  return erasure && { erasure, dueMs: erasure.phase === 'versions' ? erasure.deletedMs + WATCHERS_MS : 0 };
}

/** Whether an erasure that has removed its rows can take a step: drop its filter, join a round, or become its receipt. */
export function hasClosingStep(
  reader: StateReader,
  { ns, number, erasure }: { readonly ns: string; readonly number: number; readonly erasure: Erasure },
): boolean {
  const { phase, generation, round } = erasure;
  if (phase === 'marks') return !awaitsSnapshots(erasure) && !hasUnscannedRows(reader, ns, number);
  if (phase !== 'files') return false;
  if (erasure.receipt) return true;
  return generation !== generationOf(reader, ns) || round <= readErasureRound(reader).confirmed.number;
}
