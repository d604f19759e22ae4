import { allocate, ByteReader, ByteWriter, decodeUtf8, encodeUtf8, type PutView, type Span } from '#codec';
import type { Provenance } from '#contracts';
import { BODY_OFFSET_AT, type ChangeRow, writePutFields } from './change-row';

/** Returns the hex digest of `bytes`. Must be pure and equal on every node. The server uses SHA-256. */
export type Digest = (bytes: Uint8Array) => string;

/** Fields of a new version that depend on the state. */
export interface VersionFields {
  readonly commitSeq: number;
  readonly createdSeq: number;
  /** 0 if unknown. */
  readonly createdMs: number;
  /** 0 if there is none. */
  readonly notBeforeMs: number;
  readonly attempts: number;
  readonly provenance?: Provenance | undefined;
  /** The trigger whose run has written the version. */
  readonly trigger?: string | undefined;
  readonly tsMs: number;
  /** The `ts` of a copied version. The row keeps the time of the change. */
  readonly shownMs?: number | undefined;
  /** Absent or 0 unless a merge writes the version. */
  readonly mergeOrder?: number | undefined;
  /** 0 if the object never expires. */
  readonly expiresAtMs: number;
  /** These fields have the meaning of those in `ChangeRow`. */
  readonly prevCommitSeq: number;
  readonly endedSeq: number;
  readonly endedOperation: number;
}

const QUOTE = 0x22;
const POINT = 0x2e;
const UTC = 0x5a;
const BACKSLASH = 0x5c;
const HEX = encodeUtf8('0123456789abcdef');
/** The letter after the backslash for control characters with a short escape, as written by `JSON.stringify`. */
const SHORT_ESCAPES: ReadonlyMap<number, number> = new Map([
  [0x08, 0x62],
  [0x09, 0x74],
  [0x0a, 0x6e],
  [0x0c, 0x66],
  [0x0d, 0x72],
]);

const PIECES = {
  id: encodeUtf8('{"id":'),
  ns: encodeUtf8(',"ns":"'),
  type: encodeUtf8('","type":'),
  body: encodeUtf8(',"body":'),
  tags: encodeUtf8(',"tags":'),
  ttl: encodeUtf8(',"ttl_seconds":'),
  expires: encodeUtf8(',"expires_at":"'),
  parents: encodeUtf8(',"parents":'),
  quotedParents: encodeUtf8('","parents":'),
  commit: encodeUtf8(',"commit":"'),
  commitSeq: encodeUtf8('","commit_seq":'),
  createdSeq: encodeUtf8(',"created_seq":'),
  mergeOrder: encodeUtf8(',"merge_order":'),
  createdAt: encodeUtf8(',"created_at":"'),
  notBefore: encodeUtf8(',"not_before":"'),
  attempts: encodeUtf8(',"attempts":'),
  by: encodeUtf8(',"by":'),
  trace: encodeUtf8(',"trace":'),
  trigger: encodeUtf8(',"trigger":'),
  ts: encodeUtf8(',"ts":"'),
  end: encodeUtf8('"}'),
};

/** All builders share their buffers: many batches have only a few entries, and no call leaves data in them for the next. */
const ROW = new ByteWriter(4096);
const CONTENT = new ByteWriter(4096);

/**
 * Builds the rows of puts in a reused buffer. The text of the body is copied from the command to the row unchanged,
 * and each row is copied out once, at its exact size. The keys of the JSON and their order are part of the API.
 */
export class ObjectRowBuilder {
  private readonly row = ROW;
  private readonly content = CONTENT;

  constructor(private readonly digest: Digest) {}

