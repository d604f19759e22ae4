// Streams have no history. A thread whose earlier state needs a deleted stream would be unreadable, so it is not rewound.
import { decodeUtf8, encodeUtf8 } from '#codec';
import { LIMITS, type RewindReport, type RewoundResult } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { ChangeRow } from '../rows/change-row';
import { contentStreamOf, threadOf } from '../rows/conversations';
import { type ChangePosition, skippedThreadKey } from '../rows/rewind-rows';
import { NO_VALUE } from '../store/format';
import { changeKey } from '../store/keys';
import { extended, storeStream } from '../streams/stored-streams';
import { isUnexpired, readStreamRow, type StreamRow } from '../streams/stream-row';
import type { RewindContext } from './context';

export function isOfSkippedThread(context: RewindContext, change: ChangeRow): boolean {
  const key = context.rewind.skipped.length > 0 ? keyOf(context, change) : undefined;
  return key !== undefined && context.state.rows.get(key) !== undefined;
}

export function lacksStream(context: RewindContext, version: ChangeRow): boolean {
  const id = contentStreamOf(version);
  return id !== undefined && liveStream(context, id) === undefined;
}

export function skipThread(context: RewindContext, change: ChangeRow, position: ChangePosition): void {
  const { state, rewind } = context;
  const key = keyOf(context, change);
  if (key === undefined) return;
  state.rows.put(key, NO_VALUE);
  if (rewind.skipped.length < LIMITS.rewindStreams) rewind.skipped.push(position);
  else rewind.report.hasMoreSkippedThreads = true;
}

/** The stream has missed the renewals of its thread while the object was deleted. */
export function renewStream(context: RewindContext, restored: ChangeRow): void {
  const { state, ns, tsMs } = context;
  const id = contentStreamOf(restored);
  const previous = id === undefined ? undefined : liveStream(context, id);
  if (id !== undefined && previous)
    storeStream(state, ns.number, { id, stream: extended(previous, tsMs), previous });
}

/** The stored result has positions instead of names, because no erasure would find a name there. */
export function withThreadNames(state: BatchState, ns: string, result: RewoundResult): RewindReport {
  const { report, skipped = [] } = result;
  const number = state.namespace(ns)?.number;
  const skippedThreads: string[] = [];
  for (const { seq, operation } of skipped) {
    if (number === undefined || state.budget.isSpent) break;
    const row = state.rows.get(changeKey(number, seq, operation));
    const thread = row && threadOf(decodeUtf8(new ChangeRow(row).id));
    if (thread !== undefined) skippedThreads.push(thread);
  }
  const hasMoreSkippedThreads = report.hasMoreSkippedThreads || skippedThreads.length < skipped.length;
  return { ...report, skippedThreads, hasMoreSkippedThreads };
}

function keyOf({ state, ns }: RewindContext, { id }: ChangeRow): Uint8Array | undefined {
  const thread = threadOf(decodeUtf8(id));
  return thread === undefined ? undefined : skippedThreadKey(ns.number, state.digest(encodeUtf8(thread)));
}

function liveStream({ state, ns, tsMs }: RewindContext, id: string): StreamRow | undefined {
  const stream = readStreamRow(state.rows, ns.number, id);
  return stream && !stream.isGone && isUnexpired(stream, tsMs) ? stream : undefined;
}
