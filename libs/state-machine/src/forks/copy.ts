// Reads the entries of a fork from its origin, and adds them to its draft. See FORMAT.md, "Forks".
import { ByteReader, ByteWriter, decodeUtf8, encodeUtf8 } from '#codec';
import type { CommitSeq, CopyRequest, ReadOutcome } from '#contracts';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { BODY_OFFSET_AT, ChangeRow, writePutFields } from '../rows/change-row';
import { NO_VALUE, Table } from '../store/format';
import { readLabelBytes } from '../rows/head-row';
import { members } from '../json/json-spans';
import { headKey, keyAfter, namespacePrefix, prefixRange, tagKey } from '../store/keys';
import { type NamespaceRow, readNamespace } from '../rows/namespaces';
import { refuseCompacted } from '../history/moments';
import { FEW_CHANGES } from '../history/past-objects';
import { candidatesAt, readVersion } from '../query/matches';
import { searchFor } from '../planner/query-planner';
import type { StateReader } from '../store/state-reader';
import { removeStream, storeStream, withData } from '../streams/stored-streams';
import { piecesFrom } from '../streams/stream-data';
import { decodeStream, encodeStream, readStreamRow, type StreamRow } from '../streams/stream-row';
import { pauseInPlace } from '../triggers/copies';

/** Rows that a piece reads or creates, and its size. Writes of the group wait for one piece at a time. */
const PIECE_ROWS = 384;
const PIECE_BYTES = 262_144;
/** Rows of an object without those of its tags, and of an append. */
const ENTRY_ROWS = 3;
/** The kind, position and operation before the row of an object. */
const OBJECT_HEAD_BYTES = 11;

const EntryKind = { object: 1, append: 2, dropped: 3 } as const;

/** The content of a cursor: the last id, and the positions that remain to be copied of this stream. */
interface Place {
  readonly object?: string;
  readonly stream?: string;
  readonly rest?: { readonly from: number; readonly end: number };
}

/** A unit of work. It has no entry if the id does not belong to the fork. */
interface Step {
  readonly entry?: Uint8Array;
  readonly rows: number;
  readonly place: Place;
}

export function readCopy(reader: StateReader, { ns, seq, cursor = '{}' }: CopyRequest): ReadOutcome {
  const refused = refuseCompacted(reader, ns, seq);
  if (refused) return refused;
  const namespace = readNamespace(reader, ns);
  const objects: Uint8Array[] = [];
  if (!namespace) return { kind: 'page', objects };
  let [rows, bytes] = [0, 0];
  let last: Place | undefined;
  for (const step of stepsFrom(reader, namespace, seq, JSON.parse(cursor) as Place)) {
    rows += step.rows;
    bytes += step.entry?.length ?? 0;
    if (last && (rows > PIECE_ROWS || bytes > PIECE_BYTES))
      return { kind: 'page', objects, nextCursor: JSON.stringify(last) };
    if (step.entry) objects.push(step.entry);
    last = step.place;
  }
  return { kind: 'page', objects };
}

function* stepsFrom(
  reader: StateReader,
  namespace: NamespaceRow,
  seq: number,
  place: Place,
): Generator<Step> {
  const { number: ns } = namespace;
  const { object = '', stream: last = '', rest } = place;
  // The key of a stream begins with the position of its creation.
  const belongs = ({ key, isGone }: StreamRow): boolean => !isGone && new ByteReader(key).u64() <= seq;
  if (last === '') yield* objectSteps(reader, namespace, seq, encodeUtf8(object));
  if (rest) {
    const stream = readStreamRow(reader, ns, last);
    if (stream && belongs(stream)) yield* appendSteps(reader, ns, { id: last, stream, ...rest });
    else yield { entry: streamEntry(EntryKind.dropped, last), rows: ENTRY_ROWS, place: { stream: last } };
  }
  const prefix = namespacePrefix(Table.streams, ns);
  for (const [key, row] of reader.scan({ ...prefixRange(prefix), gte: keyAfter(prefix, encodeUtf8(last)) })) {
    const [id, stream] = [decodeUtf8(key, prefix.length), decodeStream(row)];
    if (belongs(stream)) yield* appendSteps(reader, ns, { id, stream, from: 0, end: stream.tail });
    else yield { rows: 1, place: { stream: id } };
  }
}

function* objectSteps(
  reader: StateReader,
  namespace: NamespaceRow,
  seq: number,
  after: Uint8Array,
): Generator<Step> {
  const page = { search: searchFor(namespace, {}, {}), seq, after };
  const found = candidatesAt(reader, page, { rows: 0 }, FEW_CHANGES);
  if ('reason' in found) throw new Error('a list without conditions reached the scan limit');
  for (const { id, head, version } of found) {
    const place = { object: decodeUtf8(id) };
    if (!head) {
      yield { rows: ENTRY_ROWS, place };
      continue;
    }
    const { row } = version ?? readVersion(reader, namespace.number, head);
    const writer = new ByteWriter(OBJECT_HEAD_BYTES + row.length);
    writer.u8(EntryKind.object);
    writer.u64(head.commitSeq);
    writer.u16(head.operation);
    writer.raw(row);
    yield { entry: writer.finish(), rows: ENTRY_ROWS + readLabelBytes(head.labels).tags.length, place };
  }
}

