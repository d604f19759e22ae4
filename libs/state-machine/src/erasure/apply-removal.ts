// A removal is the erasure of a whole namespace; see docs/adr/0245-removals.md.
import { type Applied, type Command, type CommitSeq, LIMITS, type RemovalCommand } from '#contracts';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { storeDraft } from '../forks/drafts';
import { forgetNamespace } from '../retention/empty-namespaces';
import { encodeRow, type Erasure, erasureKey, readPendingErasure } from '../rows/erasure-rows';
import { readLinksOf, readOrigin } from '../rows/fork-rows';
import { unchanged } from '../rows/rejection';
import { Table } from '../store/format';

export const BEING_REMOVED =
  'the namespace is being removed; its name can be used again once the removal is done';

/** These add no data of clients. Every other command of a namespace is refused during its removal. */
const HOUSEKEEPING: ReadonlySet<Command['kind']> = new Set([
  'build',
  'dropNamespace',
  'erasureStep',
  'forget',
  'import',
  'indexes',
  'ownership',
  'removal',
  'trim',
] as const);

export function isRefusedByRemoval(kind: Command['kind']): boolean {
  return !HOUSEKEEPING.has(kind);
}

/** A repeated command changes nothing. */
export function applyRemoval(state: BatchState, command: RemovalCommand, tsMs: number): Applied {
  const ns = state.namespace(command.ns);
  const id = command.ends ?? ns?.removalId;
  if (id === undefined) return begin(state, command, tsMs);
  if (ns && command.ends !== undefined) end(state, ns, id);
  return done(id);
}

/** Hides all rows at once, as a discarded draft. The name gets a new number, whose only row is the erasure. */
function begin(
  state: BatchState,
  { ns: name, provenance, hasSettings }: RemovalCommand,
  tsMs: number,
): Applied {
  const { counters, rows } = state;
  const removed = state.namespace(name);
  const forks = removed ? readLinksOf(rows, removed.number, { limit: LIMITS.pageRows }) : [];
  if (removed) {
    state.setFieldIndexes(removed, []);
    state.dropNamespace(removed);
    storeDraft(state, removed.number, { dueMs: tsMs + 1, ns: name });
  }
  // It counts as two compacted changes. Watches, feeds and search indexes only get the second, and detect the gap.
  const prevCommitSeq = (counters.commitSeq + 1) as CommitSeq;
  const id = (counters.commitSeq = (prevCommitSeq + 1) as CommitSeq);
  const ns = state.createNamespace(name);
  ns.commitSeq = ns.compactedThrough = ns.trimmedThrough = ns.erasedThrough = ns.removalId = id;
  ns.historyBytes = 0;
  const erasure: Erasure = {
    id,
    provenance,
    startedMs: tsMs,
    isRemoval: true,
    foundNothing: removed || hasSettings ? undefined : true,
    isUncounted: true,
    forks: forks.map((fork) => fork.ns),
    origin: removed && readOrigin(rows, removed.number)?.source.ns,
    phase: 'marks',
    from: '',
    since: 0,
    objects: removed?.objects ?? 0,
    versions: removed?.changes ?? 0,
    deletedMs: 0,
    round: 0,
    generation: 0,
  };
  rows.put(erasureKey(Table.erasures, ns.number, id), encodeRow(erasure));
  const gap = { ns: name, commitSeq: id, prevCommitSeq, tsMs, events: [], streams: [] };
  return { outcome: done(id).outcome, changes: [gap] };
}

function end(state: BatchState, ns: OpenNamespace, id: number): void {
  if (!readPendingErasure(state.rows, ns.number, id)?.receipt) return;
  state.rows.delete(erasureKey(Table.erasures, ns.number, id));
  forgetNamespace(state, ns);
}

function done(id: number): Applied {
  return unchanged({ kind: 'done', commitSeq: id as CommitSeq, results: [] });
}
