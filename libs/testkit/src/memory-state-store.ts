import type { GroupId } from '#contracts';
import {
  StateDiskFull,
  type NextGeneration,
  type Random,
  type StateStore,
  type StateStores,
} from '#replication';
import type { KeyRange, PinnedRows, WriteSet } from '#state-machine';

type Row = readonly [key: Uint8Array, value: Uint8Array];

/** Returns whether the disk has room for a write of this size. */
type Admit = (bytes: number) => boolean;

const UNLIMITED: Admit = () => true;

const sizeOf = ([key, value]: Row): number => key.length + value.length;

/** Rows in bytewise order of their keys. Strings with one character per byte sort in the same order. */
class SortedRows {
  bytes = 0;
  private readonly keys: string[] = [];
  private readonly rows: Row[] = [];

  get(key: Uint8Array): Uint8Array | undefined {
    const text = keyText(key);
    const at = this.lowerBound(text);
    return this.keys[at] === text ? this.rows[at]?.[1] : undefined;
  }

  apply({ puts, deletes }: WriteSet): void {
    for (const [key, value] of puts) {
      const text = keyText(key);
      const at = this.lowerBound(text);
      // A view would keep its whole buffer in memory.
      const row = [key.slice(), value.slice()] as const;
      this.bytes += sizeOf(row);
      if (this.keys[at] === text) {
        this.bytes -= sizeOf(this.rows[at] as Row);
        this.rows[at] = row;
        continue;
      }
      this.keys.splice(at, 0, text);
      this.rows.splice(at, 0, row);
    }
    for (const key of deletes) {
      const text = keyText(key);
      const at = this.lowerBound(text);
      if (this.keys[at] !== text) continue;
      this.bytes -= sizeOf(this.rows[at] as Row);
      this.keys.splice(at, 1);
      this.rows.splice(at, 1);
    }
  }

  /** Returns a copy: later writes don't change it. */
  range({ gte, lt, reverse, limit }: KeyRange): Row[] {
    let from = this.lowerBound(keyText(gte));
    let to = this.lowerBound(keyText(lt));
    if (limit !== undefined && reverse) from = Math.max(from, to - limit);
    else if (limit !== undefined) to = Math.min(to, from + limit);
    const rows = this.rows.slice(from, Math.max(from, to));
    return reverse ? rows.reverse() : rows;
  }

  /** Appends rows whose keys follow all existing keys. */
  append(rows: readonly Row[]): void {
    for (const row of rows) {
      this.keys.push(keyText(row[0]));
      this.rows.push(row);
      this.bytes += sizeOf(row);
    }
  }

  all(): readonly Row[] {
    return this.rows;
  }

  private lowerBound(text: string): number {
    let low = 0;
    let high = this.keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.keys[middle] as string) < text) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/**
 * The part of a replica's state that survives a crash: the synced rows, and the unsynced batches, the last of which
 * may be lost.
 */
class SimulatedStateDisk {
  synced = new SortedRows();
  unsynced: WriteSet[] = [];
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
  private readonly rows = new SortedRows();
  isOpen = true;
  /** Simulates a full disk: writes fail, reads work. */
  isFull = false;
  private pinned = 0;

  constructor(
    private readonly disk = new SimulatedStateDisk(),
    private readonly admit = UNLIMITED,
  ) {
    this.rows.apply({ puts: disk.synced.all(), deletes: [] });
    for (const writes of disk.unsynced) this.rows.apply(writes);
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
  private readonly disks = new Map<GroupId, SimulatedStateDisk>();
  /** For each group, the next state that is being built, or the replaced one until it is cleaned up. */
  private readonly spares = new Map<GroupId, SimulatedStateDisk>();
  private readonly opened = new Map<GroupId, MemoryStateStore>();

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
    const store = new MemoryStateStore(disk, this.admit);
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
    const store = new MemoryStateStore(disk, this.admit);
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

function keyText(key: Uint8Array): string {
  // A spread would iterate over the bytes, which takes several times as long.
  return Reflect.apply(String.fromCharCode, undefined, key) as string;
}
