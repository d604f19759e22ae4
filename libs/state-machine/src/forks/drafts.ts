import { decodeBase64url, encodeBase64url } from '#codec';
import { LIMITS } from '#contracts';
import { dropRow, tablesFrom } from '../moves/apply-drop-namespace';
import type { BatchState } from '../batch/batch-state';
import { ExpiryKind, NO_VALUE, Table } from '../store/format';
import { expiryKey, namespacePrefix } from '../store/keys';
import { PREFIX_BYTES } from '../moves/portable-rows';
import { type DraftRow, encodeForkRow, readDraft } from '../rows/fork-rows';

/** Maximum rows of a discarded draft that one command removes. */
const SWEPT_ROWS = 1_024;

/** Replaces the row of a draft and its expiry row; `undefined` removes both. */
export function storeDraft({ rows }: BatchState, number: number, draft: DraftRow | undefined): void {
  const key = namespacePrefix(Table.drafts, number);
  const previous = readDraft(rows, number);
  if (previous) rows.delete(expiryKey(previous.dueMs, ExpiryKind.draft, number, NO_VALUE));
  if (!draft) return rows.delete(key);
  rows.put(key, encodeForkRow(draft));
  rows.put(expiryKey(draft.dueMs, ExpiryKind.draft, number, NO_VALUE), NO_VALUE);
}

/** Discards a draft that is due, and removes some of its rows. If rows remain, it is due again at once. */
export function sweepDraft(state: BatchState, number: number, tsMs: number): void {
  const { rows } = state;
  const draft = readDraft(rows, number);
  if (!draft) throw new Error('expiry row without its draft');
  const { ns, next } = draft;
  const from = next && { table: next.table, rest: decodeBase64url(next.rest) ?? NO_VALUE };
  let [count, bytes] = [0, 0];
  for (const { table, range } of tablesFrom(number, from)) {
    for (const row of rows.scan(range)) {
      if (count >= SWEPT_ROWS || bytes >= LIMITS.pageBytes) {
        const rest = encodeBase64url(row[0].subarray(PREFIX_BYTES));
        return storeDraft(state, number, { dueMs: tsMs + 1, ns, next: { table, rest } });
      }
      dropRow(rows, { table, number }, row);
      count += 1;
      bytes += row[1].length;
    }
  }
  storeDraft(state, number, undefined);
}
