import {
  EntryKind,
  type HardState,
  type LogEntry,
  type LogIndex,
  type MemberId,
  NO_MEMBER,
  type Term,
} from '#contracts';
import { Core } from './core';
import { campaign, countOwnVote } from './election';
import { entriesBytes } from './log';
import { appliedTo, applyConfChange, proposeConfChange } from './membership';
import { canFlushReads, flushReads, readIndex } from './read-index';
import { acknowledgeOwn, appendOwn, flushAppends, reportUnreachable } from './replication';
import { becomeFollower } from './roles';
import { reportSnapshot, snapshotInstalled } from './snapshot';
import { roleOf, softStateOf, statusOf } from './status';
import { step } from './step';
import { tick } from './tick';
import { transferLeadership } from './transfer';
import type {
  ConfChange,
  ConfState,
  Message,
  ProposeOutcome,
  RaftConfig,
  RaftStorage,
  ReadState,
  Ready,
  RestoredState,
  SnapshotMetadata,
  SoftState,
  Status,
} from './types';

type Dropped = Extract<ProposeOutcome, { kind: 'dropped' }>;

/**
 * One member of one Raft group, as a function of its input. It does no I/O, has no clock, and returns its work from
 * `ready()`. {@link Ready} and README.md describe the duties of the host.
 *
 * All methods are synchronous. They throw only when an invariant is violated; the member must not be used afterwards.
 */
export class RawNode {
  private readonly core: Core;
  private readonly assembler: ReadyAssembler;

  constructor(config: RaftConfig, storage: RaftStorage, restored: RestoredState) {
    this.core = new Core(config, storage, restored);
    this.assembler = new ReadyAssembler(this.core);
  }

  /**
   * Advances the time by one tick. After a stall, step the queued messages first. Pass `canPersist: false` while the
   * host's log accepts no writes: a leader then steps down, and the member does not campaign until it is true again.
   */
  tick(canPersist = true): void {
    tick(this.core, canPersist);
  }

  /** Processes a message from another member and drops invalid ones. Takes ownership of `message.entries`. */
  step(message: Message): void {
    step(this.core, message);
  }

  /** Starts an election now if this member can be elected (with a pre-vote round first, if configured). */
  campaign(): void {
    campaign(this.core, false);
  }

  /**
   * Continues as a follower without a vote in `term`, if that is later than the current one. A member that has lost a part
   * of its log uses this to leave all terms in which it may have voted or acknowledged entries.
   */
  advanceTerm(term: Term): void {
    if (term > this.core.term) becomeFollower(this.core, term, NO_MEMBER);
  }

  /** Appends one entry to the leader's log. The outcome is only its position: `committedEntries` reports the commit. */
  propose(data: Uint8Array): ProposeOutcome {
    const refusal = this.refusal(data.byteLength);
    if (refusal !== undefined) return refusal;
    const index = appendOwn(this.core, EntryKind.normal, data);
    this.core.uncommitted.add(index, data.byteLength);
    return { kind: 'appended', index, term: this.core.term };
  }

  /**
   * Appends several entries at once, all or none. The outcome contains the index of the first one; the others follow
   * it. `datas` must not be empty.
   */
  proposeMany(datas: readonly Uint8Array[]): ProposeOutcome {
    if (datas.length === 0) throw new Error('cannot propose an empty list of entries');
    let bytes = 0;
    for (const data of datas) bytes += data.byteLength;
    const refusal = this.refusal(bytes);
    if (refusal !== undefined) return refusal;
    const firstIndex = (this.core.log.lastIndex + 1) as LogIndex;
    for (const data of datas) appendOwn(this.core, EntryKind.normal, data);
    this.core.uncommitted.add(this.core.log.lastIndex, bytes);
    return { kind: 'appended', index: firstIndex, term: this.core.term };
  }

  private refusal(bytes: number): Dropped | undefined {
    const { core } = this;
    if (core.role !== 'leader') return { kind: 'dropped', reason: 'notLeader' };
    if (!core.tracker.progress.has(core.id)) return { kind: 'dropped', reason: 'notMember' };
    if (core.transferee !== NO_MEMBER) return { kind: 'dropped', reason: 'transferring' };
    if (!core.uncommitted.admits(bytes)) return { kind: 'dropped', reason: 'uncommittedFull' };
    return undefined;
  }

