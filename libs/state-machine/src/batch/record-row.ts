import { ByteReader, ByteWriter, sizedLength, utf8Length } from '#codec';
import type { RecordVersion } from './record-versions';

/** An idempotency record; see FORMAT.md, "Tables". */
export interface RecordRow {
  readonly number: number;
  readonly expiresAtMs: number;
  readonly fingerprint: string;
  readonly versions: readonly RecordVersion[];
  readonly outcome: Uint8Array;
}

/** Precedes each version. No encoded outcome begins with this byte. */
const VERSION_MARK = 0;
const VERSION_BYTES = 15;

export function encodeRecord({ number, expiresAtMs, fingerprint, versions, outcome }: RecordRow): Uint8Array {
  const headBytes = 14 + sizedLength(utf8Length(fingerprint)) + versions.length * VERSION_BYTES;
  const writer = new ByteWriter(headBytes + outcome.length);
  writer.u64(number);
  writer.u48(expiresAtMs);
  writer.string(fingerprint);
  for (const { seq, operation, bytes } of versions) {
    writer.u8(VERSION_MARK);
    writer.u64(seq);
    writer.u16(operation);
    writer.u32(bytes);
  }
  writer.raw(outcome);
  return writer.finish();
}

export function decodeRecord(row: Uint8Array): RecordRow {
  const reader = new ByteReader(row);
  const number = reader.u64();
  const expiresAtMs = reader.u48();
  const fingerprint = reader.string();
  const versions: RecordVersion[] = [];
  while (row[row.length - reader.remaining] === VERSION_MARK) {
    reader.u8();
    versions.push({ seq: reader.u64(), operation: reader.u16(), bytes: reader.u32() });
  }
  return { number, expiresAtMs, fingerprint, versions, outcome: reader.raw(reader.remaining) };
}

/** The bytes of the objects that a record refers to. */
export function referredBytes({ versions }: Pick<RecordRow, 'versions'>): number {
  return versions.reduce((sum, { bytes }) => sum + bytes, 0);
}
