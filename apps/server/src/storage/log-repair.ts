import { closeSync, existsSync, fsyncSync, mkdirSync, openSync } from 'node:fs';
import { readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type GroupId, type LogEntry, type LogIndex, NO_MEMBER, type Term } from '#contracts';
import { type NodeIdentity, readConfiguration, StateCorruption } from '#replication';
import { readApplied } from '#state-machine';
import { type IdentityFile, type RocksStateStores, syncFolder } from '#storage';
import { type Log, nodeDisk, openLog, type SalvagedGroup, salvageLog } from '#wal';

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

export const quarantineName = (): string => `quarantine-${new Date().toISOString().replaceAll(/[:.]/g, '-')}`;

/**
 * Replaces the corrupt log of a cluster's node. The new log has, for each group, the readable entries that continue its
 * state. The identity records how far each log had reached, and the engine gets the rest from the other members.
 */
export class LogRepair {
  private readonly folder: string;

  constructor(
    dataDir: string,
    private readonly identities: IdentityFile,
    private readonly stores: RocksStateStores,
  ) {
    this.folder = join(dataDir, 'wal');
  }

  get isPlanned(): boolean {
    return [MOVING, SALVAGING].some((name) => existsSync(join(this.folder, name)));
  }

  /** Synced on return, because the process may exit immediately. */
  plan(): void {
    if (this.isPlanned) return;
    mkdirSync(join(this.folder, MOVING), { recursive: true });
    const folder = openSync(this.folder, 'r');
    fsyncSync(folder);
    closeSync(folder);
  }

  /** False if nothing shows how far the log of a group without other voters had reached. A volume may be missing. */
  async isPossible(): Promise<boolean> {
    const states = await this.states();
    const salvaged = salvageLog(this.folder, nodeDisk);
    salvaged.close();
    return [...states].every(([group, { isOnlyVoter }]) => !isOnlyVoter || salvaged.groups.has(group));
  }

  /** Carries out the planned repair. Returns the folder in which the corrupt log is kept. */
  async run(identity: NodeIdentity): Promise<string> {
    const [moving, salvaging] = [join(this.folder, MOVING), join(this.folder, SALVAGING)];
    const isMoved = existsSync(salvaging);
    // After the move, these files are those of an incomplete new log.
    for (const name of await readdir(this.folder)) {
      if (!/\.wal$|^end-/.test(name)) continue;
      await (isMoved ? rm(join(this.folder, name)) : rename(join(this.folder, name), join(moving, name)));
    }
    if (!isMoved) {
      await syncFolder(moving);
      await rename(moving, salvaging);
    }
    await syncFolder(this.folder);
    const lostEntries = [...(await this.rebuild(salvaging)), ...(identity.lostEntries ?? [])];
    // An earlier repair may have lost more. The engine uses the last item of a group.
    lostEntries.sort((left, right) => left.term - right.term || left.index - right.index);
    await this.identities.save({ ...identity, begun: true, lostEntries });
    const kept = join(this.folder, quarantineName());
    await rename(salvaging, kept);
    await syncFolder(this.folder);
    return kept;
  }

  private async rebuild(from: string): Promise<NonNullable<NodeIdentity['lostEntries']>> {
    const states = await this.states();
    const salvaged = salvageLog(from, nodeDisk);
    let onFatal: (error: Error) => void = () => undefined;
    const failed = new Promise<never>((_, reject) => (onFatal = reject));
    const log = await openLog({ dir: this.folder, onFatal });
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
    for (const group of await this.stores.groups()) {
      const reading = this.stores.inspect(group, (state) => {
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
