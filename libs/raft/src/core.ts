import { type LogIndex, type MemberId, NO_MEMBER, type Term } from '#contracts';
import { restoreConfiguration } from './conf-change';
import { type InvariantReporter, invariantReporter } from './invariant';
import { RaftLog } from './log';
import { type MessageDraft, newMessage } from './message';
import { ReadQueue } from './read-queue';
import { Tracker } from './tracker';
import type { Message, MessageType, RaftConfig, RaftStorage, ReadState, RestoredState, Role } from './types';

/** A learner has the role of a follower here: the configuration defines the voters. */
export type InternalRole = Exclude<Role, 'learner'>;

/**
 * The state of one member and the operations that all parts of the algorithm share. The algorithm itself consists of
 * functions over this state, in files named after its parts (election, replication, snapshot, read-index, transfer,
 * membership).
 */
export class Core {
  readonly id: MemberId;
  readonly fail: InvariantReporter;
  readonly log: RaftLog;
  readonly tracker: Tracker;
  readonly cursor: ApplyCursor;
  readonly uncommitted: UncommittedBytes;
  readonly reads = new ReadQueue();

  term: Term;
  vote: MemberId;
  leader: MemberId = NO_MEMBER;
  role: InternalRole = 'follower';
  transferee: MemberId = NO_MEMBER;
  /** At or above the index of the newest configuration change that may be in the log and unapplied. */
  pendingConfIndex = 0 as LogIndex;

  /** Whether the host's log accepts writes. Without it, a member neither leads nor campaigns. */
  canPersist = true;
  /** Number of ticks so far; the only clock. */
  tick = 0;
  /** Followers: ticks since the last message of the leader. Leader: ticks since the last quorum check. */
  electionElapsedTicks = 0;
  heartbeatElapsedTicks = 0;
  randomizedElectionTicks = 0;

  /** Messages that may be sent immediately. */
  messages: Message[] = [];
  /** Messages that depend on state which the host has not synced yet. */
  messagesAfterDurable: Message[] = [];
  readStates: ReadState[] = [];
  /** Whether the leader has new data for its followers. `ready()` sends it in one batch for all proposals. */
  appendsPending = false;

  constructor(
    readonly config: RaftConfig,
    storage: RaftStorage,
    restored: RestoredState,
  ) {
    this.id = config.id;
    this.fail = invariantReporter(config.id, config.onInvariant);
    if (config.id <= 0) this.fail('a member id must be at least 1');
    if (config.heartbeatTicks < 1 || config.electionTimeoutTicks <= config.heartbeatTicks)
      this.fail(
        'the election timeout must be longer than the heartbeat interval, which must be at least one tick',
      );
    this.log = new RaftLog(storage, restored, this.fail);
    this.term = restored.hardState.term;
    this.vote = restored.hardState.vote;
    this.tracker = new Tracker(config);
    this.cursor = new ApplyCursor(restored.applied, config.maxCommittedBytes);
    this.uncommitted = new UncommittedBytes(config.maxUncommittedBytes);
    const outcome = restoreConfiguration(
      { lastIndex: this.log.lastIndex, newInflights: () => this.tracker.newInflights() },
      restored.confState,
    );
    if (!outcome.ok) this.fail(`invalid stored configuration: ${outcome.reason}`);
    else this.tracker.use(outcome.configuration, outcome.progress);
    this.randomizeElectionTimeout();
  }

  randomizeElectionTimeout(): void {
    const { electionTimeoutTicks, random } = this.config;
    this.randomizedElectionTicks = electionTimeoutTicks + random(electionTimeoutTicks);
  }

  /** Creates a message of the current term; the caller fills it in and sends it. */
  draft(type: MessageType, to: MemberId): MessageDraft {
    return newMessage(type, this.id, to, this.term);
  }

  send(message: Message): void {
    this.messages.push(message);
  }

  /**
   * Sends a message once the current state of this member is durable: votes, vote requests, and responses to appends
   * and snapshots (Raft dissertation, section 3.8).
   */
  sendAfterDurable(message: Message): void {
    this.messagesAfterDurable.push(message);
  }

  /** Whether an entry of the leader's own term is committed. Only then is its commit index up to date. */
  hasCommittedInTerm(): boolean {
    return this.log.term(this.log.committed) === this.term;
  }

  /** Whether this member has received the configuration of its group. */
  hasConfiguration(): boolean {
    return this.tracker.configuration.incoming.size > 0;
  }

