import type { GroupId } from '#contracts';
import {
  StateDiskFull,
  type NextGeneration,
  type Random,
  type StateStore,
  type StateStores,
} from '#replication';
import type { KeyRange, PinnedRows, WriteSet } from '#state-machine';
import { sizeOf, SortedRows } from './sorted-rows';

/** Returns whether the disk has room for a write of this size. */
type Admit = (bytes: number) => boolean;

const UNLIMITED: Admit = () => true;

export type Row = readonly [key: Uint8Array, value: Uint8Array];

/** The rows in the files of a state. */
export interface StateFiles {
  readonly rows: Iterable<Row>;
  readonly deleted: Iterable<Row>;
}

export interface CheckpointWriter {
  create(folder: string, contents: () => StateFiles): Promise<void>;
}

/**
 * The part of a replica's state that survives a crash: the synced rows, and the unsynced batches, the last of which
 * may be lost.
 */
class SimulatedStateDisk {
  synced = new SortedRows();
  unsynced: WriteSet[] = [];
  /** No compaction removes these. Only a store with checkpoints records them. */
  readonly deleted: Row[] = [];
  /** Size of the rows, including those of the unsynced batches. */
  bytes = 0;

  flush(): void {
    for (const writes of this.unsynced) this.synced.apply(writes);
    this.unsynced = [];
  }

  /** Keeps a random number of the unsynced batches, the oldest ones. */
  crash(random: Random): void {
    this.unsynced.length = random.below(this.unsynced.length + 1);
    this.flush();
    this.bytes = this.synced.bytes;
  }
}

/**
 * An in-memory implementation of a replica's state store. Writes are visible at once and durable after `flush`; a
 * crash keeps a prefix of the unsynced batches.
 */
export class MemoryStateStore implements StateStore {
  private rows = new SortedRows();
  isOpen = true;
  /** Simulates a full disk: writes fail, reads work. */
  isFull = false;
  private pinned = 0;
  readonly checkpoint?: (folder: string) => Promise<void>;

  constructor(
    private readonly disk = new SimulatedStateDisk(),
    private readonly admit = UNLIMITED,
    checkpoints?: CheckpointWriter,
  ) {
    if (checkpoints)
      this.checkpoint = (folder) =>
        checkpoints.create(folder, () => ({ rows: this.rows.all(), deleted: disk.deleted }));
    this.rows.apply({ puts: disk.synced.all(), deletes: [] });
    for (const writes of disk.unsynced) this.rows.apply(writes);
  }

  /** Returns a store with the same rows, on a disk that has none of them yet. */
  copy(): MemoryStateStore {
    const copy = new MemoryStateStore();
    copy.rows = this.rows.copy();
    return copy;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    this.assertOpen();
    assertLength(key);
    return this.rows.get(key);
  }

  scan(range: KeyRange): Iterable<readonly [key: Uint8Array, value: Uint8Array]> {
    this.assertOpen();
    assertLength(range.gte);
    assertLength(range.lt);
    return this.rows.range(range);
  }

  pin(range: KeyRange): PinnedRows {
    this.assertOpen();
    const rows = new SortedRows();
    rows.append(this.rows.range(range));
    this.pinned += 1;
    return {
      get: (key) => {
        this.assertOpen();
        return rows.get(key);
      },
      close: () => void (this.pinned -= 1),
    };
  }

  write(writes: WriteSet): void {
    this.assertOpen();
    // As in RocksDB, a row needs new space even if it replaces another.
    const bytes = writes.puts.reduce((sum, row) => sum + sizeOf(row), 0);
    if (this.isFull || !this.admit(bytes)) throw new StateDiskFull('memory');
    for (const key of this.checkpoint ? writes.deletes : [])
      this.disk.deleted.push([key, this.rows.get(key) ?? new Uint8Array(0)]);
    this.rows.apply(writes);
    this.disk.unsynced.push(writes);
    this.disk.bytes = this.rows.bytes;
  }

  flush(): Promise<void> {
    this.assertOpen();
    if (this.isFull) return Promise.reject(new StateDiskFull('memory'));
    this.disk.flush();
    return Promise.resolve();
  }

  bytes(): number {
    return this.rows.bytes;
  }

