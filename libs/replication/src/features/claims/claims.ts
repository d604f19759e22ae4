import {
  type ClaimRequest,
  type ClaimRuns,
  type Command,
  type CommandOutcome,
  type GroupId,
  StateError,
} from '#contracts';
import { type Digest, hasIdempotencyRecord, hasRunIndex, isRewinding } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import { moved, noLeader } from '../../errors';
import type { Driver } from '../../group/driver';
import type { NextStage, Proposal } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import type { Clock } from '../../ports';
import { RUN_INDEX_LEVEL, STAYS_LEVEL } from '../../protocol/levels';
import { ClaimDesk, type ClaimLimits } from './claim-desk';
import { LastTurns } from './last-turns';
import type { DueRequest, Offer, Offers, OffersRequest } from './offer-line';
import { RunDesk } from './run-desk';

export interface ClaimsOptions {
  readonly driver: Pick<Driver, 'get' | 'pageTurns'>;
  readonly directory: Pick<Directory, 'commandLevel' | 'settingsOf'>;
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
  private readonly runDesks = new Map<Replica, RunDesk>();
  private readonly turns = new LastTurns();
  private lines = 0;

  constructor(private readonly options: ClaimsOptions) {}

  /**
   * Leases objects. The results are empty if no object became free in time, the client has gone, or another node must
   * serve the claim. Rejects like a write.
   */
  async claim(replica: Replica, request: ClaimRequest, limits: ClaimLimits): Promise<CommandOutcome> {
    const { ns, idempotency, provenance, runs } = request;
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
      // Until an upgraded group has the index of runs, its queues are claimed like other objects, for one agent.
      const runDesk = runs && this.runDeskOf(replica);
      if (runs?.agents && !runDesk) throw moved();
      const taken = await (runs && runDesk
        ? runDesk.take({ ...request, waitMs }, runs, limits)
        : this.deskOf(replica).take({ ...request, waitMs }, limits));
      try {
        // A repeated request returns the objects of its first execution, even if none is free now. A client that has gone
        // needs no such result.
        if (taken.objects.length === 0 && (limits.signal.aborted || !isRepeated()))
          return nothingFrom(replica);

        const candidates = taken.objects.map(({ id, commitSeq }) => ({ id, commitSeq }));
        const maxRunning = runDesk && this.maxRunningOf(ns);
        const command = commandOf(request, { candidates, maxRunning }, this.options.directory.commandLevel);
        const deadlineMs = clock.monotonicMs() + limits.timeoutMs;
        const outcome = await replica.proposals.submit({ command, deadlineMs, subject: provenance?.by });
        if (outcome.kind === 'rejected' || outcome.results.length > 0) return outcome;
      } finally {
        taken.release();
      }
    }
  }

  async offers(replica: Replica, request: OffersRequest): Promise<Offers> {
    return this.readyDeskOf(replica).offers(request);
  }

  async due(replica: Replica, request: DueRequest): Promise<readonly Offer[]> {
    return this.readyDeskOf(replica).due(request);
  }

  /** Adds `max_running` to reports in which an idle handler continues, because its run then starts without a claim. */
  limitWakes(proposal: Proposal, next: NextStage): Promise<CommandOutcome> | undefined {
    const { command } = proposal;
    if (command.kind !== 'runs' || command.action.type !== 'report') return undefined;
    const maxRunning = this.maxRunningOf(command.ns);
    if (maxRunning === undefined || !command.action.reports.some(({ stay }) => stay?.isIdle === false))
      return undefined;
    const action = { ...command.action, maxRunning };
    return next({ ...proposal, command: { ...command, action }, bytes: undefined });
  }

  /** Ends the waits of a group that this node no longer leads. Their requests continue at the new leader. */
  leaderChanged(group: GroupId): void {
    const replica = this.options.driver.get(group);
    if (replica?.isLeader === false) this.close(replica);
  }

  /** Ends the waits in namespaces that the group no longer serves. */
  ownershipChanged(replica: Replica): void {
    const isLost = (ns: string): boolean => !replica.proposals.accepts(ns);
    this.desks.get(replica)?.end(isLost);
    this.runDesks.get(replica)?.end(isLost);
  }

  stop(): void {
    for (const replica of this.runDesks.keys()) closeIn(this.runDesks, replica);
  }

  /** Called periodically. */
  tick(): void {
    const { driver } = this.options;
    for (const desks of [this.desks, this.runDesks])
      for (const [replica, desk] of desks)
        if (driver.get(replica.group) !== replica || desk.removeIdle()) closeIn(desks, replica);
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

  private readyDeskOf(replica: Replica): RunDesk {
    if (!replica.isReadyLeader) throw noLeader();
    const desk = this.runDeskOf(replica);
    if (desk) return desk;
    throw new StateError('not_ready', 'The runs are being indexed after an upgrade; try again shortly.', {
      retry_after: 1,
    });
  }

  private runDeskOf(replica: Replica): RunDesk | undefined {
    const { clock, directory } = this.options;
    const known = this.runDesks.get(replica);
    if (known || directory.commandLevel < RUN_INDEX_LEVEL || !hasRunIndex(replica.reader)) return known;
    const desk: RunDesk = new RunDesk(replica, {
      clock,
      turns: this.turns,
      maxRunningOf: (ns) => this.maxRunningOf(ns),
      newLineId: () => `${replica.term}.${++this.lines}`,
      onLost: () => void (this.runDesks.get(replica) === desk && closeIn(this.runDesks, replica)),
    });
    this.runDesks.set(replica, desk);
    return desk;
  }

  private maxRunningOf(ns: string): number | undefined {
    return this.options.directory.settingsOf(ns)?.maxRunning;
  }

  private close(replica: Replica): void {
    closeIn(this.desks, replica);
    closeIn(this.runDesks, replica);
  }
}

function closeIn(desks: Map<Replica, { close(): void }>, replica: Replica): void {
  const desk = desks.get(replica);
  desks.delete(replica);
  desk?.close();
}

function commandOf(
  request: ClaimRequest,
  { candidates, maxRunning }: Pick<ClaimRuns, 'candidates' | 'maxRunning'>,
  level: number,
): Command {
  const { ns, owner, ttlMs, idempotency, provenance, runs } = request;
  if (!runs) return { kind: 'claim', ns, owner, ttlMs, candidates, idempotency, provenance };
  const listener = level < STAYS_LEVEL ? undefined : runs.listener;
  return {
    kind: 'runs',
    ns,
    action: { type: 'claim', owner, ttlMs, candidates, ...runs, listener, maxRunning },
    idempotency,
    provenance,
  };
}

function nothingFrom({ commitSeq }: Replica): CommandOutcome {
  return { kind: 'done', commitSeq, results: [] };
}
