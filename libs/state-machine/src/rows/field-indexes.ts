import { ByteReader, ByteWriter } from '#codec';
import { fieldIndexesKey } from '../store/keys';
import { type SingularPath, parseSingularPath } from '../json/singular-path';
import type { StateReader } from '../store/state-reader';

/** The state of an index: being built, used by queries, or being removed. */
export type FieldIndexState = 'building' | 'ready' | 'dropping';

/** An index on one JSON path in the bodies of a namespace's objects. */
export interface FieldIndex {
  /** Represents the path in keys within the namespace. Reused once the last row is removed. */
  readonly number: number;
  readonly state: FieldIndexState;
  /** The path as it was configured, and its parsed steps. */
  readonly text: string;
  readonly path: SingularPath;
  /** While the index is being built: the last indexed id; empty before the first object. */
  readonly through: Uint8Array;
}

const STATES: readonly FieldIndexState[] = ['building', 'ready', 'dropping'];
const NO_ID = new Uint8Array(0);
export const NO_FIELD_INDEXES: readonly FieldIndex[] = [];

export function readFieldIndexes(reader: Pick<StateReader, 'get'>, ns: number): readonly FieldIndex[] {
  const row = reader.get(fieldIndexesKey(ns));
  return row === undefined ? NO_FIELD_INDEXES : decodeFieldIndexes(row);
}

export function decodeFieldIndexes(row: Uint8Array): readonly FieldIndex[] {
  const reader = new ByteReader(row);
  const indexes: FieldIndex[] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const number = reader.u16();
    const state = STATES[reader.u8()];
    const text = reader.string();
    const parsed = parseSingularPath(text);
    if (state === undefined || parsed.kind === 'malformed')
      throw new Error(`corrupt field index on ${JSON.stringify(text)}`);
    indexes.push({ number, state, text, path: parsed.path, through: reader.sized() });
  }
  reader.expectEnd('a row of field indexes');
  return indexes;
}

export function encodeFieldIndexes(indexes: readonly FieldIndex[]): Uint8Array {
  const writer = new ByteWriter(64);
  writer.varint(indexes.length);
  for (const { number, state, text, through } of indexes) {
    writer.u16(number);
    writer.u8(STATES.indexOf(state));
    writer.string(text);
    writer.sized(through);
  }
  return writer.finish();
}

/** Creates an index. It is ready immediately if the namespace has no objects. */
export function newFieldIndex(
  known: readonly FieldIndex[],
  { text, path }: Pick<FieldIndex, 'text' | 'path'>,
  isEmpty: boolean,
): FieldIndex {
  const taken = new Set(known.map(({ number }) => number));
  let number = 1;
  while (taken.has(number)) number++;
  return { number, state: isEmpty ? 'ready' : 'building', text, path, through: NO_ID };
}

/** Whether two paths address the same field, regardless of their notation. */
export function isSamePath(left: SingularPath, right: SingularPath): boolean {
  return left.length === right.length && left.every((step, at) => step === right[at]);
}
