import { type CommandView, encodeUtf8 } from '#codec';
import type { Applied, ChangeEvent, CommitSeq } from '#contracts';
import { checkFence } from './apply-write';
import type { BatchState } from '../batch/batch-state';
import { HeadRow } from '../rows/head-row';
import { headKey } from '../store/keys';
import { unchanged } from '../rows/rejection';
import type { Steps } from '../store/steps';

type RemoveView = Extract<CommandView, { kind: 'remove' }>;

/**
 * Deletes objects that a query has found, all at one commit position. An object that was changed after the query stays,
 * because it may no longer match. Takes no commit position if no object is left to delete.
 */
export function* applyRemove(state: BatchState, view: RemoveView, tsMs: number): Steps<Applied> {
  const { counters } = state;
  const ns = state.namespace(view.ns);
  const stale = checkFence(state, view, ns?.number ?? counters.nextNamespace, tsMs);
  if (stale) return stale;
  const { provenance } = view;
  let { hasMore } = view;
  const seq = (counters.commitSeq + 1) as CommitSeq;
  const prevCommitSeq = ns?.commitSeq ?? (0 as CommitSeq);
  const events: ChangeEvent[] = [];
  for (const { id, commitSeq } of view.objects) {
    if (ns === undefined) break;
    if (state.takePause()) yield;
    const idBytes = encodeUtf8(id);
    const key = headKey(ns.number, idBytes, 0, idBytes.length);
    const row = state.rows.get(key);
    const head = row && new HeadRow(row);
    if (!head?.isLive(tsMs)) continue;
    if (head.commitSeq !== commitSeq) {
      hasMore = true;
      continue;
    }
    const place = { ns, seq, operation: events.length, tsMs, prevCommitSeq, provenance };
    events.push(state.deleteObject(place, key, idBytes, head, 'delete'));
  }
  const result = { kind: 'removed', count: events.length, hasMore } as const;
  if (ns === undefined || events.length === 0)
    return unchanged({ kind: 'done', commitSeq: counters.commitSeq, results: [result] });
  state.commit(ns, seq, tsMs, events.length);
  return {
    outcome: { kind: 'done', commitSeq: seq, results: [result] },
    changes: [{ ns: ns.name, commitSeq: seq, prevCommitSeq, tsMs, events, provenance }],
  };
}
