// Lets reads that continue from before a restore notice it. See FORMAT.md, "Restores".
import { ByteReader, ByteWriter } from '#codec';
import { Table } from '../store/format';
import { commitKey } from '../store/keys';
import { readNamespace } from './namespaces';
import type { RejectedRead } from './rejection';
import type { StateReader } from '../store/state-reader';

/** A restore has discarded the commit positions between these two, both exclusive. */
interface Restore {
  readonly restoredTo: number;
  readonly continuedAt: number;
}

const RESTORES_KEY = Uint8Array.of(Table.restores);

/** Returns the restores of a group, oldest first. */
function readRestores(reader: StateReader): readonly Restore[] {
  const row = reader.get(RESTORES_KEY);
  const restores: Restore[] = [];
  for (const bytes = row && new ByteReader(row); bytes && bytes.remaining > 0;)
    restores.push({ restoredTo: bytes.u64(), continuedAt: bytes.u64() });
  return restores;
}

/** The commit position at which the last restore continued; `undefined` if the group was never restored. */
export function lastRestore(reader: StateReader): number | undefined {
  return readRestores(reader).at(-1)?.continuedAt;
}

/** Returns the row of the restores with one more. */
export function restoresRow(
  reader: StateReader,
  added: Restore,
): readonly [key: Uint8Array, value: Uint8Array] {
  const restores = [...readRestores(reader), added];
  const writer = new ByteWriter(restores.length * 16);
  for (const { restoredTo, continuedAt } of restores) {
    writer.u64(restoredTo);
    writer.u64(continuedAt);
  }
  return [RESTORES_KEY, writer.finish()];
}

/** Rejects a `min_seq` whose write the state will never have, although it has passed that position. */
export function refuseDiscarded(reader: StateReader, ns: string, seq: number): RejectedRead | undefined {
  if (!readRestores(reader).some(({ restoredTo, continuedAt }) => restoredTo < seq && seq < continuedAt))
    return undefined;
  // A namespace that has moved in has the positions of another group.
  const namespace = readNamespace(reader, ns);
  if (namespace && (namespace.commitSeq === seq || reader.get(commitKey(seq, namespace.number))))
    return undefined;
  const detail = `a restore has discarded commit position ${seq}; read again without min_seq`;
  return { kind: 'rejected', code: 'compacted', detail };
}
