import { encodeUtf8 } from '#codec';
import type {
  Applied,
  ChangeBatch,
  CommitSeq,
  ObjectCondition,
  RemoveCommand,
  StreamAppend,
  StreamOperation,
  StreamResult,
  StreamsCommand,
} from '#contracts';
import { checkFence } from '../objects/apply-write';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { decodeCommit, encodeCommit, encodeStreamsChange } from '../rows/change-row';
import { applyOnce } from '../batch/idempotency';
import { HeadRow } from '../rows/head-row';
import { rewindOf } from '../rows/rewind-rows';
import { changeKey, commitKey, headKey, positionBytes } from '../store/keys';
import { unchanged } from '../rows/rejection';
import { appendToStream } from './append-to-stream';
import { confirmStream, createStream } from './create-stream';
import { blocked, refused, resultOf } from './results';
import { isUnexpired, readStreamRow } from './stream-row';
import { extended, removeStream, storeStream, type StreamsPlace } from './stored-streams';

/**
 * Applies operations on streams, each on its own. They share a commit position and a change, which names the changed
 * streams. All conditions are checked here, in the order of the log, so a retry can't repeat an append.
 */
export function applyStreams(state: BatchState, { ns, operations }: StreamsCommand, tsMs: number): Applied {
  const { counters } = state;
  const seq = (counters.commitSeq + 1) as CommitSeq;
  const changed = new Map<string, StreamAppend | undefined>();
  const results = operations.map((operation, index) => {
    const result = applyOperationOnce({ state, ns, seq, tsMs }, operation, index);
    noteStreamChange(changed, operation, result);
    return result;
  });
  const namespace = state.namespace(ns);
  if (namespace === undefined || changed.size === 0)
    return unchanged({ kind: 'done', commitSeq: counters.commitSeq, results });
  const batch = commitStreams(state, namespace, [...changed.keys()]);
  return { outcome: { kind: 'done', commitSeq: seq, results }, changes: [{ ...batch, appends: changed }] };
}

/** Adds the result of an operation to the changed streams of a commit; see `ChangeBatch.appends`. */
export function noteStreamChange(
  changed: Map<string, StreamAppend | undefined>,
  operation: StreamOperation,
  result: StreamResult,
): void {
  if (result.kind === 'stream' && result.effect !== 'repeated' && !result.replayed)
    changed.set(operation.id, changed.has(operation.id) ? undefined : appendOf(operation, result));
}

/** Records a change of streams: in the commit of `objects` if there is one, or in the next. `fork` is set in a merge. */
export function commitStreams(
  state: BatchState,
  ns: OpenNamespace,
  streams: readonly string[],
  { objects, fork }: { readonly objects?: ChangeBatch | undefined; readonly fork?: string } = {},
): ChangeBatch {
  const { rows, counters } = state;
  const batch = objects ?? {
    ns: ns.name,
    commitSeq: (counters.commitSeq + 1) as CommitSeq,
    prevCommitSeq: ns.commitSeq,
    tsMs: counters.lastTsMs,
    events: [],
  };
  const { commitSeq: seq, events } = batch;
  rows.put(changeKey(ns.number, seq, events.length), encodeStreamsChange(batch, streams, fork));
  const row = objects && rows.get(commitKey(seq, ns.number));
  if (row) {
    rows.put(commitKey(seq, ns.number), encodeCommit({ ...decodeCommit(row), changes: events.length + 1 }));
    ns.changes += 1;
  } else state.commit(ns, seq, batch.tsMs, 1);
  return { ...batch, streams };
}

/** Without an epoch, a position could also belong to an earlier stream with the same id. */
function appendOf(
  operation: StreamOperation,
  { tail, epoch, isClosed }: Extract<StreamResult, { kind: 'stream' }>,
): StreamAppend | undefined {
  if (operation.op !== 'append' || isClosed || epoch === undefined) return undefined;
  return { data: operation.data, tail, epoch };
}

/** Deletes the streams of a removal, and counts those that existed. */
export function removeStreams(state: BatchState, command: RemoveCommand, tsMs: number): Applied {
  const { ns, streams = [], hasMore } = command;
  const stale = checkFence(state, command, state.namespace(ns)?.number ?? state.counters.nextNamespace, tsMs);
  if (stale) return stale;
  const operations = streams.map((id) => ({ op: 'delete', id }) as const);
  const { changes } = applyStreams(state, { kind: 'streams', ns, operations }, tsMs);
  const result = { kind: 'removed', count: changes[0]?.streams?.length ?? 0, hasMore } as const;
  return { outcome: { kind: 'done', commitSeq: state.counters.commitSeq, results: [result] }, changes };
}

/** Each operation has its own idempotency record, because a command combines those of many clients. */
function applyOperationOnce(place: StreamsPlace, operation: StreamOperation, index: number): StreamResult {
  const { state, ns, seq, tsMs } = place;
  const { idempotency } = operation;
  // A rewind decides first which streams it needs, and restores their objects later. No record may store this refusal.
  if (operation.op === 'delete' && operation.ifObject && isBeingRewound(place))
    return refused('not_ready', 'the namespace is being rewound; try again shortly', { retry_after: 1 });
  if (!idempotency) return applyOperation(place, operation, index);
  const { outcome } = applyOnce(state, { ns, idempotency }, tsMs, () =>
    unchanged({ kind: 'done', commitSeq: seq, results: [applyOperation(place, operation, index)] }),
  );
  const result =
    outcome.kind === 'done' ? (outcome.results[0] as StreamResult) : refused(outcome.code, outcome.detail);
  return outcome.replayed ? { ...result, replayed: true } : result;
}

export function applyOperation(place: StreamsPlace, operation: StreamOperation, index: number): StreamResult {
  const { state, tsMs } = place;
  const { id } = operation;
  const ns = state.namespace(place.ns)?.number;
  const stored = ns === undefined ? undefined : readStreamRow(state.rows, ns, id);
  const stream = stored && isUnexpired(stored, tsMs) ? stored : undefined;
  if (operation.op === 'create') {
    if (stream) return confirmStream(operation, stream);
    // An expired stream that still has forks keeps its id.
    if (ns !== undefined && stored && !removeStream(state, ns, { id, stream: stored }, tsMs))
      return blocked(id);
    return createStream(place, operation, positionBytes(place.seq, index));
  }
  if (ns === undefined || !stream) return refused('not_found', `stream ${JSON.stringify(id)} does not exist`);
  if (stream.isGone) {
    const detail = `stream ${JSON.stringify(id)} was deleted, but other streams were forked from it`;
    return refused('gone', detail);
  }
  switch (operation.op) {
    case 'append':
      return appendToStream(place, ns, operation, stream);
    case 'delete':
      if (operation.ifObject && !isMet(place, ns, operation.ifObject))
        return refused('precondition_failed', 'the object of the condition has another version');
      removeStream(state, ns, { id, stream }, tsMs);
      return resultOf('deleted', stream);
    case 'touch':
      storeStream(state, ns, { id, stream: extended(stream, tsMs), previous: stream });
      return resultOf('repeated', stream);
  }
}

function isBeingRewound({ state, ns }: StreamsPlace): boolean {
  const number = state.namespace(ns)?.number;
  return number !== undefined && rewindOf(state.rows, number) !== undefined;
}

function isMet({ state, tsMs }: StreamsPlace, ns: number, { id, commitSeq }: ObjectCondition): boolean {
  const bytes = encodeUtf8(id);
  const row = state.rows.get(headKey(ns, bytes, 0, bytes.length));
  const head = row && new HeadRow(row);
  return (head?.isLive(tsMs) ? head.commitSeq : 0) === commitSeq;
}
