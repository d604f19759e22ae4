import {
  type ChangeBatch,
  type CommandOutcome,
  type CommitSeq,
  type ErrorCode,
  type GroupId,
  type HardState,
  type LogEntry,
  type LogIndex,
  type MemberId,
  NO_MEMBER,
  type SnapshotCommand,
  type StateError,
  type Term,
} from '#contracts';
import {
  type ConfChange,
  type ConfState,
  type Message,
  type ProposeOutcome,
  RawNode,
  type Ready,
  type SnapshotMetadata,
  type Status,
} from '#raft';
import { readApplied, readOwnerships, type StateReader } from '#state-machine';
import { diskFull, dropped, noLeader, notCurrent, overloaded, tooLarge } from '../errors';
import type { LogStore, StateStore } from '../ports';
import { appliesNothing, describeHealth, type Health } from '../protocol/health';
import type { EntryId } from '../protocol/node-status';
import { type AppliedRun, AppliedState, type StateFollower } from './applied-state';
import { Applier } from './applier';
import type { BacklogRoom } from './catch-up/backlog-room';
import { ConfigurationMark, GroupLogView, restoredHardState } from './group-log';
import { LeaderLease } from './leader-lease';
import { LogTime } from './log-time';
import { isBehind, type LostEntriesGuard } from './lost-entries';
import { NamespaceOwnership } from './namespace-ownership';
import { outcomeUnknown, PendingProposals } from './pending-requests';
import { Proposals, type Stage } from './proposals';
import type { ReplicaSettings } from './replica-settings';
import { untouchedAfter } from './stall';
import { Unreadable } from './state-corruption';
import { TransferAttempts } from './transfer-attempts';
import { WaitingReads } from './waiting-reads';

export interface ReplicaOptions extends ReplicaSettings {
  readonly group: GroupId;
  readonly member: MemberId;
  readonly log: LogStore;
  readonly store: StateStore;
  readonly guard?: LostEntriesGuard | undefined;
  readonly backlogRoom: BacklogRoom;
  /** Creates the stages that the replica's proposals pass, in order. */
  readonly stagesOf: (replica: Replica) => readonly Stage[];
  /** Called in order, once the changes can be read from the state. */
  readonly onChanges: (group: GroupId, changes: readonly ChangeBatch[]) => void;
  /** The replica has work for the next turn. */
  readonly onWork: (replica: Replica) => void;
  /** The same, if that work is a client's proposal. */
  readonly onProposal: (replica: Replica) => void;
  readonly onLeader: (group: GroupId, leader: MemberId, term: Term) => void;
  /** Namespaces have moved to or from the group, or are about to. */
  readonly onOwnership: (replica: Replica) => void;
  /** Called while the state is exactly as of the entry that names it. */
  readonly onSnapshot: (replica: Replica, command: SnapshotCommand) => void;
  /** The replica applies no further entries. */
  readonly onStalled: (group: GroupId, error: Error) => void;
  /** A proposal was refused or abandoned. */
  readonly onProposalFailed: (group: GroupId, reason: ErrorCode) => void;
}

/** The result of comparing a replica with its peers. */
export interface Judgement {
  readonly verdict: Extract<Health, 'disk_slow' | 'cut_off' | 'no_leader' | 'behind'> | undefined;
  /** Whether clients may wait for changes here. If not, they must use another replica. */
  readonly isCurrent: boolean;
}

/** After this many election timeouts without a leader, a group has probably lost its majority. */
const LEADERLESS_ELECTIONS = 10;

/**
 * An entry is sent in one frame between nodes, of at most 16 MiB, along with up to 2 MiB of other messages. A larger
 * one would never reach a follower, nor would any entry after it.
 */
const MOST_ENTRY_BYTES = 13_631_488;

/**
 * One member of one group on this node. It connects the Raft core to its part of the log, to the {@link Applier} of its
 * state, and to the waiting proposals and {@link WaitingReads}. It is passive: the driver gives it turns.
 *
 * Invariant: the state is never ahead of the durable log, because the core only hands out entries that are committed
 * and synced here.
 */