  /** `command` contains the operation. Names of namespaces need no escapes in JSON. */
  build(command: Uint8Array, ns: string, put: PutView, fields: VersionFields): Uint8Array {
    const { row } = this;
    row.reset();
    const labelBytes =
      put.type.end - put.type.start + lengthPrefixBytes(put.type) + put.tags.end - put.tags.start;
    writePutFields(row, {
      tsMs: fields.tsMs,
      prevCommitSeq: fields.prevCommitSeq,
      endedSeq: fields.endedSeq,
      endedOperation: fields.endedOperation,
      createdSeq: fields.createdSeq,
      expiresAtMs: fields.expiresAtMs,
      idBytes: put.id.end - put.id.start,
      labelBytes,
      bodyBytes: put.body.end - put.body.start,
    });
    row.copy(command, put.id.start, put.id.end);
    row.copy(command, put.type.start - lengthPrefixBytes(put.type), put.type.end);
    row.copy(command, put.tags.start, put.tags.end);
    const jsonStart = row.length;
    row.raw(PIECES.id);
    writeJsonString(row, command, put.id.start, put.id.end);
    row.raw(PIECES.ns);
    row.text(ns);
    row.raw(PIECES.type);
    writeJsonString(row, command, put.type.start, put.type.end);
    row.raw(PIECES.body);
    row.patchU32(BODY_OFFSET_AT, row.length - jsonStart);
    row.copy(command, put.body.start, put.body.end);
    row.raw(PIECES.tags);
    writeJsonTags(row, command, put.tags);
    if (put.ttlSeconds === undefined) {
      row.raw(PIECES.parents);
    } else {
      row.raw(PIECES.ttl);
      row.decimal(put.ttlSeconds);
      row.raw(PIECES.expires);
      writeTime(row, fields.expiresAtMs);
      row.raw(PIECES.quotedParents);
    }
    writeJsonList(row, command, put.parents);
    row.raw(PIECES.commit);
    row.ascii(this.contentDigest(command, ns, put));
    return this.finish(fields);
  }

  /** Builds a version with the content of a previous one. */
  renew(previous: ChangeRow, fields: VersionFields): Uint8Array {
    const { row } = this;
    const { id, labels, json, body } = previous;
    row.reset();
    writePutFields(row, {
      ...fields,
      idBytes: id.length,
      labelBytes: labels.length,
      bodyBytes: body.end - body.start,
    });
    row.patchU32(BODY_OFFSET_AT, body.start);
    row.raw(id);
    row.raw(labels);
    const end = startOfEnd(json);
    if (end < 0) throw new Error('stored object without a commit position');
    row.copy(json, 0, end);
    return this.finish(fields);
  }

  /** Writes the fields behind the digest, and returns a copy of the row. */
  private finish(fields: VersionFields): Uint8Array {
    const { row } = this;
    row.raw(PIECES.commitSeq);
    row.decimal(fields.commitSeq);
    row.raw(PIECES.createdSeq);
    row.decimal(fields.createdSeq);
    if (fields.mergeOrder) {
      row.raw(PIECES.mergeOrder);
      row.decimal(fields.mergeOrder);
    }
    if (fields.createdMs !== 0) this.writeTimeField(PIECES.createdAt, fields.createdMs);
    if (fields.notBeforeMs !== 0) this.writeTimeField(PIECES.notBefore, fields.notBeforeMs);
    if (fields.attempts !== 0) {
      row.raw(PIECES.attempts);
      row.decimal(fields.attempts);
    }
    if (fields.provenance?.by) this.writeText(PIECES.by, fields.provenance.by);
    if (fields.provenance?.trace) this.writeText(PIECES.trace, fields.provenance.trace);
    if (fields.trigger !== undefined) this.writeText(PIECES.trigger, fields.trigger);
    row.raw(PIECES.ts);
    writeTime(row, fields.shownMs ?? fields.tsMs);
    row.raw(PIECES.end);
    const built = row.view();
    const bytes = allocate(built.length);
    bytes.set(built);
    return bytes;
  }

  private writeText(piece: Uint8Array, text: string): void {
    this.row.raw(piece);
    this.row.text(JSON.stringify(text));
  }

  private writeTimeField(piece: Uint8Array, ms: number): void {
    this.row.raw(piece);
    writeTime(this.row, ms);
    this.row.u8(QUOTE);
  }

  /**
   * Computes the object's `commit`: the digest of the namespace and the content section. See "Commands" in the
   * codec's FORMAT.md.
   */
  private contentDigest(command: Uint8Array, ns: string, put: PutView): string {
    const { content } = this;
    content.reset();
    content.string(ns);
    content.copy(command, put.content.start, put.content.end);
    return this.digest(content.view());
  }
}

/** Returns the author and the trace of a change. Doesn't parse the body of a put. */
export function readProvenance({ isPut, json }: Pick<ChangeRow, 'isPut' | 'json'>): Provenance | undefined {
  const start = isPut ? startOfEnd(json) : 0;
  if (json.length === 0 || start < 0) return undefined;
  const fields = isPut ? `{${decodeUtf8(json, start + '",'.length)}` : decodeUtf8(json);
  const { by, trace } = JSON.parse(fields) as Provenance;
  return by === undefined && trace === undefined ? undefined : { by, trace };
}

