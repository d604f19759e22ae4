import { Table } from './format';
import { hashKey } from './key-map';
import type { KeyRange, PinnedRows, StateReader, WriteSet } from './state-reader';

/** Represents a missing row. */
const ABSENT = new Uint8Array(0);

/**
 * Caches rows that point reads request repeatedly: heads, the versions that they refer to, and the few rows that
 * every command and read needs. Also caches that a row is missing: a command looks for a new object or a lease several times.
 * A hit costs a hash lookup instead of a call into the store.
 *
 * Invariant: a cached row equals the stored one. Every write must be passed to {@link wrote} before the next read.
 *
 * The cache has two generations instead of an LRU list. A hit in the older generation moves the row to the newer one.
 * When the newer generation is full, it replaces the older one, whose remaining rows are dropped.
 */
export class RowCache implements StateReader {
  private newer: Generation;
  private older: Generation;

  /** `limitBytes` is the approximate limit for both generations together. */
  constructor(
    private base: StateReader,
    private readonly limitBytes: number,
  ) {
    this.newer = new Generation(limitBytes);
    this.older = new Generation(limitBytes);
  }

  get(key: Uint8Array): Uint8Array | undefined {
    if (!isCached(key)) return this.base.get(key);
    const hash = hashKey(key);
    let row = this.newer.get(key, hash);
    if (row === undefined) {
      row = this.older.get(key, hash);
      if (row !== undefined) this.older.forget(key, hash);
      row ??= this.base.get(key) ?? (isOftenAbsent(key) ? ABSENT : undefined);
      if (row !== undefined) this.keep(key, hash, row);
    }
    return row === ABSENT ? undefined : row;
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
    this.newer = new Generation(this.limitBytes);
    this.older = new Generation(this.limitBytes);
  }

  /** Updates the cache after the store has written these rows. */
  wrote({ puts, deletes }: WriteSet): void {
    for (const row of puts) {
      const key = row[0];
      if (!isCached(key)) continue;
      const hash = hashKey(key);
      if (this.forget(key, hash)) this.keep(key, hash, row[1]);
    }
    for (const key of deletes) {
      if (!isCached(key)) continue;
      const hash = hashKey(key);
      if (this.forget(key, hash) && isOftenAbsent(key)) this.keep(key, hash, ABSENT);
    }
  }

  private forget(key: Uint8Array, hash: number): boolean {
    return this.newer.forget(key, hash) || this.older.forget(key, hash);
  }

  private keep(key: Uint8Array, hash: number, value: Uint8Array): void {
    this.newer.add(key, hash, value);
    if (this.newer.bytes * 2 <= this.limitBytes) return;
    this.older = this.newer;
    this.newer = new Generation(this.limitBytes);
  }
}

const SLAB_BYTES = 65_536;
/** The numbers of a slot: where the key and the value are, which are adjacent in a slab. */
const Slot = { hash: 0, slab: 1, start: 2, keyBytes: 3, valueBytes: 4, size: 5 } as const;
/** In the place of the length of a key. */
const UNUSED = 0;
const FORGOTTEN = -1;
/** In the place of the length of a value. */
const NO_ROW = -1;
/** A client can choose ids with the same hash. A row that finds no slot this close to its own is not cached. */
const MOST_PROBES = 32;
const FIRST_SLOTS = 16;

/**
 * A hash table with linear probing. It copies rows into slabs and has no object per row, because the garbage collector
 * would move each of them twice. Bytes in a slab never change, so callers can keep the rows.
 */
class Generation {
  private slots = new Int32Array(FIRST_SLOTS * Slot.size);
  private mask = FIRST_SLOTS - 1;
  private usedSlots = 0;
  private readonly slabs: Uint8Array[] = [];
  private readonly buffers: ArrayBuffer[] = [];
  /** The slab that small rows are added to, and its first free byte. */
  private openSlab = -1;
  private openAt = 0;
  private rowBytes = 0;
  private readonly slabBytes: number;

  constructor(limitBytes: number) {
    this.slabBytes = Math.min(SLAB_BYTES, Math.max(1_024, limitBytes));
  }

  /** Replaced and forgotten rows count too, because their slab lives as long as the generation. */
  get bytes(): number {
    return this.rowBytes + this.slots.byteLength;
  }

