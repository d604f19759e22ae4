import { ExpiryKind, Table } from '../store/format';
import { HeadRow } from '../rows/head-row';
import { expiryOfTotals } from '../batch/idempotency';
import { expiryKey } from '../store/keys';
import { decodeLease } from '../rows/lease-row';
import { timeOfRepair } from '../rows/repair-rows';
import { timeOfRemoval } from '../streams/stored-streams';
import { expiryOfStream } from '../streams/stream-row';

/** Tables with rows that expire, in the order of the kinds of expiry rows. */
export const EXPIRING_TABLES = [
  { table: Table.heads, kind: ExpiryKind.object },
  { table: Table.leases, kind: ExpiryKind.lease },
  { table: Table.recordTotals, kind: ExpiryKind.idempotencyRecords },
  { table: Table.heads, kind: ExpiryKind.notBefore },
  { table: Table.streams, kind: ExpiryKind.stream },
  { table: Table.removedStreams, kind: ExpiryKind.removedStream },
  { table: Table.repairs, kind: ExpiryKind.repair },
] as const;
type ExpiringKind = (typeof EXPIRING_TABLES)[number]['kind'];

/** Returns the key of the expiry row of this kind for a row of a namespace, or `undefined` if there is none. */
export function expiryKeyOf(
  kind: ExpiringKind,
  number: number,
  { rest, value }: { readonly rest: Uint8Array; readonly value: Uint8Array },
): Uint8Array | undefined {
  const atMs = timeOf(kind, value);
  return atMs === 0 ? undefined : expiryKey(atMs, kind, number, rest);
}

function timeOf(kind: ExpiringKind, value: Uint8Array): number {
  switch (kind) {
    case ExpiryKind.object:
      return new HeadRow(value).expiresAtMs;
    case ExpiryKind.lease:
      return decodeLease(value).expiresAtMs;
    case ExpiryKind.idempotencyRecords:
      return expiryOfTotals(value);
    case ExpiryKind.notBefore:
      return new HeadRow(value).notBeforeMs;
    case ExpiryKind.stream:
      return expiryOfStream(value);
    case ExpiryKind.removedStream:
      return timeOfRemoval(value);
    case ExpiryKind.repair:
      return timeOfRepair(value);
  }
}
