import { decodeUtf8 } from '#codec';
import { Table } from '../store/format';
import type { WriteSet } from '../store/state-reader';

/** Returns the names whose data or ownership a write has changed. A batch writes the row of each namespace that it opens. */
export function writtenNames({ puts, deletes }: WriteSet): readonly string[] {
  const names: string[] = [];
  for (const [key] of puts) if (hasName(key)) names.push(decodeUtf8(key, 1));
  for (const key of deletes) if (hasName(key)) names.push(decodeUtf8(key, 1));
  return names;
}

function hasName(key: Uint8Array): boolean {
  return key[0] === Table.namespaces || key[0] === Table.ownerships;
}
