import type { CommandView } from '#codec';
import type { Applied, CommitSeq, OwnershipState } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { mayBeForgotten } from '../rows/forgotten-names';
import { encodeOwnership, readOwnership, ownershipKey, type Ownership } from '../rows/ownerships';

type OwnershipView = Extract<CommandView, { kind: 'ownership' }>;

/**
 * Changes the state of a namespace in this group. Rejects older generations. Also rejects loading while the group
 * still has rows from an earlier placement; they must be erased first.
 */
export function applyOwnership(state: BatchState, view: OwnershipView): Applied {
  const { ns, generation } = view;
  const known = readOwnership(state.rows, ns);
  if (known !== undefined && generation < known.generation) {
    return rejected(
      `generation ${generation} is outdated: the namespace is at generation ${known.generation}`,
    );
  }
  if (view.state === 'owned' && !mayServe(known, generation)) {
    return rejected('another group serves the namespace, or its rows are not completely copied yet');
  }
  if (view.state === 'loading' && state.namespace(ns) !== undefined) {
    const isSameMove = known?.state === 'loading' && known.generation === generation;
    if (!isSameMove)
      return rejected('the group has rows from an earlier placement of the namespace; erase them first');
  }
  if (known?.generation === generation && known.state !== view.state) {
    // A repeated request of a sender that doesn't know the current state must not undo later steps.
    if (isBefore(view.state, known.state)) return done(state);
    if (!isBefore(known.state, view.state)) {
      return rejected(`the namespace cannot change from ${known.state} to ${view.state} within a generation`);
    }
  }
  const { counters } = state;
  const isServed = view.state === 'owned';
  const skipped = known?.skipped;
  if (isServed && skipped !== undefined) {
    counters.historyFrom = Math.min(counters.historyFrom, skipped.commitSeq) as CommitSeq;
    counters.expiryFromMs = Math.min(counters.expiryFromMs, skipped.expiresAtMs);
  }
  if (view.state === 'frozen') recallForgotten(state, ns);
  const row = { generation, state: view.state, skipped: isServed ? undefined : skipped };
  state.rows.put(ownershipKey(ns), encodeOwnership(row));
  state.ownershipsChanged = true;
  counters.commitSeq = Math.max(counters.commitSeq, view.seqFloor) as CommitSeq;
  return done(state);
}

/** The row takes the last position to the next group, and shows the move that old files here may have data of the name. */
function recallForgotten(state: BatchState, ns: string): void {
  if (state.namespace(ns) === undefined && mayBeForgotten(state.rows, ns)) state.createNamespace(ns);
}

/** Whether a group has all rows of a namespace: it was moved in at this generation, or a move away is canceled. */
function mayServe(known: Ownership | undefined, generation: number): boolean {
  if (known?.state === 'loading') return known.generation === generation;
  return known?.state !== 'released';
}

/** The possible transitions within a generation: out of this group, or into it. */
function isBefore(earlier: OwnershipState, later: OwnershipState): boolean {
  return (earlier === 'frozen' && later === 'released') || (earlier === 'loading' && later === 'owned');
}

function done({ counters }: BatchState): Applied {
  return { outcome: { kind: 'done', commitSeq: counters.commitSeq, results: [] }, changes: [] };
}

function rejected(detail: string): Applied {
  return { outcome: { kind: 'rejected', code: 'conflict', detail }, changes: [] };
}