  /** Whether this member can be elected: a voter that can write its log, isn't replacing it, and may lead. */
  isPromotable(): boolean {
    return (
      this.canPersist &&
      this.tracker.isVoter(this.id) &&
      this.log.unstable.snapshot === undefined &&
      this.config.mayLead?.() !== false
    );
  }

  failReads(contexts: readonly number[]): void {
    for (const context of contexts) this.readStates.push({ context, index: 0 as LogIndex, failed: true });
  }

  /** Resets the state that depends on role and term. Every change of role or term starts with it. */
  reset(term: Term): void {
    if (term < this.term) this.fail(`the term decreases from ${this.term} to ${term}`);
    if (!Number.isSafeInteger(term)) this.fail(`term ${term} is out of range`);
    if (term !== this.term) {
      this.term = term;
      this.vote = NO_MEMBER;
    }
    this.leader = NO_MEMBER;
    this.electionElapsedTicks = 0;
    this.heartbeatElapsedTicks = 0;
    this.randomizeElectionTimeout();
    this.transferee = NO_MEMBER;
    this.tracker.resetVotes();
    this.tracker.resetProgress(this.id, this.log.durability.index, this.log.lastIndex);
    this.pendingConfIndex = 0 as LogIndex;
    this.uncommitted.reset();
    this.appendsPending = false;
    this.failReads(this.reads.reset(this.id));
  }
}

/**
 * Tracks the committed entries that were returned to the host and the ones that it has applied. The size of returned
 * but unapplied entries is limited, so that batches don't pile up on a slow host.
 */
export class ApplyCursor {
  /** Last index given to the host. */
  applying: LogIndex;
  private readonly batchEnds: LogIndex[] = [];
  private readonly batchSizesBytes: number[] = [];
  private outstandingBytes = 0;

  constructor(
    public applied: LogIndex,
    private readonly maxOutstandingBytes: number,
  ) {
    this.applying = applied;
  }

  /** Bytes available for the next batch; 0 or less while the host is at the limit. */
  get roomBytes(): number {
    return this.maxOutstandingBytes - this.outstandingBytes;
  }

  handedOut(lastIndex: LogIndex, bytes: number): void {
    this.applying = lastIndex;
    this.batchEnds.push(lastIndex);
    this.batchSizesBytes.push(bytes);
    this.outstandingBytes += bytes;
  }

  appliedTo(index: LogIndex): void {
    if (index > this.applied) this.applied = index;
    while (this.batchEnds.length > 0 && (this.batchEnds[0] as LogIndex) <= index) {
      this.batchEnds.shift();
      this.outstandingBytes -= this.batchSizesBytes.shift() as number;
    }
  }

  /** Resets the cursor to `index` after a snapshot replaced everything up to it. */
  restored(index: LogIndex): void {
    this.applied = index;
    this.applying = index;
    this.batchEnds.length = 0;
    this.batchSizesBytes.length = 0;
    this.outstandingBytes = 0;
  }
}

/**
 * Tracks the bytes of data that a leader has accepted but not committed yet. The limit makes a leader without followers
 * reject proposals instead of growing its log. Empty entries are always accepted (a new leader's first entry, the end
 * of a joint change), and so is one proposal of any size when nothing is pending.
 */
export class UncommittedBytes {
  private readonly ends: LogIndex[] = [];
  private readonly sizesBytes: number[] = [];
  private head = 0;
  private totalBytes = 0;

  constructor(private readonly maxBytes: number) {}

  admits(bytes: number): boolean {
    return bytes === 0 || this.totalBytes === 0 || this.totalBytes + bytes <= this.maxBytes;
  }

  add(lastIndex: LogIndex, bytes: number): void {
    if (bytes === 0) return;
    this.ends.push(lastIndex);
    this.sizesBytes.push(bytes);
    this.totalBytes += bytes;
  }

  committedTo(index: LogIndex): void {
    while (this.head < this.ends.length && (this.ends[this.head] as LogIndex) <= index) {
      this.totalBytes -= this.sizesBytes[this.head] as number;
      this.head += 1;
    }
    if (this.head > 0 && this.head * 2 >= this.ends.length) {
      this.ends.splice(0, this.head);
      this.sizesBytes.splice(0, this.head);
      this.head = 0;
    }
  }

  reset(): void {
    this.ends.length = 0;
    this.sizesBytes.length = 0;
    this.head = 0;
    this.totalBytes = 0;
  }
}