export class Replica {
  readonly group: GroupId;
  /** The only way for a command into this replica's log. */
  readonly proposals: Proposals;
  /** The namespaces that the group serves, according to the applied entries. */
  readonly ownership: NamespaceOwnership;
  /** Whether the current configuration survives a crash. */
  readonly configured: ConfigurationMark;
  readonly lease: LeaderLease;
  readonly time: LogTime;
  readonly applier: Applier;
  /** Set until the replica has caught up, if its log was corrupt. */
  guard: LostEntriesGuard | undefined;
  private readonly raft: RawNode;
  private readonly state: AppliedState;
  private readonly pending: PendingProposals;
  private readonly reads: WaitingReads;
  /** Set once the replica has stalled. Returns whether it still has the current state of a namespace. */
  private stall: ((ns: string) => boolean) | undefined;

  /** Two past values of the log's last index; the older one is at least an election timeout old. */
  private pastEnds = { older: Infinity, newer: Infinity, sinceMs: 0 };
  /** Set once the replica is being removed. Work that still refers to it must not use its state or its log. */
  isRemoved = false;
  private leaderNow: MemberId;
  private leaderlessTicks = 0;
  private readonly transfers: TransferAttempts;
  private isDiskHung = false;
  private judged: Judgement = { verdict: undefined, isCurrent: true };

  constructor(private readonly options: ReplicaOptions) {
    this.group = options.group;
    this.guard = options.guard;
    this.pending = new PendingProposals((error) => options.onProposalFailed(options.group, error.code));
    this.ownership = new NamespaceOwnership(options.group, readOwnerships(options.store), options.homeGroups);
    this.state = new AppliedState(options.store, {
      group: options.group,
      isSkipped: (entry) => options.isSkipped(options.group, entry),
      onOwnerships: (ownerships, scope) => {
        if (scope === 'all') this.ownership.replace(ownerships);
        else this.ownership.update(ownerships);
        options.onOwnership(this);
      },
      digest: options.digest,
      rowCacheBytes: options.limits.rowCacheBytes,
      stepBytes: options.limits.stepBytes,
      applyConfChange: (data, index) => {
        this.configured.changedBy(index);
        return this.raft.applyConfChange(data);
      },
      onSnapshot: (command) => options.onSnapshot(this, command),
      onWake: () => options.onWork(this),
    });
    const { hardState } = options.log.state(options.group) ?? {};
    this.configured = new ConfigurationMark(this.state.index, hardState?.commit ?? (0 as LogIndex));
    this.applier = new Applier({
      group: options.group,
      log: options.log,
      state: this.state,
      tracer: options.tracer,
      mayWithdraw: (entry) => this.mayWithdraw(entry),
      onApplied: (entries, run) => this.noteApplied(entries, run),
      onWithdrawn: ({ index }) => this.pending.reject(index, new Unreadable()),
      onFailed: (error) => this.stallAt(error),
      onWork: () => options.onWork(this),
    });
    this.reads = new WaitingReads({
      replica: this,
      random: options.random,
      maxPendingReads: options.limits.maxPendingReads,
      readIndex: (context, acceptsLease) => this.raft.readIndex(context, acceptsLease),
      onWork: () => options.onWork(this),
    });
    this.time = new LogTime(options.time, this);
    this.transfers = new TransferAttempts(options.raft.electionTimeoutTicks);
    this.lease = new LeaderLease(options.clock, this, options.lease);
    this.raft = new RawNode(
      {
        ...options.raft,
        id: options.member,
        random: (bound) => options.random.below(bound),
        mayLead: () =>
          !this.lease.isPromised &&
          this.guard?.mayElect(this.lastEntry) !== false &&
          ((this.mayLead() && !appliesNothing(this.health) && this.health !== 'disk_slow') ||
            this.isLeaderless),
        hostHoldsLease: () => this.lease.isHeld,
      },
      new GroupLogView(options.log, options.group, () => this.state.snapshot()),
      {
        hardState: restoredHardState(options.log, this.group, readApplied(options.store)),
        confState: this.state.configuration,
        applied: this.state.index,
      },
    );
    this.leaderNow = this.raft.status().leader;
    this.proposals = new Proposals({
      ...options,
      replica: this,
      stages: options.stagesOf(this),
      append: (command, deadlineMs) => this.append(command, deadlineMs),
    });
  }

  /** The current store. Callers must not keep it: installing a snapshot replaces it. */
  get store(): StateStore {
    return this.state.store;
  }

  /** The same state, read through a cache of the most-read rows. */
  get reader(): StateReader {
    return this.state.reader;
  }

  get applied(): LogIndex {
    return this.state.index;
  }

  /**
   * Index up to which the log may be trimmed: those entries are applied, and the core has handed them out. A state that
   * a snapshot has just replaced may be ahead of the core.
   */
  get releasable(): LogIndex {
    return Math.min(this.state.index, this.raft.status().applied) as LogIndex;
  }

