import { NO_MEMBER, type GroupId, type LogIndex, type MemberId, type Term } from '#contracts';
import type { ConfState } from '#raft';
import { ApplyBatch, readApplied, type Digest } from '#state-machine';
import {
  CONF_STATE_KEY,
  INSTALLED_KEY,
  encodeConfState,
  encodeInstalled,
  readInstalled,
} from './replica-rows';
import { EMPTY_HARD_STATE } from './group-log';
import type { LogStore, StateStore } from '../ports';

/** Stands for the initial configuration: the first real entry of a new group follows it. */
const BOOTSTRAP_INDEX = 1 as LogIndex;
export const BOOTSTRAP_TERM = 1 as Term;

/**
 * Gives an empty replica the initial configuration of its group. All initial members start in the same state, as if
 * each had installed a snapshot at index 1. The configuration is not a log entry, so a member that joins later can't
 * replay it and gets a snapshot instead. Does nothing to a replica that already has a state; safe to repeat after a
 * crash at any point.
 */
export async function bootstrapReplica(
  group: GroupId,
  voters: readonly MemberId[],
  on: { readonly log: LogStore; readonly store: StateStore; readonly digest: Digest },
): Promise<void> {
  beginState(on.store, voters, on.digest);
  await on.store.flush();
  await alignLog(group, on);
}

/** Writes the initial state of a group, without syncing it. Does nothing if the store already has a state. */
export function beginState(store: StateStore, voters: readonly MemberId[], digest: Digest): void {
  if (readApplied(store).appliedIndex > 0) return;
  const conf: ConfState = {
    voters,
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
  };
  const batch = new ApplyBatch(store, digest);
  batch.skip(BOOTSTRAP_INDEX, BOOTSTRAP_TERM);
  const writes = batch.finish();
  store.write({
    ...writes,
    puts: [
      ...writes.puts,
      [CONF_STATE_KEY, encodeConfState(conf)],
      [INSTALLED_KEY, encodeInstalled(BOOTSTRAP_INDEX)],
    ],
  });
}

/**
 * Makes the log start right after the state if the process ended between installing a state and resetting its log. The
 * old log is then older than the snapshot, or was never committed. The `INSTALLED_KEY` row identifies this case. A
 * state that is ahead of its log for any other reason is corrupt, and opening the replica fails.
 */
export async function alignLog(
  group: GroupId,
  on: { readonly log: LogStore; readonly store: StateStore },
): Promise<void> {
  const { appliedIndex, appliedTerm } = readApplied(on.store);
  if (appliedIndex === 0 || readInstalled(on.store) !== appliedIndex) return;
  const state = on.log.state(group);
  if (state !== undefined && on.log.term(group, appliedIndex) === appliedTerm) return;
  // A state that has lost its newer files looks like one that was just installed.
  if (appliedIndex < (state?.floorIndex ?? 0)) return;
  const before = state?.hardState ?? EMPTY_HARD_STATE;
  const hardState =
    before.term >= appliedTerm
      ? { ...before, commit: appliedIndex }
      : { term: appliedTerm, vote: NO_MEMBER, commit: appliedIndex };
  await new Promise<void>((resolve) =>
    on.log.append(
      [{ group, reset: { index: appliedIndex, term: appliedTerm }, hardState, entries: [] }],
      resolve,
    ),
  );
}
