import type { GroupId, HardState, LogEntry, LogIndex, MemberId, NodeName, Term } from '#contracts';
import type { StateReader, WriteSet } from '#state-machine';
import type { Clock as WatchClock } from '#watch';

/** One group's writes to make durable, applied in the order floor, hard state, entries. */
export interface LogWrite {
  readonly group: GroupId;
  /**
   * A snapshot was installed up to here: the log drops everything it has of this group and continues after `index`. To
   * drop only a prefix, see {@link LogStore.compact}.
   */
  readonly reset?: { readonly index: LogIndex; readonly term: Term };
  readonly hardState?: HardState;
  /** Consecutive entries. If the first lies at or below `lastIndex`, they replace everything from there on. */
  readonly entries: readonly LogEntry[];
}

/** The state of one group in the log. */
export interface LogGroupState {
  readonly hardState: HardState;
  /** The floor: index and term of the last compacted entry (0, 0 for a complete log). */
  readonly floorIndex: LogIndex;
  readonly floorTerm: Term;
  readonly lastIndex: LogIndex;
  /** Size on disk of the entries from the floor to the last. */
  readonly entryBytes: number;
}

/**
 * The node's only append-only log: the Raft log of all its groups, and the only write-ahead log.
 *
 * Ordering: writes become durable in the order of their calls, across groups. Durability: `onDurable` runs on the event
 * loop, in order, once everything up to that write is synced. Failure: a failed write or sync ends the process through
 * the `onFatal` given at opening, and no later `onDurable` ever runs. Ownership: entry data is kept by reference and
 * must not be modified.
 */
export interface LogStore {
  /** Groups that have any record, recovered or written since. */
  groups(): readonly GroupId[];
  state(group: GroupId): LogGroupState | undefined;
  /** Returns the term at `index`, also that of the floor; `undefined` if compacted or beyond the end. */
  term(group: GroupId, index: LogIndex): Term | undefined;
  /**
   * Returns entries from `low` (inclusive) to `high` (exclusive): at least one, then as many as fit into `maxBytes`.
   * Throws if they are compacted.
   */
  entries(group: GroupId, low: LogIndex, high: LogIndex, maxBytes: number): readonly LogEntry[];
  /**
   * Appends the writes of several groups at once. Reads see them immediately; they are durable when `onDurable` runs.
   */
  append(writes: readonly LogWrite[], onDurable: () => void): void;
  /** Releases the group's entries at or below `index`. A segment is deleted once no group needs it. */
  compact(group: GroupId, index: LogIndex): void;
  /** Releases all records of a group that left this node. */
  forget(group: GroupId): void;
  /** Returns `low` once free space has reached the low-water mark: writes that grow the data must then be refused. */
  space(): 'ok' | 'low';
  /** Reads the free space again, which other files change, too. Resolves once {@link stats} has it; never rejects. */
  checkSpace(): Promise<void>;
  stats(): LogStats;
  /** The files of the log, oldest first. */
  segments(): readonly LogSegment[];
  /**
   * Frees the space that {@link compact} and {@link forget} have released. Starts a new segment if the newest one can
   * then be deleted. Resolves with the deleted segments once no more can go.
   */
  reclaim(): Promise<readonly LogSegment[]>;
  /** Whether a file may still contain records of a forgotten group, including one from before a restart. */
  readonly holdsForgotten: boolean;
  /** Whether records that a crash has torn are kept for inspection. They may contain bytes of any group. */
  readonly holdsAside: boolean;
  /**
   * Deletes every file that contains records which no group needs at the time of the call, including torn records that
   * are kept for inspection. Needed records in these files are written again. Resolves with whether all of these files
   * are gone: on a nearly full disk some may stay.
   */
  purge(): Promise<boolean>;
  /** Checks the files against their checksums. Yields after about `stepBytes`, and returns the first corruption. */
  verify?(stepBytes: number): Generator<void, string | undefined, void>;
  /** Syncs all appended writes, stops, and closes the files. */
  close(): Promise<void>;
}

