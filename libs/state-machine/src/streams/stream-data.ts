import { ByteReader, ByteWriter } from '#codec';
import { isJsonStream } from '#contracts';
import { Table } from '../store/format';
import { joinKey, namespacePrefix, prefixRange } from '../store/keys';
import type { KeyRange, StateReader } from '../store/state-reader';
import { isBetweenMessages } from './json-messages';
import type { StreamRow } from './stream-row';

const POSITION_BYTES = 6;

/** The key of an append's data, which ends at position `end`. A scan from any position thus finds the data around it. */
export function dataKey(ns: number, stream: Uint8Array, end: number): Uint8Array {
  const writer = new ByteWriter(stream.length + POSITION_BYTES);
  writer.raw(stream);
  writer.u48(end);
  return joinKey(namespacePrefix(Table.streamData, ns), writer.finish());
}

/** All rows of a table that belong to the stream with this key. */
export function rowsOfStream(table: number, ns: number, stream: Uint8Array): KeyRange {
  return prefixRange(joinKey(namespacePrefix(table, ns), stream));
}

/** A part of an append. */
export interface Piece {
  /** The position of the first byte. */
  readonly at: number;
  readonly bytes: Uint8Array;
  /** The whole append, and the offset of the piece in it. */
  readonly append: Uint8Array;
  readonly offset: number;
}

/** Yields the data of a stream from a position on, including that of its sources. */
export function* piecesFrom(
  reader: StateReader,
  ns: number,
  { key, tail, inherited }: StreamRow,
  from: number,
): Generator<Piece> {
  let at = from;
  for (const part of [...inherited, { key, end: tail }]) {
    if (at >= part.end) continue;
    const { lt } = rowsOfStream(Table.streamData, ns, part.key);
    for (const [row, append] of reader.scan({ gte: dataKey(ns, part.key, at + 1), lt })) {
      const start = new ByteReader(row, row.length - POSITION_BYTES).u48() - append.length;
      if (start > at) break;
      const offset = at - start;
      const bytes = append.subarray(offset, part.end - start);
      yield { at, bytes, append, offset };
      at += bytes.length;
      if (at >= part.end) break;
    }
    if (at < part.end) throw new Error(`a stream lacks data at position ${at}`);
  }
}

/** Whether a stream can be read or forked at a position up to its end. JSON messages can't be divided. */
export function isBoundary(reader: StateReader, ns: number, stream: StreamRow, position: number): boolean {
  if (!isJsonStream(stream.contentType)) return true;
  for (const { append, offset } of piecesFrom(reader, ns, stream, position))
    return offset === 0 || isBetweenMessages(append, offset);
  return true;
}
