import { compareBytes, decodeUtf8 } from '#codec';
import { type DifferencesRequest, LIMITS, type ReadOutcome } from '#contracts';
import type { NamespaceRow } from '../rows/namespaces';
import { ObjectFilter } from '../planner/object-filter';
import { PAGE_SCAN_ROWS } from '../query/matches';
import type { Candidate } from '../planner/query-planner';
import type { StateReader } from '../store/state-reader';
import { hasSameContent, NO_OBJECT } from '../history/object-content';
import { changedBetween, LOOKUP_ROWS, retainedIds, SEEK_ROWS } from '../history/past-objects';

/** The JSON of an object at two positions; empty where it doesn't exist. */
export type Comparison = readonly [before: Uint8Array, after: Uint8Array];

/** Returns the next comparisons that differ in content. `compare` is called for each id that may have changed. */
export function pageOfDifferences(
  reader: StateReader,
  namespace: NamespaceRow,
  request: DifferencesRequest,
  compare: (id: Uint8Array) => Comparison,
): ReadOutcome {
  const { fromSeq, toSeq, limit } = request;
  const objects: Uint8Array[] = [];
  let [rows, bytes] = [0, 0];
  let last: Uint8Array | undefined;
  for (const { id, head } of idsToCompare(reader, namespace, request)) {
    const isUnchanged = head !== undefined && head.commitSeq <= Math.min(fromSeq, toSeq);
    const [before, after] = isUnchanged ? [NO_OBJECT, NO_OBJECT] : compare(id);
    const needsNoScan = fromSeq === 0 && head !== undefined && head.commitSeq <= toSeq;
    rows += isUnchanged ? 2 : needsNoScan ? LOOKUP_ROWS : 3 * SEEK_ROWS;
    bytes += before.length + after.length;
    if (last && (objects.length >= 2 * limit || rows > PAGE_SCAN_ROWS || bytes > LIMITS.pageBytes))
      return { kind: 'page', objects, nextCursor: decodeUtf8(last) };
    if (!hasSameContent(before, after, request.withRenewals)) objects.push(before, after);
    last = id;
  }
  return { kind: 'page', objects };
}

function idsToCompare(
  reader: StateReader,
  { number: ns, compactedThrough }: NamespaceRow,
  { fromSeq, toSeq, prefix, after }: DifferencesRequest,
): Iterable<Pick<Candidate, 'id' | 'head'>> {
  const filter = new ObjectFilter({ prefix, ids: { gt: after } });
  const range = { fromSeq: Math.min(fromSeq, toSeq), toSeq: Math.max(fromSeq, toSeq) };
  const hasAllChanges = range.fromSeq > 0 && range.fromSeq >= compactedThrough;
  const changed = hasAllChanges ? changedBetween(reader, ns, range) : undefined;
  if (changed === undefined) return retainedIds(reader, ns, { filter, after: undefined, reverse: false });
  return changed
    .filter(({ id }) => filter.matchesId(id))
    .sort((left, right) => compareBytes(left.id, right.id));
}