  /** Proposes a membership change. A change without members leaves a joint configuration. */
  proposeConfChange(change: ConfChange): ProposeOutcome {
    return proposeConfChange(this.core, change);
  }

  /** Makes a committed configuration change take effect when the host applies it. Returns the `ConfState` to store. */
  applyConfChange(change: ConfChange | Uint8Array): ConfState {
    return applyConfChange(this.core, change);
  }

  /**
   * Requests the applied index from which on a read is linearizable. The result is a `ReadState` with this context,
   * which must be new for every attempt. The read fails when there is no known leader or the leadership changes. If a
   * message is lost, it fails within ten election timeouts. With `acceptsLease`, the leader skips its round of heartbeats
   * while {@link RaftConfig.hostHoldsLease}.
   */
  readIndex(context: number, acceptsLease = false): void {
    readIndex(this.core, context, acceptsLease);
  }

  /** Transfers leadership to a voter, directly or by a request to the leader. `status().transferee` shows progress. */
  transferLeadership(target: MemberId): void {
    transferLeadership(this.core, target);
  }

  hasReady(): boolean {
    return this.assembler.hasReady();
  }

  /** Returns the new work. May be called while earlier appends are in flight. */
  ready(): Ready {
    return this.assembler.next();
  }

  /** Must be called once the append `mark` and all earlier ones are synced and `messagesAfterDurable` are sent. */
  appendDone(mark: number): void {
    const { core } = this;
    const snapshotIndex = core.log.durability.done(mark);
    if (snapshotIndex === undefined) return core.fail(`append ${mark} is not in flight`);
    if (snapshotIndex > 0) snapshotInstalled(core, snapshotIndex);
    if (core.role === 'leader') acknowledgeOwn(core);
    else countOwnVote(core);
  }

  /** Must be called once the state has applied everything up to `index`. */
  applied(index: LogIndex): void {
    appliedTo(this.core, index);
  }

  /** Whether the appends to `member` belong on the connection for backlogs, where they delay no heartbeat. */
  hasBacklog(member: MemberId): boolean {
    return this.core.tracker.progress.get(member)?.hasBacklog === true;
  }

  /** Must be called when the transport failed to deliver to `member`. */
  reportUnreachable(member: MemberId): void {
    reportUnreachable(this.core, member);
  }

  /** Reports the result of streaming a snapshot to `member`. Required after every `installSnapshot` message. */
  reportSnapshot(member: MemberId, ok: boolean): void {
    reportSnapshot(this.core, member, ok);
  }

  status(): Status {
    return statusOf(this.core);
  }

  get term(): Term {
    return this.core.term;
  }

  get leader(): MemberId {
    return this.core.leader;
  }

  get isLeader(): boolean {
    return this.core.role === 'leader';
  }
}

const NO_ENTRIES: readonly LogEntry[] = [];
const NO_MESSAGES: readonly Message[] = [];
const NO_READ_STATES: readonly ReadState[] = [];

interface Append {
  readonly mark: number;
  readonly entries: readonly LogEntry[];
  readonly snapshot: SnapshotMetadata | undefined;
  readonly hardState: HardState | undefined;
}

const NO_APPEND: Append = { mark: 0, entries: NO_ENTRIES, snapshot: undefined, hardState: undefined };

/** Collects the work since the last `ready()` and tracks the state that was already returned. */
export class ReadyAssembler {
  private softState: SoftState;
  private hardState: HardState;

  constructor(private readonly core: Core) {
    this.softState = softStateOf(core);
    this.hardState = { term: core.term, vote: core.vote, commit: core.log.committed };
  }

  /** Cheap, especially for an idle group: reads a few fields and allocates nothing. */
  hasReady(): boolean {
    const { core } = this;
    return (
      core.messages.length > 0 ||
      core.readStates.length > 0 ||
      core.appendsPending ||
      this.softStateChanged() ||
      this.mustHandOut() ||
      (core.messagesAfterDurable.length > 0 && core.log.durability.isSettled) ||
      this.appliableTo() > core.cursor.applying ||
      canFlushReads(core)
    );
  }

