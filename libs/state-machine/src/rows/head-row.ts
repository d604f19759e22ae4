import { ByteReader, ByteWriter, NumberOutOfRange, readTags } from '#codec';
import type { CommitSeq, Tags } from '#contracts';

/** Length of the fixed part of a head row; see FORMAT.md, "Head rows". */
const FIXED_BYTES = 28;
/** The upper four bits of the field with the length of the JSON tell which optional fields follow it. */
const JSON_BYTES_MASK = 0x0fff_ffff;
const HAS_CREATED_MS = 0x8000_0000;
const HAS_NOT_BEFORE_MS = 0x4000_0000;
const HAS_ATTEMPTS = 0x2000_0000;
const HAS_CHANGED_MS = 0x1000_0000;
const TIME_BYTES = 6;
const ATTEMPTS_BYTES = 4;

/**
 * The row of a live object: the location of its newest version, and the fields that writes and filters need. It is
 * small, so that the heads of many objects fit into memory.
 */
export class HeadRow {
  /** Commit position and operation of the newest version, which locate its row. */
  readonly commitSeq: CommitSeq;
  readonly operation: number;
  /** The commit position at which the object was created. Replacing the object doesn't change it. */
  readonly createdSeq: CommitSeq;
  /** The time of that commit; 0 if it is not stored, as in heads of earlier releases. */
  readonly createdMs: number;
  /** The time before which no client can claim the object; 0 if there is none. */
  readonly notBeforeMs: number;
  /** The number of times that clients have claimed the object. */
  readonly attempts: number;
  /** The `ts` of a run, by which the index of runs orders it; 0 for other objects, and in heads of earlier releases. */
  readonly changedMs: number;
  /** 0 if the object never expires. */
  readonly expiresAtMs: number;
  /** Length of the object's JSON. */
  readonly jsonBytes: number;
  private readonly labelStart: number;

  /** Keeps a reference to `row`. */
  constructor(readonly row: Uint8Array) {
    const reader = new ByteReader(row);
    this.commitSeq = reader.u64() as CommitSeq;
    this.operation = reader.u16();
    this.createdSeq = reader.u64() as CommitSeq;
    this.expiresAtMs = reader.u48();
    const jsonBytes = reader.u32();
    this.jsonBytes = jsonBytes & JSON_BYTES_MASK;
    this.createdMs = jsonBytes & HAS_CREATED_MS ? reader.u48() : 0;
    this.notBeforeMs = jsonBytes & HAS_NOT_BEFORE_MS ? reader.u48() : 0;
    this.attempts = jsonBytes & HAS_ATTEMPTS ? reader.u32() : 0;
    this.changedMs = jsonBytes & HAS_CHANGED_MS ? reader.u48() : 0;
    this.labelStart = reader.position;
  }

  /** Type and tags as stored, for comparisons and index rows. */
  get labels(): Uint8Array {
    return this.row.subarray(this.labelStart);
  }

  isLive(nowMs: number): boolean {
    return this.expiresAtMs === 0 || this.expiresAtMs > nowMs;
  }
}

/** The fields of a head row except its labels. */
export type HeadFields = Pick<
  HeadRow,
  | 'commitSeq'
  | 'operation'
  | 'createdSeq'
  | 'createdMs'
  | 'notBeforeMs'
  | 'attempts'
  | 'expiresAtMs'
  | 'jsonBytes'
> &
  Partial<Pick<HeadRow, 'changedMs'>>;

export function encodeHead(fields: HeadFields, labels: Uint8Array): Uint8Array {
  const { createdMs, notBeforeMs, attempts, changedMs = 0, jsonBytes } = fields;
  if (jsonBytes > JSON_BYTES_MASK) throw new NumberOutOfRange(jsonBytes);
  const optionalBytes =
    (createdMs === 0 ? 0 : TIME_BYTES) +
    (notBeforeMs === 0 ? 0 : TIME_BYTES) +
    (attempts === 0 ? 0 : ATTEMPTS_BYTES) +
    (changedMs === 0 ? 0 : TIME_BYTES);
  // With the exact length, the writer doesn't copy the row.
  const writer = new ByteWriter(FIXED_BYTES + optionalBytes + labels.length);
  writer.u64(fields.commitSeq);
  writer.u16(fields.operation);
  writer.u64(fields.createdSeq);
  writer.u48(fields.expiresAtMs);
  writer.u32(
    jsonBytes +
      (createdMs === 0 ? 0 : HAS_CREATED_MS) +
      (notBeforeMs === 0 ? 0 : HAS_NOT_BEFORE_MS) +
      (attempts === 0 ? 0 : HAS_ATTEMPTS) +
      (changedMs === 0 ? 0 : HAS_CHANGED_MS),
  );
  if (createdMs !== 0) writer.u48(createdMs);
  if (notBeforeMs !== 0) writer.u48(notBeforeMs);
  if (attempts !== 0) writer.u32(attempts);
  if (changedMs !== 0) writer.u48(changedMs);
  writer.raw(labels);
  return writer.finish();
}

/** Decodes the type and tags of an object. */
export function readLabels(labels: Uint8Array): { readonly type: string; readonly tags: Tags } {
  const reader = new ByteReader(labels);
  return { type: reader.string(), tags: readTags(reader) };
}

/** Type and tags of an object in UTF-8, for index keys. */
export interface LabelBytes {
  readonly type: Uint8Array;
  readonly tags: readonly (readonly [key: Uint8Array, value: Uint8Array])[];
}

export function readLabelBytes(labels: Uint8Array): LabelBytes {
  const reader = new ByteReader(labels);
  const type = reader.sized();
  const tags: (readonly [Uint8Array, Uint8Array])[] = [];
  for (let count = reader.varint(); count > 0; count--) tags.push([reader.sized(), reader.sized()]);
  return { type, tags };
}
