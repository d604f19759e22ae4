import type { HardState, LogEntry, LogIndex, MemberId, Term } from '#contracts';

/** The voters and learners of a group, as in etcd/raft. `votersOutgoing` is empty unless the configuration is joint. */
export interface ConfState {
  readonly voters: readonly MemberId[];
  readonly votersOutgoing: readonly MemberId[];
  readonly learners: readonly MemberId[];
  /** Outgoing voters that become learners when the joint configuration is left. */
  readonly learnersNext: readonly MemberId[];
  /** Whether the leader leaves the joint configuration automatically. */
  readonly autoLeave: boolean;
}

/** Position of a snapshot in the log. The host streams the bytes of the snapshot separately. */
export interface SnapshotMetadata {
  readonly index: LogIndex;
  readonly term: Term;
  readonly confState: ConfState;
}

/**
 * The core's view of the log that the host has received from `ready()`. All calls are synchronous and cheap. Entries
 * must be visible as soon as they are received, durable or not (the core tracks durability itself).
 */
export interface RaftStorage {
  /** Returns the first available index; `lastIndex + 1` when there is none. */
  firstIndex(): LogIndex;
  lastIndex(): LogIndex;
  /** Returns the term of an entry or of the floor (`firstIndex - 1`); `undefined` when it is compacted or missing. */
  term(index: LogIndex): Term | undefined;
  /** Returns entries `low` (inclusive) to `high` (exclusive): at least one, then as many as fit `maxBytes`. */
  entries(low: LogIndex, high: LogIndex, maxBytes: number): readonly LogEntry[];
  /** Returns the newest snapshot that can be sent to a follower; `undefined` while there is none. */
  snapshot(): SnapshotMetadata | undefined;
}

/** A message between two members of one group. The field names follow etcd/raft's `raftpb.Message`. */
export interface Message {
  readonly type: MessageType;
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: Term;
  /** For appends: index and term of the entry before `entries`. For responses: see FORMAT.md. */
  readonly index: LogIndex;
  readonly logTerm: Term;
  readonly commit: LogIndex;
  readonly entries: readonly LogEntry[];
  readonly reject: boolean;
  /** With `reject`: the index at which the follower's log may agree (fast backtracking). */
  readonly rejectHint: LogIndex;
  readonly snapshot?: SnapshotMetadata;
  /**
   * For `readIndex` and its response: set by the host, unique per attempt. For heartbeats and their responses: the
   * leader's round number, 0 for none. For `transferLeader`: the target.
   */
  readonly context: number;
  /** Set on vote requests of a leadership transfer, which may disturb an active leader. */
  readonly transfer: boolean;
}

/** The numbers are part of the wire format. */
export const MessageType = {
  append: 1,
  appendResponse: 2,
  requestVote: 3,
  requestVoteResponse: 4,
  requestPreVote: 5,
  requestPreVoteResponse: 6,
  heartbeat: 7,
  heartbeatResponse: 8,
  installSnapshot: 9,
  readIndex: 10,
  readIndexResponse: 11,
  timeoutNow: 12,
  /** A follower requests a leadership transfer from the leader. */
  transferLeader: 13,
} as const;
export type MessageType = (typeof MessageType)[keyof typeof MessageType];

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader' | 'learner';

export interface SoftState {
  readonly leader: MemberId;
  readonly role: Role;
}

/** The result of a read request. The read can be served once the state has applied `index`. */
export interface ReadState {
  readonly context: number;
  readonly index: LogIndex;
  /** Whether the read cannot be served: there was no leader, or the leadership changed. */
  readonly failed: boolean;
}

/**
 * The work that the core returns to its host, each item once. The host must, in this order:
 * 1. send `messages` immediately;
 * 2. pass `snapshot` (to install), `hardState` and `entries` to the log in one append, in that order; the entries
 *    must be readable through `RaftStorage` before the core is called again;
 * 3. once that append is synced, send `messagesAfterDurable`, then call `appendDone(appendMark)`;
 * 4. apply `committedEntries`, with configuration changes passed to `applyConfChange`, then call `applied(index)`;
 * 5. serve `readStates` once their index is applied.
 *
 * Without an `appendMark` there are no `messagesAfterDurable`. After a `snapshot`, the core returns nothing else for
 * step 2 until `appendDone` is called with its mark. That call also counts as `applied` up to the snapshot's index.
 */
