import { ByteReader, ByteWriter, decodeUtf8 } from '#codec';
import type { CommitSeq } from '#contracts';
import { keyAfter, namespaceKey, namespaceNameKey, tableRange } from '../store/keys';
import type { StateReader } from '../store/state-reader';
import { NO_VALUE, Table } from '../store/format';

export interface NamespaceRow {
  /** Represents the name in keys. Never reused. */
  readonly number: number;
  /** The commit position of the namespace's last change, or 0. */
  readonly commitSeq: CommitSeq;
  /** The commit position of the last change that compaction removed, or 0. */
  readonly compactedThrough: CommitSeq;
  /** The number of live objects, and the bytes of their JSON. */
  readonly objects: number;
  readonly bytes: number;
  /** The number of change rows: those of live objects and of the retained history. */
  readonly changes: number;
  /** The sum of the bytes in its commit rows. Absent until every node supports counting them. */
  readonly historyBytes?: number | undefined;
  /** Where trimming continues. A restore and a move can raise `compactedThrough` above commits that still exist. */
  readonly trimmedThrough?: CommitSeq | undefined;
  /** The commit position of the newest change that an erasure has removed or altered. */
  readonly erasedThrough?: CommitSeq | undefined;
  /** Set while the namespace is being removed: the id of that erasure. */
  readonly removalId?: number | undefined;
}

export function readNamespace(reader: StateReader, name: string): NamespaceRow | undefined {
  const row = reader.get(namespaceKey(name));
  return row && decodeNamespace(row);
}

/** Returns the next namespaces of the group, ordered by name. */
export function namespacesAfter(
  reader: StateReader,
  after: string,
  limit: number,
): readonly (readonly [name: string, row: NamespaceRow])[] {
  const range = { ...tableRange(Table.namespaces), gte: keyAfter(namespaceKey(after), NO_VALUE), limit };
  return Array.from(reader.scan(range), ([key, row]) => [decodeUtf8(key, 1), decodeNamespace(row)]);
}

export function decodeNamespace(row: Uint8Array): NamespaceRow {
  const bytes = new ByteReader(row);
  const namespace: NamespaceRow = {
    number: bytes.u32(),
    commitSeq: bytes.u64() as CommitSeq,
    compactedThrough: bytes.u64() as CommitSeq,
    objects: bytes.u64(),
    bytes: bytes.u64(),
    changes: bytes.u64(),
    historyBytes: bytes.remaining > 0 ? bytes.u64() : undefined,
    trimmedThrough: bytes.remaining > 0 ? (bytes.u64() as CommitSeq) : undefined,
    erasedThrough: bytes.remaining > 0 ? (bytes.u64() as CommitSeq) : undefined,
    removalId: bytes.remaining >= 8 ? bytes.u64() : undefined,
  };
  bytes.expectEnd('a namespace row');
  return namespace;
}

/** Returns `undefined` for the draft of a fork, and for the rows that a removal has discarded. */
export function nameOfNumber(reader: StateReader, number: number): string | undefined {
  const row = reader.get(namespaceNameKey(number));
  return row && decodeUtf8(row);
}

export function readNamespaceName(reader: StateReader, number: number): string {
  const name = nameOfNumber(reader, number);
  if (name === undefined) throw new Error(`namespace ${number} has no name`);
  return name;
}

export function encodeNamespace(row: NamespaceRow): Uint8Array {
  const { historyBytes, erasedThrough } = row;
  const optional = erasedThrough !== undefined ? 3 : historyBytes !== undefined ? 2 : 0;
  const writer = new ByteWriter(4 + (5 + optional) * 8);
  writer.u32(row.number);
  writer.u64(row.commitSeq);
  writer.u64(row.compactedThrough);
  writer.u64(row.objects);
  writer.u64(row.bytes);
  writer.u64(row.changes);
  if (optional > 0) {
    writer.u64(historyBytes ?? 0);
    writer.u64(row.trimmedThrough ?? 0);
  }
  if (erasedThrough !== undefined) writer.u64(erasedThrough);
  // A removal sets all earlier fields.
  if (row.removalId !== undefined) writer.u64(row.removalId);
  return writer.finish();
}
