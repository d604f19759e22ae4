import { ByteReader, decodeUtf8 } from '#codec';
import { NAMESPACE_TABLES, Table } from '../store/format';
import type { DraftRow } from '../rows/fork-rows';
import { readCommitKey, readExpiryKey } from '../store/keys';

const NUMBERED: ReadonlySet<number | undefined> = new Set([
  ...NAMESPACE_TABLES,
  Table.namespaceNames,
  Table.drafts,
]);

/**
 * Recognizes the rows of some namespaces in a group's state, including those of their drafts. Keys contain numbers instead
 * of the name, so pass all rows to {@link learn} first. A group never reuses a number.
 */
export class RowsOfNamespace {
  protected readonly names: ReadonlySet<string>;
  protected readonly found = new Set<string>();
  private readonly numbers = new Map<number, string>();

  constructor(names: string | readonly string[]) {
    this.names = new Set([names].flat());
  }

  /** Whether one of the rows so far belonged to one of the namespaces. */
  get isFound(): boolean {
    return this.numbers.size > 0;
  }

  learn(key: Uint8Array, value: Uint8Array): void {
    if (key[0] !== Table.namespaceNames && key[0] !== Table.drafts) return;
    const text = decodeUtf8(value);
    const ns = key[0] === Table.drafts ? (JSON.parse(text) as DraftRow).ns : text;
    if (!this.names.has(ns)) return;
    this.numbers.set(new ByteReader(key, 1).u32(), ns);
    this.found.add(ns);
  }

  has(key: Uint8Array): boolean {
    return this.ownerOf(key) !== undefined;
  }

  /** The ownership row doesn't count: it has no data, and decides whether the group serves the name. */
  ownerOf(key: Uint8Array): string | undefined {
    if (key[0] === Table.namespaces) {
      const ns = decodeUtf8(key, 1);
      return this.names.has(ns) ? ns : undefined;
    }
    if (key[0] === Table.commits) return this.numbers.get(readCommitKey(key).ns);
    if (key[0] === Table.expiryIndex) return this.numbers.get(readExpiryKey(key).ns);
    return NUMBERED.has(key[0]) ? this.numbers.get(new ByteReader(key, 1).u32()) : undefined;
  }
}
