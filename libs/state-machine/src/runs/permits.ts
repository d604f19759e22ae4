// A permit is a lease that lets one worker start runs of a namespace. Its name is in the worker's token, so a launcher can
// empty a worker that has no handler for signals: it ends the permit, and waits for the running runs.
import { decodeUtf8, encodeUtf8 } from '#codec';
import {
  type Applied,
  type GrantPermit,
  LIMITS,
  type OperationResult,
  permitKey,
  RUN_IDS,
  RUN_TYPES,
} from '#contracts';
import { dropLease, holdLease } from '../leases/apply-lease';
import { heldLease, type LeaseRow } from '../rows/lease-row';
import { rejected } from '../rows/rejection';
import { leaseKey, prefixRange, tagKey } from '../store/keys';
import { inPages } from '../store/pages';
import { endAttempt } from './attempt-ends';
import type { RunsCommit } from './runs-commit';
import type { StoredRun } from './stored-run';
import { TENANCY_OWNER } from './tenancy';
import type { Threads } from './threads';

/** As when a worker has no room for an idle handler: a parallel branch may have had work left, so it is replayed later. */
const REPLAY_DELAY_MS = 60_000;

/** The work of examining one running run. */
const LEASE_CHECK_BYTES = 512;

const keyOf = (permit: string): Uint8Array => encodeUtf8(permitKey(permit));

function heldPermit({ state, ns, tsMs }: RunsCommit, permit: string): LeaseRow | undefined {
  return heldLease(state.rows, ns, keyOf(permit), tsMs);
}

/** It creates no namespace, because that one may have been removed since the launcher saw its runs. */
export function grantPermit(
  commit: RunsCommit,
  { permit, ttlMs }: GrantPermit,
): readonly OperationResult[] | Applied {
  const { state, ns, tsMs } = commit;
  if (ns === state.counters.nextNamespace) return rejected('not_found', 'the namespace does not exist');
  const permits = { ...prefixRange(leaseKey(ns, keyOf(''))), limit: LIMITS.runPermits };
  if ([...state.rows.scan(permits)].length === LIMITS.runPermits)
    return rejected(
      'conflict',
      `the namespace already has ${LIMITS.runPermits} permits; end one, or wait for its expiry`,
    );
  const row = { owner: TENANCY_OWNER, token: 0, expiresAtMs: tsMs + ttlMs };
  return [{ kind: 'lease', lease: holdLease(state, ns, keyOf(permit), row) }];
}

/** Whether a worker may start a run, or continue an idle one. */
export function isPermitted(commit: RunsCommit, permit: string | undefined): boolean {
  return permit === undefined || heldPermit(commit, permit) !== undefined;
}

/** The token of a permit is the position of its last claim. So a launcher also notices the runs that have already ended. */
export function noteClaim(commit: RunsCommit, permit: string): void {
  const held = heldPermit(commit, permit);
  if (held) holdLease(commit.state, commit.ns, keyOf(permit), { ...held, token: commit.seq });
}

export function withPermit(run: StoredRun, permit: string | undefined): StoredRun {
  if (permit !== undefined) return run.with({ permit });
  return run.permit === undefined ? run : run.without('permit');
}

/** Once no run of the permit is running, this takes the idle ones from its worker. */
export function endPermit(threads: Threads, permit: string): readonly OperationResult[] {
  const { commit } = threads;
  dropLease(commit.state, commit.ns, keyOf(permit));
  for (const id of runsTagged(commit, 'permit', permit)) {
    // The runs of a dead worker keep the tag until another one claims them.
    if (commit.isSpent) return [{ kind: 'removed', count: 0, hasMore: true }];
    commit.countRead(LEASE_CHECK_BYTES);
    const thread = commit.tags(RUN_IDS.run + id, RUN_TYPES.run)?.['thread'];
    if (thread !== undefined && threads.lease(thread)) return [{ kind: 'removed', count: 0, hasMore: true }];
  }
  let count = 0;
  for (const id of runsTagged(commit, 'idle_permit', permit)) {
    if (commit.isSpent) return [{ kind: 'removed', count, hasMore: true }];
    const run = threads.run(id)?.without('permit');
    if (!run) continue;
    if (threads.isStaying(run)) endAttempt(threads, run, { type: 'hand_over', delayMs: REPLAY_DELAY_MS });
    else threads.save(run);
    count += 1;
  }
  return [{ kind: 'removed', count, hasMore: false }];
}

function* runsTagged({ state, ns }: RunsCommit, tag: string, permit: string): Generator<string> {
  const prefix = tagKey(ns, encodeUtf8(tag), encodeUtf8(permit), encodeUtf8(RUN_IDS.run));
  for (const [key] of inPages(state.rows, prefixRange(prefix))) yield decodeUtf8(key, prefix.length);
}
