import { ByteReader, ByteWriter, decodeUtf8, utf8Length, varintLength } from '#codec';
import type { ChangeEvent, CommitSeq, Provenance, ReplacedVersion, Tags } from '#contracts';
import { ChangeKind } from '../store/format';
import { equalBytes } from '../store/key-map';
import { readLabels } from './head-row';

/** Lengths of the fixed part of every change row, and of a put's; see FORMAT.md, "Change rows". */
const FIXED_BYTES = 31;
const PUT_FIXED_BYTES = 53;
/** The fields that refer to the ended version. */
const ENDED = { start: 15, end: 25 } as const;
/** The JSON of an object ends with its `ts`, a quote and a brace. */
const TIME_FROM_END = { start: '1970-01-01T00:00:00.000Z"}'.length, end: '"}'.length } as const;

/**
 * One change of one object. Fields are decoded on access. The row of a put contains the version that it created, and
 * is kept as long as that version is live or part of the history.
 */
export class ChangeRow {
  readonly kind: (typeof ChangeKind)[keyof typeof ChangeKind];
  readonly tsMs: number;
  /** The commit position of the namespace's previous change, or 0. */
  readonly prevCommitSeq: CommitSeq;
  /** Commit position and operation of the object's version that this change replaced or deleted, or 0. */
  readonly endedSeq: CommitSeq;
  readonly endedOperation: number;
  private readonly idStart: number;
  private readonly labelStart: number;
  private readonly jsonStart: number;

  /** Keeps a reference to `row`. */
  constructor(readonly row: Uint8Array) {
    const reader = new ByteReader(row);
    this.kind = reader.u8() as ChangeRow['kind'];
    this.tsMs = reader.u48();
    this.prevCommitSeq = reader.u64() as CommitSeq;
    this.endedSeq = reader.u64() as CommitSeq;
    this.endedOperation = reader.u16();
    const idBytes = reader.u16();
    const labelBytes = reader.u32();
    this.idStart = changeIdStart(row);
    this.labelStart = this.idStart + idBytes;
    this.jsonStart = this.labelStart + labelBytes;
  }

  get isPut(): boolean {
    return this.kind === ChangeKind.put;
  }

  /** The time that clients see. A version that an import or a merge has copied keeps an earlier one than its change. */
  get shownMs(): number {
    const { row, tsMs } = this;
    if (!this.isPut) return tsMs;
    return (
      Date.parse(decodeUtf8(row, row.length - TIME_FROM_END.start, row.length - TIME_FROM_END.end)) || tsMs
    );
  }

  /** The object id, in UTF-8. */
  get id(): Uint8Array {
    return this.row.subarray(this.idStart, this.labelStart);
  }

  /** Type and tags of the version that the change created or, for a deletion, ended; see {@link changedStreams}. */
  get labels(): Uint8Array {
    return this.row.subarray(this.labelStart, this.jsonStart);
  }

  /**
   * A view of the row: the object, as returned by a GET, or the provenance of a deletion. All properties below exist only
   * for puts.
   */
  get json(): Uint8Array {
    return this.row.subarray(this.jsonStart);
  }

  get jsonBytes(): number {
    return this.row.length - this.jsonStart;
  }

  get createdSeq(): CommitSeq {
    return new ByteReader(this.row, FIXED_BYTES).u64() as CommitSeq;
  }

  /** 0 if the object never expires. */
  get expiresAtMs(): number {
    return new ByteReader(this.row, FIXED_BYTES + 8).u48();
  }

  /** The span of the body's JSON text in {@link json}. */
  get body(): { readonly start: number; readonly end: number } {
    const reader = new ByteReader(this.row, FIXED_BYTES + 14);
    const start = reader.u32();
    return { start, end: start + reader.u32() };
  }
}

/** Returns the length of a row's fixed fields, which its id follows. */
export function changeIdStart(row: Uint8Array): number {
  return row[0] === ChangeKind.put ? PUT_FIXED_BYTES : FIXED_BYTES;
}

/** Returns a copy of a row that no longer refers to the version that it ended. */
export function withoutEnded({ row }: ChangeRow): Uint8Array {
  return new Uint8Array(row).fill(0, ENDED.start, ENDED.end);
}

export interface ChangeFields {
  readonly kind: ChangeRow['kind'];
  readonly tsMs: number;
  readonly prevCommitSeq: number;
  readonly endedSeq: number;
  readonly endedOperation: number;
  readonly idBytes: number;
  readonly labelBytes: number;
}

export interface PutFields extends Omit<ChangeFields, 'kind'> {
  readonly createdSeq: number;
  readonly expiresAtMs: number;
  readonly bodyBytes: number;
}

/** Offset of the field with the body's offset. That offset is only known once the JSON before the body is written. */
export const BODY_OFFSET_AT = FIXED_BYTES + 14;

/**
 * Writes the fixed part of a put; id, labels and JSON follow. The body's offset stays 0, see {@link BODY_OFFSET_AT}.
 */
export function writePutFields(writer: ByteWriter, fields: PutFields): void {
  writeFields(writer, ChangeKind.put, fields);
  writer.u64(fields.createdSeq);
  writer.u48(fields.expiresAtMs);
  writer.u32(0);
  writer.u32(fields.bodyBytes);
}

