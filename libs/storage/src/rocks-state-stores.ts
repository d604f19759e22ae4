import { existsSync } from 'node:fs';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { GroupId } from '#contracts';
import {
  type Jobs,
  keyOfGroup,
  type NextGeneration,
  type RowMeter,
  StateCorruption,
  type StateStore,
  type StateStores,
} from '#replication';
import type { StateReader } from '#state-machine';
import { BufferedStateStore } from './buffered-state-store';
import type { DiskSpace } from './deletion-compaction';
import {
  isMarkedDeleted,
  markDeleted,
  readPointer,
  removePointer,
  syncFolder,
  writePointer,
} from './generation-pointer';
import { PackedStateStore } from './packed-state-store';
import { DEFAULT_STATE_MEMORY, type StateMemory } from './rocks-options';
import { limitCache, RocksStateStore } from './rocks-state-store';
import { RocksRowMeter } from './row-meter';
import { standaloneJobs } from './state-jobs';
import { isUnclosedByFullDisk, linkUnclosed, releaseUnclosed } from './unclosed-databases';
import { collectionBytesOf, ValueFiles } from './values/value-files';
import { ValueReader } from './values/value-reader';
import { ValueStateStore } from './values/value-state-store';
import { backgroundWriter, type WriteHung } from './write-thread';

export interface RocksStateStoresOptions {
  /** Contains one folder per group: `<folder>/<group>/<generation>/`. Created if it does not exist. */
  readonly folder: string;
  readonly memory?: StateMemory;
  readonly disk?: DiskSpace;
  /** Must end the process. */
  readonly onHung?: (error: WriteHung) => void;
}

const NO_ROWS: StateReader = {
  get: () => undefined,
  scan: () => [],
  pin: () => ({ get: () => undefined, close: () => undefined }),
};

/** The states of a node's replicas, each in its own RocksDB database. */
export class RocksStateStores implements StateStores {
  /** RocksDB allocates the first 4 MiB of its manifest in advance. */
  readonly emptyStateBytes = 4.25 * 1_048_576;
  private readonly folder: string;
  private readonly memory: StateMemory;
  onCorruption: StateStores['onCorruption'];
  /** Runs the background work of the states that are opened afterwards. A node sets its own. */
  jobs: Jobs | undefined;
  private readonly opened = new Map<ValueStateStore, GroupId>();

  constructor(private readonly options: RocksStateStoresOptions) {
    this.folder = options.folder;
    this.memory = options.memory ?? DEFAULT_STATE_MEMORY;
    limitCache(this.memory.cacheBytes);
  }

  /**
   * Returns the free space that the open states need for flushes and compactions. If that is more than `spareBytes`, it
   * leaves out the space that running compactions have already taken.
   */
  workingBytes(spareBytes = Infinity): number {
    const stores = this.openStores();
    const compactions = new Map<GroupId, number>();
    let flushes = 0;
    for (const [store, group] of stores) {
      const { flushBytes, compactionBytes } = store.rocks.workingBytes();
      const neededBytes = compactionBytes + collectionBytesOf(store.files.bytes);
      flushes += flushBytes;
      // A group's next state replaces its current one, so they share that space.
      compactions.set(group, Math.max(neededBytes, compactions.get(group) ?? 0));
    }
    const total = (): number => [...compactions.values()].reduce((sum, bytes) => sum + bytes, flushes);
    if (total() <= spareBytes) return total();
    for (const [store, group] of stores)
      compactions.set(group, Math.max(0, (compactions.get(group) ?? 0) - store.rocks.compactingBytes()));
    return total();
  }

  meter(): RowMeter {
    return new RocksRowMeter();
  }

  bytes(): number {
    return this.openStores().reduce((sum, [store]) => sum + store.bytes(), 0);
  }

  stuckGroups(): readonly GroupId[] {
    return this.openStores().flatMap(([store, group]) => (store.rocks.isStuck() ? [group] : []));
  }

  /**
   * Opens a group's state, which is empty for a new group. Removes incomplete generations that a crash left. Rejects
   * with `StateCorruption`.
   */
  async open(group: GroupId): Promise<StateStore> {
    const groupFolder = await this.makeGroupFolder(group);
    const current = await usableGeneration(groupFolder);
    if (current !== undefined) {
      const store = await this.openStore(group, join(groupFolder, String(current)), false);
      // Removes the others only after opening: if the current state cannot be opened, one of them may be the last copy.
      await removeGenerationsBut(groupFolder, current);
      return store;
    }
    await removeGenerationsBut(groupFolder, undefined);
    const store = await this.openGeneration(group, 1);
    await writePointer(groupFolder, 1);
    return store;
  }

  async inspect<Result>(group: GroupId, read: (state: StateReader) => Result): Promise<Result> {
    const groupFolder = join(this.folder, String(group));
    const current = await usableGeneration(groupFolder);
    if (current === undefined) return read(NO_ROWS);
    const options = { memory: this.memory, create: false, readOnly: true };
    const location = join(groupFolder, String(current));
    const store = await RocksStateStore.open(location, options);
    try {
      return read(new ValueReader(new PackedStateStore(store), new ValueFiles(location)));
    } finally {
      await store.close();
    }
  }

