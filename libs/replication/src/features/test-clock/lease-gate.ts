import type { Command, CommandOutcome } from '#contracts';
import { expiringLeases } from '#state-machine';
import type { NextStage, Proposal } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import { submitStep } from '../../jobs/steps';
import type { Clock } from '../../ports';

const KINDS_WITH_LEASES: ReadonlySet<Command['kind']> = new Set(['lease', 'claim', 'runs']);

/**
 * Carries leases over a skip of the clock. It holds back the commands that acquire or renew a lease during that skip, because
 * they would store an end that the skip passes.
 */
export class LeaseGate {
  private readonly inFlight = new Set<Promise<unknown>>();
  private readonly own = new WeakSet<Command>();
  private reopened: Promise<unknown> | undefined;

  constructor(private readonly clock: Clock) {}

  admit(proposal: Proposal, next: NextStage): Promise<CommandOutcome> | undefined {
    const { command } = proposal;
    if (!KINDS_WITH_LEASES.has(command.kind) || this.own.has(command)) return undefined;
    if (this.reopened) return this.reopened.then(() => this.admit(proposal, next) ?? next(proposal));
    const outcome = next(proposal);
    const forget = (): boolean => this.inFlight.delete(outcome);
    this.inFlight.add(outcome);
    outcome.then(forget, forget);
    return outcome;
  }

  /** Calls `work` once no such command is in flight, and admits none until it has ended. Calls must not overlap. */
  async whileClosed<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = Promise.allSettled([...this.inFlight]).then(work);
    const reopen = (): undefined => (this.reopened = undefined);
    this.reopened = result.then(reopen, reopen);
    await this.reopened;
    return result;
  }

  /** Adds time to every lease of a group. Call it within {@link whileClosed}. */
  async extendLeases(replica: Replica, extraMs: number): Promise<void> {
    const nowMs = replica.time.nowMs();
    const renewals = expiringLeases(replica.reader, nowMs)
      .filter(({ ns }) => replica.proposals.accepts(ns))
      .map(({ ns, key, owner, token, expiresAtMs }) => {
        const ttlMs = expiresAtMs - nowMs + extraMs;
        const command = { kind: 'lease', action: 'renew', ns, key, owner, token, ttlMs } as const;
        this.own.add(command);
        return submitStep(this.clock, replica, { command });
      });
    await Promise.all(renewals);
  }
}
