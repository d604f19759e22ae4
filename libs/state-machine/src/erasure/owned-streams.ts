import { decodeUtf8 } from '#codec';
import type { BatchState } from '../batch/batch-state';
import type { ChangeRow } from '../rows/change-row';
import { readLabels } from '../rows/head-row';
import { removeStream } from '../streams/stored-streams';
import { readStreamRow } from '../streams/stream-row';

/**
 * An object of this type owns the stream that the last segment of its id names. Such streams have random ids, so nothing
 * leads to them once the object is erased. See the FORMAT.md of the LangGraph adapter.
 */
const OWNER_TYPE = 'langgraph.stream';

/** Deletes the stream that an object owns, like an expiry. Returns whether there was one. */
export function removeOwnedStream(
  state: BatchState,
  ns: number,
  owner: Pick<ChangeRow, 'id' | 'labels'>,
  tsMs: number,
): boolean {
  if (readLabels(owner.labels).type !== OWNER_TYPE) return false;
  const id = decodeUtf8(owner.id).split('/').at(-1) ?? '';
  const stream = readStreamRow(state.rows, ns, id);
  return stream !== undefined && removeStream(state, ns, { id, stream }, tsMs);
}
