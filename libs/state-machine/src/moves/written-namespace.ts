import { tablesFrom } from './apply-drop-namespace';
import { Table } from '../store/format';
import { readNamespace } from '../rows/namespaces';
import type { StateReader } from '../store/state-reader';

/** Whether a client has ever stored something in a namespace. An operator's indexes alone also give it a row. */
export function wasWritten(reader: StateReader, ns: string): boolean {
  const row = readNamespace(reader, ns);
  if (row === undefined) return false;
  const used = [...tablesFrom(row.number, undefined)].filter(
    ({ range }) => [...reader.scan({ ...range, limit: 1 })].length > 0,
  );
  return row.commitSeq > 0 || used.length !== 1 || used[0]?.table !== Table.fieldIndexes;
}
