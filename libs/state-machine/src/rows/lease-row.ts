import { ByteReader, ByteWriter, decodeUtf8, encodeUtf8, sizedLength, utf8Length } from '#codec';
import type { Lease, ReadOutcome } from '#contracts';
import { readApplied } from './counters';
import { leaseKey } from '../store/keys';
import { readNamespace } from './namespaces';
import type { StateReader } from '../store/state-reader';

/** A lease that was neither released nor removed. Past `expiresAtMs` it is no longer held. */
export interface LeaseRow {
  readonly owner: string;
  readonly token: number;
  readonly expiresAtMs: number;
  /** Of the lease of a run: the trigger that has sent that run. Writes with this lease don't fire it. */
  readonly trigger?: string | undefined;
}

export function encodeLease({ owner, token, expiresAtMs, trigger }: LeaseRow): Uint8Array {
  const ownerBytes = utf8Length(owner);
  const writer = new ByteWriter(14 + sizedLength(ownerBytes));
  writer.u48(expiresAtMs);
  writer.u64(token);
  writer.string(owner, ownerBytes);
  if (trigger !== undefined) writer.string(trigger);
  return writer.finish();
}

export function decodeLease(row: Uint8Array): LeaseRow {
  const bytes = new ByteReader(row);
  const lease = { expiresAtMs: bytes.u48(), token: bytes.u64(), owner: bytes.string() };
  if (bytes.remaining === 0) return lease;
  const trigger = bytes.string();
  bytes.expectEnd('a lease row');
  return { trigger, ...lease };
}

/** Returns a lease if it is held at `nowMs`. */
export function heldLease(
  reader: StateReader,
  ns: number,
  key: Uint8Array,
  nowMs: number,
): LeaseRow | undefined {
  const row = reader.get(leaseKey(ns, key));
  if (!row) return undefined;
  const lease = decodeLease(row);
  return lease.expiresAtMs > nowMs ? lease : undefined;
}

/** Reads a lease. Its expiry depends only on the time of the log: the reader's clock may be ahead of the leader's. */
export function readLease(reader: StateReader, ns: string, key: string): ReadOutcome {
  const namespace = readNamespace(reader, ns);
  if (!namespace) return { kind: 'absent' };
  const held = heldLease(reader, namespace.number, encodeUtf8(key), readApplied(reader).lastTsMs);
  return held ? { kind: 'lease', lease: leaseOf(encodeUtf8(key), held) } : { kind: 'absent' };
}

export function leaseOf(key: Uint8Array, { owner, token, expiresAtMs }: LeaseRow): Lease {
  return { key: decodeUtf8(key), owner, token, expiresAtMs };
}