  get(key: Uint8Array, hash: number): Uint8Array | undefined {
    const slot = this.find(key, hash);
    if (slot < 0) return undefined;
    const { slots } = this;
    const length = slots[slot + Slot.valueBytes] as number;
    if (length === NO_ROW) return ABSENT;
    const buffer = this.buffers[slots[slot + Slot.slab] as number] as ArrayBuffer;
    return new Uint8Array(buffer, (slots[slot + Slot.start] as number) + key.length, length);
  }

  /** Returns whether the generation had the row. */
  forget(key: Uint8Array, hash: number): boolean {
    const slot = this.find(key, hash);
    if (slot >= 0) this.slots[slot + Slot.keyBytes] = FORGOTTEN;
    return slot >= 0;
  }

  /** The generation must not have the key. */
  add(key: Uint8Array, hash: number, value: Uint8Array): void {
    if (this.usedSlots * 2 > this.mask) this.grow();
    const slot = this.takeSlot(hash);
    if (slot < 0) return;
    const length = key.length + value.length;
    const isLarge = length > this.slabBytes / 8;
    if (!isLarge && (this.openSlab < 0 || this.openAt + length > this.slabBytes)) {
      this.openSlab = this.addSlab(this.slabBytes);
      this.openAt = 0;
    }
    const number = isLarge ? this.addSlab(length) : this.openSlab;
    const start = isLarge ? 0 : this.openAt;
    if (!isLarge) this.openAt += length;
    this.rowBytes += length;
    const slab = this.slabs[number] as Uint8Array;
    for (let at = 0; at < key.length; at++) slab[start + at] = key[at] as number;
    slab.set(value, start + key.length);
    const { slots } = this;
    slots[slot + Slot.hash] = hash;
    slots[slot + Slot.slab] = number;
    slots[slot + Slot.start] = start;
    slots[slot + Slot.keyBytes] = key.length;
    slots[slot + Slot.valueBytes] = value === ABSENT ? NO_ROW : value.length;
  }

  /** Returns the offset of the key's slot, or -1. */
  private find(key: Uint8Array, hash: number): number {
    const { slots, mask } = this;
    for (let probe = 0; probe < MOST_PROBES; probe++) {
      const slot = ((hash + probe) & mask) * Slot.size;
      const keyBytes = slots[slot + Slot.keyBytes];
      if (keyBytes === UNUSED) break;
      if (keyBytes !== key.length || slots[slot + Slot.hash] !== hash) continue;
      const slab = this.slabs[slots[slot + Slot.slab] as number] as Uint8Array;
      const start = slots[slot + Slot.start] as number;
      let equal = 0;
      while (equal < keyBytes && slab[start + equal] === key[equal]) equal++;
      if (equal === keyBytes) return slot;
    }
    return -1;
  }

  /** Returns the offset of a free slot, or -1. */
  private takeSlot(hash: number): number {
    for (let probe = 0; probe < MOST_PROBES; probe++) {
      const slot = ((hash + probe) & this.mask) * Slot.size;
      const keyBytes = this.slots[slot + Slot.keyBytes];
      if (keyBytes === UNUSED) this.usedSlots++;
      if (keyBytes === UNUSED || keyBytes === FORGOTTEN) return slot;
    }
    return -1;
  }

  private addSlab(bytes: number): number {
    const buffer = new ArrayBuffer(bytes);
    this.buffers.push(buffer);
    return this.slabs.push(new Uint8Array(buffer)) - 1;
  }

  private grow(): void {
    const before = this.slots;
    this.slots = new Int32Array(before.length * 2);
    this.mask = this.mask * 2 + 1;
    this.usedSlots = 0;
    for (let from = 0; from < before.length; from += Slot.size) {
      if ((before[from + Slot.keyBytes] as number) <= UNUSED) continue;
      const to = this.takeSlot(before[from + Slot.hash] as number);
      for (let field = 0; to >= 0 && field < Slot.size; field++)
        this.slots[to + field] = before[from + field] as number;
    }
  }
}

/** Whether a missing row is cached. A write then also finds its key, and caches the new row. */
function isOftenAbsent(key: Uint8Array): boolean {
  const table = key[0];
  return table !== Table.changes && table !== Table.namespaces;
}

function isCached(key: Uint8Array): boolean {
  const table = key[0];
  return (
    table === Table.heads ||
    table === Table.changes ||
    table === Table.namespaces ||
    table === Table.counters ||
    table === Table.rules ||
    table === Table.fieldIndexes ||
    table === Table.rewinds ||
    table === Table.leases ||
    table === Table.runCounts ||
    table === Table.recordTotals ||
    table === Table.timelines ||
    table === Table.streams ||
    table === Table.streamProducers
  );
}
