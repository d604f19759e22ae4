import { type GroupId, type HardState, type LogEntry, type LogIndex, NO_MEMBER, type Term } from '#contracts';
import { LostEntries, type RaftStorage, type SnapshotMetadata } from '#raft';
import { type Counters, readApplied, type StateReader } from '#state-machine';
import type { LogStore } from '../ports';
import { OUTVOTED_KEY } from './replica-rows';
import { StateCorruption } from './state-corruption';

/** One group's part of the node's log, as the Raft core reads it. */
export class GroupLogView implements RaftStorage {
  constructor(
    private readonly log: LogStore,
    private readonly group: GroupId,
    /** Describes the snapshot that a follower gets if it needs compacted entries. */
    private readonly newestSnapshot: () => SnapshotMetadata | undefined,
  ) {}

  firstIndex(): LogIndex {
    const state = this.log.state(this.group);
    return ((state?.floorIndex ?? 0) + 1) as LogIndex;
  }

  lastIndex(): LogIndex {
    return this.log.state(this.group)?.lastIndex ?? (0 as LogIndex);
  }

  term(index: LogIndex): Term | undefined {
    if (index === 0) return 0 as Term;
    return this.log.term(this.group, index);
  }

  entries(low: LogIndex, high: LogIndex, maxBytes: number): readonly LogEntry[] {
    return this.log.entries(this.group, low, high, maxBytes);
  }

  snapshot(): SnapshotMetadata | undefined {
    return this.newestSnapshot();
  }
}

/**
 * Tracks which log entry set a replica's current configuration, and whether a crash of this machine preserves it. The
 * log alone doesn't guarantee that: it has the entry, but may not have the commit index that covers it, and a majority
 * may then have to commit the entry again.
 */
export class ConfigurationMark {
  constructor(
    /** Index of the entry that set the configuration, or a later one at which it was still in force. */
    private index: LogIndex,
    /**
     * Last applied index that survives a crash: flushed with the state, or covered by the log's durable commit index.
     */
    private keptThrough: LogIndex,
  ) {}

  get at(): LogIndex {
    return this.index;
  }

  get isKept(): boolean {
    return this.keptThrough >= this.index;
  }

  changedBy(index: LogIndex): void {
    this.index = index;
  }

  keptTo(index: LogIndex): void {
    if (index > this.keptThrough) this.keptThrough = index;
  }
}

/** The hard state of a member that has neither voted nor stored an entry. */
export const EMPTY_HARD_STATE: HardState = { term: 0 as Term, vote: NO_MEMBER, commit: 0 as LogIndex };

/** Throws if a stored state must not be used: it is outvoted, or lacks entries that have left the log. */
export function refuseUnusableState(log: LogStore, group: GroupId, state: StateReader): void {
  const { appliedIndex } = readApplied(state);
  const floorIndex = log.state(group)?.floorIndex ?? 0;
  if (appliedIndex < floorIndex) {
    const detail = `it has applied ${appliedIndex} entries, but its log begins after ${floorIndex}`;
    throw new StateCorruption(`group ${group}`, detail);
  }
  if (state.get(OUTVOTED_KEY) !== undefined)
    throw new StateCorruption(`group ${group}`, 'it differs from the state of the other replicas');
}

/**
 * Returns the log's hard state for a group whose state has applied up to `applied`. Throws if the log does not continue
 * that state.
 */
export function restoredHardState(
  log: LogStore,
  group: GroupId,
  { appliedIndex: applied, appliedTerm }: Pick<Counters, 'appliedIndex' | 'appliedTerm'>,
): HardState {
  const state = log.state(group);
  if (state === undefined && applied === 0) return EMPTY_HARD_STATE;
  const what = `group ${group} has applied ${applied}, but its log`;
  if (state === undefined) throw new LostEntries(`${what} is gone`);
  if (applied > state.lastIndex) throw new LostEntries(`${what} ends at ${state.lastIndex}`);
  if (applied < state.floorIndex || (applied > 0 && log.term(group, applied) !== appliedTerm)) {
    throw new StateCorruption(`group ${group}`, `${what} has another entry there, or none`);
  }
  // Applied entries are committed, even if the newer commit index had not reached the disk.
  return state.hardState.commit >= applied ? state.hardState : { ...state.hardState, commit: applied };
}
