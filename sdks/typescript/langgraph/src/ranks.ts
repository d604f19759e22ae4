// Orders the writes of a task; see FORMAT.md.
import type { StoredObject } from '@agentstate/client';

/** More than the commits of one merge, and a power of two, so that ranks are exact. */
const MERGE_ORDERS = 16_384;

/** Returns the position of the last put. A renewal of the time to live saves it in the body. */
export const rankOf = ({ body, commit_seq, merge_order = 0 }: StoredObject): number =>
  (body as { rank?: number }).rank ?? commit_seq + merge_order / MERGE_ORDERS;

/** Returns the position of the first put. */
export const firstRankOf = (writes: StoredObject): number =>
  Math.floor(rankOf(writes)) === writes.created_seq ? rankOf(writes) : writes.created_seq;
