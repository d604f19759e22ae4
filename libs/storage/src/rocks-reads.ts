import type { Transaction } from '@harperfast/rocksdb-js';
import { compareBytes } from '#codec';
import type { KeyRange, PinnedRows } from '#state-machine';
import { restored } from './short-rows/short-row';

/** The store of an open read. */
interface ReadStore {
  guard<T>(call: () => T): T;
  beginRead(): void;
  endRead(end: () => void): void;
}

/** The rows as of its creation, from a transaction that writes nothing. Its creator is its first user. */
export class RocksSnapshot {
  private users = 1;

  constructor(readonly rows: Transaction) {
    // The first read takes the snapshot.
    rows.getBinarySync(Uint8Array.of(0));
  }

  share(): this {
    this.users += 1;
    return this;
  }

  release(): void {
    if (--this.users === 0) this.rows.abort();
  }
}

export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** The layers above RocksDB pass the option on. */
export interface StoredRange extends KeyRange {
  /** For callers that only look for large values and references. Restoring the short rows would take most of their time. */
  readonly keepsShortRows?: boolean;
}

/** Iterates over the rows as of its creation. The iterator pins old data; it is closed at the end or on a break. */
export class RocksScan implements IterableIterator<readonly [Uint8Array, Uint8Array]> {
  private open = true;

  constructor(
    private readonly rows: Iterator<Row>,
    private readonly store: ReadStore,
    private readonly snapshot: RocksSnapshot | undefined,
    private readonly keepsShortRows: boolean,
  ) {
    store.beginRead();
  }

  [Symbol.iterator](): this {
    return this;
  }

  next(): IteratorResult<readonly [Uint8Array, Uint8Array]> {
    if (!this.open) return { done: true, value: undefined };
    const next = this.store.guard(() => this.rows.next());
    if (next.done === true) return this.return();
    const { key, value } = next.value;
    return { done: false, value: [key, this.keepsShortRows ? value : restored(key, value)] };
  }

  return(): IteratorReturnResult<undefined> {
    if (this.open) {
      this.open = false;
      this.store.endRead(() => {
        this.rows.return?.();
        this.snapshot?.release();
      });
    }
    return { done: true, value: undefined };
  }
}

/** Reads single rows of a snapshot. */
export class RocksPin implements PinnedRows {
  private open = true;

  constructor(
    private readonly snapshot: RocksSnapshot,
    private readonly range: Pick<KeyRange, 'gte' | 'lt'>,
    private readonly store: ReadStore,
  ) {
    store.beginRead();
  }

  get(key: Uint8Array): Uint8Array | undefined {
    if (compareBytes(key, this.range.gte) < 0 || compareBytes(key, this.range.lt) >= 0) return undefined;
    const stored = this.store.guard(() => this.snapshot.rows.getBinarySync(key) as Uint8Array | undefined);
    return stored && restored(key, stored);
  }

  close(): void {
    if (!this.open) return;
    this.open = false;
    this.store.endRead(() => this.snapshot.release());
  }
}