export interface Ready {
  readonly softState?: SoftState;
  /**
   * Set when the term or the vote has changed, and when the commit index has changed and there are entries or a
   * snapshot. A new commit index alone needs no sync.
   */
  readonly hardState?: HardState;
  readonly entries: readonly LogEntry[];
  readonly snapshot?: SnapshotMetadata;
  readonly messages: readonly Message[];
  readonly messagesAfterDurable: readonly Message[];
  readonly committedEntries: readonly LogEntry[];
  readonly readStates: readonly ReadState[];
  /** Nonzero when there is something to append in step 2. Must be passed to `appendDone`, in ascending order. */
  readonly appendMark: number;
}

export type ProposeOutcome =
  | { readonly kind: 'appended'; readonly index: LogIndex; readonly term: Term }
  | {
      readonly kind: 'dropped';
      readonly reason:
        | 'notLeader'
        | 'transferring'
        | 'uncommittedFull'
        | 'confChangePending'
        /**
         * The change is not possible in the current configuration, for example because it would remove the last voter.
         */
        | 'confChangeInvalid'
        | 'notMember';
    };

export type ConfChangeKind = 'addVoter' | 'addLearner' | 'remove';

export interface ConfChange {
  readonly changes: readonly { readonly kind: ConfChangeKind; readonly member: MemberId }[];
  /**
   * `auto`: joint when more than one voter changes, left automatically. The others are as in etcd/raft's ConfChangeV2.
   */
  readonly transition: 'auto' | 'jointImplicit' | 'jointExplicit';
  /** Data of the host that is stored with the change, for example a node's address. */
  readonly context: Uint8Array;
}

export interface RaftConfig {
  readonly id: MemberId;
  readonly electionTimeoutTicks: number;
  readonly heartbeatTicks: number;
  /** Limits for one append message, and for the messages in flight to one follower. */
  readonly maxMessageBytes: number;
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
  /**
   * Appends share a connection with heartbeats up to this many bytes in flight to one follower. More are a backlog, which the
   * host sends on another one; see `RawNode.hasBacklog`. Without it, there is no backlog.
   */
  readonly maxDirectBytes?: number;
  /** Whether the connection for the backlog of a follower accepts more. */
  readonly hasBacklogRoom?: (member: MemberId) => boolean;
  /** Above this limit a leader rejects proposals. One proposal is always accepted when none is pending. */
  readonly maxUncommittedBytes: number;
  /** Maximum size of committed entries in one `ready()`. */
  readonly maxCommittedBytes: number;
  readonly preVote: boolean;
  readonly checkQuorum: boolean;
  /**
   * Whether the host's clock shows that no other member can have been elected, except by a transfer. Unlike ticks, a
   * clock continues while the process is paused. Only concerns reads that accept a lease.
   */
  readonly hostHoldsLease?: () => boolean;
  /** Returns an integer from 0 to below `bound`, for election timeouts. Injected, so that runs are reproducible. */
  readonly random: (bound: number) => number;
  /** Whether the host allows this member to lead now. The member votes in either case. */
  readonly mayLead?: () => boolean;
  /** Called when an invariant is violated, before the core throws. */
  readonly onInvariant?: (problem: string) => void;
}

/** The state that a member recovers after a restart; passed to the core's constructor. */
export interface RestoredState {
  readonly hardState: HardState;
  readonly confState: ConfState;
  /** Applied index of the state machine: committed entries up to here are not handed out again. */
  readonly applied: LogIndex;
}

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

export interface Status {
  readonly id: MemberId;
  readonly term: Term;
  readonly vote: MemberId;
  readonly leader: MemberId;
  readonly role: Role;
  readonly commit: LogIndex;
  readonly applied: LogIndex;
  readonly lastIndex: LogIndex;
  readonly confState: ConfState;
  readonly transferee: MemberId;
  /** On the leader only. */
  readonly progress: readonly {
    readonly member: MemberId;
    readonly match: LogIndex;
    readonly next: LogIndex;
    readonly state: ProgressState;
    readonly learner: boolean;
    readonly recentActive: boolean;
  }[];
}