export interface LogStats {
  readonly activeSegments: number;
  readonly bytes: number;
  /** Time that the oldest unsynced write has been waiting for the disk, in milliseconds; 0 if there is none. */
  readonly pendingMs: number;
  /** Free space on the disk at the last check. */
  readonly freeBytes: number;
  /** With less free space, {@link LogStore.space} is `low`: the low-water mark, and the room for compacting the states. */
  readonly marginBytes: number;
  readonly lowWaterBytes: number;
}

/** A file of the log. */
export interface LogSegment {
  readonly name: string;
  /** Sequence number of its first record in the log. */
  readonly firstSequence: number;
  /** Size of the file. */
  readonly bytes: number;
  /** Size of its records. */
  readonly usedBytes: number;
  /** Size of the records that some group needs. */
  readonly neededBytes: number;
}

/** The key-value state of one replica, in its own folder. */
export interface StateStore extends StateReader {
  /**
   * Applies the writes of one batch atomically; reads see them on return. They are not synced: after a crash the state
   * is some earlier prefix, and the log replays the rest. Throws `StateDiskFull` if there is no room. The caller must
   * not modify the rows afterwards.
   */
  write(writes: WriteSet): void;
  /**
   * Like {@link write}, for many rows, which may include `labels`. Reads see none of them before the last step, and no other write may begin until
   * then. After a step that yields `waiting`, the store calls `wake` when the next one has work.
   */
  writeInSteps?(writes: WriteSet, wake: () => void): Generator<'working' | 'waiting', void, void>;
  /**
   * Resolves once everything written before the call survives a crash; the log may then be trimmed up to there. Rejects
   * with `StateDiskFull` if there is no room. After any other failure, all later flushes reject and no write is stored:
   * only a restart writes the lost data again.
   */
  flush(): Promise<void>;
  /** Approximate size on disk, in bytes. */
  bytes(): number;
  /** The part of {@link bytes} that {@link NextGeneration.rowsFrom} shares instead of copying it. */
  sharedBytes?(): number;
  /**
   * Creates a durable checkpoint in a new folder, from hard links where the file system allows them. Its files also contain
   * deleted rows. No write may be in progress or begin until it resolves.
   */
  checkpoint?(folder: string): Promise<void>;
  /** Number of open scans and pinned rows. They fail once the store is closed. */
  readonly openReads: number;
  close(): Promise<void>;
}

/** The disk has no room for a write to the state. Nothing was written; retry the same write once there is room. */
export class StateDiskFull extends Error {
  constructor(
    /** The folder of the replica. */
    readonly location: string,
    options?: { cause?: unknown },
  ) {
    super(`no space left on the disk for the state in ${location}`, options);
    this.name = 'StateDiskFull';
  }
}

/** A group's next state, built beside the current one, for example from a snapshot. */
export interface NextGeneration {
  readonly store: StateStore;
  /**
   * Shares the large values of the current state with this empty one. Returns all rows of that state as of this call, in
   * a form that is only valid for writing them to `store`.
   */
  rowsFrom?(current: StateStore): Iterable<readonly [key: Uint8Array, value: Uint8Array]>;
  /**
   * Makes the writes to `store` durable and makes it the current state, also after a crash. Rejects with
   * `UncertainInstall` if either state may be the current one after a crash: the process must then end without calling
   * {@link abandon}.
   */
  install(): Promise<void>;
  /** Deletes the previous state's data. To be called after {@link install}, once the previous store is closed. */
  cleanUp(): Promise<void>;
  /** Closes and deletes this state, and the current one stays. To be called instead of {@link install}. */
  abandon(): Promise<void>;
}

/** The room that rows take in a state. */
export interface StoredSize {
  readonly bytes: number;
  /** The free space that compacting them needs. It becomes part of {@link LogStats.marginBytes}. */
  readonly compactionBytes: number;
}

/** Estimates the room for rows without storing them. They are added in the order of their keys. */
export interface RowMeter {
  add(key: Uint8Array, value: Uint8Array): void;
  /** Returns the room for the rows that were added. */
  size(): StoredSize;
}

