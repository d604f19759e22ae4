import { ByteReader, ByteWriter } from '#codec';
import type { RowPlace } from '#contracts';
import { NAMESPACE_TABLES, NO_VALUE, Table } from '../store/format';
import { withLabelRows } from '../rows/label-rows';
import { readNamespace } from '../rows/namespaces';
import { keyString } from '../store/key-map';
import {
  COMMIT_SEQ_BYTES,
  EXPIRY_BYTES,
  PREFIX_BYTES,
  decodeRows,
  keyOfRow,
  exportedNamespaceRow,
  namespaceRow,
  writeRow,
} from './portable-rows';
import type { StateReader, WriteSet } from '../store/state-reader';

const TABLES: ReadonlySet<number> = new Set(NAMESPACE_TABLES);

/**
 * Tracks which rows of a namespace are written while it is being copied. Rows that are not tracked are still as they
 * were copied, if the tracking started before the copy.
 */
export class TouchedRows {
  private touched = new Map<string, RowPlace>();

  /** `number` is the namespace's number in its group. */
  constructor(readonly number: number) {}

  get size(): number {
    return this.touched.size;
  }

  /** Must be called with everything that is written to the state, in order. */
  wrote(writes: WriteSet): void {
    const { puts, deletes } = withLabelRows(writes);
    for (const [key] of puts) this.touch(key);
    for (const key of deletes) this.touch(key);
  }

  /** Returns the tracked rows and starts over. */
  take(): readonly RowPlace[] {
    const places = [...this.touched.values()];
    this.touched = new Map();
    return places;
  }

  private touch(key: Uint8Array): void {
    const place = placeOfKey(key, this.number);
    if (place !== undefined) this.touched.set(keyString(key), place);
  }
}

/**
 * Exports the current rows at these places, or that they don't exist, starting with place `from`. `next` is 0 after
 * the last page.
 */
export function exportPlaces(
  reader: StateReader,
  ns: string,
  places: readonly RowPlace[],
  { from, maxBytes }: { readonly from: number; readonly maxBytes: number },
): { readonly rows: Uint8Array; readonly next: number } {
  const namespace = readNamespace(reader, ns);
  if (namespace === undefined) throw new Error('the namespace no longer exists');
  const writer = new ByteWriter(maxBytes + 65_536);
  for (let at = from; at < places.length; at++) {
    const place = places[at] as RowPlace;
    writeRow(writer, { ...place, value: reader.get(keyOfRow(place, namespace.number)) });
    if (writer.length >= maxBytes) return { rows: writer.finish(), next: at + 1 };
  }
  writeRow(writer, exportedNamespaceRow(reader, namespace));
  return { rows: writer.finish(), next: 0 };
}

/** Reads the stored values of these portable rows. Returns the same bytes if the state has imported them. */
export function readBack(reader: StateReader, ns: string, rows: Uint8Array): Uint8Array {
  const namespace = readNamespace(reader, ns);
  if (namespace === undefined) return NO_VALUE;
  const writer = new ByteWriter(rows.length + 64);
  for (const row of decodeRows(rows)) {
    const isNamespace = row.table === Table.namespaces;
    const stored = isNamespace
      ? namespaceRow(namespace)
      : { ...row, value: reader.get(keyOfRow(row, namespace.number))?.subarray(row.from ?? 0) };
    writeRow(writer, stored);
  }
  return writer.finish();
}

/** Returns the place of a key if it belongs to the namespace. The row of the namespace itself has no place. */
function placeOfKey(key: Uint8Array, number: number): RowPlace | undefined {
  const table = key[0] as number;
  const numberAt = (start: number): boolean =>
    key.length >= start + 4 && new ByteReader(key, start).u32() === number;
  if (TABLES.has(table)) return numberAt(1) ? { table, rest: key.slice(PREFIX_BYTES) } : undefined;
  const before = table === Table.commits ? COMMIT_SEQ_BYTES : table === Table.expiryIndex ? EXPIRY_BYTES : 0;
  if (before === 0 || !numberAt(1 + before)) return undefined;
  const writer = new ByteWriter(key.length - PREFIX_BYTES);
  writer.raw(key.subarray(1, 1 + before));
  writer.raw(key.subarray(1 + before + 4));
  return { table, rest: writer.finish() };
}