  next(): Ready {
    const { core } = this;
    flushReads(core);
    // Sends new entries to the followers before writing them locally, because the leader may write in parallel (Raft
    // dissertation, section 10.2.1). The entries are also still in one array here.
    if (core.appendsPending) flushAppends(core);
    const softState = this.softStateChanged() ? (this.softState = softStateOf(core)) : undefined;
    const append = this.takeAppend();
    const messagesAfterDurable = this.takeMessagesAfterDurable(append);
    const committedEntries = this.takeCommitted();
    return {
      softState,
      hardState: append.hardState,
      entries: append.entries,
      snapshot: append.snapshot,
      messages: this.takeMessages(),
      messagesAfterDurable,
      committedEntries,
      readStates: this.takeReadStates(),
      appendMark: append.mark,
    };
  }

  private softStateChanged(): boolean {
    return this.softState.leader !== this.core.leader || this.softState.role !== roleOf(this.core);
  }

  private termOrVoteChanged(): boolean {
    return this.hardState.term !== this.core.term || this.hardState.vote !== this.core.vote;
  }

  private mustHandOut(): boolean {
    const { log } = this.core;
    return log.canHandOut() && (log.hasUnstable() || this.termOrVoteChanged());
  }

  private takeAppend(): Append {
    if (!this.mustHandOut()) return NO_APPEND;
    const { core } = this;
    // Writes the commit index whenever there is something else to write. A member that finds a configuration change
    // in its log after a crash then also has the commit of the previous change: the leader proposed the second one only
    // after it had committed the first, and sent that commit index with it.
    const commitChanged = core.log.hasUnstable() && this.hardState.commit !== core.log.committed;
    let hardState: HardState | undefined;
    if (this.termOrVoteChanged() || commitChanged) {
      this.hardState = { term: core.term, vote: core.vote, commit: core.log.committed };
      hardState = this.hardState;
    }
    return { hardState, ...core.log.handOut(hardState) };
  }

  /**
   * Messages that wait for the disk are returned with the current append. Without an append, they wait for earlier
   * ones: a response to a repeated append must not leave before the append itself is durable.
   */
  private takeMessagesAfterDurable(append: Append): readonly Message[] {
    const { core } = this;
    const waiting = core.messagesAfterDurable;
    if (waiting.length === 0) return NO_MESSAGES;
    if (append.mark !== 0) {
      core.messagesAfterDurable = [];
      return waiting;
    }
    if (core.log.durability.isSettled) {
      core.messagesAfterDurable = [];
      for (const message of waiting) core.messages.push(message);
    }
    return NO_MESSAGES;
  }

  /**
   * Only committed and locally durable entries are applied, so the state is never ahead of the log that rebuilds it.
   */
  private appliableTo(): LogIndex {
    const { log, cursor } = this.core;
    if (log.unstable.snapshot !== undefined || cursor.roomBytes <= 0) return cursor.applying;
    return Math.min(log.committed, log.durability.index) as LogIndex;
  }

  private takeCommitted(): readonly LogEntry[] {
    const { log, cursor } = this.core;
    const end = this.appliableTo();
    if (end <= cursor.applying) return NO_ENTRIES;
    const entries = log.entries((cursor.applying + 1) as LogIndex, (end + 1) as LogIndex, cursor.roomBytes);
    if (entries.length === 0)
      return this.core.fail(`committed entry ${cursor.applying + 1} is not in the log`);
    cursor.handedOut((cursor.applying + entries.length) as LogIndex, entriesBytes(entries));
    return entries;
  }

  private takeMessages(): readonly Message[] {
    const { messages } = this.core;
    if (messages.length === 0) return NO_MESSAGES;
    this.core.messages = [];
    return messages;
  }

  private takeReadStates(): readonly ReadState[] {
    const { readStates } = this.core;
    if (readStates.length === 0) return NO_READ_STATES;
    this.core.readStates = [];
    return readStates;
  }
}
