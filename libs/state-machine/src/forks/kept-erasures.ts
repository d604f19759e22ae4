import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { PREFIX_BYTES } from '../moves/portable-rows';
import { Table } from '../store/format';
import { joinKey, namespacePrefix, prefixRange } from '../store/keys';
import { inPages } from '../store/pages';
import type { Steps } from '../store/steps';

/** Receipts name the forks of their namespace. */
const TABLES = [Table.erasures, Table.erasureMarks, Table.erasureReceipts, Table.forkLinks];

/** Moves the receipts of a replaced namespace to its fork, and the erasures that still have to rewrite files. */
export function* keepErasures(state: BatchState, replaced: OpenNamespace, ns: OpenNamespace): Steps<void> {
  const { rows } = state;
  const hasHadErasure = rows.get(namespacePrefix(Table.erasureReceipts, replaced.number)) !== undefined;
  if (!hasHadErasure) return;
  ns.erasedThrough = replaced.erasedThrough;
  for (const table of TABLES) {
    const prefix = namespacePrefix(table, ns.number);
    for (const [key, value] of inPages(rows, prefixRange(namespacePrefix(table, replaced.number)))) {
      if (state.takePause()) yield;
      rows.put(joinKey(prefix, key.subarray(PREFIX_BYTES)), value);
      // The leader finds its work in this table. Expire commands remove the other old rows.
      if (table === Table.erasures) rows.delete(key);
    }
  }
}
