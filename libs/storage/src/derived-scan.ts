export type Row = readonly [key: Uint8Array, value: Uint8Array];

/** A scan whose rows are computed from stored ones. A generator couldn't close the stored rows before its first step. */
export abstract class DerivedScan implements IterableIterator<Row> {
  constructor(
    protected readonly stored: Iterator<Row>,
    private rowsLeft = Infinity,
  ) {}

  [Symbol.iterator](): this {
    return this;
  }

  next(): IteratorResult<Row> {
    const value = this.rowsLeft-- > 0 ? this.nextRow() : undefined;
    return value ? { done: false, value } : this.return();
  }

  return(): IteratorReturnResult<undefined> {
    this.rowsLeft = 0;
    this.stored.return?.();
    return { done: true, value: undefined };
  }

  /** Returns `undefined` after the last row. */
  protected abstract nextRow(): Row | undefined;
}

/** Passes each stored value through a function. */
export class MappedScan extends DerivedScan {
  constructor(
    stored: Iterator<Row>,
    private readonly map: (key: Uint8Array, value: Uint8Array) => Uint8Array,
    private readonly onEnd?: () => void,
  ) {
    super(stored);
  }

  override return(): IteratorReturnResult<undefined> {
    this.onEnd?.();
    return super.return();
  }

  protected nextRow(): Row | undefined {
    const row = this.stored.next().value as Row | undefined;
    return row && [row[0], this.map(row[0], row[1])];
  }
}
