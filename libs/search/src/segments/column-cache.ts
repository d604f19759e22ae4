/** The most recently used columns of all segment files of a node. */
export class ColumnCache {
  bytes = 0;
  /** Ordered by the last use. */
  private readonly columns = new Map<string, Uint8Array>();

  constructor(private limitBytes: number) {}

  get(key: string): Uint8Array | undefined {
    const column = this.columns.get(key);
    if (column !== undefined && this.columns.delete(key)) this.columns.set(key, column);
    return column;
  }

  add(key: string, column: Uint8Array): void {
    this.columns.set(key, column);
    this.bytes += column.length;
    this.resize(this.limitBytes);
  }

  delete(key: string): void {
    this.bytes -= this.columns.get(key)?.length ?? 0;
    this.columns.delete(key);
  }

  resize(limitBytes: number): void {
    this.limitBytes = limitBytes;
    for (const key of this.columns.keys()) {
      if (this.bytes <= limitBytes) return;
      this.delete(key);
    }
  }
}
