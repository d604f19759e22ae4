import type { KeyRange, WriteSet } from '#state-machine';

type Row = readonly [key: Uint8Array, value: Uint8Array];

/** A write with more rows is merged in one pass, because each insertion moves all later rows. */
const INSERTED_ROWS = 64;

export const sizeOf = ([key, value]: Row): number => key.length + value.length;

/** Rows in bytewise order of their keys. Strings with one character per byte sort in the same order. */
export class SortedRows {
  bytes = 0;
  private keys: string[] = [];
  private rows: Row[] = [];

  get(key: Uint8Array): Uint8Array | undefined {
    const text = keyText(key);
    const at = this.lowerBound(text);
    return this.keys[at] === text ? this.rows[at]?.[1] : undefined;
  }

  apply({ puts, deletes }: WriteSet): void {
    if (puts.length + deletes.length > INSERTED_ROWS) return this.merge({ puts, deletes });
    for (const [key, value] of puts) {
      const text = keyText(key);
      const at = this.lowerBound(text);
      // A view would keep its whole buffer in memory.
      const row = [key.slice(), value.slice()] as const;
      this.bytes += sizeOf(row);
      if (this.keys[at] === text) {
        this.bytes -= sizeOf(this.rows[at] as Row);
        this.rows[at] = row;
        continue;
      }
      this.keys.splice(at, 0, text);
      this.rows.splice(at, 0, row);
    }
    for (const key of deletes) {
      const text = keyText(key);
      const at = this.lowerBound(text);
      if (this.keys[at] !== text) continue;
      this.bytes -= sizeOf(this.rows[at] as Row);
      this.keys.splice(at, 1);
      this.rows.splice(at, 1);
    }
  }

  /** Returns a copy: later writes don't change it. */
  range({ gte, lt, reverse, limit }: KeyRange): Row[] {
    let from = this.lowerBound(keyText(gte));
    let to = this.lowerBound(keyText(lt));
    if (limit !== undefined && reverse) from = Math.max(from, to - limit);
    else if (limit !== undefined) to = Math.min(to, from + limit);
    const rows = this.rows.slice(from, Math.max(from, to));
    return reverse ? rows.reverse() : rows;
  }

  /** Appends rows whose keys follow all existing keys. */
  append(rows: readonly Row[]): void {
    for (const row of rows) {
      this.keys.push(keyText(row[0]));
      this.rows.push(row);
      this.bytes += sizeOf(row);
    }
  }

  copy(): SortedRows {
    const copy = new SortedRows();
    copy.keys = [...this.keys];
    copy.rows = [...this.rows];
    copy.bytes = this.bytes;
    return copy;
  }

  all(): readonly Row[] {
    return this.rows;
  }

  private merge({ puts, deletes }: WriteSet): void {
    const changes = new Map<string, Row | undefined>();
    for (const [key, value] of puts) changes.set(keyText(key), [key.slice(), value.slice()]);
    for (const key of deletes) changes.set(keyText(key), undefined);
    const keys: string[] = [];
    const rows: Row[] = [];
    let next = 0;
    const keepUntil = (end: number): void => {
      for (; next < end; next++) {
        keys.push(this.keys[next] as string);
        rows.push(this.rows[next] as Row);
      }
    };
    for (const text of [...changes.keys()].sort()) {
      keepUntil(this.lowerBound(text));
      if (this.keys[next] === text) this.bytes -= sizeOf(this.rows[next++] as Row);
      const row = changes.get(text);
      if (!row) continue;
      keys.push(text);
      rows.push(row);
      this.bytes += sizeOf(row);
    }
    keepUntil(this.keys.length);
    this.keys = keys;
    this.rows = rows;
  }

  private lowerBound(text: string): number {
    let low = 0;
    let high = this.keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.keys[middle] as string) < text) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function keyText(key: Uint8Array): string {
  // A spread would iterate over the bytes, which takes several times as long.
  return Reflect.apply(String.fromCharCode, undefined, key) as string;
}
