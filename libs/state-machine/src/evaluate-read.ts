import { encodeUtf8, decodeUtf8 } from '#codec';
import {
  LIMITS,
  type ObjectVersion,
  type QueryPlan,
  type QueryRequest,
  type ReadOutcome,
  type ReadRequest,
} from '#contracts';
import { readApplied } from './rows/counters';
import { buildingPaths } from './planner/field-conditions';
import { readFieldIndexes } from './rows/field-indexes';
import { readChangedStreams } from './forks/changed-streams';
import { readCopy } from './forks/copy';
import { readLinks } from './rows/fork-rows';
import { HeadRow, readLabelBytes } from './rows/head-row';
import { headKey } from './store/keys';
import { readLease } from './rows/lease-row';
import { readNamedRows } from './listings/named-rows';
import { readCommits } from './listings/commits';
import { readNamespace } from './rows/namespaces';
import { readTimeline } from './history/moments';
import { readDifferences } from './forks/read-differences';
import { countMatches } from './query/count';
import { bodyProjection } from './query/project-body';
import { mayScan, readVersion, searchOf, type SearchRequest, visitMatches } from './query/matches';
import { chooseAccessPath, countObjects, residualFilters } from './planner/query-planner';
import { readHistory, readPast } from './history/read-history';
import { readNamespaces } from './listings/read-namespaces';
import { readSegments } from './listings/read-segments';
import { readRunCounts, readRuns } from './runs/read-runs';
import { readRunTimeline } from './runs/read-timeline';
import type { StateReader } from './store/state-reader';
import { withoutPauses } from './store/steps';
import { readFeed } from './streams/read-feed';
import { listStreams, readStream } from './streams/read-stream';
import { readErasure, readRemoval } from './rows/erasure-rows';

/**
 * Evaluates a read on a replica's state. Expiry is evaluated at the time of the last command, as for writes, so a
 * read never contradicts a write that was acknowledged before it. A cursor that is corrupt or belongs to another
 * query is rejected with `invalid_request`.
 */
export function evaluateRead(reader: StateReader, request: ReadRequest): ReadOutcome {
  switch (request.kind) {
    case 'get':
      return request.at
        ? readPast(reader, request, request.at)
        : readObject(reader, readNamespace(reader, request.ns), request.id);
    case 'history':
      return readHistory(reader, request);
    case 'timeline':
      return readTimeline(reader, request);
    case 'differences':
      return readDifferences(reader, request);
    case 'copy':
      return readCopy(reader, request);
    case 'changedStreams':
      return readChangedStreams(reader, request);
    case 'forks':
      return { kind: 'forks', forks: readLinks(reader, request) };
    case 'explain':
      return explainQuery(reader, request.query);
    case 'indexes':
      return readIndexes(reader, request.ns);
    case 'stream':
      return readStream(reader, request);
    case 'feed':
      return withoutPauses(readFeed(reader, request));
    case 'streams':
      return listStreams(reader, request);
    case 'erasure':
      return readErasure(reader, request.ns, request.id);
    case 'removal':
      return readRemoval(reader, request.ns);
    case 'leases':
    case 'streamList':
      return readNamedRows(reader, request);
    case 'commits':
      return readCommits(reader, request);
    case 'lease':
      return readLease(reader, request.ns, request.key);
    case 'list':
    case 'query':
      return readPage(reader, request).outcome;
    case 'count':
      return countMatches(reader, request.query);
    case 'matches':
      return findMatches(reader, request);
    case 'objects':
      return readObjects(reader, request.ns, request.ids);
    case 'namespaces':
      return readNamespaces(reader, request);
    case 'runs':
      return readRuns(reader, request);
    case 'runCounts':
      return readRunCounts(reader, request);
    case 'runTimeline':
      return readRunTimeline(reader, request);
    case 'segments':
      return readSegments(reader, request);
  }
}

function readObject(
  reader: StateReader,
  namespace: { readonly number: number } | undefined,
  id: string,
): ReadOutcome {
  if (!namespace) return { kind: 'absent' };
  const idBytes = encodeUtf8(id);
  const row = reader.get(headKey(namespace.number, idBytes, 0, idBytes.length));
  if (!row) return { kind: 'absent' };
  const head = new HeadRow(row);
  if (head.expiresAtMs !== 0 && !head.isLive(readApplied(reader).lastTsMs)) return { kind: 'absent' };
  const { json } = readVersion(reader, namespace.number, head);
  return { kind: 'object', json, commitSeq: head.commitSeq };
}

const NULL = encodeUtf8('null');

