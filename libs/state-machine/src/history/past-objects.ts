// Finds the objects of a namespace at a past commit position. Heads and indexes only describe the present, so there are
// two access paths. After few changes, a query runs on the present and undoes these changes. Otherwise it visits every
// id with a retained version.
import { ByteReader, compareBytes, readOrdered } from '#codec';
import { type CommitSeq, LIMITS } from '#contracts';
import { ChangeRow } from '../rows/change-row';
import { Table } from '../store/format';
import { encodeHead, HeadRow } from '../rows/head-row';
import { headSource, idsOf, merged } from '../planner/id-sources';
import {
  changeKey,
  joinKey,
  keyAfter,
  namespacePrefix,
  positionBytes,
  prefixRange,
  readPosition,
  versionKey,
} from '../store/keys';
import type { ObjectFilter } from '../planner/object-filter';
import { equalBytes, keyString } from '../store/key-map';
import { type Candidate, isById, type Search } from '../planner/query-planner';
import { type Version, versionAt, versionOf } from './read-history';
import type { StateReader } from '../store/state-reader';

/** The cost of reading a version, in rows of a scan. */
export const LOOKUP_ROWS = 10;
/** The cost of a version that is found by a scan of its own. A page can have 1,000 of them. */
export const SEEK_ROWS = 20;
/** Maximum bytes that a page reads in addition to its candidates. */
const PREPARED_BYTES = 2 * LIMITS.pageBytes;
/** Maximum ids that are sorted for an order by commit position. */
const SORTED_IDS = 1_000;

/** An object that changed after a position, and the location of its version at that position; 0 if it had none. */
export interface ChangedObject {
  readonly id: Uint8Array;
  readonly seq: CommitSeq;
  readonly operation: number;
}

/** Returns the objects that changed after `fromSeq`, up to `toSeq`; `undefined` if there are too many changes. */
export function changedBetween(
  reader: StateReader,
  ns: number,
  { fromSeq, toSeq }: { readonly fromSeq: number; readonly toSeq: number },
  maxChanges: number = LIMITS.undoneChanges,
): ChangedObject[] | undefined {
  if (fromSeq >= toSeq) return [];
  const changed = new Map<string, ChangedObject>();
  let [changes, bytes] = [0, 0];
  for (const [, row] of reader.scan({
    gte: changeKey(ns, fromSeq + 1, 0),
    lt: changeKey(ns, toSeq + 1, 0),
  })) {
    bytes += row.length;
    if (++changes > maxChanges || bytes > PREPARED_BYTES) return undefined;
    const { id, endedSeq: seq, endedOperation: operation } = new ChangeRow(row);
    const name = keyString(id);
    // Changes of streams have no id.
    if (id.length > 0 && !changed.has(name)) changed.set(name, { id, seq, operation });
  }
  return [...changed.values()];
}

/** Changes that are always cheap to undo. */
export const FEW_CHANGES = 32;
/** Up to this many change rows for each live object, most ids of the history are worth a visit. */
const CHANGES_PER_OBJECT = 10;

/** Returns how many changes a query undoes at most. A plain list needs no index, only a way around deleted ids. */
export function undoLimit({ namespace, filter, where, order }: Search): number {
  const isList = isById(order) && filter.type === undefined && filter.tags.length + where.length === 0;
  return isList && namespace.changes <= CHANGES_PER_OBJECT * namespace.objects
    ? FEW_CHANGES
    : LIMITS.undoneChanges;
}

/** A page of a query at a commit position. */
export interface PastPage {
  readonly search: Search;
  readonly seq: number;
  readonly after: Uint8Array | undefined;
}

/** Yields the `present` candidates of a query that are old enough, and the earlier versions of `changed` objects. */
export function undoChanges(
  reader: StateReader,
  page: PastPage,
  present: Iterable<Candidate>,
  changed: readonly ChangedObject[],
): Iterable<Candidate> {
  const { namespace, filter, order } = page.search;
  function* unchanged(): Generator<Candidate> {
    for (const one of present)
      yield one.head && one.head.commitSeq > page.seq ? { ...one, head: undefined } : one;
  }
  function* earlier(): Generator<Candidate> {
    const places = changed
      .filter(({ id, seq }) => seq !== 0 && filter.matchesId(id))
      .map((one) => ({ position: isById(order) ? one.id : positionBytes(one.seq, one.operation), ...one }));
    for (const { id, seq, operation, position } of sortedBehind(page, places))
      yield candidateOf(id, position, versionOf(reader, namespace.number, seq, operation));
  }
  return union([earlier(), unchanged()], isReverse(page));
}

/** Yields the candidates of a query without an index. */
export function scanVersions(reader: StateReader, page: PastPage): Iterable<Candidate> {
  if (isById(page.search.order)) return byId(reader, page);
  const found: Candidate[] = [];
  let [ids, bytes] = [0, 0];
  for (const one of byId(reader, { ...page, after: undefined })) {
    bytes += one.version?.row.length ?? 0;
    if (++ids > SORTED_IDS || bytes > PREPARED_BYTES) return byChanges(reader, page);
    if (one.head) found.push({ ...one, position: positionBytes(one.head.commitSeq, one.head.operation) });
  }
  return sortedBehind(page, found);
}

