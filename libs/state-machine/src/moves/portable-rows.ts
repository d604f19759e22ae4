import { ByteReader, ByteWriter } from '#codec';
import type { CommitSeq, RowPlace } from '#contracts';
import { readApplied } from '../rows/counters';
import { NAMESPACE_TABLES, NO_VALUE, Table } from '../store/format';
import { EXPIRING_TABLES, expiryKeyOf } from './expiring-rows';
import { commitKey, keyAfter, namespacePrefix, positionBytes, prefixRange } from '../store/keys';
import { type NamespaceRow, encodeNamespace, readNamespace } from '../rows/namespaces';
import type { StateReader } from '../store/state-reader';

/** A row of a namespace, without the number that the namespace has in its group; see FORMAT.md, "Portable rows". */
export interface PortableRow extends RowPlace {
  /** `undefined` if the row doesn't exist. */
  readonly value: Uint8Array | undefined;
  /** Set if `value` continues an earlier one: the number of bytes that precede it. */
  readonly from?: number | undefined;
}

/** The start of a page: after a row, or at byte `from` of its value. */
export interface PagePlace extends RowPlace {
  readonly from?: number | undefined;
}

export interface PortablePage {
  /** Encoded rows; empty if the namespace doesn't exist. */
  readonly rows: Uint8Array;
  /** Where the next page begins. */
  readonly next: PagePlace | undefined;
}

/** Length of the table and the namespace's number, which precede the rest of most keys. */
export const PREFIX_BYTES = 5;
export const COMMIT_SEQ_BYTES = 8;
/** Length of the time and kind of an expiry row, which precede the namespace's number. */
export const EXPIRY_BYTES = 7;
/** Added to the table if the row doesn't exist. */
const NO_ROW = 0x80;
/** Added to the table if the value continues an earlier one. */
const CONTINUED = 0x40;
const NO_NUMBER = 0;
const LAST_OPERATION = 0xffff;

/**
 * Longer values are split into several pages, because each page must fit into one log entry of the receiving group.
 */
const MAX_VALUE_BYTES = 12_582_912;

/** Maximum rows that a page skips, so that finding the next one never takes long. */
const MAX_SKIPPED = 4_096;
/** Reading this many bytes of changes counts as one skipped row. */
const BYTES_PER_SKIP = 2_048;

interface FoundRow extends PortableRow {
  /** The bytes of other rows that were read to find it. */
  readonly readBytes?: number;
}

/**
 * Exports about `maxBytes` of a namespace's rows in a fixed order, starting after `after`. The namespace's own row is
 * the last. A page may be empty if many rows were skipped. Equal states give equal pages, regardless of the
 * namespace's number in its group.
 */
export function exportRows(
  reader: StateReader,
  ns: string,
  after: PagePlace | undefined,
  maxBytes: number,
): PortablePage {
  const namespace = readNamespace(reader, ns);
  if (namespace === undefined) return { rows: NO_VALUE, next: undefined };
  const writer = new ByteWriter(maxBytes + 65_536);
  if (after?.from !== undefined) {
    const value = reader.get(keyOfRow(after, namespace.number));
    if (value !== undefined) {
      const next = writePiece(writer, { ...after, value });
      return { rows: writer.finish(), next };
    }
  }
  let skipped = 0;
  for (const row of rowsAfter(reader, namespace, after)) {
    skipped += Math.floor((row.readBytes ?? 0) / BYTES_PER_SKIP);
    if (row.value === undefined) skipped += 1;
    else if (row.value.length > MAX_VALUE_BYTES) {
      const next = writePiece(writer, row);
      return { rows: writer.finish(), next };
    } else writeRow(writer, row);
    if ((writer.length < maxBytes && skipped < MAX_SKIPPED) || row.table === Table.namespaces) continue;
    return { rows: writer.finish(), next: { table: row.table, rest: row.rest } };
  }
  return { rows: writer.finish(), next: undefined };
}

/**
 * Whether the page between two places may be imported although an adjacent one fails. The pieces of a value need their
 * order. Commit and expiry rows need all other tables, because the removal of a partial copy finds them through those.
 */
export function isIndependentPage(after: PagePlace | undefined, next: PagePlace | undefined): boolean {
  if (next === undefined || next.from !== undefined || after?.from !== undefined) return false;
  return next.table === after?.table || (NAMESPACE_TABLES as readonly number[]).includes(next.table);
}

/** Writes as much of a row's value as fits into a page. Returns where the next page begins. */
function writePiece(writer: ByteWriter, { table, rest, value, from = 0 }: PortableRow): PagePlace {
  const end = from + MAX_VALUE_BYTES;
  writeRow(writer, { table, rest, value: value?.subarray(from, end), from: from === 0 ? undefined : from });
  return { table, rest, from: value !== undefined && value.length > end ? end : undefined };
}

export function* decodeRows(rows: Uint8Array): Generator<PortableRow> {
  const reader = new ByteReader(rows);
  while (reader.remaining > 0) {
    const table = reader.u8();
    const rest = reader.sized();
    // The numbers of the tables of streams contain this bit. Their values are never split.
    const continued = (NAMESPACE_TABLES as readonly number[]).includes(table & ~NO_ROW)
      ? 0
      : table & CONTINUED;
    const from = continued === 0 ? undefined : reader.varint();
    const value = (table & NO_ROW) === 0 ? reader.sized() : undefined;
    yield { table: table & ~(NO_ROW | continued), rest, value, from };
  }
}

