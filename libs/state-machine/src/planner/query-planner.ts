import { ByteWriter, compareBytes, prefixEnd } from '#codec';
import { LIMITS, type QueryOrder, type WhereCondition } from '#contracts';
import { ChangeRow } from '../rows/change-row';
import { type FieldIndex, NO_FIELD_INDEXES } from '../rows/field-indexes';
import { Table } from '../store/format';
import { HeadRow } from '../rows/head-row';
import {
  countRows,
  headSource,
  type IdSource,
  idsInAnyOrder,
  idsOf,
  indexSources,
  type NamedId,
  type RowCount,
} from './id-sources';
import { headKey, keyAfter, namespacePrefix, positionBytes, readPosition } from '../store/keys';
import type { NamespaceRow } from '../rows/namespaces';
import { ObjectFilter } from './object-filter';
import type { KeyRange, StateReader } from '../store/state-reader';

/** An object that may belong to a page, and the position for a cursor after it. */
export interface Candidate {
  readonly id: Uint8Array;
  /** Absent for a change whose version is no longer current. Such a candidate only counts as a row read. */
  readonly head?: HeadRow;
  readonly position: Uint8Array;
  /** Set if the access path has already read the version. */
  readonly version?: ChangeRow;
  /** The cost of finding the candidate, in rows of a scan; 1 if absent. */
  readonly rows?: number;
}

/** The conditions of a query, and the indexes that can serve it. */
export interface Search {
  readonly namespace: NamespaceRow;
  readonly filter: ObjectFilter;
  readonly where: readonly WhereCondition[];
  readonly indexes: readonly FieldIndex[];
  readonly order: QueryOrder;
  /** Whether the query may read any number of objects. */
  readonly allowScan: boolean;
}

/**
 * Rows counted to estimate the size of an index range. The first limit is cheap; the second is for ranges that exceed
 * it.
 */
const PROBE_ROWS = [64, 1_024] as const;
/** Maximum rows of an index range that are sorted for an order other than by id. */
const SORT_ROWS = 1_000;
/** Maximum objects that are sorted if the majority of changes belongs to versions that no longer exist. */
const SORT_OBJECTS = 20_000;
/** Changes per live object above which that is assumed. */
const MANY_CHANGES = 4;

/** The access path of a query: scan a source in id order, sort the objects of a source, or scan the changes. */
export interface AccessPath {
  readonly kind: 'source' | 'sorting' | 'changes';
  readonly source: IdSource;
}

/** A source and its number of rows, counted until a smaller source was known. */
interface SizedSource {
  readonly source: IdSource;
  readonly rows: number;
}

export function searchFor(
  namespace: NamespaceRow,
  conditions: ConstructorParameters<typeof ObjectFilter>[0],
  more: Partial<Pick<Search, 'where' | 'indexes' | 'order' | 'allowScan'>>,
): Search {
  const { where = [], indexes = NO_FIELD_INDEXES, order = 'id', allowScan = false } = more;
  return { namespace, filter: new ObjectFilter(conditions), where, indexes, order, allowScan };
}

/** Chooses the access path that reads the fewest rows, as far as a short look at the indexes shows. */
export function chooseAccessPath(reader: StateReader, search: Search): AccessPath {
  const { namespace, filter, where, indexes, order } = search;
  const heads = headSource(namespace.number);
  const sources = indexSources(namespace.number, filter, where, indexes);
  return isById(order)
    ? accessPathById(reader, search, sources, heads)
    : accessPathByChange(reader, search, sources, heads);
}

export function isById(order: QueryOrder): boolean {
  return order === 'id' || order === '-id';
}

function accessPathById(
  reader: StateReader,
  { filter, where }: Search,
  sources: readonly IdSource[],
  heads: IdSource,
): AccessPath {
  const [only] = sources;
  if (only === undefined) return { kind: 'source', source: heads };
  // With a single source there is nothing to choose. Only a range must be counted, because it may be too large.
  if (sources.length === 1 && only.rows.kind !== 'span') return { kind: 'source', source: only };
  // A source that covers all conditions is good regardless of its size: everything that is read from it is returned.
  const covering = sources.find(
    ({ rows, covered }) => rows.kind === 'values' && where.every((condition) => covered.has(condition)),
  );
  const others = sources.filter((source) => source !== covering);
  // All other sources already apply the prefix.
  if (filter.limitsIds && sources.some(({ rows }) => rows.kind === 'span')) others.push(heads);
  const maxRows = covering === undefined ? LIMITS.scanObjects + 1 : (PROBE_ROWS.at(-1) as number);
  const best = smallestSource(
    reader,
    covering === undefined ? others : [covering, ...others],
    filter,
    maxRows,
  );
  // Rows that are not in id order are sorted for each page, so their number must be limited.
  const isTooLarge = best?.source.rows.kind === 'span' && best.rows > LIMITS.scanObjects;
  return { kind: 'source', source: best === undefined || isTooLarge ? heads : best.source };
}

