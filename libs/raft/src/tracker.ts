import type { LogIndex, MemberId } from '#contracts';
import { isVoter, jointPosition, jointVote, type JointVoters, type VoteResult } from './quorum';
import type { ConfState, ProgressState } from './types';

/** A configuration in the form that quorum computations need. Immutable: a change creates a new one. */
export interface Configuration extends JointVoters {
  readonly learners: ReadonlySet<MemberId>;
  readonly learnersNext: ReadonlySet<MemberId>;
  readonly autoLeave: boolean;
}

export type ProgressMap = ReadonlyMap<MemberId, Progress>;

export const EMPTY_CONFIGURATION: Configuration = {
  incoming: new Set(),
  outgoing: new Set(),
  learners: new Set(),
  learnersNext: new Set(),
  autoLeave: false,
};

export interface TrackerLimits {
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
}

const ascending = (members: ReadonlySet<MemberId>): MemberId[] => [...members].sort((a, b) => a - b);

/** The current configuration, the progress of its members, and the votes of the current election. */
export class Tracker {
  configuration: Configuration = EMPTY_CONFIGURATION;
  /** In ascending order of members, so that messages are sent in a reproducible order. */
  progress: ProgressMap = new Map();
  private readonly votes = new Map<MemberId, boolean>();
  private readonly matchOf = (member: MemberId): number | undefined => this.progress.get(member)?.match;
  private readonly roundOf = (member: MemberId): number | undefined =>
    this.progress.get(member)?.acknowledgedRound;
  private readonly activeVoteOf = (member: MemberId): boolean =>
    this.progress.get(member)?.recentActive === true;
  private readonly voteOf = (member: MemberId): boolean | undefined => this.votes.get(member);

  constructor(readonly limits: TrackerLimits) {}

  newInflights(): Inflights {
    return new Inflights(this.limits.maxInflightMessages, this.limits.maxInflightBytes);
  }

  use(configuration: Configuration, progress: ProgressMap): void {
    this.configuration = configuration;
    this.progress = new Map([...progress].sort(([a], [b]) => a - b));
  }

  isVoter(member: MemberId): boolean {
    return isVoter(this.configuration, member);
  }

  /** Returns the highest index that is durable on a quorum; `Infinity` without voters. */
  committedIndex(): number {
    return jointPosition(this.configuration, this.matchOf);
  }

  /** Returns the newest heartbeat round that a quorum has confirmed. */
  confirmedRound(): number {
    return jointPosition(this.configuration, this.roundOf);
  }

  /** Whether a quorum was active since the flags were last cleared (dissertation, section 6.2). */
  quorumActive(): boolean {
    return jointVote(this.configuration, this.activeVoteOf) === 'won';
  }

  clearActive(except: MemberId): void {
    for (const [member, progress] of this.progress) progress.recentActive = member === except;
  }

  resetVotes(): void {
    this.votes.clear();
  }

  /** Records the first vote of a member and ignores duplicates. */
  recordVote(member: MemberId, granted: boolean): void {
    if (!this.votes.has(member)) this.votes.set(member, granted);
  }

  tallyVotes(): VoteResult {
    return jointVote(this.configuration, this.voteOf);
  }

  /** Resets the progress of all members; called at each change of role or term. */
  resetProgress(self: MemberId, selfMatch: LogIndex, lastIndex: LogIndex): void {
    const fresh = new Map<MemberId, Progress>();
    for (const [member, progress] of this.progress) {
      const match = (member === self ? selfMatch : 0) as LogIndex;
      fresh.set(
        member,
        new Progress({
          match,
          next: (lastIndex + 1) as LogIndex,
          learner: progress.learner,
          recentActive: member === self,
          inflights: this.newInflights(),
        }),
      );
    }
    this.progress = fresh;
  }

  confState(): ConfState {
    const { incoming, outgoing, learners, learnersNext, autoLeave } = this.configuration;
    return {
      voters: ascending(incoming),
      votersOutgoing: ascending(outgoing),
      learners: ascending(learners),
      learnersNext: ascending(learnersNext),
      autoLeave,
    };
  }
}

