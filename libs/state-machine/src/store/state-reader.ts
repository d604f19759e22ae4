/** A half-open range of keys in bytewise order. */
export interface KeyRange {
  /** Inclusive. */
  readonly gte: Uint8Array;
  /** Exclusive. */
  readonly lt: Uint8Array;
  readonly reverse?: boolean;
  /** Maximum rows to visit; unlimited if absent. */
  readonly limit?: number;
}

/**
 * A consistent, synchronous view of one replica's key-value state. The caller may keep returned bytes, but must not
 * modify them. `scan` sees the state as of its call; breaking out of the loop closes it.
 */
export interface StateReader {
  get(key: Uint8Array): Uint8Array | undefined;
  scan(range: KeyRange): Iterable<readonly [key: Uint8Array, value: Uint8Array]>;
  /** Pins the rows of a range as of this call, for later point reads. */
  pin(range: Pick<KeyRange, 'gte' | 'lt'>): PinnedRows;
}

/** Pins old data while it is open, so it must be closed. */
export interface PinnedRows {
  /** Returns the row as of the pin; `undefined` if it did not exist or is outside the range. */
  get(key: Uint8Array): Uint8Array | undefined;
  close(): void;
}

/** Writes of one or more commands, in order; later ones win. Must be written atomically. */
export interface WriteSet {
  readonly puts: readonly (readonly [key: Uint8Array, value: Uint8Array])[];
  readonly deletes: readonly Uint8Array[];
  /**
   * Many index rows of types and tags, in a short form that `labelRows` expands. They follow the other rows. Only set for a
   * host that asks for it.
   */
  readonly labels?: Uint8Array | undefined;
}