/** Copies a stream up to `end`, so that the copy of a growing stream ends. The copy depends on no other stream. */
function* appendSteps(
  reader: StateReader,
  ns: number,
  {
    id,
    stream,
    from,
    end,
  }: { readonly id: string; readonly stream: StreamRow; readonly from: number; readonly end: number },
): Generator<Step> {
  const isWhole = end === stream.tail;
  const copy: StreamRow = {
    ...stream,
    isClosed: isWhole && stream.isClosed,
    lastSeq: isWhole ? stream.lastSeq : '',
    forks: 0,
    producers: 0,
    origin: undefined,
    depth: 0,
    inherited: [],
  };
  const pieces =
    end === 0 ? [{ at: 0, bytes: NO_VALUE }] : piecesFrom(reader, ns, { ...stream, tail: end }, from);
  for (const { at, bytes } of pieces) {
    const entry = streamEntry(EntryKind.append, id, encodeStream({ ...copy, tail: at }), bytes);
    const next = at + bytes.length;
    yield {
      entry,
      rows: ENTRY_ROWS,
      place: { stream: id, rest: next < end ? { from: next, end } : undefined },
    };
  }
}

function streamEntry(kind: number, id: string, ...parts: readonly Uint8Array[]): Uint8Array {
  const writer = new ByteWriter(parts.reduce((sum, { length }) => sum + length, id.length + 16));
  writer.u8(kind);
  writer.string(id);
  for (const part of parts) writer.sized(part);
  return writer.finish();
}

/** Whether the object or stream of an entry has a time of expiry. */
export function entryExpires(entry: Uint8Array): boolean {
  const reader = new ByteReader(entry);
  const kind = reader.u8();
  if (kind === EntryKind.object) return new ChangeRow(entry.subarray(OBJECT_HEAD_BYTES)).expiresAtMs !== 0;
  reader.string();
  return kind === EntryKind.append && decodeStream(reader.sized()).expiresAtMs !== 0;
}

/** Returns rows of about the size that an entry takes in a draft. */
export function rowsOfEntry(entry: Uint8Array): readonly (readonly [key: Uint8Array, value: Uint8Array])[] {
  const position = entry.subarray(0, OBJECT_HEAD_BYTES);
  if (entry[0] !== EntryKind.object) return [[position, entry]];
  const { id, labels, row } = new ChangeRow(entry.subarray(OBJECT_HEAD_BYTES));
  const tags = readLabelBytes(labels).tags.map(
    ([key, value]) => [tagKey(0, key, value, id), NO_VALUE] as const,
  );
  // The version, the head, and the row of the type.
  return [[position, row], [id, labels], [id, position], ...tags];
}

/** A draft while a command adds entries to it. `ns` counts the objects. */
export interface OpenDraft {
  readonly ns: OpenNamespace;
  streams: number;
  streamBytes: number;
}

export function addEntry(state: BatchState, draft: OpenDraft, entry: Uint8Array, tsMs: number): void {
  const reader = new ByteReader(entry);
  const kind = reader.u8();
  if (kind === EntryKind.object) return addObject(state, draft.ns, reader, tsMs);
  const { number } = draft.ns;
  const id = reader.string();
  const previous = readStreamRow(state.rows, number, id);
  if (kind === EntryKind.append) {
    const [row, data] = [decodeStream(reader.sized()), reader.sized()];
    // Expire commands don't return to earlier times.
    const expiresAtMs = row.expiresAtMs && Math.max(row.expiresAtMs, tsMs + 1);
    storeStream(state, number, {
      id,
      stream: withData(state, number, { ...row, expiresAtMs }, data),
      previous,
    });
    draft.streams += previous ? 0 : 1;
    draft.streamBytes += data.length;
  } else if (previous) {
    removeStream(state, number, { id, stream: previous }, tsMs);
    draft.streams -= 1;
    draft.streamBytes -= previous.tail;
  }
}

/** Stores a version at its original position, like a live object whose history was compacted. */
function addObject(state: BatchState, ns: OpenNamespace, reader: ByteReader, tsMs: number): void {
  const place = {
    ns,
    seq: reader.u64() as CommitSeq,
    operation: reader.u16(),
    tsMs,
    prevCommitSeq: ns.commitSeq,
  };
  const original = new ChangeRow(reader.raw(reader.remaining));
  const { id, json, body, expiresAtMs } = original;
  if (expiresAtMs !== 0 && expiresAtMs <= tsMs) return;
  const fields = JSON.parse(`{${decodeUtf8(json, body.end + 1)}`) as {
    readonly created_at?: string;
    readonly not_before?: string;
    readonly attempts?: number;
  };
  const version = inNamespace(original, ns.name);
  pauseInPlace(state, version);
  state.putObject(place, headKey(ns.number, id, 0, id.length), id, {
    version,
    createdMs: fields.created_at === undefined ? 0 : Date.parse(fields.created_at),
    notBeforeMs: fields.not_before === undefined ? 0 : Date.parse(fields.not_before),
    attempts: fields.attempts ?? 0,
  });
}

/** Returns a version with another `ns`, and without references to earlier changes. */
function inNamespace(original: ChangeRow, name: string): ChangeRow {
  const { id, labels, json, body, tsMs, createdSeq, expiresAtMs } = original;
  const [, field] = members(json, 0);
  if (!field) throw new Error('stored object without a namespace');
  const { start, end } = field.value;
  const text = `"${name}"`;
  const growth = text.length - (end - start);
  const writer = new ByteWriter(original.row.length + growth);
  writePutFields(writer, {
    tsMs,
    createdSeq,
    expiresAtMs,
    prevCommitSeq: 0,
    endedSeq: 0,
    endedOperation: 0,
    idBytes: id.length,
    labelBytes: labels.length,
    bodyBytes: body.end - body.start,
  });
  writer.patchU32(BODY_OFFSET_AT, body.start + growth);
  writer.raw(id);
  writer.raw(labels);
  writer.copy(json, 0, start);
  writer.text(text);
  writer.copy(json, end, json.length);
  return new ChangeRow(writer.finish());
}