/** Returns the objects with these ids, and `null` for each id without one. Rejected if they exceed a page. */
function readObjects(reader: StateReader, ns: string, ids: readonly string[]): ReadOutcome {
  const namespace = readNamespace(reader, ns);
  const objects: Uint8Array[] = [];
  let bytes = 0;
  for (const id of ids) {
    if (bytes >= LIMITS.pageBytes) {
      const detail = `the objects exceed ${LIMITS.pageBytes} bytes in total; request fewer ids at once`;
      const extras = { limit_bytes: LIMITS.pageBytes };
      return { kind: 'rejected', code: 'payload_too_large', detail, extras };
    }
    const found = readObject(reader, namespace, id);
    const json = found.kind === 'object' ? found.json : NULL;
    objects.push(json);
    bytes += json.length;
  }
  return { kind: 'page', objects };
}

/** Returns the field indexes of a namespace that are ready, and those that are still being built. */
function readIndexes(reader: StateReader, ns: string): ReadOutcome {
  const namespace = readNamespace(reader, ns);
  const indexes = namespace ? readFieldIndexes(reader, namespace.number) : [];
  const inState = (wanted: string): string[] =>
    indexes.filter(({ state }) => state === wanted).map(({ text }) => text);
  return { kind: 'indexes', ready: inState('ready'), building: inState('building') };
}

/** Returns a page of objects, and the number of rows read for it. */
function readPage(reader: StateReader, request: SearchRequest): { outcome: ReadOutcome; rows: number } {
  const project = request.kind === 'query' && request.fields ? bodyProjection(request.fields) : undefined;
  const objects: Uint8Array[] = [];
  let bytes = 0;
  const visited = visitMatches(reader, request, {
    readsVersions: true,
    isFull: () => objects.length >= request.limit || bytes >= LIMITS.pageBytes,
    take: (_id, _head, version) => {
      if (!version) throw new Error('a page needs the versions of its objects');
      const json = project ? project(version) : version.json;
      objects.push(json);
      bytes += json.length;
    },
  });
  if (visited.kind === 'rejected') return { outcome: visited, rows: 0 };
  const { rows, nextCursor } = visited;
  return { outcome: { kind: 'page', objects, ...(nextCursor === undefined ? {} : { nextCursor }) }, rows };
}

/** Returns the ids and versions of matching objects: as many as one page may read. */
function findMatches(
  reader: StateReader,
  { query, limit, limitBytes }: Extract<ReadRequest, { kind: 'matches' }>,
): ReadOutcome {
  const namespace = readNamespace(reader, query.ns);
  // Deleting an object reads its body only to remove it from the indexes on JSON paths.
  const readsBodies = namespace !== undefined && readFieldIndexes(reader, namespace.number).length > 0;
  const matches: ObjectVersion[] = [];
  let bytes = 0;
  const visited = visitMatches(reader, query, {
    readsVersions: false,
    isFull: () => matches.length >= limit || bytes >= limitBytes,
    take: (id, { commitSeq, labels, jsonBytes }) => {
      matches.push({ id: decodeUtf8(id), commitSeq });
      // Each tag has an index row, so even a short one takes its share of a write.
      const tagBytes = Math.ceil(
        (readLabelBytes(labels).tags.length * LIMITS.writeBytes) / LIMITS.changedTags,
      );
      bytes += Math.max(tagBytes, id.length + labels.length + (readsBodies ? jsonBytes : 0));
    },
  });
  if (visited.kind === 'rejected') return visited;
  const { nextCursor } = visited;
  return { kind: 'matches', matches, bytes, ...(nextCursor === undefined ? {} : { nextCursor }) };
}

/** Returns the plan of a query, and the cost of its first page. */
function explainQuery(reader: StateReader, query: QueryRequest): ReadOutcome {
  const namespace = readNamespace(reader, query.ns);
  if (!namespace) {
    const comparedPaths = [...new Set((query.where ?? []).map(({ text }) => text))];
    const nothing = { buildingPaths: [], rowsExpected: 0, rowsRead: 0, rowsReturned: 0 };
    return { kind: 'plan', plan: { index: 'objects', comparedPaths, isAllowed: true, ...nothing } };
  }
  const search = searchOf(reader, namespace, query);
  const access = chooseAccessPath(reader, search);
  const isAllowed = mayScan(reader, search, access);
  const { outcome, rows } = isAllowed
    ? readPage(reader, query)
    : readPage(reader, { ...query, allowScan: true });
  if (outcome.kind !== 'page') return outcome;
  const plan: QueryPlan = {
    index: access.kind === 'changes' ? 'changes' : access.source.name,
    rowsExpected: countObjects(reader, search, access, LIMITS.scanObjects + 1),
    comparedPaths: [...new Set(residualFilters(search, access).map(({ text }) => text))],
    buildingPaths: buildingPaths(search.indexes, search.where),
    isAllowed,
    rowsRead: rows,
    rowsReturned: outcome.objects.length,
  };
  return { kind: 'plan', plan };
}
