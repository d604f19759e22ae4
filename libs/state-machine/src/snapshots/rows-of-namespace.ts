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
 * Recognizes the rows of one namespace in a group's state, including those of its drafts. Keys contain numbers instead
 * of the name, so pass all rows to {@link learn} first. A group never reuses a number.
 */
export class RowsOfNamespace {
  private readonly numbers = new Set<number>();

  constructor(private readonly ns: string) {}

  /** Whether one of the rows so far belonged to the namespace. */
  get isFound(): boolean {
    return this.numbers.size > 0;
  }

  learn(key: Uint8Array, value: Uint8Array): void {
    if (key[0] !== Table.namespaceNames && key[0] !== Table.drafts) return;
    const text = decodeUtf8(value);
    const ns = key[0] === Table.drafts ? (JSON.parse(text) as DraftRow).ns : text;
    if (ns === this.ns) this.numbers.add(new ByteReader(key, 1).u32());
  }

  /** The ownership row doesn't count: it has no data, and decides whether the group serves the name. */
  has(key: Uint8Array): boolean {
    if (key[0] === Table.namespaces) return decodeUtf8(key, 1) === this.ns;
    if (key[0] === Table.commits) return this.numbers.has(readCommitKey(key).ns);
    if (key[0] === Table.expiryIndex) return this.numbers.has(readExpiryKey(key).ns);
    return NUMBERED.has(key[0]) && this.numbers.has(new ByteReader(key, 1).u32());
  }
}
