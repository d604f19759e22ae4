import { encodeUtf8 } from '#codec';
import type { Applied, CommitSeq, Lease, LeaseCommand } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { ExpiryKind, NO_VALUE } from '../store/format';
import { expiryKey, leaseKey } from '../store/keys';
import { decodeLease, encodeLease, heldLease, type LeaseRow, leaseOf } from '../rows/lease-row';
import { formatTime } from '../rows/object-row';
import { rejected, unchanged } from '../rows/rejection';

/**
 * Acquires, renews or releases a lease. Leases depend only on the command's time, which the log determines: a leader
 * that was paused can neither end nor renew a lease by its own clock. The fencing token is the commit position at
 * which the lease was acquired. It therefore always increases, even after expiry, release and restore.
 */
export function applyLease(state: BatchState, command: LeaseCommand, tsMs: number): Applied {
  const key = encodeUtf8(command.key);
  const number = state.namespace(command.ns)?.number;
  const held = number === undefined ? undefined : heldLease(state.rows, number, key, tsMs);
  switch (command.action) {
    case 'acquire':
      return acquire(state, command, { key, held, tsMs });
    case 'renew':
    case 'release': {
      if (number === undefined || held?.owner !== command.owner || held.token !== command.token)
        return lost(command, held);
      return command.action === 'renew'
        ? hold(state, number, key, { ...held, expiresAtMs: tsMs + (command.ttlMs ?? 0) })
        : release(state, number, key);
    }
  }
}

/**
 * The owner may acquire its own lease again, for example after a lost response. It gets a new token, and the old one
 * becomes stale.
 */
function acquire(
  state: BatchState,
  command: LeaseCommand,
  { key, held, tsMs }: { key: Uint8Array; held: LeaseRow | undefined; tsMs: number },
): Applied {
  if (held && held.owner !== command.owner) {
    const detail = `the lease is held by ${JSON.stringify(held.owner)}`;
    return rejected('lease_held', detail, holderOf(held));
  }
  const ns = state.namespace(command.ns) ?? state.createNamespace(command.ns);
  const position = (state.counters.commitSeq + 1) as CommitSeq;
  state.counters.commitSeq = position;
  return hold(state, ns.number, key, {
    owner: command.owner,
    token: position,
    expiresAtMs: tsMs + (command.ttlMs ?? 0),
  });
}

function hold(state: BatchState, ns: number, key: Uint8Array, lease: LeaseRow): Applied {
  return unchanged({
    kind: 'done',
    commitSeq: state.counters.commitSeq,
    results: [{ kind: 'lease', lease: holdLease(state, ns, key, lease) }],
  });
}

/** Stores a lease in place of an earlier one. */
export function holdLease(state: BatchState, ns: number, key: Uint8Array, lease: LeaseRow): Lease {
  dropLease(state, ns, key);
  state.rows.put(leaseKey(ns, key), encodeLease(lease));
  state.rows.put(expiryKey(lease.expiresAtMs, ExpiryKind.lease, ns, key), NO_VALUE);
  return leaseOf(key, lease);
}

function release(state: BatchState, ns: number, key: Uint8Array): Applied {
  dropLease(state, ns, key);
  return unchanged({ kind: 'done', commitSeq: state.counters.commitSeq, results: [{ kind: 'deleted' }] });
}

/** Removes a lease if it exists, expired or not. */
export function dropLease(state: BatchState, ns: number, key: Uint8Array): void {
  const row = state.rows.get(leaseKey(ns, key));
  if (!row) return;
  state.rows.delete(leaseKey(ns, key));
  state.rows.delete(expiryKey(decodeLease(row).expiresAtMs, ExpiryKind.lease, ns, key));
}

function lost({ key, token }: LeaseCommand, held: LeaseRow | undefined): Applied {
  const detail = `lease ${JSON.stringify(key)} is not held with token ${token ?? 0}`;
  return rejected('lease_lost', detail, held && holderOf(held));
}

function holderOf({ owner, expiresAtMs }: LeaseRow): { owner: string; expires_at: string } {
  return { owner, expires_at: formatTime(expiresAtMs) };
}
