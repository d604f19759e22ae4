// The rows of FORMAT.md, "Rewinds". They refer to objects by positions in the history, so an erasure need not find them.
import { ByteReader, decodeUtf8, encodeUtf8 } from '#codec';
import type { IdempotencyKey, Provenance, RewindRefusal, RewindReport } from '#contracts';
import { Table } from '../store/format';
import { joinKey, namespaceNameKey, namespacePrefix, positionBytes, tableRange } from '../store/keys';
import type { StateReader } from '../store/state-reader';
import { readNamespace } from './namespaces';

export interface ChangePosition {
  readonly seq: number;
  readonly operation: number;
}

/** A rewind in progress. Nothing that clients see changes before `runs`. A refused plan is `discarding`. */
export interface Rewind {
  phase: 'threads' | 'planning' | 'planned' | 'runs' | 'objects' | 'discarding';
  /** The next change, version of a run, or row of the plan; absent at the start of a phase. */
  next?: ChangePosition | undefined;
  /** The change of the namespace's usage by the whole plan. */
  readonly growth: { objects: number; bytes: number };
  /** About the bytes of the versions that remain to be written. */
  unwrittenBytes: number;
  /** One change of each of the first threads that are not rewound. */
  readonly skipped: ChangePosition[];
  refusal?: RewindRefusal;
  readonly report: { -readonly [Field in keyof RewindReport]: RewindReport[Field] };
  /** Has the digest of the client's key. */
  readonly request: IdempotencyKey;
  readonly provenance?: Provenance | undefined;
}

export function rewindKey(ns: number): Uint8Array {
  return namespacePrefix(Table.rewinds, ns);
}

export function planKey(ns: number, { seq, operation }: ChangePosition): Uint8Array {
  return joinKey(namespacePrefix(Table.rewindPlans, ns), positionBytes(seq, operation));
}

/** Such a row has no value, and precedes the planned objects. */
export function skippedThreadKey(ns: number, digest: string): Uint8Array {
  return joinKey(planKey(ns, { seq: 0, operation: 0 }), encodeUtf8(digest));
}

export function encodeRewind(rewind: Rewind): Uint8Array {
  return encodeUtf8(JSON.stringify(rewind));
}

export function rewindOf(reader: StateReader, ns: number): Rewind | undefined {
  const row = reader.get(rewindKey(ns));
  return row && (JSON.parse(decodeUtf8(row)) as Rewind);
}

export function readRewind(reader: StateReader, ns: string): Rewind | undefined {
  const namespace = readNamespace(reader, ns);
  return namespace && rewindOf(reader, namespace.number);
}

/** Returns the names of the group's namespaces with a rewind in progress. */
export function rewindingNamespaces(reader: StateReader): readonly string[] {
  const numbers = Array.from(reader.scan(tableRange(Table.rewinds)), ([key]) => new ByteReader(key, 1).u32());
  // A removed namespace loses its name before its rows.
  const names = numbers.map((number) => reader.get(namespaceNameKey(number)));
  return names.flatMap((name) => (name ? decodeUtf8(name) : []));
}
