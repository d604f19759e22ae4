import { ByteReader, ByteWriter } from '#codec';
import { ExpiryKind, NO_VALUE, Table } from '../store/format';
import { expiryKey, joinKey, namespacePrefix, prefixRange } from '../store/keys';
import type { Overlay } from '../store/overlay';
import type { StateReader } from '../store/state-reader';

/**
 * The changes of one commit whose runs still need their repair. It names positions in the history, so its size is fixed
 * and it contains nothing that an erasure would have to find.
 */
export interface OwedRepair {
  readonly seq: number;
  /** The first and the last of these changes. */
  readonly operation: number;
  readonly lastOperation: number;
  /** The number of children or queued runs of the first change that are done. */
  readonly item: number;
  readonly isMerge: boolean;
  /** Set if an earlier entry has left it. */
  readonly isStored?: true;
}

const SEQUENCE_BYTES = 8;

/** Stores a repair, and the expiry row by which an expire command continues it. */
export function storeOwedRepair(rows: Overlay, ns: number, owed: OwedRepair, dueMs: number): void {
  const writer = new ByteWriter(16);
  writer.u48(dueMs);
  writer.u16(owed.operation);
  writer.u16(owed.lastOperation);
  writer.varint(owed.item);
  writer.u8(Number(owed.isMerge));
  const name = nameOf(owed.seq);
  rows.put(repairKey(ns, name), writer.finish());
  rows.put(expiryKey(dueMs, ExpiryKind.repair, ns, name), NO_VALUE);
}

/** Removes the repair that an expiry row names, and returns it. */
export function takeOwedRepair(rows: Overlay, ns: number, name: Uint8Array): OwedRepair {
  const row = rows.get(repairKey(ns, name));
  if (!row) throw new Error('expiry row without its repair');
  const reader = new ByteReader(row);
  rows.delete(repairKey(ns, name));
  rows.delete(expiryKey(reader.u48(), ExpiryKind.repair, ns, name));
  return {
    seq: new ByteReader(name).u64(),
    operation: reader.u16(),
    lastOperation: reader.u16(),
    item: reader.varint(),
    isMerge: reader.u8() === 1,
    isStored: true,
  };
}

export function timeOfRepair(row: Uint8Array): number {
  return new ByteReader(row).u48();
}

/** Whether a repair still needs the changes of this commit, and the versions that they have ended. */
export function owesRepair(reader: StateReader, ns: number, seq: number): boolean {
  return reader.get(repairKey(ns, nameOf(seq))) !== undefined;
}

export function owesAnyRepair(reader: StateReader, ns: number): boolean {
  const [first] = reader.scan({ ...prefixRange(namespacePrefix(Table.repairs, ns)), limit: 1 });
  return first !== undefined;
}

function nameOf(seq: number): Uint8Array {
  const writer = new ByteWriter(SEQUENCE_BYTES);
  writer.u64(seq);
  return writer.finish();
}

function repairKey(ns: number, name: Uint8Array): Uint8Array {
  return joinKey(namespacePrefix(Table.repairs, ns), name);
}