export interface ProgressOptions {
  readonly match: LogIndex;
  readonly next: LogIndex;
  readonly learner: boolean;
  readonly recentActive: boolean;
  readonly inflights: Inflights;
}

/**
 * The leader's view of one member's log.
 *
 * - `probe`: the match index is unknown. One append is sent at a time; a response to it or to a heartbeat allows the
 *   next.
 * - `replicate`: the match index is known. Appends are pipelined and `next` advances optimistically.
 * - `snapshot`: the entries it needs are compacted. Nothing is sent until the snapshot is installed or has failed.
 *
 * Invariant: `match < next`. Only the leader's values are meaningful; other members keep the same structure unused.
 */
export class Progress {
  match: LogIndex;
  next: LogIndex;
  state: ProgressState = 'probe';
  learner: boolean;
  /** Whether the leader has heard from the member since the last quorum check. */
  recentActive: boolean;
  /** Index of the snapshot being sent, 0 for none. */
  pendingSnapshot = 0 as LogIndex;
  /** Newest heartbeat round that this member confirmed; used to confirm reads. */
  acknowledgedRound = 0;
  readonly inflights: Inflights;
  /** Set after a probe, or with a full window. Only a response to an append or a heartbeat allows more messages. */
  private flowPaused = false;
  /** Highest commit index sent; the follower may have missed it if the message was lost. */
  private sentCommit = 0;
  /**
   * The connection of the appends in flight. It only changes while there are none, because a follower rejects an append
   * that has overtaken another one. While `draining`, a backlog waits for that moment.
   */
  private lane: 'direct' | 'draining' | 'backlog' = 'direct';

  constructor(options: ProgressOptions) {
    this.match = options.match;
    this.next = options.next;
    this.learner = options.learner;
    this.recentActive = options.recentActive;
    this.inflights = options.inflights;
  }

  /** Copies the progress for a configuration change that may still be rejected. The copy shares the window. */
  clone(): Progress {
    const copy = new Progress(this);
    copy.state = this.state;
    copy.pendingSnapshot = this.pendingSnapshot;
    copy.acknowledgedRound = this.acknowledgedRound;
    copy.flowPaused = this.flowPaused;
    copy.sentCommit = this.sentCommit;
    copy.lane = this.lane;
    return copy;
  }

  becomeProbe(): void {
    // A delivered snapshot advances the follower at least to its index, so probing starts there.
    const afterSnapshot = this.state === 'snapshot' ? this.pendingSnapshot + 1 : 0;
    this.enter('probe');
    this.next = Math.max(this.match + 1, afterSnapshot) as LogIndex;
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
  }

  becomeReplicate(): void {
    this.enter('replicate');
    this.next = (this.match + 1) as LogIndex;
  }

  becomeSnapshot(snapshotIndex: LogIndex): void {
    this.enter('snapshot');
    this.pendingSnapshot = snapshotIndex;
    this.next = (snapshotIndex + 1) as LogIndex;
    this.sentCommit = snapshotIndex;
  }

  private enter(state: ProgressState): void {
    this.state = state;
    this.flowPaused = false;
    this.pendingSnapshot = 0 as LogIndex;
    this.inflights.reset();
    this.lane = 'direct';
  }

  isPaused(): boolean {
    return this.state === 'snapshot' || this.flowPaused;
  }

  pause(): void {
    this.flowPaused = true;
  }

  resume(): void {
    this.flowPaused = false;
  }

  /** A pipeline with a full window may still send an empty append after a heartbeat response. */
  mayCarryEntries(): boolean {
    return this.state !== 'replicate' || (!this.inflights.isFull() && this.lane !== 'draining');
  }

  get hasBacklog(): boolean {
    return this.lane === 'backlog';
  }

  /** Chooses the connection for entries of this size. Returns false if they must wait. */
  chooseLane(bytes: number, maxDirectBytes: number): boolean {
    if (this.hasBacklog || this.inflights.bytes + bytes <= maxDirectBytes) return true;
    // A probe is repeated after each heartbeat.
    if (this.state !== 'replicate') return false;
    this.lane = this.inflights.count === 0 ? 'backlog' : 'draining';
    return this.hasBacklog;
  }

