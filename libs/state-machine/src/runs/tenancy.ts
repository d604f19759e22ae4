// The leases that end when their namespace is removed or rewound; see docs/adr/0280-tenant-borders.md.
import { encodeUtf8 } from '#codec';
import { type Lease, TENANCY_KEY } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { dropLease, holdLease } from '../leases/apply-lease';
import { heldLease, leaseOf } from '../rows/lease-row';
import { leaseKey, prefixRange } from '../store/keys';
import type { RunsCommit } from './runs-commit';
import { LAST_MS } from './stored-stay';

export const TENANCY_OWNER = 'agentstate';
const KEY = encodeUtf8(TENANCY_KEY);

/** Returns the lease with which a program fences the writes that may outlast their run. The first claim creates it. */
export function tenancyOf({ state, ns, seq, tsMs }: RunsCommit): Lease {
  const held = heldLease(state.rows, ns, KEY, tsMs);
  if (held) return leaseOf(KEY, held);
  return holdLease(state, ns, KEY, { owner: TENANCY_OWNER, token: seq, expiresAtMs: LAST_MS });
}

/** Drops that lease and all permits. */
export function endTenancy(state: BatchState, ns: number): void {
  const prefix = leaseKey(ns, KEY);
  const keyOffset = prefix.length - KEY.length;
  const keys = Array.from(state.rows.scan(prefixRange(prefix)), ([key]) => key.slice(keyOffset));
  for (const key of keys) dropLease(state, ns, key);
}
