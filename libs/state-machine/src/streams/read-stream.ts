import { ByteReader, decodeUtf8 } from '#codec';
import {
  isPlainText,
  LIMITS,
  STREAM_END,
  STREAM_START,
  streamPlace,
  type ReadOutcome,
  type ReadRequest,
  type StreamRequest,
} from '#contracts';
import { readApplied } from '../rows/counters';
import { NO_VALUE, Table } from '../store/format';
import { namespacePrefix, prefixRange } from '../store/keys';
import { readNamespace } from '../rows/namespaces';
import { invalidField, type RejectedRead } from '../rows/rejection';
import type { StateReader } from '../store/state-reader';
import { bytesBefore, dropEnd, unfinishedLength } from './characters';
import { isOfOtherData, offsetAt } from './epochs';
import { isBoundary, type Piece, piecesFrom } from './stream-data';
import { decodeStream, isUnexpired, readStreamRow, type StreamRow } from './stream-row';

const CARRIAGE_RETURN = 0x0d;

/** Reads a stream and a page of its data. The page ends early after many small appends. */
export function readStream(
  reader: StateReader,
  { ns, id, from, maxBytes, wholeCharacters, withEpochs }: StreamRequest,
): ReadOutcome {
  const number = readNamespace(reader, ns)?.number;
  const stream = number === undefined ? undefined : readStreamRow(reader, number, id);
  if (number === undefined || !stream || !isUnexpired(stream, readApplied(reader).lastTsMs))
    return { kind: 'absent' };
  if (stream.isGone) {
    const detail = `stream ${JSON.stringify(id)} was deleted, but other streams were forked from it`;
    return { kind: 'rejected', code: 'gone', detail };
  }
  const start = startOf(reader, number, stream, from);
  if (typeof start !== 'number') return start;
  const read = (position: number): Iterable<Piece> => piecesFrom(reader, number, stream, position);
  const { contentType, tail, isClosed, ttlSeconds, expiresAtMs } = stream;
  const isText = wholeCharacters === true && isPlainText(contentType);
  const before = isText ? bytesBefore(read, start) : NO_VALUE;
  const first = start - unfinishedLength([before]);
  const data: Uint8Array[] = [];
  let end = first;
  for (const { bytes } of read(first)) {
    const isFull = end - first + bytes.length > maxBytes || data.length >= LIMITS.streamPageAppends;
    if (isFull && end - first > (isText ? unfinishedLength(data) : 0)) break;
    data.push(bytes);
    end += bytes.length;
  }
  const isLast = end === tail && isClosed;
  const held = isText && !isLast ? unfinishedLength(data) : 0;
  dropEnd(data, held);
  return {
    kind: 'stream',
    incarnation: incarnationOf(stream.key),
    contentType,
    start: offsetAt(stream, start),
    next: offsetAt(stream, Math.max(start, end - held)),
    data,
    isAtEnd: end === tail,
    isLast,
    ...(withEpochs ? { epochs: stream.epochs } : {}),
    ...(before.at(-1) === CARRIAGE_RETURN ? { followsCarriageReturn: true } : {}),
    ...(ttlSeconds === undefined ? {} : { ttlSeconds }),
    ...(expiresAtMs === 0 ? {} : { expiresAtMs }),
  };
}

function startOf(reader: StateReader, ns: number, stream: StreamRow, offset: string): number | RejectedRead {
  if (offset === STREAM_START) return 0;
  if (offset === STREAM_END) return stream.tail;
  const place = streamPlace(offset);
  if (place && isOfOtherData(reader, stream, place)) {
    const detail =
      'the stream was restored or created again, and no longer has the data before this offset; read it from offset -1';
    return { kind: 'rejected', code: 'compacted', detail };
  }
  if (place && place.position <= stream.tail && isBoundary(reader, ns, stream, place.position))
    return place.position;
  return invalidField('offset', 'must be -1, now or a Stream-Next-Offset of this stream');
}

export function incarnationOf(key: Uint8Array): string {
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
