import { ByteReader, type CommandView } from '#codec';
import type { Applied, RowPlace } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { NAMESPACE_TABLES, Table } from '../store/format';
import { setLoaded } from './apply-import';
import { EXPIRING_TABLES, expiryKeyOf } from './expiring-rows';
import { commitKey, namespacePrefix, prefixRange } from '../store/keys';
import { readNamespace } from '../rows/namespaces';
import { PREFIX_BYTES, keyOfRow } from './portable-rows';
import type { KeyRange, StateReader } from '../store/state-reader';
import { readOwnership } from '../rows/ownerships';
import { STEP_BYTES } from '../streams/stored-streams';

type DropView = Extract<CommandView, { kind: 'dropNamespace' }>;

/**
 * Removes about `limit` rows of a namespace that this group doesn't serve; its number and name are removed last.
 * Rejected while the group serves the namespace. One deletion in the results means that rows remain.
 *
 * Rows from `from` on are removed first. When none are left, the whole namespace is scanned again, so that it can't
 * be dropped while any row remains.
 */
export function applyDropNamespace(state: BatchState, { ns, limit, from }: DropView): Applied {
  const { counters } = state;
  const ownership = readOwnership(state.rows, ns);
  if (ownership?.state !== 'released' && ownership?.state !== 'loading') {
    const detail = 'this group still serves the namespace, so it cannot be erased';
    return { outcome: { kind: 'rejected', code: 'conflict', detail }, changes: [] };
  }
  setLoaded(state, ns, ownership, false);
  const namespace = state.namespace(ns);
  const isDone = namespace === undefined || dropAll(state, namespace.number, { limit, from });
  if (isDone && namespace !== undefined) state.dropNamespace(namespace);
  const results = isDone ? [] : [{ kind: 'deleted' as const }];
  return { outcome: { kind: 'done', commitSeq: counters.commitSeq, results }, changes: [] };
}

/** Returns the first row of a namespace at or after `from`, in the order in which rows are dropped. */
export function firstRowFrom(
  reader: StateReader,
  ns: string,
  from: RowPlace | undefined,
): RowPlace | undefined {
  const namespace = readNamespace(reader, ns);
  if (namespace === undefined) return undefined;
  for (const { table, range } of tablesFrom(namespace.number, from)) {
    for (const [key] of reader.scan({ ...range, limit: 1 })) {
      return { table, rest: key.slice(PREFIX_BYTES) };
    }
  }
  return undefined;
}

/** Returns whether all rows are removed. */
function dropAll(
  state: BatchState,
  number: number,
  { limit, from }: { readonly limit: number; readonly from?: RowPlace | undefined },
): boolean {
  const left = dropFrom(state, number, { limit: Math.max(1, limit), from });
  if (left === 0 || from === undefined) return left > 0;
  return dropFrom(state, number, { limit: left, from: undefined }) > 0;
}

/**
 * Returns how many more rows could have been removed. Rows derived from a row are removed with it, so that an
 * interrupted drop leaves no stray rows.
 */
function dropFrom(
  { rows, budget }: BatchState,
  number: number,
  { limit, from }: { readonly limit: number; readonly from: RowPlace | undefined },
): number {
  let left = limit;
  for (const { table, range } of tablesFrom(number, from)) {
    // Before the rules of the budget, only the data of streams had a limit of bytes.
    const found = firstRows(rows.scan({ ...range, limit: left }), budget.isOn || table === Table.streamData);
    for (const row of found.rows) dropRow(rows, { table, number }, row);
    left -= found.rows.length;
    if (left <= 0 || !found.isAll) return 0;
  }
  return left;
}

type Row = readonly [key: Uint8Array, value: Uint8Array];

/** Removes a row of a namespace, and the rows that are derived from it. */
export function dropRow(
  rows: BatchState['rows'],
  { table, number }: { readonly table: number; readonly number: number },
  [key, value]: Row,
): void {
  const rest = key.subarray(PREFIX_BYTES);
  for (const expiring of EXPIRING_TABLES) {
    const expiry = expiring.table === table && expiryKeyOf(expiring.kind, number, { rest, value });
    if (expiry) rows.delete(expiry);
  }
  if (table === Table.changes) rows.delete(commitKey(new ByteReader(rest).u64(), number));
  rows.delete(key);
}

/** Reads the rows of a scan before any is removed. If they are large, a step reads fewer of them. */
function firstRows(
  scan: Iterable<Row>,
  isLimited: boolean,
): { readonly rows: readonly Row[]; readonly isAll: boolean } {
  if (!isLimited) return { rows: [...scan], isAll: true };
  const rows: Row[] = [];
  let bytes = 0;
  for (const row of scan) {
    if (bytes >= STEP_BYTES) return { rows, isAll: false };
    rows.push(row);
    bytes += row[1].length;
  }
  return { rows, isAll: true };
}

/**
 * Yields the ranges of a namespace's rows at or after `from`, table by table. Yields all rows without `from`, or if its
 * table is unknown.
 */
export function* tablesFrom(
  number: number,
  from: RowPlace | undefined,
): Generator<{ readonly table: number; readonly range: KeyRange }> {
  const tables: readonly number[] = NAMESPACE_TABLES;
  const first = from === undefined ? 0 : Math.max(0, tables.indexOf(from.table));
  for (const table of tables.slice(first)) {
    const range = prefixRange(namespacePrefix(table, number));
    const gte = table === from?.table ? keyOfRow(from, number) : range.gte;
    yield { table, range: { gte, lt: range.lt } };
  }
}
