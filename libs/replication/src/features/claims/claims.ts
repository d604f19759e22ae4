import type { ClaimRequest, Command, CommandOutcome, GroupId, ObjectVersion } from '#contracts';
import { type Digest, hasIdempotencyRecord, isRewinding } from '#state-machine';
import { moved } from '../../errors';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import type { Clock } from '../../ports';
import { STAYS_LEVEL } from '../../protocol/levels';
import { ClaimDesk, type ClaimLimits } from './claim-desk';

export interface ClaimsOptions {
  readonly driver: Pick<Driver, 'get' | 'pageTurns'>;
  readonly directory: { readonly commandLevel: number };
  readonly clock: Clock;
  /** Finds idempotency records that an erasure has stored under the digests of their keys. */
  readonly digest?: Digest;
}

/**
 * Serves claims on the groups that this node leads: chooses free objects, proposes commands that lease them, and lets
 * clients wait for objects. The state machine checks each object again, so a leader that was replaced can't lease one
 * twice.
 */
export class Claims {
  private readonly desks = new Map<Replica, ClaimDesk>();

  constructor(private readonly options: ClaimsOptions) {}

  /**
   * Leases objects. The results are empty if no object became free in time, the client has gone, or another node must
   * serve the claim. Rejects like a write.
   */
  async claim(replica: Replica, request: ClaimRequest, limits: ClaimLimits): Promise<CommandOutcome> {
    const { ns, idempotency, provenance } = request;
    const { clock } = this.options;
    const endMs = clock.monotonicMs() + request.waitMs;
    const isRepeated = (): boolean =>
      idempotency !== undefined &&
      hasIdempotencyRecord(replica.reader, ns, idempotency.key, this.options.digest);
    for (;;) {
      if (limits.signal.aborted) return nothingFrom(replica);
      // The client must wait at the leader that serves the namespace.
      if (!replica.proposals.accepts(ns)) throw moved();
      // A search would see a part of the rewind. The router repeats the claim.
      if (isRewinding(replica.reader, ns)) throw moved();
      const waitMs = isRepeated() ? 0 : Math.max(0, endMs - clock.monotonicMs());
      const taken = await this.deskOf(replica).take({ ...request, waitMs }, limits);
      try {
        // A repeated request returns the objects of its first execution, even if none is free now.
        if (taken.objects.length === 0 && !isRepeated()) return nothingFrom(replica);

        const candidates = taken.objects.map(({ id, commitSeq }) => ({ id, commitSeq }));
        const command = commandOf(request, candidates, this.options.directory.commandLevel);
        const deadlineMs = clock.monotonicMs() + limits.timeoutMs;
        const outcome = await replica.proposals.submit({ command, deadlineMs, subject: provenance?.by });
        if (outcome.kind === 'rejected' || outcome.results.length > 0) return outcome;
      } finally {
        taken.release();
      }
    }
  }

  /** Ends the waits of a group that this node no longer leads. Their requests continue at the new leader. */
  leaderChanged(group: GroupId): void {
    const replica = this.options.driver.get(group);
    if (replica?.isLeader === false) this.close(replica);
  }

  /** Ends the waits in namespaces that the group no longer serves. */
  ownershipChanged(replica: Replica): void {
    this.desks.get(replica)?.end((ns) => !replica.proposals.accepts(ns));
  }

  /** Called periodically. */
  tick(): void {
    const { driver } = this.options;
    for (const [replica, desk] of this.desks)
      if (driver.get(replica.group) !== replica || desk.removeIdle()) this.close(replica);
  }

  private deskOf(replica: Replica): ClaimDesk {
    let desk = this.desks.get(replica);
    if (desk === undefined) {
      const { clock, driver } = this.options;
      const { pageTurns } = driver;
      desk = new ClaimDesk(replica, { clock, pageTurns, onLost: () => this.close(replica) });
      this.desks.set(replica, desk);
    }
    return desk;
  }

  private close(replica: Replica): void {
    const desk = this.desks.get(replica);
    this.desks.delete(replica);
    desk?.close();
  }
}

function commandOf(request: ClaimRequest, candidates: readonly ObjectVersion[], level: number): Command {
  const { ns, owner, ttlMs, idempotency, provenance, runs } = request;
  if (!runs) return { kind: 'claim', ns, owner, ttlMs, candidates, idempotency, provenance };
  const listener = level < STAYS_LEVEL ? undefined : runs.listener;
  return {
    kind: 'runs',
    ns,
    action: { type: 'claim', owner, ttlMs, candidates, ...runs, listener },
    idempotency,
    provenance,
  };
}

function nothingFrom({ commitSeq }: Replica): CommandOutcome {
  return { kind: 'done', commitSeq, results: [] };
}
