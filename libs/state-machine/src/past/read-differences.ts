import { compareBytes, decodeUtf8 } from '#codec';
import { type DifferencesRequest, LIMITS, type ReadOutcome } from '#contracts';
import { readNamespace } from '../namespaces';
import { ObjectFilter } from '../object-filter';
import { PAGE_SCAN_ROWS } from '../query/matches';
import type { Candidate } from '../query/query-planner';
import { versionAt } from '../read-history';
import type { StateReader } from '../state-reader';
import { refuseCompacted } from './moments';
import { hasSameContent, NO_OBJECT } from './object-content';
import { changedBetween, LOOKUP_ROWS, retainedIds } from './past-objects';

/** Compares a namespace at two positions. An expired object counts as removed from the commit that removes it. */
export function readDifferences(reader: StateReader, request: DifferencesRequest): ReadOutcome {
  const { fromSeq, toSeq, limit } = request;
  const refused = refuseCompacted(reader, request.ns, fromSeq) ?? refuseCompacted(reader, request.ns, toSeq);
  if (refused) return refused;
  const ns = readNamespace(reader, request.ns)?.number;
  const objects: Uint8Array[] = [];
  if (ns === undefined) return { kind: 'page', objects };
  let [rows, bytes] = [0, 0];
  let last: Uint8Array | undefined;
  for (const { id, head } of idsToCompare(reader, ns, request)) {
    const isUnchanged = head !== undefined && head.commitSeq <= Math.min(fromSeq, toSeq);
    const before = isUnchanged ? NO_OBJECT : objectAt(reader, ns, id, fromSeq);
    const after = isUnchanged ? NO_OBJECT : objectAt(reader, ns, id, toSeq);
    rows += isUnchanged ? 2 : LOOKUP_ROWS;
    bytes += before.length + after.length;
    if (last && (objects.length >= 2 * limit || rows > PAGE_SCAN_ROWS || bytes > LIMITS.pageBytes))
      return { kind: 'page', objects, nextCursor: decodeUtf8(last) };
    if (!hasSameContent(before, after)) objects.push(before, after);
    last = id;
  }
  return { kind: 'page', objects };
}

function idsToCompare(
  reader: StateReader,
  ns: number,
  { fromSeq, toSeq, prefix, after }: DifferencesRequest,
): Iterable<Pick<Candidate, 'id' | 'head'>> {
  const filter = new ObjectFilter({ prefix, ids: { gt: after } });
  const range = { fromSeq: Math.min(fromSeq, toSeq), toSeq: Math.max(fromSeq, toSeq) };
  const changed = range.fromSeq === 0 ? undefined : changedBetween(reader, ns, range);
  if (changed === undefined) return retainedIds(reader, ns, { filter, after: undefined, reverse: false });
  return changed
    .filter(({ id }) => filter.matchesId(id))
    .sort((left, right) => compareBytes(left.id, right.id));
}

function objectAt(reader: StateReader, ns: number, id: Uint8Array, seq: number): Uint8Array {
  const version = seq === 0 ? undefined : versionAt(reader, ns, id, seq);
  return version?.row.isPut ? version.row.json : NO_OBJECT;
}
