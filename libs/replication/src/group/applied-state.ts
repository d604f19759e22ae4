import {
  EntryKind,
  type Applied,
  type ChangeBatch,
  type CommandOutcome,
  type CommitSeq,
  type GroupId,
  type LogEntry,
  type LogIndex,
  type SnapshotCommand,
  type Term,
} from '#contracts';
import type { ConfState, SnapshotMetadata } from '#raft';
import {
  ApplyBatch,
  RowCache,
  STEP_BYTES,
  readApplied,
  readOwnerships,
  writtenOwnerships,
  type Digest,
  type StateReader,
  type OwnershipChanges,
  withLabelRows,
  type WriteSet,
} from '#state-machine';
import { StateDiskFull, type StateStore } from '../ports';
import { CONF_STATE_KEY, encodeConfState, readConfiguration } from './replica-rows';
import { EntryFailure } from './stall';

export interface AppliedStateOptions {
  readonly group: GroupId;
  readonly digest: Digest;
  readonly rowCacheBytes: number;
  readonly stepBytes?: number | undefined;
  /** Called with the group's namespaces and their states whenever one of them changes. */
  readonly onOwnerships: (ownerships: OwnershipChanges, scope: 'all' | 'changed') => void;
  /** Applies a configuration change to the Raft core and returns the resulting configuration. */
  readonly applyConfChange: (data: Uint8Array, index: LogIndex) => ConfState;
  /** Whether the operator has configured every node to skip this entry: it is then applied as a no-op. */
  readonly isSkipped: (entry: LogEntry) => boolean;
  /** Called while the state is exactly as of the entry that names it; applying resumes when this returns. */
  readonly onSnapshot: (command: SnapshotCommand) => void;
  /** A run that was `waiting` can continue. */
  readonly onWake: () => void;
}

/** Observes the writes to a replica's state. */
export interface StateFollower {
  /** Called while the state doesn't contain the writes yet. */
  willWrite?(writes: WriteSet): void;
  wrote(writes: WriteSet): void;
  /** A snapshot replaced the state: the writes observed from here on are no longer all of its changes. */
  lost(): void;
}

/** The last applied log entry, with the commit position and the configuration in force there. */
interface Position {
  readonly index: LogIndex;
  readonly term: Term;
  readonly commitSeq: CommitSeq;
  readonly lastTsMs: number;
  readonly conf: ConfState;
}

/** The effect of a run of entries on the state. */
interface Update extends Omit<AppliedRun, 'outcomes'> {
  readonly writes: WriteSet;
  readonly end: Position;
  readonly ownershipsChanged: boolean;
  /** Set if the last entry names a snapshot. */
  readonly snapshot: SnapshotCommand | undefined;
}

/** A run of entries whose rows are not in the state yet. */
interface ComputedRun extends Pick<AppliedRun, 'outcomes'> {
  /** Absent if an installed snapshot already contains the entries. */
  readonly update?: Update;
}

/** A larger entry takes longer to apply than to sync, so it would delay the messages that commit it. */
const PREPARED_BYTES = 65_536;

/** A write with more rows is left to another thread. */
const STEP_ROWS = 4_096;

/** Why a run pauses: to let others have a turn, while another thread stores its rows, or until the disk has room. */
export type Pause = 'working' | 'waiting' | 'diskFull';

/** Results of applying a batch of log entries. */
export interface AppliedRun {
  /** One for each applied entry, in order; `undefined` where no client can be waiting for it. */
  readonly outcomes: readonly (CommandOutcome | undefined)[];
  readonly changes: readonly ChangeBatch[];
  /** Whether the run has done the work of a whole step. */
  readonly isFull: boolean;
}

/**
 * The state that a replica has applied, with its log index, commit position and configuration. All of them change
 * together, in one write.
 */
export class AppliedState {
  private current: StateStore;
  private readonly cache: RowCache;
  private readonly stepBytes: number;
  private position: Position;
  private prepared: ComputedRun | undefined;
  private readonly followers = new Set<StateFollower>();

  constructor(
    store: StateStore,
    private readonly options: AppliedStateOptions,
  ) {
    this.current = store;
    this.cache = new RowCache(store, options.rowCacheBytes);
    this.stepBytes = options.stepBytes ?? STEP_BYTES;
    this.position = readPosition(store);
  }

