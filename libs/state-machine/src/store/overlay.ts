import { compareBytes } from '#codec';
import { Table } from './format';
import { ROW_BYTES } from './steps';
import type { KeyRange, PinnedRows, StateReader, WriteSet } from './state-reader';

export interface PendingWrite {
  readonly key: Uint8Array;
  /** Absent for a deletion. */
  readonly value: Uint8Array | undefined;
}

/**
 * Pending writes on top of a state, readable as if they were already stored. The last write of a key wins, so the
 * write set contains each key once.
 */
export class Overlay implements StateReader {
  /** Writes by the first byte of their keys, which is the table. A scan only visits one or two tables. */
  private readonly tables: (Map<string, PendingWrite> | undefined)[] = [];

  /** The work of all reads and writes so far; see {@link ROW_BYTES}. */
  workBytes = 0;

  constructor(private readonly base: StateReader) {}

  get(key: Uint8Array): Uint8Array | undefined {
    const write = this.pending(key);
    const value = write ? write.value : this.base.get(key);
    this.workBytes += readWork(value);
    return value;
  }

  pending(key: Uint8Array): PendingWrite | undefined {
    return this.tables[key[0] as number]?.get(keyString(key));
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.workBytes += ROW_BYTES;
    this.tableOf(key).set(keyString(key), { key, value });
  }

  delete(key: Uint8Array): void {
    this.workBytes += ROW_BYTES;
    this.tableOf(key).set(keyString(key), { key, value: undefined });
  }

  /**
   * Scans in ascending order only. Visits all pending writes of the range's tables, so it is only for rare commands.
   */
  *scan(range: KeyRange): Iterable<readonly [key: Uint8Array, value: Uint8Array]> {
    if (range.reverse) throw new Error('an overlay can only be scanned in ascending order');
    const own = this.within(range);
    let left = range.limit ?? Infinity;
    let next = 0;
    for (const row of this.base.scan({ gte: range.gte, lt: range.lt })) {
      this.workBytes += readWork(row[1]);
      for (; next < own.length && compareBytes((own[next] as PendingWrite).key, row[0]) < 0; next++) {
        const { key, value } = own[next] as PendingWrite;
        if (value && left-- > 0) yield [key, value];
      }
      if (left <= 0) return;
      const replaced = own[next];
      if (!replaced || compareBytes(replaced.key, row[0]) !== 0) {
        left--;
        yield row;
      }
    }
    for (; next < own.length && left > 0; next++) {
      const { key, value } = own[next] as PendingWrite;
      if (value && left-- > 0) yield [key, value];
    }
  }

  pin(): never {
    throw new Error('an overlay cannot be pinned, because it changes');
  }

  writeSet(): WriteSet {
    const puts: (readonly [Uint8Array, Uint8Array])[] = [];
    const deletes: Uint8Array[] = [];
    for (const table of this.tables) {
      if (table === undefined) continue;
      for (const { key, value } of table.values()) {
        if (value) puts.push([key, value]);
        else deletes.push(key);
      }
    }
    return { puts, deletes };
  }

  /** Returns the pending writes in a range, in order. */
  within({ gte, lt }: KeyRange): readonly PendingWrite[] {
    const own: PendingWrite[] = [];
    const [first, end] = [keyString(gte), keyString(lt)];
    for (let table = gte[0] ?? 0; table <= (lt[0] ?? 0); table++) {
      // Passing a pending write costs about as much as parsing a byte.
      this.workBytes += this.tables[table]?.size ?? 0;
      this.tables[table]?.forEach((write, name) => {
        if (name >= first && name < end) own.push(write);
      });
    }
    return own.sort((left, right) => compareBytes(left.key, right.key));
  }

  private tableOf(key: Uint8Array): Map<string, PendingWrite> {
    const table = key[0] as number;
    return (this.tables[table] ??= new Map<string, PendingWrite>());
  }
}

/** Reading a byte costs much less than parsing or storing it. */
function readWork(value: Uint8Array | undefined): number {
  return ROW_BYTES + ((value?.length ?? 0) >> 4);
}

/** Converts each byte to one character. A map hashes such a string faster than a key made of numbers. */
export function keyString(key: Uint8Array): string {
  return String.fromCharCode.apply(null, key as unknown as number[]);
}

/** Memory that an entry takes besides its key and value. */
const ENTRY_BYTES = 160;
const SLAB_BYTES = 65_536;
/** Represents a missing row. */
const ABSENT = new Uint8Array(0);

