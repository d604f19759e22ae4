import { ByteReader, decodeUtf8 } from '#codec';
import {
  LIMITS,
  STREAM_END,
  STREAM_START,
  streamOffset,
  streamPosition,
  type ReadOutcome,
  type ReadRequest,
} from '#contracts';
import { readApplied } from '../counters';
import { Table } from '../format';
import { namespacePrefix, prefixRange } from '../keys';
import { readNamespace } from '../namespaces';
import { invalidField } from '../rejection';
import type { StateReader } from '../state-reader';
import { isBoundary, piecesFrom } from './stream-data';
import { decodeStream, isUnexpired, readStreamRow } from './stream-row';

/** Reads a stream and a page of its data. The page ends early after many small appends. */
export function readStream(
  reader: StateReader,
  { ns, id, from, maxBytes }: Extract<ReadRequest, { kind: 'stream' }>,
): ReadOutcome {
  const number = readNamespace(reader, ns)?.number;
  const stream = number === undefined ? undefined : readStreamRow(reader, number, id);
  if (number === undefined || !stream || !isUnexpired(stream, readApplied(reader).lastTsMs))
    return { kind: 'absent' };
  if (stream.isGone) {
    const detail = `stream ${JSON.stringify(id)} was deleted, but other streams were forked from it`;
    return { kind: 'rejected', code: 'gone', detail };
  }
  const start = from === STREAM_START ? 0 : from === STREAM_END ? stream.tail : streamPosition(from);
  if (start === undefined || start > stream.tail || !isBoundary(reader, number, stream, start))
    return invalidField('offset', 'must be -1, now or a Stream-Next-Offset of this stream');
  const data: Uint8Array[] = [];
  let end = start;
  for (const { bytes } of piecesFrom(reader, number, stream, start)) {
    const isFull = end - start + bytes.length > maxBytes || data.length >= LIMITS.streamPageAppends;
    if (isFull && data.length > 0) break;
    data.push(bytes);
    end += bytes.length;
  }
  const { contentType, tail, isClosed, ttlSeconds, expiresAtMs } = stream;
  return {
    ...{ kind: 'stream', incarnation: incarnationOf(stream.key), contentType },
    ...{ start: streamOffset(start), next: streamOffset(end), data },
    ...{ isAtEnd: end === tail, isLast: end === tail && isClosed },
    ...(ttlSeconds === undefined ? {} : { ttlSeconds }),
    ...(expiresAtMs === 0 ? {} : { expiresAtMs }),
  };
}

function incarnationOf(key: Uint8Array): string {
  const reader = new ByteReader(key);
  return `${reader.u64()}-${reader.u16()}`;
}

/** Lists the ids of a namespace's streams, in order. */
export function listStreams(
  reader: StateReader,
  { ns, limit }: Extract<ReadRequest, { kind: 'streams' }>,
): ReadOutcome {
  const number = readNamespace(reader, ns)?.number;
  const ids: string[] = [];
  if (number === undefined) return { kind: 'streams', ids };
  const prefix = namespacePrefix(Table.streams, number);
  const { lastTsMs } = readApplied(reader);
  for (const [key, value] of reader.scan(prefixRange(prefix))) {
    if (ids.length >= limit) break;
    const stream = decodeStream(value);
    if (!stream.isGone && isUnexpired(stream, lastTsMs)) ids.push(decodeUtf8(key, prefix.length));
  }
  return { kind: 'streams', ids };
}
