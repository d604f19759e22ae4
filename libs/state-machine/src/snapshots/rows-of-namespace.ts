import { ByteReader, decodeUtf8 } from '#codec';
import { matchesName } from '#contracts';
import { NAMESPACE_TABLES, Table } from '../store/format';
import type { DraftRow } from '../rows/fork-rows';
import { namespaceOfIndexRow } from '../rows/run-index';
import { readCommitKey, readExpiryKey } from '../store/keys';

const NUMBERED: ReadonlySet<number | undefined> = new Set([
  ...NAMESPACE_TABLES,
  Table.namespaceNames,
  Table.drafts,
]);

/** Returns the namespace to which a row gives a number. Every namespace or draft with data has such a row. */
export function namespaceNamedBy(key: Uint8Array, value: Uint8Array): string | undefined {
  if (key[0] === Table.namespaceNames) return decodeUtf8(value);
  return key[0] === Table.drafts ? (JSON.parse(decodeUtf8(value)) as DraftRow).ns : undefined;
}

/**
 * Recognizes the rows of some namespaces in a group's state, including those of their drafts. Keys contain numbers instead
 * of the name, so pass all rows to {@link learn} first. A group never reuses a number.
 */
export class RowsOfNamespace {
  protected readonly names: ReadonlySet<string>;
  private readonly patterns: readonly string[];
  /** The names and patterns that have rows. */
  protected readonly found = new Set<string>();
  private readonly numbers = new Map<number, string>();

  /** A pattern among the names stands for all namespaces that match it. */
  constructor(names: string | readonly string[]) {
    this.names = new Set([names].flat());
    this.patterns = [...this.names].filter((name) => name.endsWith('*'));
  }

  /** Whether one of the rows so far belonged to one of the namespaces. */
  get isFound(): boolean {
    return this.numbers.size > 0;
  }

  learn(key: Uint8Array, value: Uint8Array): void {
    const ns = namespaceNamedBy(key, value);
    const name = ns === undefined ? undefined : this.nameFor(ns);
    if (name === undefined) return;
    this.numbers.set(new ByteReader(key, 1).u32(), name);
    this.found.add(name);
  }

  has(key: Uint8Array): boolean {
    return this.ownerOf(key) !== undefined;
  }

  /**
   * Returns the name or the pattern that a row belongs to. The ownership row doesn't count: it has no data, and decides
   * whether the group serves the name.
   */
  ownerOf(key: Uint8Array): string | undefined {
    if (key[0] === Table.namespaces) return this.nameFor(decodeUtf8(key, 1));
    if (key[0] === Table.commits) return this.numbers.get(readCommitKey(key).ns);
    if (key[0] === Table.expiryIndex) return this.numbers.get(readExpiryKey(key).ns);
    const number = NUMBERED.has(key[0]) ? new ByteReader(key, 1).u32() : namespaceOfIndexRow(key);
    return number === undefined ? undefined : this.numbers.get(number);
  }

  /** Patterns come first, because they lose all their rows, while a name may only lose some. */
  private nameFor(ns: string): string | undefined {
    return this.patterns.find((pattern) => matchesName(pattern, ns)) ?? (this.names.has(ns) ? ns : undefined);
  }
}