  /** Removes the appends up to an acknowledged index from the window. */
  freeTo(index: LogIndex): void {
    this.inflights.freeTo(index);
    this.flowPaused = false;
    if (this.inflights.count === 0) this.lane = 'direct';
  }

  /** Records a sent append with `entryCount` entries of `bytes` in total, and the commit index that it contained. */
  sentAppend(entryCount: number, bytes: number, commit: LogIndex): void {
    this.sentCommit = commit;
    if (this.state === 'replicate') {
      if (entryCount > 0) {
        this.next = (this.next + entryCount) as LogIndex;
        this.inflights.add((this.next - 1) as LogIndex, bytes);
      }
      this.flowPaused = this.inflights.isFull();
    } else {
      this.flowPaused = true;
    }
  }

  sentHeartbeat(commit: LogIndex): void {
    if (commit > this.sentCommit) this.sentCommit = commit;
  }

  /** Whether sending `commit` now could advance the follower's commit index. */
  canAdvanceCommit(commit: LogIndex): boolean {
    return commit > this.sentCommit && this.sentCommit < this.next - 1;
  }

  /** Records an acknowledgement up to `index`. Returns false when it is not new. */
  maybeUpdate(index: LogIndex): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1) as LogIndex;
    this.flowPaused = false;
    return true;
  }

  /**
   * Records the rejection of the append after `rejected`; the logs may agree at `matchHint`. Returns false for an
   * outdated rejection: one below the match index while replicating, or one that does not belong to the current probe.
   */
  maybeDecreaseTo(rejected: LogIndex, matchHint: LogIndex): boolean {
    if (this.state === 'replicate') {
      if (rejected <= this.match) return false;
      this.next = (this.match + 1) as LogIndex;
    } else {
      if (this.next - 1 !== rejected) return false;
      this.next = Math.max(Math.min(rejected, matchHint + 1), this.match + 1) as LogIndex;
      this.flowPaused = false;
    }
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
    return true;
  }
}

/**
 * The append messages in flight to one follower: a ring of their last indexes and sizes. Limits the pipeline by count
 * and bytes (Raft dissertation, section 10.2.1), so that the leader does not queue without limit for a slow follower.
 * The byte limit is checked before a message is added, so the last message may exceed it.
 */
export class Inflights {
  private readonly lastIndexes: number[] = [];
  private readonly sizesBytes: number[] = [];
  private head = 0;
  private totalBytes = 0;

  constructor(
    private readonly maxMessages: number,
    private readonly maxBytes: number,
  ) {}

  get count(): number {
    return this.lastIndexes.length - this.head;
  }

  get bytes(): number {
    return this.totalBytes;
  }

  isFull(): boolean {
    return this.count >= this.maxMessages || this.totalBytes >= this.maxBytes;
  }

  /** Records a message that ends at `lastIndex`. Indexes must be ascending. */
  add(lastIndex: LogIndex, bytes: number): void {
    this.lastIndexes.push(lastIndex);
    this.sizesBytes.push(bytes);
    this.totalBytes += bytes;
  }

  /** Removes every message that ends at or below an acknowledged `index`. */
  freeTo(index: LogIndex): void {
    while (this.head < this.lastIndexes.length && (this.lastIndexes[this.head] as number) <= index) {
      this.totalBytes -= this.sizesBytes[this.head] as number;
      this.head += 1;
    }
    // Compacting only when half is free keeps the cost per message constant.
    if (this.head > 0 && this.head * 2 >= this.lastIndexes.length) {
      this.lastIndexes.splice(0, this.head);
      this.sizesBytes.splice(0, this.head);
      this.head = 0;
    }
  }

  reset(): void {
    this.lastIndexes.length = 0;
    this.sizesBytes.length = 0;
    this.head = 0;
    this.totalBytes = 0;
  }
}
