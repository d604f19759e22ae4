// The data of a log entry that has the result of a command instead of the command. Only backups contain such entries;
// libs/backup/FORMAT.md specifies the bytes.
import { ByteReader, ByteWriter } from '#codec';
import type { WriteSet } from './state-reader';

/** Stands where a command has its version. No release applies a command of this version. */
const MARK = 0xff;
/** As in a command, the time follows the first two bytes. */
const HEADER_BYTES = 8;

export const isRecordedRows = (data: Uint8Array): boolean => data[0] === MARK;

export function encodeRecordedRows({ puts, deletes }: WriteSet, timeMs: number): Uint8Array {
  const writer = new ByteWriter(128);
  writer.u8(MARK);
  writer.u8(0);
  writer.u48(timeMs);
  writer.varint(puts.length);
  for (const [key, value] of puts) {
    writer.sized(key);
    writer.sized(value);
  }
  for (const key of deletes) writer.sized(key);
  return writer.finish();
}

export function decodeRecordedRows(data: Uint8Array): WriteSet {
  const reader = new ByteReader(data, HEADER_BYTES);
  const puts = Array.from({ length: reader.varint() }, () => [reader.sized(), reader.sized()] as const);
  const deletes: Uint8Array[] = [];
  while (reader.remaining > 0) deletes.push(reader.sized());
  return { puts, deletes };
}
