import { decodeUtf8 } from '#codec';
import type { ChangeRow } from '../rows/change-row';
import { conversationOf, RENEWAL_TYPES } from '../rows/conversations';
import { readLabels } from '../rows/head-row';
import { decodeVersionEntry } from '../rows/version-index';
import { ChangeKind } from '../store/format';
import { versionKey } from '../store/keys';
import type { RewindContext } from './context';
import { trailingFields } from '../rows/trailing-fields';

/** Limits the work for one object. After more changes since the moment, its deletion counts as an expiry. */
const VERSIONS_PER_OBJECT = 4_096;

/**
 * Returns the time at which the restored version of an object expires, or 0 for never.
 *
 * Invariant: the parts of a conversation outlive its head. So renewals stay, and a part that has missed them because it was
 * deleted begins its time to live again. Other objects get no additional time.
 */
export function restoredExpiry(context: RewindContext, past: ChangeRow, live: ChangeRow | undefined): number {
  if (past.expiresAtMs === 0) return 0;
  const ttlSeconds = trailingFields(past).ttl_seconds;
  if (live?.createdSeq === past.createdSeq)
    return trailingFields(live).ttl_seconds === ttlSeconds ? live.expiresAtMs : past.expiresAtMs;
  const beginsAgain = ttlSeconds !== undefined && isOfConversation(past) && wasDeleted(context, past.id);
  return beginsAgain ? context.tsMs + ttlSeconds * 1_000 : past.expiresAtMs;
}

function isOfConversation({ id, labels }: ChangeRow): boolean {
  return conversationOf(decodeUtf8(id)) !== undefined && !RENEWAL_TYPES.has(readLabels(labels).type);
}

/** Whether the object of the moment has ended by a deletion, and not by its expiry. */
function wasDeleted({ state, ns, rewind }: RewindContext, id: Uint8Array): boolean {
  const { atSeq, undoSeq } = rewind.report;
  const range = { gte: versionKey(ns.number, id, atSeq + 1), lt: versionKey(ns.number, id, undoSeq) };
  for (const [key, entry] of state.rows.scan({ limit: VERSIONS_PER_OBJECT, ...range })) {
    state.spend(key.length);
    const { kind } = decodeVersionEntry(entry);
    if (kind !== ChangeKind.put) return kind === ChangeKind.deleted;
  }
  return false;
}
