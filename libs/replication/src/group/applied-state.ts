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
  type Digest,
  type StateReader,
  type Ownership,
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
  readonly onOwnerships: (ownerships: ReadonlyMap<string, Ownership>) => void;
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

/** The last applied log entry, and the configuration in force there. */
interface Position {
  readonly index: LogIndex;
  readonly term: Term;
  readonly conf: ConfState;
}

/** An entry that was applied to a batch before its commit. The state has none of its rows. */
interface Prepared {
  readonly entry: LogEntry;
  readonly batch: ApplyBatch;
  readonly applied: Applied;
  /** The rows of the batch, as long as no other entry is added to it. */
  readonly writes: WriteSet | undefined;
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
  private at: LogIndex;
  private atTerm: Term;
  private seq: CommitSeq;
  private conf: ConfState;
  private prepared: Prepared | undefined;
  private readonly followers = new Set<StateFollower>();

  constructor(
    store: StateStore,
    private readonly options: AppliedStateOptions,
  ) {
    const { appliedIndex, appliedTerm, commitSeq } = readApplied(store);
    this.current = store;
    this.cache = new RowCache(store, options.rowCacheBytes);
    this.stepBytes = options.stepBytes ?? STEP_BYTES;
    this.at = appliedIndex;
    this.atTerm = appliedTerm;
    this.seq = commitSeq;
    this.conf = readConfiguration(store);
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
    return this.at;
  }

  get term(): Term {
    return this.atTerm;
  }

  get commitSeq(): CommitSeq {
    return this.seq;
  }

  get configuration(): ConfState {
    return this.conf;
  }

  /** Calls `follower` for each write until the returned function is called. */
  follow(follower: StateFollower): () => void {
    this.followers.add(follower);
    return () => this.followers.delete(follower);
  }

  /** Describes a snapshot of the current state. Its rows are read later, from a scan opened when it is sent. */
  snapshot(): SnapshotMetadata | undefined {
    if (this.at === 0) return undefined;
    return { index: this.at, term: this.atTerm, confState: this.conf };
  }

  /**
   * Computes the rows and the outcome of the next entry before it is committed, while the log syncs. Nothing can read
   * them. {@link apply} uses them if it gets an entry with the same index and term, which is the same entry.
   * `isAlone` means that probably no other entry will join its batch. Returns the outcome, if it was computed.
   */
  prepare(entry: LogEntry, isAlone = false): CommandOutcome | undefined {
    const { index, term, kind, data } = entry;
    if (index !== this.at + 1 || kind === EntryKind.confChange || data.length > PREPARED_BYTES)
      return undefined;
    try {
      if (data.length === 0 || this.options.isSkipped(entry)) return undefined;
      const batch = this.newBatch();
      const step = batch.applyInSteps(index, term, data).next();
      this.prepared = step.done
        ? { entry, batch, applied: step.value, writes: isAlone ? batch.finish() : undefined }
        : undefined;
      return this.prepared?.applied.outcome;
    } catch {
      // Only a committed entry may stop the replica. `apply` then meets the same error.
      return undefined;
    }
  }

  /**
   * Applies committed entries in order, in one write. Stops early after {@link STEP_BYTES}: the number of outcomes is
   * the number of applied entries. Throws on a gap, and {@link EntryFailure}. Pauses within a large entry, and
   * while the disk is full; until the write, the state is unchanged and readable.
   */
  *apply(entries: readonly LogEntry[]): Generator<Pause, AppliedRun, void> {
    const prepared = this.takePrepared(entries[0]);
    let at = this.position;
    let batch = prepared?.batch ?? this.newBatch();
    const outcomes: (CommandOutcome | undefined)[] = [];
    const changes: ChangeBatch[] = [];
    let confRow: Uint8Array | undefined;
    let snapshot: SnapshotCommand | undefined;
    for (const entry of entries) {
      if (outcomes.length > 0 && batch.workBytes >= this.stepBytes) break;
      if (entry.index <= at.index) {
        // A snapshot that was installed in the meantime contains this entry, but the core still needs its
        // configuration.
        if (entry.kind === EntryKind.confChange) this.options.applyConfChange(entry.data, at.index);
        outcomes.push(undefined);
        continue;
      }
      if (entry.index !== at.index + 1) throw new Error(`entry ${entry.index} follows applied ${at.index}`);
      let { conf } = at;
      if (entry.kind === EntryKind.confChange) {
        conf = this.options.applyConfChange(entry.data, entry.index);
        confRow = encodeConfState(conf);
      }
      if (entry.kind === EntryKind.confChange || entry.data.length === 0 || this.options.isSkipped(entry)) {
        batch.skip(entry.index, entry.term);
        outcomes.push(undefined);
      } else {
        const applied =
          prepared?.entry.index === entry.index ? prepared.applied : yield* this.applyEntry(batch, entry);
        if (!applied) return { outcomes: [...outcomes, undefined], changes: [], isFull: false };
        outcomes.push(applied.outcome);
        for (const change of applied.changes) changes.push(change);
        snapshot = applied.snapshot;
      }
      at = { index: entry.index, term: entry.term, conf };
      if (snapshot === undefined) continue;
      if (yield* this.write(batch, confRow, at)) {
        this.options.onSnapshot(snapshot);
      } else {
        at = this.position;
        changes.length = 0;
      }
      batch = this.newBatch();
      confRow = undefined;
      snapshot = undefined;
    }
    const isOnlyPrepared = batch === prepared?.batch && outcomes.length === 1;
    const isWritten = yield* this.write(batch, confRow, at, isOnlyPrepared ? prepared.writes : undefined);
    return { outcomes, changes: isWritten ? changes : [], isFull: batch.workBytes >= this.stepBytes };
  }

