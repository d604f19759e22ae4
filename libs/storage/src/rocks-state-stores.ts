import { mkdir, readdir, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { GroupId } from '#contracts';
import type { NextGeneration, StateCorruption, StateStore, StateStores } from '#replication';
import { BufferedStateStore } from './buffered-state-store';
import { readPointer, removePointer, syncFolder, writePointer } from './generation-pointer';
import { PackedStateStore } from './packed-state-store';
import { DEFAULT_STATE_MEMORY, type StateMemory } from './rocks-options';
import { limitCache, RocksStateStore } from './rocks-state-store';
import { backgroundWriter } from './write-thread';

export interface RocksStateStoresOptions {
  /** Contains one folder per group: `<folder>/<group>/<generation>/`. Created if it does not exist. */
  readonly folder: string;
  readonly memory?: StateMemory;
  /** Receives corruption that a read or a write of an open state detects. The caller gets the same error. */
  readonly onCorruption?: (error: StateCorruption) => void;
}

/** The states of a node's replicas, each in its own RocksDB database. */
export class RocksStateStores implements StateStores {
  private readonly folder: string;
  private readonly memory: StateMemory;
  private readonly onCorruption: ((error: StateCorruption) => void) | undefined;
  private opened: readonly RocksStateStore[] = [];

  constructor(options: RocksStateStoresOptions) {
    this.folder = options.folder;
    this.memory = options.memory ?? DEFAULT_STATE_MEMORY;
    this.onCorruption = options.onCorruption;
    limitCache(this.memory.cacheBytes);
  }

  /** Returns the sum of {@link RocksStateStore.workingBytes} over all open states. */
  workingBytes(): number {
    this.opened = this.opened.filter(({ isClosed }) => !isClosed);
    return this.opened.reduce((sum, store) => sum + store.workingBytes(), 0);
  }

  /**
   * Opens a group's state, which is empty for a new group. Removes incomplete generations that a crash left. Rejects
   * with `StateCorruption` or `UnknownFolderFormat`.
   */
  async open(group: GroupId): Promise<StateStore> {
    const groupFolder = await this.makeGroupFolder(group);
    const current = await readPointer(groupFolder);
    if (current !== undefined) {
      const store = await this.openStore(join(groupFolder, String(current)), false);
      // Removes the others only after opening: if the current state cannot be opened, one of them may be the last copy.
      await removeGenerationsBut(groupFolder, current);
      return store;
    }
    await removeGenerationsBut(groupFolder, undefined);
    const store = await this.openGeneration(groupFolder, 1);
    await writePointer(groupFolder, 1);
    return store;
  }

  /** Starts the generation after the current one. One call at a time per group. */
  async begin(group: GroupId): Promise<NextGeneration> {
    const groupFolder = await this.makeGroupFolder(group);
    const current = await readPointer(groupFolder);
    const generation = (current ?? 0) + 1;
    const location = join(groupFolder, String(generation));
    await rm(location, { recursive: true, force: true });
    const store = await this.openGeneration(groupFolder, generation);
    const install = async (): Promise<void> => {
      await store.flush();
      await writePointer(groupFolder, generation);
    };
    const cleanUp = (): Promise<void> => removeGenerationsBut(groupFolder, generation);
    const abandon = async (): Promise<void> => {
      await store.close();
      await rm(location, { recursive: true, force: true });
    };
    return { store, install, cleanUp, abandon };
  }

  async destroy(group: GroupId): Promise<void> {
    const groupFolder = join(this.folder, String(group));
    await mkdir(this.folder, { recursive: true });
    await removePointer(groupFolder);
    await rm(groupFolder, { recursive: true, force: true });
    await syncFolder(this.folder);
  }

  /** Returns the groups with a state on this node's disk. */
  async groups(): Promise<GroupId[]> {
    await mkdir(this.folder, { recursive: true });
    return groupsIn(this.folder);
  }

  private async openGeneration(groupFolder: string, generation: number): Promise<StateStore> {
    const location = join(groupFolder, String(generation));
    await mkdir(location);
    const store = await this.openStore(location, true);
    await syncFolder(groupFolder);
    return store;
  }

  private async openStore(location: string, create: boolean): Promise<StateStore> {
    const { memory, onCorruption } = this;
    const store = await RocksStateStore.open(location, { memory, onCorruption, create });
    this.opened = [...this.opened, store];
    const packed = new PackedStateStore(store);
    const thread = backgroundWriter(resolve(location), memory, store.log);
    return new BufferedStateStore(packed, {
      ...thread,
      start: (writes) => thread.start(packed.packed(writes)),
    });
  }

  private async makeGroupFolder(group: GroupId): Promise<string> {
    const groupFolder = join(this.folder, String(group));
    await mkdir(groupFolder, { recursive: true });
    await syncFolder(this.folder);
    await syncFolder(dirname(this.folder));
    return groupFolder;
  }
}

/** Returns the groups with a folder in `folder`, in order. */
export async function groupsIn(folder: string): Promise<GroupId[]> {
  const names = (await readdir(folder)).filter((name) => /^\d+$/.test(name));
  return names.map((name) => Number(name) as GroupId).sort((left, right) => left - right);
}

/** Removes all generations except `current`. A crash while another one was built or removed leaves them. */
async function removeGenerationsBut(groupFolder: string, current: number | undefined): Promise<void> {
  const generations = (await readdir(groupFolder)).filter((name) => /^\d+$/.test(name));
  const others = generations.filter((name) => Number(name) !== current);
  // The process that wrote the pointer may have ended before it synced the folder.
  if (others.length > 0) await syncFolder(groupFolder);
  for (const name of others) await rm(join(groupFolder, name), { recursive: true, force: true });
}
