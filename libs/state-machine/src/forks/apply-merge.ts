import type { WriteView } from '#codec';
import type { Applied, ChangeBatch, CommitSeq, MergedStreams, MergeMark } from '#contracts';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { checkFence } from '../objects/apply-write';
import { readLink, writeLink } from '../rows/fork-rows';
import { rejected } from '../rows/rejection';
import type { Steps } from '../store/steps';
import { applyOperation, commitStreams } from '../streams/apply-streams';
import { incarnationOf } from '../streams/read-stream';
import { isUnexpired, readStreamRow } from '../streams/stream-row';
import { done } from './apply-fork';

/**
 * Applies the write of a merge, and records how far the fork is merged. If another write came first, it changes nothing
 * and has no results. That outcome gets no idempotency record, so the sender can compare again.
 */
export function* applyMerge(
  state: BatchState,
  view: WriteView,
  { link, seq, counts, streams }: MergeMark,
  write: Steps<Applied>,
): Steps<Applied> {
  const { counters } = state;
  const ns = state.namespace(view.ns);
  const stored = ns && readLink(state.rows, ns.number, link.ns);
  if (!ns || stored?.mergedSeq !== link.mergedSeq) return done(state);
  const refused = streams && checkStreams(state, ns, streams);
  if (refused) return refused;
  const { commitSeq } = counters;
  // Bodies can contain commit positions of the fork, which later writes must exceed.
  if (streams && view.operations.length > 0) counters.commitSeq = Math.max(commitSeq, seq) as CommitSeq;
  const applied =
    view.operations.length > 0
      ? yield* write
      : (checkFence(state, view, ns.number, counters.lastTsMs) ?? done(state));
  const { outcome } = applied;
  if (outcome.kind === 'rejected') {
    counters.commitSeq = commitSeq;
    return outcome.code === 'precondition_failed' || outcome.code === 'not_found' ? done(state) : applied;
  }
  const changes = streams?.operations.length
    ? [mergeStreams(state, ns, { fork: link.ns, streams }, applied.changes[0])]
    : applied.changes;
  writeLink(state.rows, ns.number, link.ns, { ...stored, mergedSeq: seq });
  const merged = { kind: 'merged', counts, ...(streams && { streams: streams.compared.length }) } as const;
  return { ...done(state, merged), changes };
}

/** Returns the result of the merge if its operations on streams can't all succeed. */
function checkStreams(
  state: BatchState,
  ns: OpenNamespace,
  { compared, operations }: MergedStreams,
): Applied | undefined {
  const created = new Set(operations.filter(({ op }) => op === 'create').map(({ id }) => id));
  for (const { id, incarnation, tail, isClosed } of compared) {
    const row = readStreamRow(state.rows, ns.number, id);
    const live = row && !row.isGone && isUnexpired(row, state.counters.lastTsMs) ? row : undefined;
    const isSame = live
      ? incarnationOf(live.key) === incarnation && live.tail === tail && live.isClosed === isClosed
      : incarnation === '';
    if (!isSame) return done(state);
    if (row?.forks && created.has(id))
      return rejected(
        'conflict',
        `the merge replaces stream ${JSON.stringify(id)}; delete the streams that were forked from it first`,
      );
  }
  return undefined;
}

/** Adds the streams to the commit of the objects, if there is one. */
function mergeStreams(
  state: BatchState,
  ns: OpenNamespace,
  { fork, streams: { compared, operations } }: { readonly fork: string; readonly streams: MergedStreams },
  objects: ChangeBatch | undefined,
): ChangeBatch {
  const { lastTsMs: tsMs, commitSeq } = state.counters;
  const seq = objects?.commitSeq ?? ((commitSeq + 1) as CommitSeq);
  for (const [at, operation] of operations.entries())
    applyOperation({ state, ns: ns.name, seq, tsMs }, operation, at);
  return commitStreams(
    state,
    ns,
    compared.map(({ id }) => id),
    { objects, fork },
  );
}
