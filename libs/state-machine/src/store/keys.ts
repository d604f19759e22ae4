import { ByteReader, ByteWriter, decodeUtf8, prefixEnd, utf8Length, writeOrdered } from '#codec';
import { type ExpiryKind, Table } from './format';
import type { KeyRange } from './state-reader';

/** Length of the table and the namespace number, with which most keys begin. */
const PREFIX_BYTES = 5;
const SEQUENCE_BYTES = 8;
const OPERATION_BYTES = 2;

export const COUNTERS_KEY = Uint8Array.of(Table.counters);

export function namespaceKey(name: string): Uint8Array {
  const writer = new ByteWriter(1 + name.length);
  writer.u8(Table.namespaces);
  writer.text(name);
  return writer.finish();
}

export function namespaceNameKey(number: number): Uint8Array {
  return begin(Table.namespaceNames, number, 0).finish();
}

export function headKey(ns: number, source: Uint8Array, start: number, end: number): Uint8Array {
  const writer = begin(Table.heads, ns, end - start);
  writer.copy(source, start, end);
  return writer.finish();
}

export function headKeyOf(ns: number, id: string): Uint8Array {
  const idBytes = utf8Length(id);
  const writer = begin(Table.heads, ns, idBytes);
  writer.text(id, idBytes);
  return writer.finish();
}

/** Versions of an object are adjacent, oldest first. */
export function versionKey(ns: number, id: Uint8Array, seq: number): Uint8Array {
  const writer = begin(Table.versions, ns, id.length + 2 + SEQUENCE_BYTES);
  writeOrdered(writer, id);
  writer.u64(seq);
  return writer.finish();
}

export function changeKey(ns: number, seq: number, operation: number): Uint8Array {
  const writer = begin(Table.changes, ns, SEQUENCE_BYTES + OPERATION_BYTES);
  writer.u64(seq);
  writer.u16(operation);
  return writer.finish();
}

/**
 * Encodes a commit position and an operation as at the end of a {@link changeKey}. The bytes sort like the numbers.
 */
export function positionBytes(seq: number, operation: number): Uint8Array {
  return changeKey(0, seq, operation).subarray(PREFIX_BYTES);
}

/** Reads the commit position and operation at the end of a {@link changeKey}. */
export function readPosition(key: Uint8Array): { readonly seq: number; readonly operation: number } {
  const reader = new ByteReader(key, PREFIX_BYTES);
  return { seq: reader.u64(), operation: reader.u16() };
}

export function commitKey(seq: number, ns: number): Uint8Array {
  const writer = new ByteWriter(1 + SEQUENCE_BYTES + 4);
  writer.u8(Table.commits);
  writer.u64(seq);
  writer.u32(ns);
  return writer.finish();
}

export function readCommitKey(key: Uint8Array): { readonly seq: number; readonly ns: number } {
  const reader = new ByteReader(key, 1);
  return { seq: reader.u64(), ns: reader.u32() };
}

export function typeKey(ns: number, type: Uint8Array, id: Uint8Array): Uint8Array {
  const writer = begin(Table.typeIndex, ns, type.length + 2 + id.length);
  writeOrdered(writer, type);
  writer.raw(id);
  return writer.finish();
}

export function tagKey(ns: number, key: Uint8Array, value: Uint8Array, id: Uint8Array): Uint8Array {
  const writer = begin(Table.tagIndex, ns, key.length + value.length + 4 + id.length);
  writeOrdered(writer, key);
  writeOrdered(writer, value);
  writer.raw(id);
  return writer.finish();
}

/** The key of the row that lists the field indexes of a namespace. */
export function fieldIndexesKey(ns: number): Uint8Array {
  return begin(Table.fieldIndexes, ns, 0).finish();
}

/** The prefix of all rows of one field index. */
export function fieldPrefix(ns: number, index: number): Uint8Array {
  const writer = begin(Table.fieldIndex, ns, 2);
  writer.u16(index);
  return writer.finish();
}

/** Rows with the same value are adjacent, in id order. `value` is self-delimiting. */
export function fieldKey(ns: number, index: number, value: Uint8Array, id: Uint8Array): Uint8Array {
  const writer = begin(Table.fieldIndex, ns, 2 + value.length + id.length);
  writer.u16(index);
  writer.raw(value);
  writer.raw(id);
  return writer.finish();
}

