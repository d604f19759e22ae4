import { decodeUtf8, encodeUtf8 } from '#codec';
import type { BatchState } from './batch-state';
import { Table } from '../store/format';
import { joinKey, namespacePrefix, prefixRange } from '../store/keys';

/** The notes of a namespace's erasures between their steps. Only the digest of a name is stored. */
export class Marks {
  constructor(
    private readonly state: BatchState,
    private readonly ns: number,
  ) {}

  /** Returns 0 if there is no such mark. */
  get(name: string): number {
    const row = this.state.rows.get(this.keyOf(name));
    return row ? Number(decodeUtf8(row)) : 0;
  }

  raise(name: string, through: number): void {
    this.state.rows.put(this.keyOf(name), encodeUtf8(`${Math.max(through, this.get(name))}`));
  }

  delete(name: string): void {
    this.state.rows.delete(this.keyOf(name));
  }

  /** Adds a member to the set with this name, and returns whether it is new. It is stored as plain text. */
  add(name: string, member: string): boolean {
    const key = joinKey(this.keyOf(name), encodeUtf8(member));
    if (this.state.rows.get(key)) return false;
    this.state.rows.put(key, encodeUtf8('1'));
    return true;
  }

  members(name: string, limit: number): readonly string[] {
    const prefix = this.keyOf(name);
    const rows = this.state.rows.scan({ ...prefixRange(prefix), limit });
    return Array.from(rows, ([key]) => decodeUtf8(key, prefix.length));
  }

  private keyOf(name: string): Uint8Array {
    const digest = this.state.digest(encodeUtf8(name));
    return joinKey(namespacePrefix(Table.erasureMarks, this.ns), encodeUtf8(digest));
  }
}