  /** Commit position of the newest change in this replica's state. */
  get commitSeq(): CommitSeq {
    return this.state.commitSeq;
  }

  get term(): Term {
    return this.raft.term;
  }

  get appliedTimeMs(): number {
    return this.state.lastTsMs;
  }

  get appliedTerm(): Term {
    return this.state.term;
  }

  /** The last entry of the log. */
  get lastEntry(): EntryId {
    const { log } = this.options;
    const index = log.state(this.group)?.lastIndex ?? (0 as LogIndex);
    return { index, term: log.term(this.group, index) ?? (0 as Term) };
  }

  /** Whether the log lacks entries that it may have had before it was corrupt. */
  get lacksEntries(): boolean {
    return this.guard !== undefined && isBehind(this.lastEntry, this.guard.needed);
  }

  get isStalled(): boolean {
    return this.stall !== undefined;
  }

  /** The one state that leadership, the balancer, readiness and all reports use. */
  get health(): Health {
    if (this.isStalled) return 'stalled';
    if (this.applier.isDiskFull) return 'disk_full';
    if (this.isDiskHung) return 'disk_hung';
    if (this.judged.verdict !== undefined) return this.judged.verdict;
    if (this.options.log.space() === 'low') return 'disk_nearly_full';
    return this.hasCaughtUp ? 'ok' : 'starting';
  }

  get judgement(): Judgement {
    return this.judged;
  }

  setJudgement(next: Judgement): void {
    // The router then forwards these reads.
    if (this.judged.isCurrent && !next.isCurrent && !this.isLeader) this.reads.rejectAll(noLeader);
    this.judged = next;
  }

  /** Throws 503 if clients must not wait for changes here. */
  refuseUnlessCurrent(): void {
    if (!this.judged.isCurrent) throw notCurrent(describeHealth(this.health));
  }

  get isOnlyVoter(): boolean {
    const { voters, votersOutgoing } = this.state.configuration;
    return voters.length === 1 && voters[0] === this.options.member && votersOutgoing.length === 0;
  }

  get leader(): MemberId {
    return this.leaderNow;
  }

  get isLeader(): boolean {
    return this.leaderNow === this.options.member;
  }

  /**
   * Whether the group has had no leader for many elections. It then accepts one with a wrong clock: the others may lack
   * entries that only this member's log has.
   */
  get isLeaderless(): boolean {
    return this.leaderlessTicks > LEADERLESS_ELECTIONS * this.options.raft.electionTimeoutTicks;
  }

  /** Whether, at some time since it was opened, this replica had applied everything that its leader had committed. */
  get hasCaughtUp(): boolean {
    return this.reads.hasServed;
  }

  get configuration(): ConfState {
    return this.state.configuration;
  }

  /** Whether it has received its group's configuration. Before that it has no data and has acknowledged nothing. */
  get hasBegun(): boolean {
    return this.state.configuration.voters.length > 0;
  }

  get waitingClients(): number {
    return this.pending.size + this.reads.size;
  }

  status(): Status {
    return this.raft.status();
  }

  /** Whether the clock of a voter, or of this member, agrees with the majority. */
  mayLead(member = this.options.member): boolean {
    return this.options.mayLead(member, this.state.configuration.voters);
  }

  /** Whether this member leads and has applied an entry of its own term, and so all earlier entries. */
  get isReadyLeader(): boolean {
    return this.isLeader && this.state.term === this.raft.term;
  }

  /**
   * Whether this replica has applied every acknowledged write: it is the only voter, and a ready leader. Then a read
   * needs no ReadIndex round.
   */
  get decidesAlone(): boolean {
    const { voters, votersOutgoing } = this.state.configuration;
    return this.isReadyLeader && voters.length === 1 && votersOutgoing.length === 0;
  }

  /** Appends a command to the log; resolves once it is committed and applied here. Leader only. */
  private append(command: Uint8Array, deadlineMs: number): Promise<CommandOutcome> {
    if (this.applier.isDiskFull) return this.refuse(diskFull());
    if (this.pending.size >= this.options.limits.maxPendingProposals) return this.refuse(overloaded());
    if (command.length > MOST_ENTRY_BYTES) return this.refuse(tooLarge(command.length, MOST_ENTRY_BYTES));
    const outcome = this.raft.propose(command);
    if (outcome.kind === 'dropped') return this.refuse(dropped(outcome.reason));
    return new Promise((resolve, reject) => {
      this.pending.add(outcome.index, { term: outcome.term, deadlineMs, resolve, reject });
      this.options.onProposal(this);
    });
  }

