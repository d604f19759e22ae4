import { compareBytes, decodeUtf8, encodeUtf8, prefixEnd } from '#codec';
import { LIMITS, type ReadOutcome, type ReadRequest } from '#contracts';
import { readApplied } from '../rows/counters';
import { decodeCursor, encodeCursor } from '../planner/cursor';
import { Table } from '../store/format';
import { HeadRow } from '../rows/head-row';
import { joinKey, namespacePrefix } from '../store/keys';
import { readNamespace } from '../rows/namespaces';
import { PAGE_SCAN_ROWS } from '../query/matches';
import { invalidField } from '../rows/rejection';
import type { StateReader } from '../store/state-reader';

/**
 * Returns the distinct next segments of ids as JSON strings, in id order: the text between the prefix and the next
 * delimiter, or the end of the id. Skips all other ids of a segment, so the cost depends on the number of segments.
 */
export function readSegments(
  reader: StateReader,
  request: Extract<ReadRequest, { kind: 'segments' }>,
): ReadOutcome {
  const after = request.cursor === undefined ? undefined : decodeCursor(request, request.cursor);
  if (request.cursor !== undefined && after === undefined)
    return invalidField('cursor', 'the cursor is corrupt or belongs to another request');
  const namespace = readNamespace(reader, request.ns);
  const prefix = encodeUtf8(request.prefix);
  if (!namespace || prefix.length > LIMITS.idBytes) return { kind: 'page', objects: [] };
  const { lastTsMs } = readApplied(reader);
  const isLive = (row: Uint8Array | undefined): boolean =>
    row !== undefined && new HeadRow(row).isLive(lastTsMs);
  const heads = namespacePrefix(Table.heads, namespace.number);
  const start = joinKey(heads, prefix);
  const delimiter = encodeUtf8(request.delimiter);
  const lt = prefixEnd(start);
  const segments: Uint8Array[] = [];
  let rows = 0;
  let next: Uint8Array | undefined = after === undefined ? start : joinKey(heads, after);
  // The position of a forged cursor may be outside of the prefix.
  if (compareBytes(next, start) < 0) next = start;
  while (next !== undefined && compareBytes(next, lt) < 0) {
    const gte: Uint8Array = next;
    next = undefined;
    for (const [key, value] of reader.scan({ gte, lt })) {
      if (segments.length >= request.limit || rows >= PAGE_SCAN_ROWS)
        return {
          kind: 'page',
          objects: segments,
          nextCursor: encodeCursor(request, key.subarray(heads.length)),
        };
      rows++;
      if (!isLive(value) || key.length === start.length) continue;
      const end = indexOf(key, delimiter, start.length);
      // An id without the delimiter sorts before the longer ids of the same segment, but not always right before them.
      const isKnown = end > start.length && isLive(reader.get(key.subarray(0, end)));
      if (!isKnown)
        segments.push(
          encodeUtf8(JSON.stringify(decodeUtf8(key, start.length, end === -1 ? key.length : end))),
        );
      if (end === -1) continue;
      next = prefixEnd(key.subarray(0, end + delimiter.length));
      break;
    }
  }
  return { kind: 'page', objects: segments };
}

function indexOf(bytes: Uint8Array, wanted: Uint8Array, from: number): number {
  for (let at = from; at + wanted.length <= bytes.length; at++)
    if (wanted.every((byte, index) => byte === bytes[at + index])) return at;
  return -1;
}
