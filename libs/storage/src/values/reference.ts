// The bytes that replace a large value in its row; ../../README.md describes them.
import { ByteReader, ByteWriter } from '#codec';
import { type KeyRange, Table } from '#state-machine';

/** RocksDB would put values of this size into its blob files. */
export const LARGE_VALUE_BYTES = 2_048;

/** The row with the random bytes that begin each reference. Clients never see them, so no value of theirs looks like one. */
export const MARKER_KEY = Uint8Array.of(0xff, 0x01);
export const MARKER_BYTES = 12;
export const REFERENCE_BYTES = MARKER_BYTES + 22;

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

export interface Reference {
  readonly file: number;
  readonly offset: number;
  /** Less than `valueBytes` if the value is compressed. */
  readonly storedBytes: number;
  readonly valueBytes: number;
  /** CRC-32 of the stored bytes. */
  readonly checksum: number;
}

export function isValueKey(key: Uint8Array): boolean {
  return VALUE_TABLES.includes(key[0] as number);
}

export function mayHaveValueKeys({ gte, lt }: KeyRange): boolean {
  return VALUE_TABLES.some((table) => (gte[0] ?? 0) <= table && table <= (lt[0] ?? 0));
}

export function encodeReference(marker: Uint8Array, reference: Reference): Uint8Array {
  const writer = new ByteWriter(REFERENCE_BYTES);
  writer.raw(marker);
  writer.u48(reference.file);
  writer.u32(reference.offset);
  writer.u32(reference.storedBytes);
  writer.u32(reference.valueBytes);
  writer.u32(reference.checksum);
  return writer.finish();
}

/** Takes {@link REFERENCE_BYTES} bytes. Returns `undefined` if they are an ordinary value. */
export function decodeReference(marker: Uint8Array, bytes: Uint8Array): Reference | undefined {
  for (let at = 0; at < MARKER_BYTES; at++) if (bytes[at] !== marker[at]) return undefined;
  const reader = new ByteReader(bytes, MARKER_BYTES);
  return {
    file: reader.u48(),
    offset: reader.u32(),
    storedBytes: reader.u32(),
    valueBytes: reader.u32(),
    checksum: reader.u32(),
  };
}
