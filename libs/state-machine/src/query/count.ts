import { compareBytes } from '#codec';
import type { QueryRequest, ReadOutcome } from '#contracts';
import { decodeCursor, encodeCursor } from '../planner/cursor';
import { indexSources } from '../planner/id-sources';
import { ObjectFilter } from '../planner/object-filter';
import { readApplied } from '../rows/counters';
import { readNamespace } from '../rows/namespaces';
import { ExpiryKind } from '../store/format';
import { expiryRange, joinKey, readExpiryKey } from '../store/keys';
import type { StateReader } from '../store/state-reader';
import { PAGE_SCAN_ROWS, visitMatches } from './matches';

/** Each expired object costs a point read on every page of a count by label. With more, reading the heads is no slower. */
const MOST_EXPIRED_ROWS = 2_000;

/** Counts the objects that match a query: as many as one page may read. */
export function countMatches(reader: StateReader, request: QueryRequest): ReadOutcome {
  const query: QueryRequest = { ...request, order: 'id', fields: undefined };
  const quick = query.at === undefined ? (countAll(reader, query) ?? countByLabel(reader, query)) : undefined;
  if (quick) return quick;
  let count = 0;
  const visited = visitMatches(reader, query, {
    readsVersions: false,
    isFull: () => false,
    take: () => void count++,
  });
  if (visited.kind === 'rejected') return visited;
  const { nextCursor } = visited;
  return { kind: 'count', count, ...(nextCursor === undefined ? {} : { nextCursor }) };
}

/** Whether a query has no condition that an object could fail. */
export function isUnfiltered({ tags = {}, type, prefix = '', ids = {}, where = [] }: QueryRequest): boolean {
  const conditions = [...Object.keys(tags), ...Object.keys(ids), ...where];
  return conditions.length === 0 && type === undefined && prefix === '';
}

/** Counts the objects of a namespace from its own row. Returns `undefined` for any other query. */
function countAll(reader: StateReader, query: QueryRequest): ReadOutcome | undefined {
  if (!isUnfiltered(query) || query.cursor !== undefined) return undefined;
  const { number, objects } = readNamespace(reader, query.ns) ?? { number: 0, objects: 0 };
  const expired = expiredIds(reader, number, PAGE_SCAN_ROWS);
  return expired && { kind: 'count', count: objects - expired.length };
}

/** Counts the objects with one type or one tag from its index alone. Returns `undefined` for any other query. */
function countByLabel(reader: StateReader, query: QueryRequest): ReadOutcome | undefined {
  const namespace = readNamespace(reader, query.ns);
  if (!namespace || (query.where ?? []).length > 0) return undefined;
  const filter = new ObjectFilter(query);
  const [source, ...others] = indexSources(namespace.number, filter, [], []);
  const prefix = source?.rows.kind === 'values' && others.length === 0 ? source.rows.prefixes[0] : undefined;
  const after = query.cursor === undefined ? undefined : decodeCursor(query, query.cursor);
  if (!prefix || (query.cursor !== undefined && !after)) return undefined;
  const expired = expiredIds(reader, namespace.number, MOST_EXPIRED_ROWS);
  if (!expired) return undefined;
  const range = filter.keys(prefix, after);
  // Contradicting bounds match nothing.
  if (compareBytes(range.gte, range.lt) >= 0) return { kind: 'count', count: 0 };
  let rows = 0;
  let last = prefix;
  for (const row of reader.scan({ ...range, limit: PAGE_SCAN_ROWS })) {
    last = row[0];
    rows++;
  }
  const isCounted = (key: Uint8Array): boolean =>
    compareBytes(key, range.gte) >= 0 && compareBytes(key, last) <= 0 && reader.get(key) !== undefined;
  const count = rows - expired.filter((id) => isCounted(joinKey(prefix, id))).length;
  if (rows < PAGE_SCAN_ROWS) return { kind: 'count', count };
  return { kind: 'count', count, nextCursor: encodeCursor(query, last.subarray(prefix.length)) };
}

/**
 * Returns the objects that have expired, and stay in the namespace's number and in its indexes until a command removes
 * them. Returns `undefined` if `maxRows` rows of the group have expired.
 */
function expiredIds(reader: StateReader, ns: number, maxRows: number): readonly Uint8Array[] | undefined {
  const { expiryFromMs, lastTsMs } = readApplied(reader);
  const ids: Uint8Array[] = [];
  let rows = 0;
  for (const [key] of reader.scan(expiryRange(expiryFromMs, lastTsMs))) {
    const row = readExpiryKey(key);
    if (row.kind === ExpiryKind.object && row.ns === ns) ids.push(row.id);
    if (++rows >= maxRows) return undefined;
  }
  return ids;
}
