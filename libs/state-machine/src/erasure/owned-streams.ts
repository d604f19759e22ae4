import { decodeUtf8 } from '#codec';
import { RUN_IDS, RUN_TYPES } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import type { ChangeRow } from '../rows/change-row';
import { STREAM_MARKER_TYPE } from '../rows/conversations';
import { readLabels } from '../rows/head-row';
import { hasRunRules } from '../rows/rules-row';
import type { StateReader } from '../store/state-reader';
import { removeStream } from '../streams/stored-streams';
import { readStreamRow } from '../streams/stream-row';

/**
 * Returns the id of the stream that an object owns. Such streams have random ids, so nothing leads to them once the
 * object is erased. See the FORMAT.md of the LangGraph adapter, and that of runs.
 */
export function ownedStream(rows: StateReader, owner: Pick<ChangeRow, 'id' | 'labels'>): string | undefined {
  const { type, tags } = readLabels(owner.labels);
  // A copy of a run under another id must not take the events of the original with it.
  if (type === RUN_TYPES.run)
    return decodeUtf8(owner.id).startsWith(RUN_IDS.run) || !hasRunRules(rows) ? tags['events'] : undefined;
  return type === STREAM_MARKER_TYPE ? decodeUtf8(owner.id).split('/').at(-1) : undefined;
}

/** Deletes the stream that an object owns, like an expiry. Returns whether there was one. */
export function removeOwnedStream(
  state: BatchState,
  ns: number,
  owner: Pick<ChangeRow, 'id' | 'labels'>,
  tsMs: number,
): boolean {
  const id = ownedStream(state.rows, owner);
  if (id === undefined) return false;
  const stream = readStreamRow(state.rows, ns, id);
  return stream !== undefined && removeStream(state, ns, { id, stream }, tsMs);
}
