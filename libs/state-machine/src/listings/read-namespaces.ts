import { compareBytes, decodeUtf8 } from '#codec';
import type { NamespacePattern, NamespaceTotals, ReadOutcome, ReadRequest } from '#contracts';
import { keyAfter, namespaceKey, prefixRange } from '../store/keys';
import { decodeNamespace } from '../rows/namespaces';
import { readOwnership } from '../rows/ownerships';
import { PAGE_SCAN_ROWS } from '../query/matches';
import type { KeyRange, StateReader } from '../store/state-reader';
import { firstAvailable } from '../history/read-changes';

/**
 * Lists the namespaces with objects that this group serves, ordered by name. Reads only rows whose names match a
 * pattern, so the cost doesn't depend on other clients.
 */
export function readNamespaces(
  reader: StateReader,
  { patterns, after, limit }: Extract<ReadRequest, { kind: 'namespaces' }>,
): ReadOutcome {
  const namespaces: NamespaceTotals[] = [];
  let rows = 0;
  let last: string | undefined;
  for (const range of rangesOf(patterns, after)) {
    for (const [key, value] of reader.scan(range)) {
      if (last !== undefined && (namespaces.length >= limit || rows >= PAGE_SCAN_ROWS))
        return { kind: 'namespaces', namespaces, next: last };
      last = decodeUtf8(key, 1);
      rows++;
      const { objects, bytes, historyBytes = 0 } = decodeNamespace(value);
      if (objects > 0 && isServed(reader, last))
        namespaces.push({
          ns: last,
          objects,
          bytes,
          historyBytes,
          historyFrom: firstAvailable(reader, last),
        });
    }
  }
  return { kind: 'namespaces', namespaces };
}

/** Rows of namespaces that are moving in, or have moved away, belong to another group. */
function isServed(reader: StateReader, ns: string): boolean {
  const state = readOwnership(reader, ns)?.state ?? 'owned';
  return state === 'owned' || state === 'frozen';
}

/** Returns the ranges of keys that the patterns cover: ordered, and without overlaps. */
function rangesOf(patterns: readonly NamespacePattern[], after: string | undefined): KeyRange[] {
  const start = after === undefined ? undefined : keyAfter(namespaceKey(after), NOTHING);
  const ranges: KeyRange[] = [];
  for (const { text, isPrefix } of patterns) {
    const key = namespaceKey(text);
    const { gte, lt } = isPrefix ? prefixRange(key) : { gte: key, lt: keyAfter(key, NOTHING) };
    ranges.push({ gte: start && compareBytes(start, gte) > 0 ? start : gte, lt });
  }
  // The ranges of two patterns are disjoint, or one contains the other. The larger one comes first.
  ranges.sort((left, right) => compareBytes(left.gte, right.gte) || compareBytes(right.lt, left.lt));
  const disjoint: KeyRange[] = [];
  for (const range of ranges) {
    const end = disjoint.at(-1)?.lt;
    const isNew = end === undefined || compareBytes(range.gte, end) >= 0;
    if (isNew && compareBytes(range.gte, range.lt) < 0) disjoint.push(range);
  }
  return disjoint;
}

const NOTHING = new Uint8Array(0);