  /** Scans return copies, so only pinned reads are open. */
  get openReads(): number {
    return this.pinned;
  }

  close(): Promise<void> {
    this.isOpen = false;
    return Promise.resolve();
  }

  /** Rejects the use of a store after it was closed or its node crashed. */
  private assertOpen(): void {
    if (!this.isOpen) throw new Error('the state store is closed');
  }
}

/** The binding of RocksDB copies keys into a buffer of this size. */
const MAX_KEY_BYTES = 4_096;

function assertLength(key: Uint8Array): void {
  if (key.length > MAX_KEY_BYTES) throw new RangeError(`a key has ${key.length} bytes`);
}

/** The state folders of one simulated node. */
export class MemoryStateStores implements StateStores {
  /** Gives checkpoints to the stores that are opened from now on. */
  checkpoints: CheckpointWriter | undefined;
  private readonly disks = new Map<GroupId, SimulatedStateDisk>();
  /** For each group, the next state that is being built, or the replaced one until it is cleaned up. */
  private readonly spares = new Map<GroupId, SimulatedStateDisk>();
  private readonly opened = new Map<GroupId, MemoryStateStore>();
  private readonly deletedForRoom = new Set<GroupId>();

  constructor(private readonly admit = UNLIMITED) {}

  /** Size of all generations of all states, open or not. */
  get usedBytes(): number {
    return [...this.disks.values(), ...this.spares.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  async open(group: GroupId): Promise<MemoryStateStore> {
    await this.refuseOpen(group);
    this.spares.delete(group);
    const disk = this.disks.get(group) ?? new SimulatedStateDisk();
    this.disks.set(group, disk);
    const store = new MemoryStateStore(disk, this.admit, this.checkpoints);
    this.opened.set(group, store);
    return store;
  }

  inspect<Result>(group: GroupId, read: (state: MemoryStateStore) => Result): Promise<Result> {
    return Promise.resolve(new MemoryStateStore(this.disks.get(group) ?? new SimulatedStateDisk())).then(
      read,
    );
  }

  begin(group: GroupId): Promise<NextGeneration> {
    const disk = new SimulatedStateDisk();
    const store = new MemoryStateStore(disk, this.admit, this.checkpoints);
    let spare = disk;
    this.spares.set(group, spare);
    const deleteSpare = (): void => {
      if (this.spares.get(group) === spare) this.spares.delete(group);
    };
    const install = async (): Promise<void> => {
      await store.flush();
      spare = this.disks.get(group) ?? new SimulatedStateDisk();
      this.spares.set(group, spare);
      this.disks.set(group, disk);
      this.opened.set(group, store);
    };
    return Promise.resolve({
      store,
      install,
      cleanUp: () => Promise.resolve(deleteSpare()),
      abandon: () => {
        deleteSpare();
        return store.close();
      },
    });
  }

  groups(): Promise<readonly GroupId[]> {
    return Promise.resolve([...this.disks.keys()]);
  }

  async destroy(group: GroupId): Promise<void> {
    await this.refuseOpen(group);
    this.disks.delete(group);
    this.spares.delete(group);
    this.opened.delete(group);
    this.deletedForRoom.delete(group);
  }

  async deleteForRoom(group: GroupId): Promise<void> {
    await this.destroy(group);
    this.deletedForRoom.add(group);
  }

  wasDeletedForRoom(group: GroupId): Promise<boolean> {
    return Promise.resolve(this.deletedForRoom.has(group) && !this.disks.has(group));
  }

  /** Rejects if the store is open. A real store locks its folder until it is closed. */
  private refuseOpen(group: GroupId): Promise<void> {
    const isOpen = this.opened.get(group)?.isOpen === true;
    return isOpen ? Promise.reject(new Error(`the state of group ${group} is open`)) : Promise.resolve();
  }

  /** Fills up the disk of all open stores, or frees space on it. */
  setFull(isFull: boolean): void {
    for (const store of this.opened.values()) store.isFull = isFull;
  }

  /** Simulates a crash of the node: closes its stores and keeps a random prefix of each group's unsynced batches. */
  async crash(random: Random): Promise<void> {
    for (const store of this.opened.values()) await store.close();
    this.opened.clear();
    for (const disk of this.disks.values()) disk.crash(random);
  }
}
