import { ByteReader } from '#codec';
import { Table } from '../store/format';
import { tableRange } from '../store/keys';
import { readNamespaceName } from '../rows/namespaces';
import type { StateReader } from '../store/state-reader';
import { decodeFieldIndexes, type FieldIndex } from '../rows/field-indexes';

/** Returns the field indexes of all namespaces in a group, including those that are being built or removed. */
export function allFieldIndexes(reader: StateReader): ReadonlyMap<string, readonly FieldIndex[]> {
  const found = new Map<string, readonly FieldIndex[]>();
  for (const [key, row] of reader.scan(tableRange(Table.fieldIndexes))) {
    found.set(readNamespaceName(reader, new ByteReader(key, 1).u32()), decodeFieldIndexes(row));
  }
  return found;
}
