import type { Term } from '#contracts';
import { type ConfState, type Message, MessageType } from '#raft';
import type { Clock } from '../ports';

export interface LeaseOptions {
  /** A member helps to elect no other leader for this long after a heartbeat. The same on all nodes; 0 for no leases. */
  readonly promiseMs: number;
  /** Until this time, promises that an earlier process of this node has made may still hold. */
  readonly inheritedUntilMs: number;
}

/** The term and the members for which a lease is valid. */
interface Tenure {
  readonly term: Term;
  readonly configuration: ConfState;
}

/** Safe while no clock is more than 10% fast or slow: 0.8 / 0.9 on the leader is less than 1 / 1.1 on a voter. */
const LEASE_SHARE = 0.8;
const RENEWALS_PER_LEASE = 4;

/**
 * Both sides of a leader's lease (Raft dissertation, section 6.4.1). A member that receives a heartbeat promises not to
 * vote or campaign for a while. So once a quorum has confirmed a round of heartbeats, no other member can be elected
 * until that long after the round began. Both sides use the monotonic clock, which continues while a process is paused.
 *
 * The election of a transfer is exempt. The core ignores the lease for the rest of a term in which it began a transfer.
 */
export class LeaderLease {
  /** Whether the leader keeps a lease. Members always keep their promises, because settings reach them later. */
  isWanted = false;
  private promisedUntilMs: number;
  private held: (Tenure & { readonly untilMs: number }) | undefined;
  private renewAtMs = -Infinity;
  readonly durationMs: number;

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly member: Tenure,
    private readonly options: LeaseOptions,
  ) {
    this.promisedUntilMs = options.inheritedUntilMs;
    this.durationMs = options.promiseMs * LEASE_SHARE;
  }

  /** Whether this member must not campaign, because another one may hold a lease that depends on it. */
  get isPromised(): boolean {
    const { voters, votersOutgoing } = this.member.configuration;
    return (
      (voters.length > 1 || votersOutgoing.length > 0) && this.clock.monotonicMs() < this.promisedUntilMs
    );
  }

  get isHeld(): boolean {
    const { held, member } = this;
    return (
      held?.term === member.term &&
      held.configuration === member.configuration &&
      this.clock.monotonicMs() < held.untilMs
    );
  }

  /** Call before the core gets a message. Returns `false` if it must be dropped, because it could break a promise. */
  admit({ type, term, transfer }: Message): boolean {
    if (type === MessageType.heartbeat && term >= this.member.term)
      this.promisedUntilMs = this.clock.monotonicMs() + this.options.promiseMs;
    else if (type === MessageType.timeoutNow && term === this.member.term) this.promisedUntilMs = -Infinity;
    const isElection = type === MessageType.requestVote || type === MessageType.requestPreVote;
    // A member with an outdated configuration votes too, so its number of voters is no reason for an exception here.
    return !isElection || transfer || this.clock.monotonicMs() >= this.promisedUntilMs;
  }

  /** Leader only. If a renewal is due, returns the function to call once a quorum has confirmed a later round. */
  beginRenewal(): (() => void) | undefined {
    const nowMs = this.clock.monotonicMs();
    if (!this.isWanted || nowMs < this.renewAtMs) return undefined;
    this.renewAtMs = nowMs + this.durationMs / RENEWALS_PER_LEASE;
    const { term, configuration } = this.member;
    return () => void (this.held = { term, configuration, untilMs: nowMs + this.durationMs });
  }
}
