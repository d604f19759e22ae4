import { ByteReader, ByteWriter, decodeUtf8 } from '#codec';
import { OWNERSHIP_STATES, type CommitSeq, type OwnershipState } from '#contracts';
import { Table } from '../store/format';
import { prefixRange } from '../store/keys';
import type { StateReader, WriteSet } from '../store/state-reader';

/** The state of a placed namespace in a group. Other namespaces have no such row. */
export interface Ownership {
  readonly generation: number;
  readonly state: OwnershipState;
  /**
   * The oldest rows that expiry and compaction have skipped. They continue there when the group serves the namespace
   * again.
   */
  readonly skipped?: SkippedRows | undefined;
  /** Set while a loading namespace has all its rows, so that a new leader doesn't copy them again. */
  readonly isLoaded?: true | undefined;
}

/** Added to the byte of the state. */
const LOADED = 0x80;

export interface SkippedRows {
  readonly commitSeq: CommitSeq;
  readonly expiresAtMs: number;
}

export const NOTHING_SKIPPED: SkippedRows = {
  commitSeq: Number.MAX_SAFE_INTEGER as CommitSeq,
  expiresAtMs: 2 ** 48 - 1,
};

export function ownershipKey(ns: string): Uint8Array {
  const writer = new ByteWriter(1 + ns.length);
  writer.u8(Table.ownerships);
  writer.text(ns);
  return writer.finish();
}

export function encodeOwnership({ generation, state, skipped, isLoaded }: Ownership): Uint8Array {
  const writer = new ByteWriter(23);
  writer.u64(generation);
  writer.u8(OWNERSHIP_STATES.indexOf(state) | (isLoaded ? LOADED : 0));
  if (skipped !== undefined) {
    writer.u64(skipped.commitSeq);
    writer.u48(skipped.expiresAtMs);
  }
  return writer.finish();
}

export function readOwnership(reader: StateReader, ns: string): Ownership | undefined {
  const row = reader.get(ownershipKey(ns));
  return row && decodeOwnership(row);
}

/** Reads all ownerships: one for each namespace that was ever placed in this group or moved away from it. */
export function readOwnerships(reader: StateReader): ReadonlyMap<string, Ownership> {
  return new Map(scanOwnerships(reader));
}

export function* scanOwnerships(
  reader: StateReader,
  prefix = '',
): Generator<[ns: string, ownership: Ownership]> {
  for (const [key, value] of reader.scan(prefixRange(ownershipKey(prefix))))
    yield [decodeUtf8(key, 1), decodeOwnership(value)];
}

/** Changed rows by name; `undefined` stands for a deletion. */
export type OwnershipChanges = ReadonlyMap<string, Ownership | undefined>;

export function writtenOwnerships({ puts, deletes }: WriteSet): OwnershipChanges {
  const changes = new Map<string, Ownership | undefined>();
  for (const key of deletes) if (key[0] === Table.ownerships) changes.set(decodeUtf8(key, 1), undefined);
  for (const [key, value] of puts)
    if (key[0] === Table.ownerships) changes.set(decodeUtf8(key, 1), decodeOwnership(value));
  return changes;
}

/** For a restore, which changes a state without a log. */
export function ownershipWrites(changes: OwnershipChanges): WriteSet {
  const rows = [...changes];
  return {
    puts: rows.flatMap(([ns, row]) => (row ? [[ownershipKey(ns), encodeOwnership(row)] as const] : [])),
    deletes: rows.flatMap(([ns, row]) => (row ? [] : [ownershipKey(ns)])),
  };
}

export function decodeOwnership(row: Uint8Array): Ownership {
  const reader = new ByteReader(row);
  const generation = reader.u64();
  const byte = reader.u8();
  const state = OWNERSHIP_STATES[byte & ~LOADED];
  const skipped =
    reader.remaining === 0 ? undefined : { commitSeq: reader.u64() as CommitSeq, expiresAtMs: reader.u48() };
  reader.expectEnd('an ownership row');
  if (state === undefined) throw new Error('unknown state in an ownership row');
  return { generation, state, skipped, isLoaded: byte >= LOADED || undefined };
}