/**
 * Returns the offset of the fields behind the digest, or -1. Quotes in their values are escaped, so the last occurrence of the
 * first field's name is the field itself.
 */
function startOfEnd(json: Uint8Array): number {
  const { commitSeq } = PIECES;
  let at = json.length - commitSeq.length;
  while (at >= 0 && !commitSeq.every((byte, index) => json[at + index] === byte)) at--;
  return at;
}

const MINUTE_MS = 60_000;
const MAX_MINUTES = 4_096;
/** The text before the seconds, by minute. `toISOString` takes about a microsecond, and a put formats several times. */
const minutes = new Map<number, string>();

function minuteText(minute: number): string {
  let text = minutes.get(minute);
  if (text === undefined) {
    if (minutes.size >= MAX_MINUTES) minutes.clear();
    text = new Date(minute * MINUTE_MS).toISOString().slice(0, -'00.000Z'.length);
    minutes.set(minute, text);
  }
  return text;
}

/** Formats a time as RFC 3339 in UTC with milliseconds. */
export function formatTime(ms: number): string {
  const minute = Math.floor(ms / MINUTE_MS);
  const rest = String(Math.floor(ms) - minute * MINUTE_MS).padStart(5, '0');
  return `${minuteText(minute)}${rest.slice(0, 2)}.${rest.slice(2)}Z`;
}

/** Writes the text of {@link formatTime} without creating a string. */
export function writeTime(writer: ByteWriter, ms: number): void {
  const minute = Math.floor(ms / MINUTE_MS);
  const rest = (Math.floor(ms) - minute * MINUTE_MS) | 0;
  writer.ascii(minuteText(minute));
  writer.decimal((rest / 1_000) | 0, 2);
  writer.u8(POINT);
  writer.decimal(rest % 1_000, 3);
  writer.u8(UTC);
}

function lengthPrefixBytes(span: Span): number {
  return span.end - span.start < 0x80 ? 1 : 2;
}

function writeJsonTags(writer: ByteWriter, command: Uint8Array, tags: Span): void {
  const reader = new ByteReader(command, tags.start, tags.end);
  writer.u8(0x7b);
  for (let count = reader.varint(), first = true; count > 0; count--, first = false) {
    if (!first) writer.u8(0x2c);
    writeNextString(writer, reader);
    writer.u8(0x3a);
    writeNextString(writer, reader);
  }
  writer.u8(0x7d);
}

function writeJsonList(writer: ByteWriter, command: Uint8Array, strings: Span): void {
  const reader = new ByteReader(command, strings.start, strings.end);
  writer.u8(0x5b);
  for (let count = reader.varint(), first = true; count > 0; count--, first = false) {
    if (!first) writer.u8(0x2c);
    writeNextString(writer, reader);
  }
  writer.u8(0x5d);
}

function writeNextString(writer: ByteWriter, reader: ByteReader): void {
  const length = reader.varint();
  const start = reader.advance(length);
  writeJsonString(writer, reader.bytes, start, start + length);
}

/**
 * Writes UTF-8 as a JSON string. Escapes the characters that RFC 8259, section 7 requires, as `JSON.stringify` does.
 */
export function writeJsonString(writer: ByteWriter, source: Uint8Array, start: number, end: number): void {
  writer.u8(QUOTE);
  let from = start;
  for (let at = start; at < end; at++) {
    const byte = source[at] as number;
    if (byte >= 0x20 && byte !== QUOTE && byte !== BACKSLASH) continue;
    writer.copy(source, from, at);
    from = at + 1;
    writeEscape(writer, byte);
  }
  writer.copy(source, from, end);
  writer.u8(QUOTE);
}

function writeEscape(writer: ByteWriter, byte: number): void {
  writer.u8(BACKSLASH);
  if (byte >= 0x20) return writer.u8(byte);
  const short = SHORT_ESCAPES.get(byte);
  if (short !== undefined) return writer.u8(short);
  writer.text('u00');
  writer.u8(HEX[byte >>> 4] as number);
  writer.u8(HEX[byte & 0x0f] as number);
}
