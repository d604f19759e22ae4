import type { KeyRange, PinnedRows, WriteSet } from '#state-machine';
import type { StateStore } from '../../ports';

/** After a million written keys, about a tenth of the other rows needs a lookup. */
const FILTER_BYTES = 1_048_576;

/**
 * A state that is being copied row by row into another store while it is written. Writes go to both stores, and rows
 * that were written since the copy started are not copied. Reads use the original state.
 */
export class DoubledStore implements StateStore {
  readonly checkpoint?: (folder: string) => Promise<void>;
  /** A Bloom filter of the written keys, so that the memory doesn't grow with the writes. */
  private readonly written: Uint8Array;

  constructor(
    private readonly base: StateStore,
    private readonly copy: StateStore,
    filterBytes = FILTER_BYTES,
  ) {
    this.written = new Uint8Array(filterBytes);
    if (base.checkpoint) this.checkpoint = base.checkpoint.bind(base);
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.base.get(key);
  }

  scan(range: KeyRange): Iterable<readonly [key: Uint8Array, value: Uint8Array]> {
    return this.base.scan(range);
  }

  pin(range: Pick<KeyRange, 'gte' | 'lt'>): PinnedRows {
    return this.base.pin(range);
  }

  write(writes: WriteSet): void {
    // The copy comes first: if its disk is full, the state has not changed and the same write can be retried.
    this.copy.write(writes);
    this.base.write(writes);
    for (const [key] of writes.puts) this.noteWritten(key);
    for (const key of writes.deletes) this.noteWritten(key);
  }

  /** Copies rows as they were when this store was created. Each row is passed once. */
  copyRows(rows: readonly (readonly [key: Uint8Array, value: Uint8Array])[]): void {
    this.copy.write({ puts: rows.filter(([key]) => !this.wasWritten(key)), deletes: [] });
  }

  /** Flushes only the original state; the copy becomes durable when it is installed. */
  flush(): Promise<void> {
    return this.base.flush();
  }

  bytes(): number {
    return this.base.bytes() + this.copy.bytes() - (this.copy.sharedBytes?.() ?? 0);
  }

  sharedBytes(): number {
    return this.base.sharedBytes?.() ?? 0;
  }

  get openReads(): number {
    return this.base.openReads;
  }

  async close(): Promise<void> {
    await this.base.close();
    await this.copy.close();
  }

  private noteWritten(key: Uint8Array): void {
    const bit = hashOf(key) % (this.written.length * 8);
    this.written[bit >> 3]! |= 1 << (bit & 7);
  }

  /** For a row that is not copied yet. A put has added it to the copy, and a deletion has removed it from the state. */
  private wasWritten(key: Uint8Array): boolean {
    const bit = hashOf(key) % (this.written.length * 8);
    if ((this.written[bit >> 3]! & (1 << (bit & 7))) === 0) return false;
    return this.copy.get(key) !== undefined || this.base.get(key) === undefined;
  }
}

/** FNV-1a. */
function hashOf(key: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (const byte of key) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash >>> 0;
}