  /** The current store. Callers must not keep it: installing a snapshot replaces it. */
  get store(): StateStore {
    return this.current;
  }

  /** The same rows, read through a cache of the most-read ones. This reader follows a replaced store. */
  get reader(): StateReader {
    return this.cache;
  }

  get index(): LogIndex {
    return this.position.index;
  }

  get term(): Term {
    return this.position.term;
  }

  get commitSeq(): CommitSeq {
    return this.position.commitSeq;
  }

  get lastTsMs(): number {
    return this.position.lastTsMs;
  }

  get configuration(): ConfState {
    return this.position.conf;
  }

  /** Calls `follower` for each write until the returned function is called. */
  follow(follower: StateFollower): () => void {
    this.followers.add(follower);
    return () => this.followers.delete(follower);
  }

  /** Describes a snapshot of the current state. Its rows are read later, from a scan opened when it is sent. */
  snapshot(): SnapshotMetadata | undefined {
    const { index, term, conf } = this.position;
    return index === 0 ? undefined : { index, term, confState: conf };
  }

  /**
   * Applies committed entries in order, in one write. Stops early after {@link STEP_BYTES}, or after an entry that names
   * a snapshot: the number of outcomes is the number of applied entries. Throws on a gap, and {@link EntryFailure}.
   * Pauses within a large entry, and while the disk is full; until the write, the state is unchanged and readable.
   */
  *apply(entries: readonly LogEntry[]): Generator<Pause, AppliedRun, void> {
    if (this.contains(entries[0] as LogEntry)) return this.passOver(entries);
    const { outcomes, update } = this.takePrepared(entries) ?? (yield* this.compute(entries));
    const isWritten = update !== undefined && (yield* this.write(update));
    if (!isWritten) return { outcomes, changes: [], isFull: false };
    if (update.snapshot !== undefined) this.options.onSnapshot(update.snapshot);
    return { outcomes, changes: update.changes, isFull: update.isFull };
  }

  /**
   * Computes the rows and the outcome of the next entry before it is committed, while the log syncs. Nothing can read
   * them until {@link apply} gets that entry. This shortens the put of a single client by 16% (Node 22).
   */
  prepare(entry: LogEntry): void {
    const { index, kind, data } = entry;
    if (index !== this.index + 1 || kind === EntryKind.confChange || data.length > PREPARED_BYTES) return;
    try {
      const step = this.compute([entry]).next();
      this.prepared = step.done ? step.value : undefined;
    } catch {
      // Only a committed entry may stop the replica. `apply` then meets the same error.
    }
  }

  /** Replaces the state by a newer, installed snapshot. Returns the previous store for the caller to close. */
  replace(next: StateStore): StateStore {
    const before = this.current;
    const position = readPosition(next);
    if (this.contains(position))
      throw new Error(`a snapshot at ${position.index} cannot replace a state at ${this.index}`);
    this.current = next;
    this.cache.rebase(next);
    this.position = position;
    for (const follower of this.followers) follower.lost();
    this.followers.clear();
    this.options.onOwnerships(readOwnerships(next), 'all');
    return before;
  }

  /** Replaces the store by another one that holds the same state. */
  swapStore(equal: StateStore): void {
    const { appliedIndex } = readApplied(equal);
    if (appliedIndex !== this.index)
      throw new Error(`a store at index ${appliedIndex} cannot replace the same state at ${this.index}`);
    this.current = equal;
    this.cache.rebase(equal);
  }

  private contains({ index }: { readonly index: LogIndex }): boolean {
    return index <= this.position.index;
  }

  /** An installed snapshot contains the first entries, but the core still needs their configurations. */
  private passOver(entries: readonly LogEntry[]): AppliedRun {
    const contained = entries.filter((entry) => this.contains(entry));
    for (const { kind, data } of contained)
      if (kind === EntryKind.confChange) this.options.applyConfChange(data, this.index);
    return { outcomes: contained.map(() => undefined), changes: [], isFull: false };
  }

  /** An entry with the same index and term is the same entry (Log Matching). */
  private takePrepared(entries: readonly LogEntry[]): ComputedRun | undefined {
    const { prepared } = this;
    this.prepared = undefined;
    const end = prepared?.update?.end;
    const only = entries.length === 1 ? entries[0] : undefined;
    return only !== undefined && only.index === end?.index && only.term === end.term ? prepared : undefined;
  }