  /**
   * Runs `evaluate` on a state that contains every write acknowledged before this call. A read of only the
   * namespace `ns` uses the leader's lease if the namespace's settings allow it.
   */
  readLinearizable<T>(evaluate: () => T, deadlineMs: number, ns?: string): Promise<T> {
    if (this.stall === undefined)
      return this.reads.linearizable(evaluate, deadlineMs, ns !== undefined && this.options.acceptsLease(ns));
    const isCurrent = ns !== undefined && this.stall(ns);
    return isCurrent ? Promise.resolve().then(evaluate) : Promise.reject(new Unreadable());
  }

  /** Calls `confirmed` once the state contains every write acknowledged before this call, unless it takes too long. */
  probe(timeoutMs: number, confirmed: () => void): void {
    this.reads.addProbe(this.options.clock.monotonicMs() + timeoutMs, confirmed);
    this.options.onWork(this);
  }

  /** Resolves once this replica has applied the change at `seq`. */
  whenReached(seq: CommitSeq, deadlineMs: number): Promise<void> {
    return this.reads.whenReached(seq, deadlineMs);
  }

  /** Whether this member leads other voters: when it stops, they have no leader until they elect one. */
  get leadsOthers(): boolean {
    return this.isLeader && this.configuration.voters.length > 1;
  }

  /** Stands for election without waiting for the election timeout. */
  campaign(): void {
    this.raft.campaign();
    this.options.onWork(this);
  }

  /** See {@link RawNode.hasBacklog}. */
  hasBacklog(member: MemberId): boolean {
    return this.raft.hasBacklog(member);
  }

  /** See {@link RawNode.advanceTerm}. */
  advanceTerm(term: Term): void {
    this.raft.advanceTerm(term);
    this.options.onWork(this);
  }

  /** Leader only; dropped while another change is under way. */
  proposeConfChange(change: ConfChange): ProposeOutcome {
    const outcome = this.raft.proposeConfChange(change);
    this.options.onWork(this);
    return outcome;
  }

  transferLeadership(to: MemberId): void {
    // A target with a wrong clock would refuse, and writes would stall until the transfer times out.
    if (!this.mayLead(to)) return;
    this.transfers.begin(to, this.term);
    this.raft.transferLeadership(to);
    this.options.onWork(this);
  }

  /** Whether a voter can be expected to accept leadership. For example, one with a slow disk has just refused it. */
  mayTakeOver(voter: MemberId): boolean {
    return this.mayLead(voter) && !this.transfers.hasFailed(voter, this.term);
  }

  step(message: Message): void {
    if (this.guard?.admits(message) === false || !this.lease.admit(message)) return;
    const admitted = this.options.backlogRoom.admit(message, () => this.raft.status().commit > this.applied);
    if (admitted === undefined) return;
    this.raft.step(admitted);
    this.options.onWork(this);
  }

  /** A follower whose log reaches this index keeps up with the leader, however fast the log grows. */
  get keptUpIndex(): number {
    return this.pastEnds.older;
  }

  tick(nowMs: number, readRetryMs: number, isDiskHung: boolean): void {
    this.isDiskHung = isDiskHung;
    this.transfers.tick();
    this.leaderlessTicks = this.leaderNow === NO_MEMBER ? this.leaderlessTicks + 1 : 0;
    // A group's only voter continues to lead: it still serves reads, and no other member could take over.
    this.raft.tick(!isDiskHung || this.configuration.voters.length < 2);
    if (nowMs - this.pastEnds.sinceMs >= readRetryMs)
      this.pastEnds = { older: this.pastEnds.newer, newer: this.status().lastIndex, sinceMs: nowMs };
    this.pending.expire(nowMs);
    // A former leader can't learn the outcome of its proposals if it is cut off, or if its disk stops it from applying
    // them. Their clients can retry at another node.
    const isStuck = (isDiskHung || this.applier.isDiskFull) && !this.isLeader && !this.judged.isCurrent;
    if (isStuck || this.leaderlessTicks === this.options.raft.electionTimeoutTicks)
      this.pending.rejectAll(outcomeUnknown);
    this.reads.tick(nowMs, readRetryMs);
    const renewed = this.isReadyLeader ? this.lease.beginRenewal() : undefined;
    if (renewed !== undefined) this.reads.addRenewal(nowMs + this.lease.durationMs, renewed);
    if (this.raft.hasReady() || this.reads.needRound || this.applier.isPaused) this.options.onWork(this);
  }

