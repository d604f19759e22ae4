// A dictionary maps sorted keys to lists of numbers, the postings. Ids, labels, fields, words and terms each have one.
import { compareUtf8, decodeUtf8, encodeUtf8 } from '#codec';
import type { Columns, Segment } from './segment';

/** Estimated memory of a draft's posting, and of its key without the characters. */
const POSTING_BYTES = 10;
const KEY_BYTES = 200;
const SURROGATE = /[\ud800-\udfff]/;

export class DictionaryDraft {
  bytes = 0;
  private readonly lists = new Map<string, number[]>();

  /** Returns the postings of a key. Only {@link add} may extend them. */
  get(key: string): number[] | undefined {
    return this.lists.get(key);
  }

  add(key: string, posting: number, postings = this.lists.get(key)): number[] {
    this.bytes += POSTING_BYTES;
    if (postings !== undefined) {
      postings.push(posting);
      return postings;
    }
    const first = [posting];
    // A substring would keep its whole text in memory.
    this.lists.set(Buffer.from(key).toString(), first);
    this.bytes += KEY_BYTES + 2 * key.length;
    return first;
  }

  /** Adds the postings of the rows that have a new number in `rows`. A posting has `lowBits` below its row. */
  copy(source: Dictionary, rows: Int32Array, lowBits = 0): void {
    for (let at = 0; at < source.size; at++) {
      const key = source.keyAt(at);
      let postings = this.lists.get(key);
      for (const posting of source.postingsAt(at)) {
        const row = posting >> lowBits;
        if (rows[row]! >= 0) postings = this.add(key, posting + ((rows[row]! - row) << lowBits), postings);
      }
    }
  }

  /** Returns the keys in the order of their bytes, in which they are numbered. */
  finish(name: string, columns: Columns): readonly string[] {
    const keys = [...this.lists.keys()];
    const text = keys.sort(keys.some((key) => SURROGATE.test(key)) ? compareUtf8 : undefined).join('');
    const bytes = encodeUtf8(text);
    const [keyEnds, listEnds] = [new Uint32Array(keys.length + 1), new Uint32Array(keys.length + 1)];
    const lists = keys.map((key, at) => {
      const list = this.lists.get(key)!;
      keyEnds[at + 1] = keyEnds[at]! + (bytes.length === text.length ? key.length : Buffer.byteLength(key));
      listEnds[at + 1] = listEnds[at]! + list.length;
      return list;
    });
    const postings = new Uint32Array(listEnds[keys.length]!);
    lists.forEach((list, at) => postings.set(list, listEnds[at]));
    columns.set(`${name} keys`, bytes).set(`${name} key ends`, keyEnds);
    columns.set(`${name} postings`, postings).set(`${name} posting ends`, listEnds);
    return keys;
  }
}

export class Dictionary {
  readonly size: number;
  private readonly keys: Uint8Array;
  private readonly keyEnds: Uint32Array;
  private lists: readonly [postings: Uint32Array, ends: Uint32Array] | undefined;

  constructor(
    private readonly segment: Segment,
    private readonly name: string,
  ) {
    this.keys = segment.column(`${name} keys`, Uint8Array);
    this.keyEnds = segment.column(`${name} key ends`, Uint32Array);
    this.size = this.keyEnds.length - 1;
  }

  keyAt(at: number): string {
    return decodeUtf8(this.keys, this.keyEnds[at], this.keyEnds[at + 1]);
  }

  /** Returns the postings of the keys from `at` to `end`, exclusive. */
  postingsAt(at: number, end = at + 1): Uint32Array {
    const [postings, ends] = (this.lists ??= [
      this.segment.column(`${this.name} postings`, Uint32Array),
      this.segment.column(`${this.name} posting ends`, Uint32Array),
    ]);
    return postings.subarray(ends[at], ends[end]);
  }

  postingsOf(key: Uint8Array): Uint32Array {
    const at = this.firstFrom(key, false);
    return at < this.size && this.compare(at, key, 0, key.length) === 0 ? this.postingsAt(at) : NO_POSTINGS;
  }

  /** Returns the numbers of the keys that begin with a prefix. */
  range(prefix: Uint8Array): readonly [start: number, end: number] {
    return [this.firstFrom(prefix, false), this.firstFrom(prefix, true)];
  }

  compareKeys(at: number, other: Dictionary, otherAt: number): number {
    return this.compare(at, other.keys, other.keyEnds[otherAt]!, other.keyEnds[otherAt + 1]!);
  }

  /** Finds the first key that is not below `key`; with `isBehind`, the first one behind all that begin with it. */
  private firstFrom(key: Uint8Array, isBehind: boolean): number {
    let low = 0;
    for (let high = this.size; low < high;) {
      const middle = (low + high) >>> 1;
      const order = this.compare(middle, key, 0, key.length, key.length);
      if (order < 0 || (isBehind && order === 0)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private compare(at: number, other: Uint8Array, start: number, end: number, maxBytes = 1 << 30): number {
    const { keys, keyEnds } = this;
    const from = keyEnds[at]!;
    const length = Math.min(keyEnds[at + 1]! - from, maxBytes);
    for (let step = 0; step < length && start + step < end; step++) {
      const order = keys[from + step]! - other[start + step]!;
      if (order !== 0) return order;
    }
    return length - (end - start);
  }
}

const NO_POSTINGS = new Uint32Array(0);