/**
 * Caches rows that point reads request repeatedly: heads, the versions that they refer to, and the few rows that
 * every command and read needs. Also caches that a namespace has no field indexes. A hit costs a map lookup instead
 * of a call into the store.
 *
 * Invariant: a cached row equals the stored one. Every write must be passed to {@link wrote} before the next read.
 *
 * The cache has two generations instead of an LRU list. A hit in the older generation moves the row to the newer one.
 * When the newer generation is full, it replaces the older one, whose remaining rows are dropped.
 */
export class RowCache implements StateReader {
  private newer = new Map<string, Uint8Array>();
  private older = new Map<string, Uint8Array>();
  private newerBytes = 0;
  private slab = new Uint8Array(0);
  private slabUsed = 0;

  /** `limitBytes` is the approximate limit for both generations together. */
  constructor(
    private base: StateReader,
    private readonly limitBytes: number,
  ) {}

  get(key: Uint8Array): Uint8Array | undefined {
    if (!isCached(key)) return this.base.get(key);
    const name = keyString(key);
    const fresh = this.newer.get(name);
    if (fresh !== undefined) return fresh === ABSENT ? undefined : fresh;
    const aged = this.older.get(name);
    if (aged !== undefined) {
      this.older.delete(name);
      this.keep(name, aged);
      return aged === ABSENT ? undefined : aged;
    }
    const read = this.base.get(key);
    if (read !== undefined) this.keep(name, read);
    // Every write reads this row, and almost no namespace has it.
    else if (key[0] === Table.fieldIndexes) this.keep(name, ABSENT);
    return read;
  }

  scan(range: KeyRange): Iterable<readonly [key: Uint8Array, value: Uint8Array]> {
    return this.base.scan(range);
  }

  pin(range: KeyRange): PinnedRows {
    return this.base.pin(range);
  }

  /** Continues with another store, and drops all cached rows. */
  rebase(base: StateReader): void {
    this.base = base;
    this.older = new Map();
    this.beginGeneration();
  }

  /** Updates the cache after the store has written these rows. */
  wrote({ puts, deletes }: WriteSet): void {
    for (const [key, value] of puts) {
      if (!isCached(key)) continue;
      const name = keyString(key);
      if (this.newer.has(name)) this.keep(name, value, 0);
      else if (this.older.delete(name)) this.keep(name, value);
    }
    for (const key of deletes) if (isCached(key)) this.forget(keyString(key));
  }

  /** Stores a copy, because the row may be part of a larger buffer that should not stay in memory. */
  private keep(name: string, value: Uint8Array, entryBytes = name.length + ENTRY_BYTES): void {
    this.newer.set(name, value === ABSENT ? ABSENT : this.copyOf(value));
    this.newerBytes += entryBytes + value.length;
    if (this.newerBytes * 2 <= this.limitBytes) return;
    this.older = this.newer;
    this.beginGeneration();
  }

  private beginGeneration(): void {
    this.newer = new Map();
    this.newerBytes = 0;
    this.slab = new Uint8Array(0);
    this.slabUsed = 0;
  }

  /**
   * Rows of a generation share slabs, because they are dropped together. Thousands of small buffers would burden the
   * garbage collector.
   */
  private copyOf(value: Uint8Array): Uint8Array {
    if (value.length > SLAB_BYTES / 8) return value.slice();
    if (this.slabUsed + value.length > this.slab.length) {
      this.slab = new Uint8Array(Math.min(SLAB_BYTES, Math.max(1_024, this.limitBytes)));
      this.slabUsed = 0;
      if (value.length > this.slab.length) return value.slice();
    }
    const copy = this.slab.subarray(this.slabUsed, this.slabUsed + value.length);
    copy.set(value);
    this.slabUsed += value.length;
    return copy;
  }

  private forget(name: string): void {
    // The bytes still count, because the slab lives as long as its generation.
    this.newer.delete(name);
    this.older.delete(name);
  }
}

function isCached(key: Uint8Array): boolean {
  const table = key[0];
  return (
    table === Table.heads ||
    table === Table.changes ||
    table === Table.namespaces ||
    table === Table.counters ||
    table === Table.fieldIndexes ||
    table === Table.leases ||
    table === Table.recordTotals ||
    table === Table.streams ||
    table === Table.streamProducers
  );
}
