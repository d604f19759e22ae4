import { compareBytes, decodeUtf8, encodeUtf8 } from '#codec';
import { LIMITS, type ReadOutcome, type ReadRequest, TENANCY_KEY } from '#contracts';
import { readApplied } from '../rows/counters';
import { decodeCursor, encodeCursor } from '../planner/cursor';
import { Table } from '../store/format';
import { joinKey, namespacePrefix, prefixRange } from '../store/keys';
import { decodeLease } from '../rows/lease-row';
import { readNamespace } from '../rows/namespaces';
import { formatTime } from '../rows/object-row';
import { PAGE_SCAN_ROWS } from '../query/matches';
import { invalidField } from '../rows/rejection';
import type { StateReader } from '../store/state-reader';
import { decodeStream, isUnexpired } from '../streams/stream-row';

const LISTS = {
  leases: { table: Table.leases, describe: describeLease },
  streamList: { table: Table.streams, describe: describeStream },
};

/** Returns a page of the held leases or the streams of a namespace as JSON, ordered by name. */
export function readNamedRows(
  reader: StateReader,
  request: Extract<ReadRequest, { kind: keyof typeof LISTS }>,
): ReadOutcome {
  const prefix = encodeUtf8(request.prefix);
  const first = request.cursor === undefined ? prefix : decodeCursor(request, request.cursor);
  if (first === undefined || compareBytes(first.subarray(0, prefix.length), prefix) !== 0)
    return invalidField('cursor', 'the cursor is corrupt or belongs to another request');
  const namespace = readNamespace(reader, request.ns);
  const objects: Uint8Array[] = [];
  if (!namespace || prefix.length > LIMITS.idBytes) return { kind: 'page', objects };
  const { table, describe } = LISTS[request.kind];
  const start = namespacePrefix(table, namespace.number);
  const { lt } = prefixRange(joinKey(start, prefix));
  const { lastTsMs } = readApplied(reader);
  let rows = 0;
  for (const [key, value] of reader.scan({ gte: joinKey(start, first), lt })) {
    const name = key.subarray(start.length);
    if (objects.length >= request.limit || rows++ >= PAGE_SCAN_ROWS)
      return { kind: 'page', objects, nextCursor: encodeCursor(request, name) };
    const item = describe(decodeUtf8(name), value, lastTsMs);
    if (item) objects.push(encodeUtf8(JSON.stringify(item)));
  }
  return { kind: 'page', objects };
}

function describeLease(key: string, row: Uint8Array, nowMs: number): object | undefined {
  if (key.startsWith(TENANCY_KEY)) return undefined;
  const { owner, token, expiresAtMs } = decodeLease(row);
  return expiresAtMs > nowMs ? { key, owner, token, expires_at: formatTime(expiresAtMs) } : undefined;
}

function describeStream(id: string, row: Uint8Array, nowMs: number): object | undefined {
  const stream = decodeStream(row);
  if (stream.isGone || !isUnexpired(stream, nowMs)) return undefined;
  return { id, content_type: stream.contentType, bytes: stream.tail, closed: stream.isClosed };
}