export function encodeDeletion(
  fields: ChangeFields,
  id: Uint8Array,
  labels: Uint8Array,
  provenance?: Provenance,
): Uint8Array {
  const json = provenance ? JSON.stringify({ by: provenance.by, trace: provenance.trace }) : '';
  const writer = new ByteWriter(FIXED_BYTES + id.length + labels.length + utf8Length(json));
  writeFields(writer, fields.kind, fields);
  writer.raw(id);
  writer.raw(labels);
  writer.text(json);
  return writer.finish();
}

/**
 * Encodes the change of a command on streams. The ids of the changed streams take the place of the labels. A
 * merge records the name of its fork as the author.
 */
export function encodeStreamsChange(
  { tsMs, prevCommitSeq }: Pick<ChangeFields, 'tsMs' | 'prevCommitSeq'>,
  streams: readonly string[],
  fork?: string,
): Uint8Array {
  const ids = new ByteWriter(streams.length * 32);
  for (const id of streams) ids.string(id);
  const labels = ids.view();
  const fields = {
    tsMs,
    prevCommitSeq,
    endedSeq: 0,
    endedOperation: 0,
    idBytes: 0,
    labelBytes: labels.length,
  };
  return encodeDeletion(
    { ...fields, kind: ChangeKind.streams },
    NO_ID,
    labels,
    fork === undefined ? undefined : { by: fork },
  );
}

const NO_ID = new Uint8Array(0);

/** Decodes the ids of a change of streams. */
export function changedStreams({ labels }: ChangeRow): readonly string[] {
  const reader = new ByteReader(labels);
  const streams: string[] = [];
  while (reader.remaining > 0) streams.push(reader.string());
  return streams;
}

function writeFields(writer: ByteWriter, kind: ChangeRow['kind'], fields: Omit<ChangeFields, 'kind'>): void {
  writer.u8(kind);
  writer.u48(fields.tsMs);
  writer.u64(fields.prevCommitSeq);
  writer.u64(fields.endedSeq);
  writer.u16(fields.endedOperation);
  writer.u16(fields.idBytes);
  writer.u32(fields.labelBytes);
}

/** One row per command and namespace that it changed. Compaction and reads at a point in time use it. */
export interface CommitRow {
  readonly tsMs: number;
  readonly changes: number;
  /** The history that is freed with this commit; 0 if the namespace didn't count it. */
  readonly bytes: number;
}

export function encodeCommit(commit: CommitRow): Uint8Array {
  const writer = new ByteWriter(
    6 + varintLength(commit.changes) + (commit.bytes > 0 ? varintLength(commit.bytes) : 0),
  );
  writer.u48(commit.tsMs);
  writer.varint(commit.changes);
  if (commit.bytes > 0) writer.varint(commit.bytes);
  return writer.finish();
}

export function decodeCommit(row: Uint8Array): CommitRow {
  const reader = new ByteReader(row);
  return { tsMs: reader.u48(), changes: reader.varint(), bytes: reader.remaining > 0 ? reader.varint() : 0 };
}

/**
 * A change as watchers receive it. Id, type and tags are decoded on access, so they cost nothing if there are no
 * watchers.
 */
export class CommittedChange implements ChangeEvent {
  private decoded: { readonly type: string; readonly tags: Tags } | undefined;
  private decodedReplaced: ReplacedVersion | undefined;
  private idText: string | undefined;

  /**
   * Keeps references to its arguments. `idBytes` is UTF-8, and `labels` are encoded as in rows. `objectOrReason` is
   * the object of a put, as returned by a GET, or the reason of a deletion. `replacedLabels` are those of the version
   * that the change ended: `null` if there was none, `undefined` if they were not read.
   */
  constructor(
    private readonly idBytes: Uint8Array,
    private readonly labels: Uint8Array,
    private readonly objectOrReason: Uint8Array | 'delete' | 'expired',
    private readonly replacedLabels?: Uint8Array | null,
    private readonly replacedObject?: Uint8Array,
  ) {}

  get kind(): ChangeEvent['kind'] {
    return typeof this.objectOrReason === 'string' ? 'delete' : 'put';
  }

  get reason(): 'delete' | 'expired' | undefined {
    return typeof this.objectOrReason === 'string' ? this.objectOrReason : undefined;
  }

  get object(): Uint8Array | undefined {
    return typeof this.objectOrReason === 'string' ? undefined : this.objectOrReason;
  }

  get id(): string {
    return (this.idText ??= decodeUtf8(this.idBytes));
  }

  get type(): string {
    return (this.decoded ??= readLabels(this.labels)).type;
  }

  get tags(): Tags {
    return (this.decoded ??= readLabels(this.labels)).tags;
  }

  get replaced(): ReplacedVersion | null | undefined {
    const { replacedLabels, labels, replacedObject: object } = this;
    if (!replacedLabels) return replacedLabels;
    return (this.decodedReplaced ??= equalBytes(replacedLabels, labels)
      ? { type: this.type, tags: this.tags, object }
      : { ...readLabels(replacedLabels), object });
  }
}