  *verify(stepBytes: number, only?: GroupId): Generator<void, void, void> {
    for (const [store, group] of this.openStores()) {
      if (only !== undefined && group !== only) continue;
      try {
        yield* store.rocks.verify(stepBytes);
        const values = store.verify(stepBytes);
        while (!store.rocks.isClosed && values.next().done !== true) yield;
      } catch (error) {
        // The store has reported it.
        if (!(error instanceof StateCorruption)) throw error;
      }
    }
  }

  /** Starts a generation after all others, because the pointer may be corrupt. One call at a time per group. */
  async begin(group: GroupId): Promise<NextGeneration> {
    const groupFolder = await this.makeGroupFolder(group);
    const current = await readPointer(groupFolder).catch(() => undefined);
    const generation = Math.max(current ?? 0, ...(await generationsIn(groupFolder))) + 1;
    const location = join(groupFolder, String(generation));
    const store = await this.openGeneration(group, generation);
    const install = async (): Promise<void> => {
      await store.finishCopy();
      await store.flush();
      await writePointer(groupFolder, generation);
    };
    const cleanUp = (): Promise<void> => removeGenerationsBut(groupFolder, generation);
    const abandon = async (): Promise<void> => {
      await store.close();
      await removeGeneration(location);
    };
    return { store, rowsFrom: (source) => store.rowsFrom(source), install, cleanUp, abandon };
  }

  /** Deletes nothing if the pointer is corrupt, because any generation may then be the current one. */
  async removeUnfinished(group: GroupId): Promise<void> {
    const groupFolder = await this.makeGroupFolder(group);
    if (isMarkedDeleted(groupFolder)) return removeGenerationsBut(groupFolder, undefined);
    const current = await readPointer(groupFolder).catch(() => undefined);
    if (current !== undefined && (await generationsIn(groupFolder)).includes(current))
      await removeGenerationsBut(groupFolder, current);
  }

  async destroy(group: GroupId): Promise<void> {
    const groupFolder = join(this.folder, String(group));
    await mkdir(this.folder, { recursive: true });
    await removePointer(groupFolder);
    // A database that a full disk has kept from closing would keep its deleted files.
    if (existsSync(groupFolder)) await removeGenerationsBut(groupFolder, undefined);
    await rm(groupFolder, { recursive: true, force: true });
    await syncFolder(this.folder);
  }

  async deleteForRoom(group: GroupId): Promise<void> {
    const groupFolder = join(this.folder, String(group));
    await markDeleted(groupFolder);
    await removeGenerationsBut(groupFolder, undefined);
  }

  wasDeletedForRoom(group: GroupId): Promise<boolean> {
    return Promise.resolve(isMarkedDeleted(join(this.folder, String(group))));
  }

  /** Returns the groups with a state on this node's disk. */
  async groups(): Promise<GroupId[]> {
    await mkdir(this.folder, { recursive: true });
    return groupsIn(this.folder);
  }

  private openStores(): readonly (readonly [ValueStateStore, GroupId])[] {
    for (const store of this.opened.keys()) if (store.rocks.isClosed) this.opened.delete(store);
    return [...this.opened];
  }

  private async openGeneration(group: GroupId, generation: number): Promise<ValueStateStore> {
    const groupFolder = join(this.folder, String(group));
    const location = join(groupFolder, String(generation));
    await mkdir(location);
    const store = await this.openStore(group, location, true);
    await syncFolder(groupFolder);
    return store;
  }

  private async openStore(group: GroupId, location: string, create: boolean): Promise<ValueStateStore> {
    const { memory } = this;
    const onCorruption = (error: StateCorruption): void => this.onCorruption?.(group, error);
    const { disk, onHung } = this.options;
    const jobs = { jobs: this.jobs ?? standaloneJobs(), keyOf: () => keyOfGroup(group) };
    const rocks = await RocksStateStore.open(location, { memory, onCorruption, create, disk, jobs });
    const packed = new PackedStateStore(rocks);
    const thread = backgroundWriter(resolve(location), memory, onHung);
    const tables = new BufferedStateStore(packed, {
      ...thread,
      start: (writes) => thread.start(packed.packed(writes)),
    });
    const store = new ValueStateStore(tables, rocks, new ValueFiles(location, onCorruption), disk, jobs);
    this.opened.set(store, group);
    return store;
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

async function generationsIn(groupFolder: string): Promise<number[]> {
  return (await readdir(groupFolder)).filter((name) => /^\d+$/.test(name)).map(Number);
}

/** Returns the current generation. One that a full disk has kept from closing continues under a new number. */
async function usableGeneration(groupFolder: string): Promise<number | undefined> {
  const current = await readPointer(groupFolder);
  const location = join(groupFolder, String(current));
  if (!isUnclosedByFullDisk(location)) return current;
  const next = Math.max(...(await generationsIn(groupFolder))) + 1;
  await linkUnclosed(location, join(groupFolder, String(next)));
  await writePointer(groupFolder, next);
  await removeGeneration(location);
  return next;
}

async function removeGeneration(location: string): Promise<void> {
  await rm(location, { recursive: true, force: true });
  releaseUnclosed(location);
}

/** Removes all generations except `current`. A crash while another one was built or removed leaves them. */
async function removeGenerationsBut(groupFolder: string, current: number | undefined): Promise<void> {
  const others = (await generationsIn(groupFolder)).filter((generation) => generation !== current);
  // The process that wrote the pointer may have ended before it synced the folder.
  if (others.length > 0) await syncFolder(groupFolder);
  for (const other of others) await removeGeneration(join(groupFolder, String(other)));
}