  private takePrepared(next: LogEntry | undefined): Prepared | undefined {
    const { prepared } = this;
    this.prepared = undefined;
    const isNext = next?.index === this.at + 1 && prepared?.entry.index === next.index;
    return isNext && prepared.entry.term === next.term ? prepared : undefined;
  }

  private get position(): Position {
    return { index: this.at, term: this.atTerm, conf: this.conf };
  }

  /**
   * Returns `undefined` if a snapshot that contains the entry replaced the state during a pause. After an earlier snapshot
   * it continues: the batch has its own version of every row that the snapshot has changed.
   */
  private *applyEntry(batch: ApplyBatch, entry: LogEntry): Generator<Pause, Applied | undefined, void> {
    try {
      const steps = batch.applyInSteps(entry.index, entry.term, entry.data);
      for (let step = steps.next(); ; step = steps.next()) {
        if (step.done) return step.value;
        yield 'working';
        if (this.at >= entry.index) return undefined;
      }
    } catch (error) {
      throw error instanceof Error ? new EntryFailure(this.options.group, entry, error) : error;
    }
  }

  private newBatch(): ApplyBatch {
    return new ApplyBatch(
      this.cache,
      this.options.digest,
      this.current.writeInSteps !== undefined,
      this.stepBytes,
    );
  }

  /** Replaces the state by a newer, installed snapshot. Returns the previous store for the caller to close. */
  replace(next: StateStore): StateStore {
    const before = this.current;
    const { appliedIndex, appliedTerm, commitSeq } = readApplied(next);
    if (appliedIndex <= this.at) {
      throw new Error(`a snapshot at ${appliedIndex} cannot replace a state at ${this.at}`);
    }
    this.current = next;
    this.cache.rebase(next);
    this.at = appliedIndex;
    this.atTerm = appliedTerm;
    this.seq = commitSeq;
    this.conf = readConfiguration(next);
    for (const follower of this.followers) follower.lost();
    this.followers.clear();
    this.options.onOwnerships(readOwnerships(next));
    return before;
  }

  /** Replaces the store by another one that holds the same state. */
  exchange(equal: StateStore): void {
    const { appliedIndex } = readApplied(equal);
    if (appliedIndex !== this.at)
      throw new Error(`a store at index ${appliedIndex} cannot replace the same state at ${this.at}`);
    this.current = equal;
    this.cache.rebase(equal);
  }

  /** Returns false if a snapshot that contains these writes replaced the state during a pause. */
  private *write(
    batch: ApplyBatch,
    confRow: Uint8Array | undefined,
    at: Position,
    writes = batch.finish(),
  ): Generator<Pause, boolean, void> {
    const all =
      confRow === undefined
        ? writes
        : { ...writes, puts: [...writes.puts, [CONF_STATE_KEY, confRow] as const] };
    for (const follower of this.followers) follower.willWrite?.(all);
    while (!(yield* this.tryToStore(all))) if (this.at >= at.index) return false;
    this.at = at.index;
    this.atTerm = at.term;
    this.conf = at.conf;
    this.cache.wrote(all);
    for (const follower of this.followers) follower.wrote(all);
    this.seq = batch.commitSeq;
    if (batch.ownershipsChanged) this.options.onOwnerships(readOwnerships(this.current));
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