  /** Returns the core's next work for the driver; queues the entries to apply and completes reads itself. */
  takeReady(nowMs: number): Ready | undefined {
    this.reads.beginRounds(nowMs);
    if (!this.raft.hasReady()) return undefined;
    const ready = this.raft.ready();
    if (ready.softState !== undefined) this.noteLeader(ready.softState.leader);
    this.applier.add(ready.committedEntries);
    this.reads.endRounds(ready.readStates);
    return ready;
  }

  /** The append that `mark` stands for is durable, including `hardState`. */
  appendDone(mark: number, hardState: HardState | undefined): void {
    if (hardState !== undefined) this.configured.keptTo(hardState.commit);
    this.raft.appendDone(mark);
    this.options.onWork(this);
  }

  /** Uses the time until a leader's new entry is committed; see {@link AppliedState.prepare}. */
  prepare(entry: LogEntry): void {
    if (this.isLeader && !this.applier.isPaused) this.state.prepare(entry);
  }

  /** Returns whether the turn was used up; see {@link Applier.step}. */
  applyQueued(): boolean {
    return !this.isStalled && this.applier.step();
  }

  /** Applies no further entries, and refuses the requests that would need them. */
  stallAt(error: Error): void {
    const { log, onStalled } = this.options;
    const isOnlyVoter = this.raft.status().confState.voters.length === 1 && this.isLeader;
    this.stall = isOnlyVoter ? untouchedAfter(log, this.group, this.applied) : () => false;
    this.rejectWaiting(() => new Unreadable());
    onStalled(this.group, error);
  }

  /** An entry of an earlier term may have been acknowledged before a crash. */
  private mayWithdraw({ term }: LogEntry): boolean {
    return this.isLeader && term === this.raft.term && this.raft.status().progress.length === 1;
  }

  private noteApplied(entries: readonly LogEntry[], { outcomes, changes }: AppliedRun): void {
    entries.forEach(({ index, term }, at) => this.pending.settle(index, term, outcomes[at]));
    // Not the state's index: it is ahead if a snapshot that the core ignored has replaced the state.
    this.raft.applied((entries[entries.length - 1] as LogEntry).index);
    this.options.onWork(this);
    if (changes.length > 0) this.options.onChanges(this.group, changes);
    this.reads.stateAdvanced();
  }

  /** Resolves once everything applied by now survives a crash. */
  async flush(): Promise<void> {
    const through = this.state.index;
    await this.state.store.flush();
    this.configured.keptTo(through);
  }

  /** Calls `follower` for each write to the state until the returned function is called. */
  follow(follower: StateFollower): () => void {
    return this.state.follow(follower);
  }

  /**
   * Replaces the state by a newer, installed snapshot. Returns the previous store for the caller to close. Right after
   * this, the caller steps the message that offered the snapshot, with {@link snapshotOfState}.
   */
  replaceState(next: StateStore): StateStore {
    const before = this.state.replace(next);
    // The snapshot is durable, and contains the entry that set its configuration.
    this.configured.changedBy(this.state.index);
    this.configured.keptTo(this.state.index);
    this.pending.abandonThrough(this.state.index);
    this.reads.stateAdvanced();
    return before;
  }

  /** Replaces the store by another one that holds the same state. The caller closes the previous one. */
  swapStore(equal: StateStore): void {
    this.state.swapStore(equal);
  }

  /** Describes a snapshot of the current state. Its rows are read later, from a scan opened when it is sent. */
  snapshotOfState(): SnapshotMetadata | undefined {
    return this.state.snapshot();
  }

  reportSnapshotFailed(to: MemberId): void {
    this.raft.reportSnapshot(to, false);
    this.options.onWork(this);
  }

  /** Rejects all waiting clients because the replica is being removed. Other members may still commit its proposals. */
  rejectWaiting(error: () => StateError): void {
    this.isRemoved = true;
    this.pending.rejectAll(outcomeUnknown);
    this.reads.rejectAll(error);
  }

  private refuse(error: StateError): Promise<never> {
    this.options.onProposalFailed(this.group, error.code);
    return Promise.reject(error);
  }

  private noteLeader(leader: MemberId): void {
    if (leader === this.leaderNow) return;
    this.leaderNow = leader;
    this.options.onLeader(this.group, leader, this.raft.status().term);
  }
}
