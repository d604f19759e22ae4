import type { CommitSeq } from '#contracts';
import { encodeCounters, readApplied } from '../rows/counters';
import { COUNTERS_KEY } from '../store/keys';
import { restoresRow } from '../rows/restores';
import type { StateReader, WriteSet } from '../store/state-reader';
import { restoredStreams } from '../streams/epochs';

/**
 * Returns the counters row with which a restored state continues after `commitSeq`, a commit position that was never
 * assigned. All history up to it becomes unavailable. Throws if commit positions would be assigned twice.
 */
export function skipPositions(
  reader: StateReader,
  commitSeq: CommitSeq,
): readonly [key: Uint8Array, value: Uint8Array] {
  const counters = readApplied(reader);
  if (commitSeq <= counters.commitSeq)
    throw new Error(`commit position ${commitSeq} is not higher than the last one, ${counters.commitSeq}`);
  const historyFloor = (commitSeq + 1) as CommitSeq;
  return [COUNTERS_KEY, encodeCounters({ ...counters, commitSeq, historyFloor })];
}

/** Skips positions as {@link skipPositions} does, and lets offsets and cursors from before the restore be recognized. */
export function markRestored(
  store: StateReader & { write(rows: WriteSet): void },
  commitSeq: CommitSeq,
): void {
  const restore = { restoredTo: readApplied(store).commitSeq, continuedAt: commitSeq };
  store.write({ puts: [skipPositions(store, commitSeq), restoresRow(store, restore)], deletes: [] });
  for (const puts of restoredStreams(store, commitSeq)) store.write({ puts, deletes: [] });
}
