import { ByteReader, ByteWriter, encodeUtf8 } from '#codec';
import { type CommitSeq, streamLifetimeMs } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { ExpiryKind, NO_VALUE, Table } from '../store/format';
import { expiryKey, joinKey, namespacePrefix } from '../store/keys';
import { dataKey, rowsOfStream } from './stream-data';
import { encodeStream, readStreamRow, streamKey, type StreamRow } from './stream-row';

/** The context of a command: its namespace and time, and the commit position that it takes if it changes a stream. */
export interface StreamsPlace {
  readonly state: BatchState;
  readonly ns: string;
  readonly seq: CommitSeq;
  readonly tsMs: number;
}

interface NamedStream {
  readonly id: string;
  readonly stream: StreamRow;
}

/** Stores a stream, in place of its `previous` row if it has one. */
export function storeStream(
  { rows }: BatchState,
  ns: number,
  { id, stream, previous }: NamedStream & { readonly previous?: StreamRow },
): void {
  const idBytes = encodeUtf8(id);
  rows.put(streamKey(ns, idBytes), encodeStream(stream));
  const [before, after] = [previous?.expiresAtMs ?? 0, stream.expiresAtMs];
  if (before === after) return;
  if (before !== 0) rows.delete(expiryKey(before, ExpiryKind.stream, ns, idBytes));
  if (after !== 0) rows.put(expiryKey(after, ExpiryKind.stream, ns, idBytes), NO_VALUE);
}

/** Appends data to a stream. The caller stores the returned row. */
export function withData(state: BatchState, ns: number, stream: StreamRow, data: Uint8Array): StreamRow {
  if (data.length === 0) return stream;
  const tail = stream.tail + data.length;
  state.rows.put(dataKey(ns, stream.key, tail), data);
  state.workBytes += data.length;
  return { ...stream, tail };
}

/**
 * Postpones the expiry of a stream that was used. It lies an eighth of the TTL and a second later than necessary, so that
 * the next uses need no change: a stream with many readers would otherwise be written for each of them.
 */
export function extended(stream: StreamRow, nowMs: number): StreamRow {
  const { ttlSeconds, expiresAtMs } = stream;
  if (ttlSeconds === undefined || expiresAtMs - nowMs >= ttlSeconds * 1_000) return stream;
  return { ...stream, expiresAtMs: nowMs + streamLifetimeMs(ttlSeconds) };
}

/**
 * Removes a stream, and its sources that only exist for it. Returns `false` if the stream itself is still needed by its
 * forks: then only its data remains. Expire commands remove the data of removed streams step by step.
 */
export function removeStream(
  state: BatchState,
  ns: number,
  { id, stream }: NamedStream,
  tsMs: number,
): boolean {
  const { rows } = state;
  if (stream.forks > 0) {
    if (!stream.isGone)
      storeStream(state, ns, { id, stream: { ...stream, isGone: true, expiresAtMs: 0 }, previous: stream });
    return false;
  }
  const idBytes = encodeUtf8(id);
  rows.delete(streamKey(ns, idBytes));
  if (stream.expiresAtMs !== 0) rows.delete(expiryKey(stream.expiresAtMs, ExpiryKind.stream, ns, idBytes));
  const removed = new ByteWriter(6);
  removed.u48(tsMs + 1);
  rows.put(joinKey(namespacePrefix(Table.removedStreams, ns), stream.key), removed.finish());
  rows.put(expiryKey(tsMs + 1, ExpiryKind.removedStream, ns, stream.key), NO_VALUE);
  const sourceId = stream.origin?.source;
  const source = sourceId === undefined ? undefined : readStreamRow(rows, ns, sourceId);
  if (sourceId === undefined || source === undefined) return true;
  const left = { ...source, forks: source.forks - 1 };
  storeStream(state, ns, { id: sourceId, stream: left, previous: source });
  if (left.isGone && left.forks === 0) removeStream(state, ns, { id: sourceId, stream: left }, tsMs);
  return true;
}

/** Removes a stream that was not used for too long. One that forks still need is only hidden. */
export function expireStream(state: BatchState, ns: number, id: string, tsMs: number): void {
  const stream = readStreamRow(state.rows, ns, id);
  if (!stream) throw new Error('expiry row without its stream');
  removeStream(state, ns, { id, stream }, tsMs);
}

/** Limits for removing data in one step, so that it doesn't stall the event loop. */
const STEP_ROWS = 1_024;
export const STEP_BYTES = 8_388_608;

/** Removes rows of a removed stream. Returns `false` if some remain. */
export function eraseStream({ rows }: BatchState, ns: number, key: Uint8Array): boolean {
  let [count, bytes] = [0, 0];
  for (const table of [Table.streamProducers, Table.streamData]) {
    for (const [row, value] of rows.scan(rowsOfStream(table, ns, key))) {
      if (count >= STEP_ROWS || bytes >= STEP_BYTES) return false;
      rows.delete(row);
      count += 1;
      bytes += value.length;
    }
  }
  const place = joinKey(namespacePrefix(Table.removedStreams, ns), key);
  const removed = rows.get(place);
  if (removed) rows.delete(expiryKey(timeOfRemoval(removed), ExpiryKind.removedStream, ns, key));
  rows.delete(place);
  return true;
}

export function timeOfRemoval(row: Uint8Array): number {
  return new ByteReader(row).u48();
}