function* byId(reader: StateReader, page: PastPage): Generator<Candidate> {
  const { search, seq, after } = page;
  const ns = search.namespace.number;
  for (const one of retainedIds(reader, ns, { filter: search.filter, after, reverse: isReverse(page) })) {
    const { id, head, endedFrom } = one;
    if (head && head.commitSeq <= seq) yield one;
    else yield candidateOf(id, id, endedFrom > seq ? undefined : versionAt(reader, ns, id, seq));
  }
}

/** Scans the changes up to the position. A change leads to an object if its version was still current then. */
function* byChanges(reader: StateReader, page: PastPage): Generator<Candidate> {
  const { search, seq, after } = page;
  const ns = search.namespace.number;
  const prefix = namespacePrefix(Table.changes, ns);
  const reverse = isReverse(page);
  const gte = after && !reverse ? keyAfter(prefix, after) : prefix;
  const lt = after && reverse ? joinKey(prefix, after) : changeKey(ns, seq + 1, 0);
  if (compareBytes(gte, lt) >= 0) return;
  for (const [key, value] of reader.scan({ gte, lt, reverse })) {
    const version = new ChangeRow(value);
    const { id, isPut } = version;
    const then = isPut && search.filter.matchesId(id) ? versionAt(reader, ns, id, seq) : undefined;
    const isCurrent = then?.seq === readPosition(key).seq;
    yield { version, ...candidateOf(id, key.subarray(prefix.length), isCurrent ? then : undefined) };
  }
}

interface IdWalk {
  readonly filter: ObjectFilter;
  readonly after: Uint8Array | undefined;
  readonly reverse: boolean;
}

interface RetainedId extends Candidate {
  /** The versions table has no row of the object before this commit position. */
  endedFrom: number;
}

/** Yields every id with a retained version once, with the current head if the object still exists. */
export function* retainedIds(reader: StateReader, ns: number, walk: IdWalk): Generator<RetainedId> {
  function* live(): Generator<RetainedId> {
    for (const { id, value } of idsOf(reader, headSource(ns), { read: { rows: 0 }, ...walk }))
      yield { id, position: id, head: new HeadRow(value), rows: 2, endedFrom: Infinity };
  }
  let last: RetainedId | undefined;
  for (const one of merged([live(), endedIds(reader, ns, walk)], byPosition(walk.reverse))) {
    if (last && equalBytes(last.id, one.id)) last.endedFrom = one.endedFrom;
    else {
      if (last) yield last;
      last = one;
    }
  }
  if (last) yield last;
}

/** Yields the ids of the versions table. A new scan skips the rest of an object with many versions. */
function* endedIds(
  reader: StateReader,
  ns: number,
  { filter, after, reverse }: IdWalk,
): Generator<RetainedId> {
  const prefix = namespacePrefix(Table.versions, ns);
  let gte = versionKey(ns, filter.first, 0);
  let lt = filter.end ? versionKey(ns, filter.end, 0) : prefixRange(prefix).lt;
  let last = after;
  let repeats: number;
  do {
    if (last && reverse) lt = versionKey(ns, last, 0);
    else if (last) gte = versionKey(ns, last, Number.MAX_SAFE_INTEGER);
    if (compareBytes(gte, lt) >= 0) return;
    repeats = 0;
    for (const [key] of reader.scan({ gte, lt, reverse })) {
      const fields = new ByteReader(key, prefix.length);
      const id = readOrdered(fields);
      repeats = last && equalBytes(id, last) ? repeats + 1 : 0;
      last = id;
      // In reverse order, the first row of an object is its newest.
      if (repeats === 0) yield { id, position: id, endedFrom: reverse ? 0 : fields.u64() };
      else if (repeats === LOOKUP_ROWS) break;
    }
  } while (repeats === LOOKUP_ROWS);
}

/** Merges sorted candidates. Of those with the same position, the one of the first sequence stays. */
function* union(runs: readonly Generator<Candidate>[], reverse: boolean): Generator<Candidate> {
  let last: Uint8Array | undefined;
  for (const one of merged(runs, byPosition(reverse))) {
    if (!last || !equalBytes(last, one.position)) yield one;
    last = one.position;
  }
}

type Positioned = Pick<Candidate, 'position'>;

function sortedBehind<Item extends Positioned>(page: PastPage, items: readonly Item[]): Item[] {
  const { after } = page;
  const order = byPosition(isReverse(page));
  return items.filter((item) => !after || order(item, { position: after }) > 0).sort(order);
}

function byPosition(reverse: boolean): (left: Positioned, right: Positioned) => number {
  return (left, right) => (reverse ? -1 : 1) * compareBytes(left.position, right.position);
}

function isReverse({ search }: PastPage): boolean {
  return search.order.startsWith('-');
}

/** The head of a past version has only the fields that queries read. */
function candidateOf(id: Uint8Array, position: Uint8Array, version: Version | undefined): Candidate {
  if (!version?.row.isPut) return { id, position, rows: SEEK_ROWS };
  const { seq: commitSeq, operation, row } = version;
  const { createdSeq, expiresAtMs, jsonBytes, labels } = row;
  const fields = {
    commitSeq,
    operation,
    createdSeq,
    expiresAtMs,
    jsonBytes,
    createdMs: 0,
    notBeforeMs: 0,
    attempts: 0,
  };
  return { id, position, head: new HeadRow(encodeHead(fields, labels)), version: row, rows: SEEK_ROWS };
}
