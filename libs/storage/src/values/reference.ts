// The bytes that replace a large value in its row; ../../README.md describes them.
import { ByteReader, ByteWriter, sizedLength } from '#codec';
import { type KeyRange, Table } from '#state-machine';

/** RocksDB would put values of this size into its blob files. */
export const LARGE_VALUE_BYTES = 2_048;

/** The row with the random bytes that begin each reference. Clients never see them, so no value of theirs looks like one. */
export const MARKER_KEY = Uint8Array.of(0xff, 0x01);
export const MARKER_BYTES = 12;
const HEADER_BYTES = MARKER_BYTES + 5;
/** The bytes of a piece in a reference. The length in front of an inline part takes fewer. */
const PART_BYTES = 23;
/** Takes the place of the length of an inline part. */
const PIECE_TAG = 0;

/** The tables whose large values move. Their rows are written once, and stay until they are deleted. */
const VALUE_TABLES: readonly number[] = [
  Table.changes,
  Table.idempotencyRecords,
  Table.recordVersions,
  Table.streamData,
];

export const VALUE_RANGES: readonly KeyRange[] = VALUE_TABLES.map((table) => ({
  gte: Uint8Array.of(table),
  lt: Uint8Array.of(table + 1),
}));

/** Bytes in a value file. Several versions of one object may refer to the same piece. */
export interface Piece {
  readonly file: number;
  readonly offset: number;
  /** Less than `valueBytes` if the piece is compressed. */
  readonly storedBytes: number;
  readonly valueBytes: number;
  /** CRC-32 of the stored bytes. */
  readonly checksum: number;
}

/** Predicts whether the next version of an object is worth splitting. No read depends on it. */
export interface Hint {
  /** CRC-32 of the body's largest member at the last scan, or 0 if unknown. */
  readonly checksum: number;
  /** The number of versions in a row that had nothing to share, modulo 256. */
  readonly misses: number;
}

export interface Reference {
  readonly hint: Hint;
  /** The value consists of these parts. A byte array is an inline part, which is never empty. */
  readonly parts: readonly (Piece | Uint8Array)[];
}

export function isPiece(part: Piece | Uint8Array): part is Piece {
  return 'file' in part;
}

export function pieceName({ file, offset }: Piece): string {
  return `${file}/${offset}`;
}

export function storedBytesOf(pieces: readonly Piece[]): number {
  return pieces.reduce((sum, { storedBytes }) => sum + storedBytes, 0);
}

/** The room for inline bytes in a reference with this many parts. A reference must never be a large value itself. */
export function inlineRoomBytes(parts: number): number {
  return LARGE_VALUE_BYTES - 1 - HEADER_BYTES - parts * PART_BYTES;
}

export function isValueKey(key: Uint8Array): boolean {
  return VALUE_TABLES.includes(key[0] as number);
}

export function mayHaveValueKeys({ gte, lt }: KeyRange): boolean {
  return VALUE_TABLES.some((table) => (gte[0] ?? 0) <= table && table <= (lt[0] ?? 0));
}

export function encodeReference(marker: Uint8Array, { hint, parts }: Reference): Uint8Array {
  let bytes = HEADER_BYTES;
  for (const part of parts) bytes += isPiece(part) ? PART_BYTES : sizedLength(part.length);
  const writer = new ByteWriter(bytes);
  writer.raw(marker);
  writer.u32(hint.checksum);
  writer.u8(hint.misses);
  for (const part of parts) {
    if (isPiece(part)) writePiece(writer, part);
    else writer.sized(part);
  }
  return writer.finish();
}

/** Returns `undefined` if the bytes are an ordinary value. Inline parts are views of `bytes`. */
export function decodeReference(marker: Uint8Array, bytes: Uint8Array): Reference | undefined {
  for (let at = 0; at < MARKER_BYTES; at++) if (bytes[at] !== marker[at]) return undefined;
  const reader = new ByteReader(bytes, MARKER_BYTES);
  const hint = { checksum: reader.u32(), misses: reader.u8() };
  const parts: (Piece | Uint8Array)[] = [];
  while (reader.remaining > 0) {
    const length = reader.varint();
    parts.push(length === PIECE_TAG ? readPiece(reader) : reader.raw(length));
  }
  return { hint, parts };
}

function writePiece(writer: ByteWriter, piece: Piece): void {
  writer.varint(PIECE_TAG);
  writer.u48(piece.file);
  writer.u32(piece.offset);
  writer.u32(piece.storedBytes);
  writer.u32(piece.valueBytes);
  writer.u32(piece.checksum);
}

function readPiece(reader: ByteReader): Piece {
  return {
    file: reader.u48(),
    offset: reader.u32(),
    storedBytes: reader.u32(),
    valueBytes: reader.u32(),
    checksum: reader.u32(),
  };
}