/** Opens and deletes the states of replicas. */
export interface StateStores {
  /** Set by the node. Receives the `StateCorruption` that any use of an open state detects; the user gets it, too. */
  onCorruption?: ((group: GroupId, error: Error) => void) | undefined;
  open(group: GroupId): Promise<StateStore>;
  /** Reads a closed state. Unlike {@link open}, this never deletes a file. A missing state has no rows. */
  inspect?<Result>(group: GroupId, read: (state: StateReader) => Result): Promise<Result>;
  /** Checks the open states, or that of one group, and yields after about `stepBytes`. See {@link onCorruption}. */
  verify?(stepBytes: number, only?: GroupId): Generator<void, void, void>;
  /** Groups whose state throws `StateDiskFull` until it is closed and opened again, even if the disk has room. */
  stuckGroups?(): readonly GroupId[];
  /** Without it, a row takes the bytes of its key and its value. */
  meter?(): RowMeter;
  /** The room that an open state takes without any row. */
  readonly emptyStateBytes?: number;
  /** Starts a new state beside the current one; one at a time for each group. */
  begin(group: GroupId): Promise<NextGeneration>;
  /** Deletes the new states that a crash has left beside the current one. `open` does that only if it succeeds. */
  removeUnfinished?(group: GroupId): Promise<void>;
  /** Groups that have data on the disk. */
  groups(): Promise<readonly GroupId[]>;
  /** Deletes a closed replica's data from the disk. */
  destroy(group: GroupId): Promise<void>;
  /** Like {@link destroy}, but leaves a mark until the group has a state again. Works on a full disk. */
  deleteForRoom(group: GroupId): Promise<void>;
  /** Whether the group has the mark of {@link deleteForRoom}. A state that is missing without it was lost. */
  wasDeletedForRoom(group: GroupId): Promise<boolean>;
}

/** Times in milliseconds: `wallMs` counts from 1970 and may jump, `monotonicMs` never goes back. */
export interface Clock extends WatchClock {
  /** Total time in which the machine was suspended and `monotonicMs` stood still. */
  suspendedMs?(): number;
  /** Runs `task` once, after the input that has already arrived was handled. */
  soon(task: () => void): void;
}

export interface Random {
  /** Returns an integer from 0 to `bound` (exclusive). */
  below(bound: number): number;
}

/** Address of a node, as recorded by the cluster. */
export interface PeerAddress {
  readonly member: MemberId;
  readonly name: NodeName;
  readonly region: string;
  readonly host: string;
  readonly port: number;
}

/** `messages` carries Raft messages and small requests; `bulk` is a separate connection that never delays them. */
export type Lane = 'messages' | 'bulk';

/**
 * The links between the nodes of one cluster.
 *
 * Messages: in order for each peer and lane while a connection lasts. They may be lost (a full queue, a broken
 * link), but are never altered, and only come from the proven peer. Requests: get one response, or are rejected with a
 * `StateError` (`timeout`: the outcome is unknown; `no_leader`: the request was never sent). Ownership: the caller must
 * not modify bytes that it has passed in; the receiver owns the bytes that it gets.
 */
export interface Network {
  /** Queues one frame made of `parts`; returns `false` if it was dropped at once. Never blocks or throws. */
  send(to: MemberId, kind: number, parts: readonly Uint8Array[], lane?: Lane): boolean;
  /** Whether the lane `bulk` to a peer is connected, and has little queued. */
  hasBulkRoom?(to: MemberId): boolean;
  /** Sends the queued frames now. Otherwise they may wait until the caller's task ends. */
  flush?(): void;
  request(
    to: MemberId,
    kind: number,
    body: Uint8Array,
    options: { readonly timeoutMs: number; readonly lane?: Lane },
  ): Promise<Uint8Array>;
  /** Replaces the set of peers: disconnects missing ones and connects to new ones, with jittered retries. */
  setPeers(peers: readonly PeerAddress[]): void;
  /** To be called once, before the first peer is set. */
  setHandlers(handlers: NetworkHandlers): void;
  connected(to: MemberId): boolean;
  close(): Promise<void>;
}

export interface NetworkHandlers {
  onMessage(from: MemberId, kind: number, body: Uint8Array): void;
  /** Resolves with the response. If it rejects with a `StateError`, the caller receives that error with its code. */
  onRequest(from: MemberId, kind: number, body: Uint8Array): Promise<Uint8Array>;
  onPeer(member: MemberId, connected: boolean): void;
}
