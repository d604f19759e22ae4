import { ByteReader, ByteWriter, CodecError, compareBytes } from '#codec';
import { groupId, type GroupId } from '#contracts';

/** Requests the next chunk of a snapshot transfer; transfer 0 starts a new one. */
export interface ChunkRequest {
  readonly group: GroupId;
  readonly transfer: number;
  readonly sequence: number;
}

export type Row = readonly [key: Uint8Array, value: Uint8Array];

/** Rows of a replica's state in key order. The last chunk contains the total number of rows. */
export interface Chunk {
  readonly transfer: number;
  readonly sequence: number;
  readonly totalRows: number | undefined;
  readonly rows: readonly Row[];
}

export function encodeChunkRequest({ group, transfer, sequence }: ChunkRequest): Uint8Array {
  const writer = new ByteWriter(16);
  writer.u32(group);
  writer.u64(transfer);
  writer.u32(sequence);
  return writer.finish();
}

export function decodeChunkRequest(body: Uint8Array): ChunkRequest {
  const reader = new ByteReader(body);
  return { group: groupId(reader.u32()), transfer: reader.u64(), sequence: reader.u32() };
}

const MORE = 0;
const LAST = 1;

export function encodeChunk({ transfer, sequence, totalRows, rows }: Chunk): Uint8Array {
  let bytes = 32;
  for (const [key, value] of rows) bytes += key.length + value.length + 12;
  const writer = new ByteWriter(bytes);
  writer.u64(transfer);
  writer.u32(sequence);
  writer.u8(totalRows === undefined ? MORE : LAST);
  writer.u64(totalRows ?? 0);
  writer.u32(rows.length);
  for (const [key, value] of rows) {
    writer.sized(key);
    writer.sized(value);
  }
  return writer.finish();
}

/** Throws unless the bytes are exactly one chunk. */
export function decodeChunk(body: Uint8Array): Chunk {
  const reader = new ByteReader(body);
  const transfer = reader.u64();
  const sequence = reader.u32();
  const last = reader.u8() === LAST;
  const total = reader.u64();
  const count = reader.u32();
  const rows: Row[] = [];
  for (let at = 0; at < count; at++) rows.push([reader.sized(), reader.sized()]);
  reader.expectEnd('the snapshot chunk');
  return { transfer, sequence, totalRows: last ? total : undefined, rows };
}

/** Longer values are split into several rows with the same key, because a chunk must fit into a frame between nodes. */
const MOST_VALUE_BYTES = 12_582_912;

/** All rows of a split value have the identical key object, not just an equal one. */
export function* splitRows(rows: Iterable<Row>): Generator<Row, void> {
  for (const [key, value] of rows) {
    yield [key, value.subarray(0, MOST_VALUE_BYTES)];
    for (let at = MOST_VALUE_BYTES; at < value.length; at += MOST_VALUE_BYTES)
      yield [key, value.subarray(at, at + MOST_VALUE_BYTES)];
  }
}

/** Joins split values. A value may span several chunks; after each one, the part that has arrived is written. */
export class RowJoiner {
  /** Number of rows that have started. */
  count = 0;
  private last: Row | undefined;

  join(rows: readonly Row[]): readonly Row[] {
    return rows.map((row) => {
      const { last } = this;
      if (last === undefined || compareBytes(last[0], row[0]) !== 0) {
        this.count += 1;
        return (this.last = row);
      }
      const writer = new ByteWriter(last[1].length + row[1].length);
      writer.raw(last[1]);
      writer.raw(row[1]);
      return (this.last = [row[0], writer.finish()]);
    });
  }
}

/** Puts a digest before a chunk, so that the receiver detects bytes that changed on the way or in memory. */
export function seal(chunk: Uint8Array, digest: (bytes: Uint8Array) => string): Uint8Array {
  const writer = new ByteWriter(chunk.length + 80);
  writer.string(digest(chunk));
  writer.raw(chunk);
  return writer.finish();
}

export function unseal(body: Uint8Array, digest: (bytes: Uint8Array) => string): Uint8Array {
  const reader = new ByteReader(body);
  const expected = reader.string();
  const chunk = reader.raw(reader.remaining);
  if (digest(chunk) !== expected) throw new CodecError('a snapshot chunk does not match its digest');
  return chunk;
}
