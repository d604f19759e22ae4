import type { LogIndex, MemberId } from '#contracts';

/** A read that waits for an index from the leader: the leader's own, or one that a follower forwarded. */
export interface PendingRead {
  readonly from: MemberId;
  readonly context: number;
}

/** Reads that wait for one round of heartbeats. */
export interface ReadRound {
  readonly round: number;
  /** The commit index at the start of the round, which is the result of its reads. */
  readonly index: LogIndex;
  readonly reads: readonly PendingRead[];
}

/** Maximum number of rounds in progress; further reads wait for the next one. */
export const MAX_READ_ROUNDS = 8;

/** Election timeouts in one generation of forwarded reads. Such a read takes two round trips, and both may be slow. */
export const FORWARDED_READ_TIMEOUTS = 5;

/**
 * The reads of one member. On the leader: reads that wait for a round, and the rounds in progress. On other members:
 * the contexts of forwarded reads, in two generations. A lost read therefore fails after five to ten election timeouts
 * and does not stay in memory.
 */
export class ReadQueue {
  waiting: PendingRead[] = [];
  readonly rounds: ReadRound[] = [];
  /** Number of the newest round of this term; numbers are unique within a leader's term. */
  newestRound = 0;
  /** Whether a transfer was attempted in this term: its vote ignores leases and may happen at any later time. */
  leaseForfeited = false;

  private forwarded = new Set<number>();
  private forwardedEarlier = new Set<number>();

  startRound(): number {
    this.newestRound += 1;
    return this.newestRound;
  }

  /** Records that a quorum has confirmed `round`; returns all rounds of reads that it confirms. */
  confirmedTo(round: number): ReadRound[] {
    let rounds = 0;
    while (rounds < this.rounds.length && (this.rounds[rounds]?.round ?? Infinity) <= round) rounds += 1;
    return rounds === 0 ? [] : this.rounds.splice(0, rounds);
  }

  forward(context: number): void {
    this.forwarded.add(context);
  }

  /** Removes a forwarded read that has a response. Returns whether it was pending. */
  takeForwarded(context: number): boolean {
    return this.forwarded.delete(context) || this.forwardedEarlier.delete(context);
  }

  /** Advances the generations by one and returns the contexts of expired reads. */
  expireForwarded(): number[] {
    if (this.forwarded.size === 0 && this.forwardedEarlier.size === 0) return [];
    const expired = [...this.forwardedEarlier];
    this.forwardedEarlier = this.forwarded;
    this.forwarded = new Set();
    return expired;
  }

  /**
   * Drops all state of the current role or term and returns the contexts of this member's own reads, which now fail.
   */
  reset(self: MemberId): number[] {
    const own: number[] = [...this.forwardedEarlier, ...this.forwarded];
    for (const round of this.rounds)
      for (const read of round.reads) if (read.from === self) own.push(read.context);
    for (const read of this.waiting) if (read.from === self) own.push(read.context);
    this.forwarded.clear();
    this.forwardedEarlier.clear();
    this.rounds.length = 0;
    this.waiting = [];
    this.newestRound = 0;
    this.leaseForfeited = false;
    return own;
  }
}
