import { compareBytes, decodeUtf8 } from '#codec';
import type { WhereCondition } from '#contracts';
import { fieldSources } from './field-conditions';
import type { FieldIndex } from '../rows/field-indexes';
import { endOfFieldValue } from '../rows/field-value';
import { Table } from '../store/format';
import { fieldPrefix, namespacePrefix, tagKey, typeKey } from '../store/keys';
import type { ObjectFilter } from './object-filter';
import type { KeyRange, StateReader } from '../store/state-reader';

/**
 * Rows that contain the ids of all objects matching a query. `heads` are the objects themselves. `values` are index
 * rows that consist of one of the prefixes and an id. `span` is a range of index rows, in the order of their values.
 */
export interface IdSource {
  /** The name in a query plan. */
  readonly name: string;
  readonly rows:
    | { readonly kind: 'heads' | 'values'; readonly prefixes: readonly Uint8Array[] }
    | { readonly kind: 'span'; readonly range: KeyRange; readonly valueStart: number };
  /** Conditions on bodies that hold for every object in these rows. */
  readonly covered: ReadonlySet<WhereCondition>;
}

/** An object id and the value of its row. The value is a head if the source is `heads`. */
export interface NamedId {
  readonly id: Uint8Array;
  readonly value: Uint8Array;
}

/** Counts the rows that a read has visited. */
export interface RowCount {
  rows: number;
}

/** A scan of the ids that a filter allows. */
export interface IdScan {
  readonly filter: ObjectFilter;
  /** The id to continue behind; absent at the start. */
  readonly after: Uint8Array | undefined;
  /** Whether ids are returned in descending order. */
  readonly reverse: boolean;
  readonly read: RowCount;
}

const NO_ID = new Uint8Array(0);
const NO_CONDITIONS: ReadonlySet<WhereCondition> = new Set();

export function headSource(ns: number): IdSource {
  return {
    name: 'objects',
    rows: { kind: 'heads', prefixes: [namespacePrefix(Table.heads, ns)] },
    covered: NO_CONDITIONS,
  };
}

/** Returns the index sources for the conditions of a query, beginning with those that are usually small. */
export function indexSources(
  ns: number,
  filter: ObjectFilter,
  where: readonly WhereCondition[],
  indexes: readonly FieldIndex[],
): IdSource[] {
  const [values, spans]: [IdSource[], IdSource[]] = [[], []];
  for (const { index, rows, covered } of fieldSources(ns, indexes, where)) {
    const name = `field ${index.text}`;
    if (rows.kind === 'values') values.push({ name, rows, covered });
    else
      spans.push({
        name,
        rows: { ...rows, valueStart: fieldPrefix(ns, index.number).length },
        covered,
      });
  }
  const labels = filter.tags.map(([key, value]): IdSource => {
    const prefixes = [tagKey(ns, key, value, NO_ID)];
    return { name: `tag ${decodeUtf8(key)}`, rows: { kind: 'values', prefixes }, covered: NO_CONDITIONS };
  });
  if (filter.type !== undefined) {
    const prefixes = [typeKey(ns, filter.type, NO_ID)];
    labels.push({ name: 'type', rows: { kind: 'values', prefixes }, covered: NO_CONDITIONS });
  }
  return [...values, ...labels, ...spans];
}

/** Counts the rows of a source, up to `maxRows`. */
export function countRows(
  reader: StateReader,
  { rows }: IdSource,
  filter: ObjectFilter,
  maxRows: number,
): number {
  let count = 0;
  const ranges = rows.kind === 'span' ? [rows.range] : rows.prefixes.map((prefix) => filter.keys(prefix));
  for (const range of ranges) {
    if (count >= maxRows) break;
    if (compareBytes(range.gte, range.lt) >= 0) continue;
    for (const row of reader.scan({ ...range, limit: maxRows - count })) count += row.length > 0 ? 1 : 0;
  }
  return count;
}

/** Yields the ids of a source in order, without duplicates. */
export function idsOf(reader: StateReader, { rows }: IdSource, scan: IdScan): Iterable<NamedId> {
  const direction = scan.reverse ? -1 : 1;
  const order = (left: NamedId, right: NamedId): number => direction * compareBytes(left.id, right.id);
  if (rows.kind === 'span') return [...spanIds(reader, rows, scan)].sort(order);
  const runs = rows.prefixes.map((prefix) => run(reader, prefix, scan));
  return runs.length === 1 ? (runs[0] as Iterable<NamedId>) : merged(runs, order);
}

/** Yields the ids of a source in any order, without duplicates. */
export function* idsInAnyOrder(
  reader: StateReader,
  { rows }: IdSource,
  filter: ObjectFilter,
  read: RowCount,
): Iterable<NamedId> {
  const scan = { filter, after: undefined, reverse: false, read };
  if (rows.kind === 'span') yield* spanIds(reader, rows, scan);
  else for (const prefix of rows.prefixes) yield* run(reader, prefix, scan);
}

function* run(reader: StateReader, prefix: Uint8Array, scan: IdScan): Generator<NamedId> {
  const range = scan.filter.keys(prefix, scan.after, scan.reverse);
  // Contradicting bounds match nothing.
  if (compareBytes(range.gte, range.lt) >= 0) return;
  for (const [key, value] of reader.scan(range)) {
    scan.read.rows++;
    yield { id: key.subarray(prefix.length), value };
  }
}

/** An object has one value per path, so no id appears twice. */
function* spanIds(
  reader: StateReader,
  { range, valueStart }: { readonly range: KeyRange; readonly valueStart: number },
  { filter, after, reverse, read }: IdScan,
): Generator<NamedId> {
  // Contradicting bounds match nothing.
  if (compareBytes(range.gte, range.lt) >= 0) return;
  for (const [key, value] of reader.scan(range)) {
    read.rows++;
    const id = key.subarray(endOfFieldValue(key, valueStart));
    if (after && (reverse ? -1 : 1) * compareBytes(id, after) <= 0) continue;
    if (filter.matchesId(id)) yield { id, value };
  }
}

/** Merges several sequences that are sorted by `order`. Equal items keep the order of their sequences. */
export function* merged<Item>(
  runs: readonly Generator<Item>[],
  order: (left: Item, right: Item) => number,
): Generator<Item> {
  try {
    const fronts = runs.map((one) => ({ run: one, next: one.next() })).filter(({ next }) => !next.done);
    while (fronts.length > 0) {
      let least = 0;
      for (let at = 1; at < fronts.length; at++) {
        const [one, best] = [fronts[at]?.next.value as Item, fronts[least]?.next.value as Item];
        if (order(one, best) < 0) least = at;
      }
      const front = fronts[least] as (typeof fronts)[number];
      yield front.next.value as Item;
      front.next = front.run.next();
      if (front.next.done) fronts.splice(least, 1);
    }
  } finally {
    for (const one of runs) one.return(undefined);
  }
}
