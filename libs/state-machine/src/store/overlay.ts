import { compareBytes } from '#codec';
import { Budget } from './budget';
import { Table } from './format';
import { equalBytes, type KeyEntry, KeyMap } from './key-map';
import { readWork, ROW_BYTES } from './steps';
import type { KeyRange, StateReader, WriteSet } from './state-reader';

type Row = WriteSet['puts'][number];

/** A deletion has no value. */
export type PendingWrite = KeyEntry<Uint8Array | undefined>;

/**
 * Pending writes on top of a state, readable as if they were already stored. The last write of a key wins, and
 * the write set never both puts and deletes a key.
 */
export class Overlay implements StateReader {
  /** Writes by the first byte of their keys, which is the table. A scan only visits one or two tables. */
  private readonly tables: (KeyMap<Uint8Array | undefined> | undefined)[] = [];

  /**
   * New rows of the history, by table. Most are never read before they are stored, so they only enter `tables` when their
   * table is read.
   */
  private readonly unindexed: (Row[] | undefined)[] = [];

  private missingRecord: Uint8Array | undefined;

  /** The work of all reads and writes so far; see {@link ROW_BYTES}. It decides about pauses, and depends on the batch. */
  workBytes = 0;

  constructor(
    private readonly base: StateReader,
    private readonly budget = new Budget(),
    /** Called before the head or the lease with this key changes. */
    private readonly onObjectWrite?: (key: Uint8Array) => void,
  ) {}

  get(key: Uint8Array): Uint8Array | undefined {
    const write = this.pending(key);
    const value = write ? write.value : this.read(key);
    this.workBytes += readWork(value);
    this.budget.countRead(key, value);
    return value;
  }

  pending(key: Uint8Array): PendingWrite | undefined {
    return this.indexed(key[0] as number)?.get(key);
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.workBytes += ROW_BYTES;
    this.budget.countWrite(key, value);
    const table = key[0] as number;
    if (isHeadOrLease(table)) this.onObjectWrite?.(key);
    if (isHistory(table) && this.tables[table] === undefined)
      (this.unindexed[table] ??= []).push([key, value]);
    else this.tableOf(key).set(key, value);
  }

  delete(key: Uint8Array): void {
    this.workBytes += ROW_BYTES;
    this.budget.countWrite(key);
    if (isHeadOrLease(key[0] as number)) this.onObjectWrite?.(key);
    this.tableOf(key).set(key, undefined);
  }

  /**
   * Scans in ascending order only. Visits all pending writes of the range's tables, so it is only for rare commands.
   */
  *scan(range: KeyRange): Iterable<Row> {
    for (const row of this.merged(range)) {
      this.budget.countRead(row[0], row[1]);
      yield row;
    }
  }

  private *merged(range: KeyRange): Iterable<Row> {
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
    const puts: Row[] = [];
    const deletes: Uint8Array[] = [];
    for (const table of this.tables) {
      if (table === undefined) continue;
      for (const { key, value } of table.entries) {
        if (value) puts.push([key, value]);
        else deletes.push(key);
      }
    }
    for (const rows of this.unindexed) if (rows) for (const row of rows) puts.push(row);
    return { puts, deletes };
  }

  /** Returns the pending writes in a range, in order. */
  within({ gte, lt }: KeyRange): readonly PendingWrite[] {
    const own: PendingWrite[] = [];
    // Every key in the range begins like both of its bounds, so only the rest needs to be compared.
    let shared = 0;
    while (shared < gte.length && gte[shared] === lt[shared]) shared++;
    for (let table = gte[0] ?? 0; table <= (lt[0] ?? 0); table++) {
      const writes = this.indexed(table)?.entries ?? [];
      // Passing a pending write costs about as much as parsing a byte.
      this.workBytes += writes.length;
      for (const write of writes) {
        const { key } = write;
        if (!beginsAlike(key, gte, shared)) continue;
        if (compareBytes(key, gte, shared) >= 0 && compareBytes(key, lt, shared) < 0) own.push(write);
      }
    }
    return own.sort((left, right) => compareBytes(left.key, right.key, shared));
  }

  /** A command looks for its idempotency record, and again before it stores one. The row cache has no missing rows. */
  private read(key: Uint8Array): Uint8Array | undefined {
    if (key[0] !== Table.idempotencyRecords) return this.base.get(key);
    if (this.missingRecord && equalBytes(this.missingRecord, key)) return undefined;
    const value = this.base.get(key);
    if (value === undefined) this.missingRecord = key;
    return value;
  }

  private tableOf(key: Uint8Array): KeyMap<Uint8Array | undefined> {
    const table = key[0] as number;
    return this.indexed(table) ?? (this.tables[table] = new KeyMap<Uint8Array | undefined>());
  }

  private indexed(table: number): KeyMap<Uint8Array | undefined> | undefined {
    const rows = this.unindexed[table];
    if (rows === undefined) return this.tables[table];
    const writes = new KeyMap<Uint8Array | undefined>();
    for (const [key, value] of rows) writes.set(key, value);
    this.unindexed[table] = undefined;
    return (this.tables[table] = writes);
  }
}

/** Compares backwards, because the keys of a table rarely differ in their first bytes. */
function beginsAlike(left: Uint8Array, right: Uint8Array, length: number): boolean {
  for (let at = length - 1; at >= 0; at--) if (left[at] !== right[at]) return false;
  return true;
}

function isHeadOrLease(table: number): boolean {
  return table === Table.heads || table === Table.leases;
}

function isHistory(table: number): boolean {
  return table === Table.versions || table === Table.changes || table === Table.commits;
}
