import { LIMITS, type ReadRequest } from '#contracts';
import { ChangeRow } from '../rows/change-row';
import { ComparedObject } from '../where/compared-object';
import { readApplied } from '../rows/counters';
import { decodeCursor, encodeCursor } from '../planner/cursor';
import { buildingPaths } from '../planner/field-conditions';
import { readFieldIndexes } from '../rows/field-indexes';
import type { HeadRow } from '../rows/head-row';
import { headSource, type RowCount } from '../planner/id-sources';
import { changeKey } from '../store/keys';
import { type NamespaceRow, readNamespace } from '../rows/namespaces';
import { resolveMoment } from '../history/moments';
import { changedBetween, type PastPage, scanVersions, undoChanges, undoLimit } from '../history/past-objects';
import { invalidField, type RejectedRead } from '../rows/rejection';
import type { StateReader } from '../store/state-reader';
import {
  type AccessPath,
  type Candidate,
  candidates,
  chooseAccessPath,
  countObjects,
  residualFilters,
  type Search,
  searchFor,
} from '../planner/query-planner';
import { costOf } from '../where/where';

/**
 * A page also ends, with a cursor, after this many rows or this much work, so that a selective query can't block
 * other requests. Work is measured in bytes of the objects read, counted again for each condition on their bodies.
 * Such a page may be short or even empty, and still have a next page.
 */
export const PAGE_SCAN_ROWS = 20_000;
const PAGE_SCAN_COST = 2 * LIMITS.pageBytes;

export type SearchRequest = Extract<ReadRequest, { kind: 'list' | 'query' }>;

/** Receives the matching objects of a page. */
export interface MatchVisitor {
  isFull(): boolean;
  /** `version` is set if `readsVersions` is, or if the query has conditions on bodies. */
  take(id: Uint8Array, head: HeadRow, version: ChangeRow | undefined): void;
  readonly readsVersions: boolean;
}

export type VisitedPage =
  { readonly kind: 'visited'; readonly rows: number; readonly nextCursor?: string } | RejectedRead;

/**
 * Visits the live objects that match a list or query, in its order, behind its cursor. Returns the cursor of the next
 * page unless all were visited, and the number of rows read from the index.
 */
export function visitMatches(
  reader: StateReader,
  request: SearchRequest,
  visitor: MatchVisitor,
): VisitedPage {
  let after: Uint8Array | undefined;
  if (request.cursor !== undefined) {
    after = decodeCursor(request, request.cursor);
    if (!after) return invalidField('cursor', 'the cursor is corrupt or belongs to another query');
  }
  const moment = request.at && resolveMoment(reader, request.ns, request.at);
  if (moment?.kind === 'rejected') return moment;
  const namespace = readNamespace(reader, request.ns);
  if (!namespace) return { kind: 'visited', rows: 0 };
  const search = searchOf(reader, namespace, request);
  const read = { rows: 0 };
  const found = candidatesAt(reader, { search, seq: moment?.seq ?? namespace.commitSeq, after }, read);
  if ('reason' in found) return invalidField('where', `${found.reason}, or send allow_scan=true`);
  const timeMs = moment?.timeMs ?? readApplied(reader).lastTsMs;
  const { filter, where } = search;
  const readsVersions = visitor.readsVersions || where.length > 0;
  const costPerByte = 1 + costOf(where);
  let rowsVisited = 0;
  let cost = 0;
  let last: Uint8Array | undefined;
  for (const candidate of found) {
    const { id, head, position } = candidate;
    if (last && (visitor.isFull() || rowsVisited >= PAGE_SCAN_ROWS || cost >= PAGE_SCAN_COST))
      return { kind: 'visited', rows: read.rows, nextCursor: encodeCursor(request, last) };
    last = position;
    rowsVisited += candidate.rows ?? 1;
    cost += candidate.version?.row.length ?? 0;
    if (!head?.isLive(timeMs) || !filter.matchesId(id) || !filter.matchesLabels(head.labels)) continue;
    const version = readsVersions
      ? (candidate.version ?? readVersion(reader, namespace.number, head))
      : undefined;
    const compared =
      version && where.length > 0 ? new ComparedObject(version.json, where, version.body.start) : undefined;
    if (compared?.meets(where) !== false) visitor.take(id, head, version);
    cost += Math.max(costPerByte * (version?.jsonBytes ?? 0), compared?.workBytes ?? 0);
  }
  return { kind: 'visited', rows: read.rows };
}

/** Returns the candidates of a page at a commit position, or the reason why the query would read too many. */
export function candidatesAt(
  reader: StateReader,
  page: PastPage,
  read: RowCount,
  maxChanges = undoLimit(page.search),
): Iterable<Candidate> | { readonly reason: string } {
  const { search, seq, after } = page;
  const { number, commitSeq } = search.namespace;
  const changed = changedBetween(reader, number, { fromSeq: seq, toSeq: commitSeq }, maxChanges);
  if (changed === undefined) {
    if (mayScan(reader, search, { kind: 'source', source: headSource(number) }))
      return scanVersions(reader, page);
    return {
      reason: `indexes are not available this far in the past, and the query would read more than ${LIMITS.scanObjects} objects; filter by prefix, query a fork of that moment`,
    };
  }
  const access = chooseAccessPath(reader, search);
  if (!mayScan(reader, search, access)) return { reason: scanLimitReason(search, access) };
  const present = candidates(reader, search, access, after, read);
  return changed.length === 0 ? present : undoChanges(reader, page, present, changed);
}

/** Returns the version that a head refers to. Throws if it is missing, because the state is then corrupt. */
export function readVersion(reader: StateReader, ns: number, head: HeadRow): ChangeRow {
  const row = reader.get(changeKey(ns, head.commitSeq, head.operation));
  if (!row) throw new Error(`missing version at commit position ${head.commitSeq}`);
  return new ChangeRow(row);
}

export function searchOf(reader: StateReader, namespace: NamespaceRow, request: SearchRequest): Search {
  if (request.kind === 'list') return searchFor(namespace, request, {});
  const { where = [], order, allowScan } = request;
  const indexes = where.length > 0 ? readFieldIndexes(reader, namespace.number) : [];
  return searchFor(namespace, request, { where, indexes, order, allowScan });
}

/**
 * Whether the query is allowed. The limit only counts objects that must be read to evaluate conditions without an
 * index.
 */
export function mayScan(reader: StateReader, search: Search, access: AccessPath): boolean {
  if (search.allowScan || residualFilters(search, access).length === 0) return true;
  return countObjects(reader, search, access, LIMITS.scanObjects + 1) <= LIMITS.scanObjects;
}

/** Explains why {@link mayScan} is false, and how to change the conditions. */
export function scanLimitReason(search: Search, access: AccessPath): string {
  const building = buildingPaths(search.indexes, search.where);
  const texts = [...new Set(residualFilters(search, access).map(({ text }) => text))];
  const index =
    building.length > 0
      ? `wait until the index of ${building.join(', ')} is complete`
      : `add an index on ${texts.join(', ')} (namespace setting indexes)`;
  return `the query would read more than ${LIMITS.scanObjects} objects; ${index}, filter by type, tags or prefix`;
}
