import { compareBytes } from '#codec';
import { type KeyRange, Table, type WriteSet } from '#state-machine';

type Range = Pick<KeyRange, 'gte' | 'lt'>;

/**
 * Remembers where the rows of the expiry index begin. Each scan of that index starts at a millisecond, and RocksDB steps over
 * every row that was deleted behind that start. Removing many rows of one millisecond would take quadratic time.
 */
export class ExpiryFront {
  /** The state has no row in this range. */
  private empty: Range | undefined;

  constructor(private readonly firstKeyIn: (range: Range) => Uint8Array | undefined) {}

  /** Returns a range with the same rows, or `undefined` if it has none. */
  narrow(range: KeyRange): KeyRange | undefined {
    const { gte, lt } = range;
    if (gte[0] !== Table.expiryIndex || lt[0] !== Table.expiryIndex || range.reverse) return range;
    const { empty } = this;
    const isKnown = empty && compareBytes(empty.gte, gte) <= 0 && compareBytes(gte, empty.lt) <= 0;
    const start = isKnown ? empty.lt : gte;
    if (compareBytes(start, lt) >= 0) return undefined;
    const first = this.firstKeyIn({ gte: start, lt });
    // Callers can reuse the memory of their keys.
    this.empty = { gte: Uint8Array.from(gte), lt: Uint8Array.from(first ?? lt) };
    return first && { ...range, gte: this.empty.lt };
  }

  /** Call it for each write, in the turn in which its rows become visible. */
  note({ puts }: WriteSet): void {
    for (const [key] of puts) {
      const { empty } = this;
      if (!empty || key[0] !== Table.expiryIndex) continue;
      if (compareBytes(empty.gte, key) <= 0 && compareBytes(key, empty.lt) < 0)
        this.empty = { gte: empty.gte, lt: Uint8Array.from(key) };
    }
  }
}
