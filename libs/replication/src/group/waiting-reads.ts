import { type CommitSeq, type LogIndex, type MemberId, NO_MEMBER, type StateError } from '#contracts';
import type { Ready } from '#raft';
import { noLeader, overloaded } from '../errors';
import type { Random } from '../ports';
import { PendingPositions, PendingReads } from './pending-requests';

export interface WaitingReadsOptions {
  readonly replica: {
    readonly applied: LogIndex;
    readonly commitSeq: CommitSeq;
    readonly leader: MemberId;
    readonly decidesAlone: boolean;
  };
  readonly random: Random;
  readonly maxPendingReads: number;
  /** Starts a ReadIndex round in the Raft core. */
  readonly readIndex: (context: number, acceptsLease: boolean) => void;
  /** The replica needs a turn. */
  readonly onWork: () => void;
}

/** Separates the contexts of the two kinds of reads, and keeps them safe integers. */
const LEASE_CONTEXTS = 2 ** 51;

/**
 * Decides when the reads of a replica may run. A read with a commit position waits until the state has it. A
 * linearizable read waits for a ReadIndex round, except on an only voter.
 *
 * An only voter serves the first read since its last turn at once. Further reads wait for the next turn, because
 * responses take far less CPU time when they are sent together.
 */
export class WaitingReads {
  private readonly byQuorum: PendingReads;
  /** Reads that accept the leader's lease have rounds of their own, so that they never wait for a quorum with others. */
  private readonly byLease: PendingReads;
  private readonly both: readonly PendingReads[];
  private readonly positions = new PendingPositions();
  private hasReadInTurn = false;
  private hasRun = false;
  private probes = 0;

  constructor(private readonly options: WaitingReadsOptions) {
    const contextBase = options.random.below(0x10_0000) * 0x1_0000_0000;
    this.byQuorum = new PendingReads(contextBase);
    this.byLease = new PendingReads(contextBase + LEASE_CONTEXTS);
    this.both = [this.byQuorum, this.byLease];
  }

  /** The number of waiting reads, without probes. */
  get size(): number {
    return this.byQuorum.size + this.byLease.size + this.positions.size - this.probes;
  }

  /** Whether any linearizable read has run. */
  get hasServed(): boolean {
    return this.hasRun;
  }

  /** Whether reads wait for {@link beginRounds}. */
  get needRound(): boolean {
    return this.byQuorum.waiting || this.byLease.waiting;
  }

  /** Runs `evaluate` on a state that contains every write acknowledged before this call. */
  linearizable<T>(evaluate: () => T, deadlineMs: number, acceptsLease: boolean): Promise<T> {
    const { replica, maxPendingReads, onWork } = this.options;
    const reads = acceptsLease ? this.byLease : this.byQuorum;
    if (replica.leader === NO_MEMBER) return Promise.reject(noLeader());
    if (reads.size >= maxPendingReads) return Promise.reject(overloaded());
    return new Promise((resolve, reject) => {
      const run = (): void => {
        this.hasRun = true;
        try {
          resolve(evaluate());
        } catch (error) {
          reject(error instanceof Error ? error : new Error(String(error)));
        }
      };
      if (this.hasReadInTurn || !replica.decidesAlone) reads.add(deadlineMs, run, reject);
      else run();
      this.hasReadInTurn = true;
      onWork();
    });
  }

  whenReached(seq: CommitSeq, deadlineMs: number): Promise<void> {
    return this.positions.wait(seq, this.options.replica.commitSeq, deadlineMs);
  }

  /** Calls `renewed` once a quorum has confirmed the next round. */
  addRenewal(deadlineMs: number, renewed: () => void): void {
    this.byQuorum.add(deadlineMs, renewed, () => undefined);
  }

  /** Calls `confirmed` when a linearizable read could run, unless that read would fail. No client waits for it. */
  addProbe(deadlineMs: number, confirmed: () => void): void {
    const end = (): void => void (this.probes -= 1);
    const run = (): void => {
      end();
      confirmed();
    };
    this.probes += 1;
    this.byQuorum.add(deadlineMs, run, end);
  }

  /** Called at the start of each turn. */
  beginRounds(nowMs: number): void {
    const { replica, readIndex } = this.options;
    this.hasReadInTurn = false;
    for (const reads of this.both) {
      if (!reads.waiting) continue;
      const context = reads.beginRound(nowMs);
      if (replica.decidesAlone) reads.confirmed(context, replica.applied, replica.applied);
      else readIndex(context, reads === this.byLease);
    }
  }

  /** The core has confirmed these rounds, or has given them up. */
  endRounds(results: Ready['readStates']): void {
    for (const { context, index, failed } of results) {
      const reads = this.byLease.has(context) ? this.byLease : this.byQuorum;
      if (failed) reads.failed(context);
      else reads.confirmed(context, index, this.options.replica.applied);
    }
  }

  /** Runs the reads that have waited for the replica's new state. */
  stateAdvanced(): void {
    const { applied, commitSeq } = this.options.replica;
    for (const reads of this.both) reads.appliedTo(applied);
    this.positions.reached(commitSeq);
  }

  tick(nowMs: number, retryMs: number): void {
    for (const reads of this.both) {
      reads.expire(nowMs);
      reads.retry(nowMs, retryMs);
    }
    this.positions.expire(nowMs, this.options.replica.commitSeq);
  }

  rejectAll(error: () => StateError): void {
    for (const reads of this.both) reads.rejectAll(error);
    this.positions.rejectAll(error);
  }
}