/** Rows of the same millisecond are ordered by kind, then by namespace. */
export function expiryKey(expiresAtMs: number, kind: ExpiryKind, ns: number, id: Uint8Array): Uint8Array {
  const writer = new ByteWriter(12 + id.length);
  writer.u8(Table.expiryIndex);
  writer.u48(expiresAtMs);
  writer.u8(kind);
  writer.u32(ns);
  writer.raw(id);
  return writer.finish();
}

export interface ExpiryKey {
  readonly expiresAtMs: number;
  readonly kind: ExpiryKind;
  readonly ns: number;
  readonly id: Uint8Array;
}

export function readExpiryKey(key: Uint8Array): ExpiryKey {
  const reader = new ByteReader(key, 1);
  return {
    expiresAtMs: reader.u48(),
    kind: reader.u8() as ExpiryKind,
    ns: reader.u32(),
    id: reader.raw(reader.remaining),
  };
}

export function leaseKey(ns: number, key: Uint8Array): Uint8Array {
  return namedKey(Table.leases, ns, key);
}

export function idempotencyRecordKey(ns: number, key: Uint8Array): Uint8Array {
  return namedKey(Table.idempotencyRecords, ns, key);
}

/** Records are numbered in the order in which they were stored. */
export function recordOrderKey(ns: number, number: number): Uint8Array {
  const writer = begin(Table.recordOrder, ns, SEQUENCE_BYTES);
  writer.u64(number);
  return writer.finish();
}

export function recordTotalsKey(ns: number): Uint8Array {
  return begin(Table.recordTotals, ns, 0).finish();
}

/** The key of a stream's producer. */
export function producerKey(ns: number, stream: Uint8Array, id: string): Uint8Array {
  const idBytes = utf8Length(id);
  const writer = begin(Table.streamProducers, ns, stream.length + idBytes);
  writer.raw(stream);
  writer.text(id, idBytes);
  return writer.finish();
}

export function tableRange(table: number): KeyRange {
  return prefixRange(Uint8Array.of(table));
}

/** The prefix of a namespace's keys in a table whose keys begin with the namespace's number. */
export function namespacePrefix(table: number, ns: number): Uint8Array {
  return begin(table, ns, 0).finish();
}

/** All keys that begin with `prefix`. */
export function prefixRange(prefix: Uint8Array): KeyRange {
  return { gte: prefix, lt: prefixEnd(prefix) };
}

export function joinKey(prefix: Uint8Array, rest: Uint8Array): Uint8Array {
  const writer = new ByteWriter(prefix.length + rest.length);
  writer.raw(prefix);
  writer.raw(rest);
  return writer.finish();
}

/** The first key after the key that consists of `prefix` and `last`. */
export function keyAfter(prefix: Uint8Array, last: Uint8Array): Uint8Array {
  const writer = new ByteWriter(prefix.length + last.length + 1);
  writer.raw(prefix);
  writer.raw(last);
  writer.u8(0);
  return writer.finish();
}

/** Reads the id at the end of a key, after `prefixBytes` bytes. */
export function idOfKey(key: Uint8Array, prefixBytes: number): string {
  return decodeUtf8(key, prefixBytes);
}

/** The range of expiry rows from `fromMs` to `throughMs`, both inclusive. */
export function expiryRange(fromMs: number, throughMs: number): KeyRange {
  return { gte: expiryBound(fromMs), lt: expiryBound(throughMs + 1) };
}

function expiryBound(expiresAtMs: number): Uint8Array {
  const writer = new ByteWriter(7);
  writer.u8(Table.expiryIndex);
  writer.u48(expiresAtMs);
  return writer.finish();
}

function namedKey(table: number, ns: number, name: Uint8Array): Uint8Array {
  const writer = begin(table, ns, name.length);
  writer.raw(name);
  return writer.finish();
}

function begin(table: number, ns: number, more: number): ByteWriter {
  const writer = new ByteWriter(PREFIX_BYTES + more);
  writer.u8(table);
  writer.u32(ns);
  return writer;
}