function accessPathByChange(
  reader: StateReader,
  { namespace, filter, where, allowScan }: Search,
  sources: readonly IdSource[],
  heads: IdSource,
): AccessPath {
  const { objects, changes } = namespace;
  const all = filter.limitsIds ? [...sources, heads] : sources;
  const isScan = where.length > 0 && !allowScan && objects > LIMITS.scanObjects;
  const maxRows = isScan ? LIMITS.scanObjects + 1 : SORT_ROWS;
  const smallest = smallestSource(reader, all, filter, maxRows);
  if (smallest && smallest.rows < maxRows) return { kind: 'sorting', source: smallest.source };
  const isMostlyHistory = changes > objects * MANY_CHANGES && objects <= SORT_OBJECTS;
  return { kind: isMostlyHistory ? 'sorting' : 'changes', source: heads };
}

/** Counts the objects that an access path reads, up to `maxRows`. */
export function countObjects(
  reader: StateReader,
  { namespace, filter }: Search,
  { kind, source }: AccessPath,
  maxRows: number,
): number {
  const isAll = source.rows.kind === 'heads' && !filter.limitsIds;
  if (kind === 'changes' || isAll) return namespace.objects;
  return countRows(reader, source, filter, maxRows);
}

/** Conditions on bodies that the access path doesn't cover. Every object must be read to evaluate them. */
export function residualFilters({ where }: Search, { kind, source }: AccessPath): readonly WhereCondition[] {
  return kind === 'changes' ? where : where.filter((condition) => !source.covered.has(condition));
}

/**
 * Yields objects of a namespace in the requested order, starting after `after`. Includes every object that matches
 * the filter, and some that don't. Each object is read as of the start of the scan or later. `read` counts the rows.
 */
export function candidates(
  reader: StateReader,
  search: Search,
  { kind, source }: AccessPath,
  after: Uint8Array | undefined,
  read: RowCount,
): Iterable<Candidate> {
  const { namespace, filter, order } = search;
  switch (kind) {
    case 'source': {
      const scan = { filter, after, reverse: order === '-id', read };
      return byId(reader, namespace.number, source, idsOf(reader, source, scan));
    }
    case 'sorting': {
      const ids = idsInAnyOrder(reader, source, filter, read);
      return bySorting(byId(reader, namespace.number, source, ids), order, after);
    }
    case 'changes':
      return byChanges(reader, namespace.number, order, after, read);
  }
}

/** Returns the source with the fewest rows, counted in steps up to `maxRows`. Prefers the first of equal sources. */
function smallestSource(
  reader: StateReader,
  sources: readonly IdSource[],
  filter: ObjectFilter,
  maxRows: number,
): SizedSource | undefined {
  for (const step of [...PROBE_ROWS.filter((rows) => rows < maxRows), maxRows]) {
    let best: SizedSource | undefined;
    for (const source of sources) {
      const rows = countRows(reader, source, filter, Math.min(step, best?.rows ?? step));
      if (!best || rows < best.rows) best = { source, rows };
    }
    if (!best || best.rows < step || step === maxRows) return best;
  }
  return undefined;
}

function* byId(
  reader: StateReader,
  ns: number,
  { rows }: IdSource,
  ids: Iterable<NamedId>,
): Generator<Required<Omit<Candidate, 'version' | 'rows'>>> {
  for (const { id, value } of ids) {
    const head = rows.kind === 'heads' ? new HeadRow(value) : readHead(reader, ns, id);
    if (head) yield { id, head, position: id };
  }
}

function* bySorting(
  found: Iterable<Required<Omit<Candidate, 'version' | 'rows'>>>,
  order: QueryOrder,
  after: Uint8Array | undefined,
): Generator<Candidate> {
  const direction = order === 'commit_seq' ? 1 : -1;
  const all = [...found]
    .map(({ id, head }) => ({ id, head, position: positionBytes(head.commitSeq, head.operation) }))
    .sort((left, right) => direction * compareBytes(left.position, right.position));
  for (const candidate of all) {
    if (!after || direction * compareBytes(candidate.position, after) > 0) yield candidate;
  }
}

/** Scans the changes in order. A change leads to an object if the version that it created is still current. */
function* byChanges(
  reader: StateReader,
  ns: number,
  order: QueryOrder,
  after: Uint8Array | undefined,
  read: RowCount,
): Generator<Candidate> {
  const prefix = namespacePrefix(Table.changes, ns);
  const reverse = order === '-commit_seq';
  let range: KeyRange = { gte: prefix, lt: prefixEnd(prefix), reverse };
  if (after) {
    const bound = new ByteWriter(prefix.length + after.length);
    bound.raw(prefix);
    bound.raw(after);
    range = reverse ? { ...range, lt: bound.finish() } : { ...range, gte: keyAfter(prefix, after) };
  }
  for (const [key, value] of reader.scan(range)) {
    read.rows++;
    const version = new ChangeRow(value);
    const { id } = version;
    const { seq, operation } = readPosition(key);
    const current = version.isPut ? readHead(reader, ns, id) : undefined;
    const head = current?.commitSeq === seq ? current : undefined;
    yield { id, head, position: positionBytes(seq, operation), version };
  }
}

/** Returns `undefined` only if the object was removed after the scan of its index began. */
function readHead(reader: StateReader, ns: number, id: Uint8Array): HeadRow | undefined {
  const row = reader.get(headKey(ns, id, 0, id.length));
  return row && new HeadRow(row);
}
