import { keyString, type KeyRange, type PinnedRows, type WriteSet } from '#state-machine';
import type { StateStore } from '../../ports';

/**
 * A state that is being copied row by row into another store while it is written. Writes go to both stores, and rows
 * that were written since the copy started are not copied. Reads use the original state.
 */
export class DoubledStore implements StateStore {
  readonly checkpoint?: (folder: string) => Promise<void>;
  private readonly written = new Set<string>();

  constructor(
    private readonly base: StateStore,
    private readonly copy: StateStore,
  ) {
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
    for (const [key] of writes.puts) this.written.add(keyString(key));
    for (const key of writes.deletes) this.written.add(keyString(key));
  }

  /** Copies rows as they were when this store was created. */
  copyRows(rows: readonly (readonly [key: Uint8Array, value: Uint8Array])[]): void {
    this.copy.write({ puts: rows.filter(([key]) => !this.written.has(keyString(key))), deletes: [] });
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
}