  /** Applies entries to a batch in memory. Only a configuration change has another effect: it reaches the core. */
  private *compute(entries: readonly LogEntry[]): Generator<Pause, ComputedRun, void> {
    const defersLabels = this.current.writeInSteps !== undefined;
    const batch = new ApplyBatch(this.cache, this.options.digest, defersLabels, this.stepBytes);
    const outcomes: (CommandOutcome | undefined)[] = [];
    const changes: ChangeBatch[] = [];
    let { index, term } = this.position;
    let newConf: ConfState | undefined;
    let snapshot: SnapshotCommand | undefined;
    for (const entry of entries) {
      if (entry.index !== index + 1) throw new Error(`entry ${entry.index} follows applied ${index}`);
      ({ index, term } = entry);
      if (entry.kind === EntryKind.confChange) newConf = this.options.applyConfChange(entry.data, index);
      const applied = yield* this.applyEntry(batch, entry);
      outcomes.push(applied?.outcome);
      if (this.contains(entry)) return { outcomes };
      for (const change of applied?.changes ?? []) changes.push(change);
      snapshot = applied?.snapshot;
      if (snapshot !== undefined || batch.workBytes >= this.stepBytes) break;
    }
    const writes = newConf === undefined ? batch.finish() : withConfiguration(batch.finish(), newConf);
    const { commitSeq, lastTsMs, ownershipsChanged, workBytes } = batch;
    const end = { index, term, commitSeq, lastTsMs, conf: newConf ?? this.position.conf };
    const isFull = workBytes >= this.stepBytes;
    return { outcomes, update: { writes, end, changes, ownershipsChanged, snapshot, isFull } };
  }

  /**
   * Returns `undefined` if the entry has no command to apply, or if a snapshot that contains it was installed during a
   * pause. After an earlier snapshot it continues: the batch has its own version of every row that the snapshot has changed.
   */
  private *applyEntry(batch: ApplyBatch, entry: LogEntry): Generator<Pause, Applied | undefined, void> {
    if (entry.kind === EntryKind.confChange || entry.data.length === 0 || this.options.isSkipped(entry)) {
      batch.skip(entry.index, entry.term);
      return undefined;
    }
    try {
      const steps = batch.applyInSteps(entry.index, entry.term, entry.data);
      for (let step = steps.next(); ; step = steps.next()) {
        if (step.done) return step.value;
        yield 'working';
        if (this.contains(entry)) return undefined;
      }
    } catch (error) {
      throw error instanceof Error ? new EntryFailure(this.options.group, entry, error) : error;
    }
  }

  /** Returns false if a snapshot that contains the update was installed during a pause. */
  private *write({ writes, end, ownershipsChanged }: Update): Generator<Pause, boolean, void> {
    for (const follower of this.followers) follower.willWrite?.(writes);
    while (!(yield* this.tryToStore(writes))) if (this.contains(end)) return false;
    this.position = end;
    this.cache.wrote(writes);
    for (const follower of this.followers) follower.wrote(writes);
    if (ownershipsChanged) this.options.onOwnerships(writtenOwnerships(writes), 'changed');
    return true;
  }

  /** Returns false if the disk is full, or if the store was replaced during a pause. */
  private *tryToStore(writes: WriteSet): Generator<Pause, boolean, void> {
    const store = this.current;
    try {
      const isLarge = writes.labels !== undefined || writes.puts.length + writes.deletes.length > STEP_ROWS;
      if (isLarge && store.writeInSteps) yield* store.writeInSteps(writes, this.options.onWake);
      else store.write(withLabelRows(writes));
    } catch (error) {
      // A replaced store may be closed.
      if (store !== this.current) return false;
      if (!(error instanceof StateDiskFull)) throw error;
      yield 'diskFull';
      return false;
    }
    return store === this.current;
  }
}

function readPosition(store: StateReader): Position {
  const { appliedIndex, appliedTerm, commitSeq, lastTsMs } = readApplied(store);
  return { index: appliedIndex, term: appliedTerm, commitSeq, lastTsMs, conf: readConfiguration(store) };
}

function withConfiguration(writes: WriteSet, conf: ConfState): WriteSet {
  return { ...writes, puts: [...writes.puts, [CONF_STATE_KEY, encodeConfState(conf)]] };
}
