import { type GroupId, type LogEntry, type LogIndex, NO_MEMBER, type Term } from '#contracts';
import {
  type IdentityStore,
  type NodeIdentity,
  readConfiguration,
  StateCorruption,
  type StateStores,
} from '#replication';
import { readApplied } from '#state-machine';
import { completed, type Disk } from './disk';
import type { Log } from './log';
import { END_NAMES } from './log-end';
import { openLog, type OpenLogOptions } from './open-log';
import { type SalvagedGroup, salvageLog } from './salvage';
import { segmentSequence } from './segment';

/** Subfolders of the log. Each exists during one step, so that a start after a crash can continue it. */
const MOVING = 'moving';
const SALVAGING = 'salvaging';
const APPEND_BYTES = 4 * 1024 * 1024;

interface StoredState {
  readonly index: LogIndex;
  readonly term: Term;
  readonly isOnlyVoter: boolean;
}

const NO_STATE: StoredState = { index: 0 as LogIndex, term: 0 as Term, isOnlyVoter: false };

export interface LogRepairOptions extends Omit<OpenLogOptions, 'onFatal'> {
  readonly disk: Disk;
  readonly identities: IdentityStore;
  readonly stores: Required<Pick<StateStores, 'groups' | 'inspect'>>;
}

/**
 * Replaces the corrupt log of a cluster's node. The new log has, for each group, the readable entries that continue its
 * state. The identity records how far each log had reached, and the engine gets the rest from the other members.
 */
export class LogRepair {
  constructor(private readonly options: LogRepairOptions) {}

  /** Creating this folder plans a repair. */
  get planFolder(): string {
    return `${this.options.dir}/${MOVING}`;
  }

  get isPlanned(): boolean {
    const { disk, dir } = this.options;
    try {
      return disk.list(dir).some((name) => name === MOVING || name === SALVAGING);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
      throw error;
    }
  }

  async plan(): Promise<void> {
    if (!this.isPlanned) await completed((done) => this.options.disk.createFolder(this.planFolder, done));
  }

  /** False if nothing shows how far the log of a group without other voters had reached. A volume may be missing. */
  async isPossible(): Promise<boolean> {
    const states = await this.states();
    const salvaged = salvageLog(this.options.dir, this.options.disk);
    salvaged.close();
    return [...states].every(([group, { isOnlyVoter }]) => !isOnlyVoter || salvaged.groups.has(group));
  }

  /** Carries out the planned repair, and keeps the corrupt log in the subfolder `keptName`. Returns its path. */
  async run(identity: NodeIdentity, keptName: string): Promise<string> {
    const { disk, dir, identities } = this.options;
    const rename = (from: string, to: string): Promise<void> =>
      completed((done) => disk.rename(from, to, done));
    const sync = (folder: string): Promise<void> => completed((done) => disk.syncFolder(folder, done));
    const [moving, salvaging, kept] = [this.planFolder, `${dir}/${SALVAGING}`, `${dir}/${keptName}`];
    const isMoved = disk.list(dir).includes(SALVAGING);
    // After the move, these files are those of an incomplete new log.
    for (const name of disk.list(dir)) {
      if (segmentSequence(name) === undefined && !END_NAMES.some((end) => end === name)) continue;
      if (isMoved) await completed((done) => disk.remove(`${dir}/${name}`, done));
      else await rename(`${dir}/${name}`, `${moving}/${name}`);
    }
    if (!isMoved) {
      await sync(moving);
      await rename(moving, salvaging);
    }
    await sync(dir);
    const lostEntries = [...(await this.rebuild(salvaging)), ...(identity.lostEntries ?? [])];
    // An earlier repair may have lost more. The engine uses the last item of a group.
    lostEntries.sort((left, right) => left.term - right.term || left.index - right.index);
    await identities.save({ ...identity, begun: true, lostEntries });
    await rename(salvaging, kept);
    await sync(dir);
    return kept;
  }

  private async rebuild(from: string): Promise<NonNullable<NodeIdentity['lostEntries']>> {
    const states = await this.states();
    const salvaged = salvageLog(from, this.options.disk);
    let onFatal: (error: Error) => void = () => undefined;
    const failed = new Promise<never>((_, reject) => (onFatal = reject));
    const log = await openLog({ ...this.options, onFatal });
    try {
      const ends = [];
      for (const group of new Set([...states.keys(), ...salvaged.groups.keys()])) {
        const [state, found] = [states.get(group) ?? NO_STATE, salvaged.groups.get(group)];
        await Promise.race([copyGroup(log, group, state, found), failed]);
        const { index, term } = found?.last ?? state;
        ends.push({ group, index, term });
      }
      return ends;
    } finally {
      salvaged.close();
      await log.close();
    }
  }

  /** A state that is corrupt too counts as empty; the engine replaces it. */
  private async states(): Promise<ReadonlyMap<GroupId, StoredState>> {
    const states = new Map<GroupId, StoredState>();
    for (const group of await this.options.stores.groups()) {
      const reading = this.options.stores.inspect(group, (state) => {
        const { appliedIndex: index, appliedTerm: term } = readApplied(state);
        return { index, term, isOnlyVoter: readConfiguration(state).voters.length === 1 };
      });
      states.set(
        group,
        await reading.catch((error: unknown) => {
          if (error instanceof StateCorruption) return NO_STATE;
          throw error;
        }),
      );
    }
    return states;
  }
}

async function copyGroup(
  log: Log,
  group: GroupId,
  state: StoredState,
  found: SalvagedGroup | undefined,
): Promise<void> {
  const term = Math.max(state.term, found?.last.term ?? 0, found?.hardState?.term ?? 0) as Term;
  const hardState = { term, vote: NO_MEMBER, commit: state.index };
  const reset = state.index > 0 ? { index: state.index, term: state.term } : undefined;
  log.append([{ group, reset, hardState, entries: [] }], () => undefined);
  let [entries, bytes] = [[] as LogEntry[], 0];
  const append = (): Promise<void> => new Promise((resolve) => log.append([{ group, entries }], resolve));
  for (const entry of found?.entriesAfter(state) ?? []) {
    entries.push(entry);
    if ((bytes += entry.data.length) < APPEND_BYTES) continue;
    await append();
    [entries, bytes] = [[], 0];
  }
  await append();
}