export function writeRow(writer: ByteWriter, { table, rest, value, from }: PortableRow): void {
  writer.u8(table | (value === undefined ? NO_ROW : 0) | (from === undefined ? 0 : CONTINUED));
  writer.sized(rest);
  if (from !== undefined) writer.varint(from);
  if (value !== undefined) writer.sized(value);
}

/** Returns the namespace's own row for export. It includes the history floor of the group. */
export function exportedNamespaceRow(reader: StateReader, namespace: NamespaceRow): PortableRow {
  const { historyFloor } = readApplied(reader);
  const compactedThrough = Math.max(namespace.compactedThrough, historyFloor - 1) as CommitSeq;
  return namespaceRow({ ...namespace, compactedThrough });
}

export function namespaceRow(namespace: NamespaceRow): PortableRow {
  return {
    table: Table.namespaces,
    rest: NO_VALUE,
    value: encodeNamespace({ ...namespace, number: NO_NUMBER }),
  };
}

/** Returns the key of a portable row for a namespace with this number. */
export function keyOfRow({ table, rest }: RowPlace, number: number): Uint8Array {
  // In these tables, the fields that determine the order precede the number.
  const before = table === Table.commits ? COMMIT_SEQ_BYTES : table === Table.expiryIndex ? EXPIRY_BYTES : 0;
  const writer = new ByteWriter(PREFIX_BYTES + rest.length);
  writer.u8(table);
  writer.raw(rest.subarray(0, before));
  writer.u32(number);
  writer.raw(rest.subarray(before));
  return writer.finish();
}

/** Yields the rows of a namespace. Entries without a value are not rows: they mark positions where a page may end. */
function* rowsAfter(
  reader: StateReader,
  namespace: NamespaceRow,
  after: RowPlace | undefined,
): Generator<FoundRow> {
  const { number } = namespace;
  const tables: readonly number[] = [...NAMESPACE_TABLES, Table.commits, Table.expiryIndex];
  const first = after === undefined ? 0 : tables.indexOf(after.table);
  if (first < 0) throw new Error(`cannot continue an export in table ${after?.table}`);
  for (const table of tables.slice(first)) {
    const from = table === after?.table ? after.rest : undefined;
    if (table === Table.commits) yield* commitRows(reader, number, from);
    else if (table === Table.expiryIndex) yield* expiryRows(reader, number, from);
    else yield* tableRows(reader, { table, number, after: from });
  }
  yield exportedNamespaceRow(reader, namespace);
}

function* tableRows(
  reader: StateReader,
  { table, number, after }: { readonly table: number; readonly number: number; readonly after?: Uint8Array },
): Generator<PortableRow & { readonly value: Uint8Array }> {
  const prefix = namespacePrefix(table, number);
  const range = prefixRange(prefix);
  const gte = after === undefined ? range.gte : keyAfter(prefix, after);
  for (const [key, value] of reader.scan({ gte, lt: range.lt })) {
    yield { table, rest: key.subarray(PREFIX_BYTES), value };
  }
}

/**
 * Yields the commit rows. Every commit position in the history has one; changes of the same position are adjacent.
 */
function* commitRows(reader: StateReader, number: number, after?: Uint8Array): Generator<FoundRow> {
  let readBytes = 0;
  let last = after === undefined ? 0 : new ByteReader(after).u64();
  // Continues after all changes of the last position, instead of scanning from the start for each page.
  const from = after === undefined ? undefined : positionBytes(last, LAST_OPERATION);
  for (const { rest, value: change } of tableRows(reader, { table: Table.changes, number, after: from })) {
    const seq = new ByteReader(rest).u64();
    readBytes += change.length;
    if (seq <= last) continue;
    last = seq;
    const value = reader.get(commitKey(seq, number));
    yield { table: Table.commits, rest: rest.subarray(0, COMMIT_SEQ_BYTES), value, readBytes };
    readBytes = 0;
  }
}

/** Yields the expiry rows, ordered by the kind and then the key of the rows that they refer to. */
function* expiryRows(reader: StateReader, number: number, after?: Uint8Array): Generator<PortableRow> {
  const reached = after === undefined ? 0 : (after[EXPIRY_BYTES - 1] ?? 0);
  for (const { table, kind } of EXPIRING_TABLES) {
    if (kind < reached) continue;
    const from = kind === reached ? after?.subarray(EXPIRY_BYTES) : undefined;
    for (const row of tableRows(reader, { table, number, after: from })) {
      const key = expiryKeyOf(kind, number, row);
      // Rows that don't expire also get a position, with time 0, so that a page can end there.
      const begin = key?.subarray(1, 1 + EXPIRY_BYTES) ?? Uint8Array.of(0, 0, 0, 0, 0, 0, kind);
      const writer = new ByteWriter(EXPIRY_BYTES + row.rest.length);
      writer.raw(begin);
      writer.raw(row.rest);
      const value = key === undefined ? undefined : NO_VALUE;
      yield { table: Table.expiryIndex, rest: writer.finish(), value };
    }
  }
}
