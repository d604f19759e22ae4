import type {
  CallOutcome,
  ChangeBatch,
  ChangeEvent,
  ClaimRequest,
  CommandOutcome,
  CommitSeq,
  OperationResult,
  Provenance,
  ReadOutcome,
  ReadRequest,
  ReplacedVersion,
  ScannedObject,
  Tags,
} from '#contracts';
import { ByteReader } from './byte-reader';
import { CodecError } from './codec-error';
import { ByteWriter, sizedLength } from './byte-writer';
import { utf8Length } from './utf8';

const OBJECT = { kind: 'object' } as const;
const NO_BLOBS: readonly Uint8Array[] = [];

export function encodeOutcome(outcome: CommandOutcome): Uint8Array {
  const blobs: Uint8Array[] = [];
  return pack(MessageKind.outcome, headOf(outcome, blobs), blobs);
}

/** Moves objects and the tails of stored results from the head to `blobs`. */
function headOf(outcome: CallOutcome, blobs: Uint8Array[]): object {
  if (outcome.kind !== 'done') return outcome;
  const results = outcome.results.map((result) => {
    if (result.kind === 'call') return headOfCall(result.outcome, blobs);
    if (result.kind === 'stored') {
      blobs.push(result.tail);
      return { kind: 'stored', id: result.id };
    }
    if (result.kind !== 'object') return result;
    blobs.push(result.json);
    return OBJECT;
  });
  return { ...outcome, results };
}

/** Most calls are one put, and every replica writes their records, so these have a short form. */
function headOfCall(outcome: CallOutcome, blobs: Uint8Array[]): object {
  const only = outcome.kind === 'done' && outcome.results.length === 1 ? outcome.results[0] : undefined;
  if (outcome.kind !== 'done' || only?.kind !== 'stored')
    return { kind: 'call', outcome: headOf(outcome, blobs) };
  blobs.push(only.tail);
  return [outcome.commitSeq, only.id];
}

/** Objects in the result are views of `bytes`. Throws {@link CodecError} on malformed input. */
export function decodeOutcome(bytes: Uint8Array): CommandOutcome {
  const { head, blobs } = unpack(MessageKind.outcome, bytes);
  let next = 0;
  const stored = (id: unknown): OperationResult => {
    if (typeof id !== 'string') throw new CodecError('malformed outcome');
    return { kind: 'stored', id, tail: blobAt(blobs, next++) };
  };
  const outcomeOf = (part: unknown, isCall: boolean): CommandOutcome => {
    const kind = kindOf(part);
    const outcome = part as CommandOutcome;
    if (outcome.kind === 'rejected' || (isCall && kind === 'skipped')) return outcome;
    if (kind !== 'done' || !Array.isArray(outcome.results)) throw new CodecError('malformed outcome');
    positionOf(outcome.commitSeq);
    const results = outcome.results.map((item: unknown): OperationResult => {
      if (Array.isArray(item) && !isCall) {
        const [commitSeq, id] = item as readonly unknown[];
        return {
          kind: 'call',
          outcome: { kind: 'done', commitSeq: positionOf(commitSeq), results: [stored(id)] },
        };
      }
      if (!isObject(item)) throw new CodecError('malformed outcome');
      const result = item as unknown as OperationResult;
      if (result.kind === 'stored') return stored(result.id);
      if (result.kind === 'call' && !isCall)
        return { kind: 'call', outcome: outcomeOf(result.outcome, true) };
      return result.kind === 'object' ? { kind: 'object', json: blobAt(blobs, next++) } : result;
    });
    return { ...outcome, results };
  };
  return outcomeOf(head, false);
}

export function encodeReadRequest(request: ReadRequest): Uint8Array {
  return pack(MessageKind.readRequest, request, NO_BLOBS);
}

export function decodeReadRequest(bytes: Uint8Array): ReadRequest {
  const { head } = unpack(MessageKind.readRequest, bytes);
  kindOf(head);
  return head as ReadRequest;
}

export function encodeClaimRequest(request: ClaimRequest): Uint8Array {
  return pack(MessageKind.claimRequest, request, NO_BLOBS);
}

/** Throws {@link CodecError} on malformed input. */
export function decodeClaimRequest(bytes: Uint8Array): ClaimRequest {
  const { head } = unpack(MessageKind.claimRequest, bytes);
  const { ns, owner, filter } = head as Partial<ClaimRequest>;
  if (typeof ns !== 'string' || typeof owner !== 'string' || !isObject(filter))
    throw new CodecError('malformed claim request');
  return head as ClaimRequest;
}

export function encodeReadOutcome(outcome: ReadOutcome): Uint8Array {
  switch (outcome.kind) {
    case 'object':
      return pack(MessageKind.readOutcome, { kind: 'object', commitSeq: outcome.commitSeq }, [outcome.json]);
    case 'page':
      return pack(MessageKind.readOutcome, { kind: 'page', nextCursor: outcome.nextCursor }, outcome.objects);
    case 'stream':
      return pack(MessageKind.readOutcome, { ...outcome, data: undefined }, outcome.data);
    case 'absent':
    case 'count':
    case 'erasure':
    case 'forks':
    case 'indexes':
    case 'lease':
    case 'matches':
    case 'namespaces':
    case 'plan':
    case 'rejected':
    case 'runCounts':
    case 'runTimeline':
    case 'runs':
    case 'streams':
    case 'timeline':
      return pack(MessageKind.readOutcome, outcome, NO_BLOBS);
  }
}

/** Objects in the result are views of `bytes`. */
export function decodeReadOutcome(bytes: Uint8Array): ReadOutcome {
  const { head, blobs } = unpack(MessageKind.readOutcome, bytes);
  kindOf(head);
  const outcome = head as ReadOutcome;
  if (outcome.kind === 'object')
    return { ...outcome, commitSeq: positionOf(outcome.commitSeq), json: blobAt(blobs, 0) };
  if (outcome.kind === 'page') return { ...outcome, objects: blobs };
  if (outcome.kind === 'stream') return { ...outcome, data: blobs };
  return outcome;
}

function blobAt(blobs: readonly Uint8Array[], index: number): Uint8Array {
  const blob = blobs[index];
  if (!blob) throw new CodecError(`message without blob ${index}`);
  return blob;
}

/** The version of all messages; see FORMAT.md, "Messages". */
const MESSAGE_VERSION = 1;
export const MessageKind = {
  outcome: 1,
  readRequest: 2,
  readOutcome: 3,
  changeBatches: 4,
  scannedObjects: 5,
  claimRequest: 6,
} as const;

/** Encodes a message: its head as JSON, then its blobs. Each blob is copied once. */
export function pack(kind: number, head: object, blobs: readonly Uint8Array[]): Uint8Array {
  const text = JSON.stringify(head);
  const textBytes = utf8Length(text);
  let total = 2 + sizedLength(textBytes);
  for (const blob of blobs) total += sizedLength(blob.length);
  const writer = new ByteWriter(total);
  writer.u8(MESSAGE_VERSION);
  writer.u8(kind);
  writer.string(text, textBytes);
  for (const blob of blobs) writer.sized(blob);
  return writer.finish();
}

/** Splits a message into its head and its blobs, which are views of `bytes`. */
export function unpack(kind: number, bytes: Uint8Array): { head: unknown; blobs: readonly Uint8Array[] } {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (version !== MESSAGE_VERSION) throw new CodecError(`unsupported message version ${version}`);
  const found = reader.u8();
  if (found !== kind) throw new CodecError(`expected a message of kind ${kind}, received ${found}`);
  const head: unknown = parseHead(reader.string());
  const blobs: Uint8Array[] = [];
  while (reader.remaining > 0) blobs.push(reader.sized());
  return { head, blobs };
}

/** Returns the `kind` of a message head. Other fields are not checked: a node of this version wrote them. */
export function kindOf(head: unknown): string {
  const kind = isObject(head) ? head['kind'] : undefined;
  if (typeof kind !== 'string') throw new CodecError('message head without a kind');
  return kind;
}

export function isListOfObjects(value: unknown): boolean {
  return Array.isArray(value) && value.every(isObject);
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Checks that a value in a head is a list whose items are lists of at least `width` values. */
export function rowsOf(list: unknown, width: number): readonly (readonly unknown[])[] {
  const isRow = (row: unknown): boolean => Array.isArray(row) && row.length >= width;
  if (!Array.isArray(list) || !list.every(isRow)) throw new CodecError('malformed message head');
  return list as readonly (readonly unknown[])[];
}

/** Checks that a value in a head is a list of strings. */
function textsOf(list: unknown): readonly string[] {
  const isText = (item: unknown): boolean => typeof item === 'string';
  if (!Array.isArray(list) || !list.every(isText)) throw new CodecError('malformed message head');
  return list as readonly string[];
}

/** Checks that a value in a head is a commit position. */
export function positionOf(value: unknown): CommitSeq {
  if (!Number.isSafeInteger(value) || (value as number) < 0)
    throw new CodecError('commit position out of range in a message');
  return value as CommitSeq;
}

function parseHead(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new CodecError('message head is not JSON');
  }
}

/** The type of an event: `put`, `delete` or `expired`. */
type EventType = 'p' | 'd' | 'x';
/** The replaced version: 0 if there was none, 1 if it has the same type and tags, otherwise its type and tags. */
type ReplacedHead = 0 | 1 | readonly [type: string, tags: Tags];
type EventHead = readonly [
  eventType: EventType,
  id: string,
  type: string,
  tags: Tags,
  replaced?: ReplacedHead,
  /** Set if the object of the replaced version follows. */
  replacedObject?: 1,
];
type BatchHead = readonly [
  ns: string,
  commitSeq: number,
  prevCommitSeq: number,
  tsMs: number,
  events: readonly EventHead[],
  streams?: readonly string[] | null,
  provenance?: Provenance,
];
type RowHead = readonly [id: string, commitSeq: number, tsMs: number];

/** Encodes batches of changes for other nodes. Objects are copied verbatim. */
export function encodeChangeBatches(batches: readonly ChangeBatch[]): Uint8Array {
  const objects: Uint8Array[] = [];
  const replacedObjects: Uint8Array[] = [];
  const head = batches.map(
    ({ ns, commitSeq: seq, prevCommitSeq, tsMs, events, streams, provenance }): BatchHead => {
      const heads = events.map((event) => eventHead(event, objects, replacedObjects));
      const batch = [ns, seq, prevCommitSeq, tsMs, heads] as const;
      if (provenance) return [...batch, streams ?? null, provenance];
      return streams === undefined ? batch : [...batch, streams];
    },
  );
  return pack(MessageKind.changeBatches, head, [...objects, ...replacedObjects]);
}

/** Objects in the result are views of `bytes`. Throws {@link CodecError} on malformed input. */
export function decodeChangeBatches(bytes: Uint8Array): readonly ChangeBatch[] {
  const { head, blobs } = unpack(MessageKind.changeBatches, bytes);
  const batches = (rowsOf(head, 5) as readonly BatchHead[]).map(
    ([ns, seq, prev, tsMs, events, streams, provenance]) => ({
      ns,
      commitSeq: positionOf(seq),
      prevCommitSeq: positionOf(prev),
      tsMs,
      events: rowsOf(events, 4) as readonly EventHead[],
      ...(streams === undefined || streams === null ? {} : { streams: textsOf(streams) }),
      ...(provenance ? { provenance } : {}),
    }),
  );
  let next = 0;
  let nextReplaced = 0;
  for (const { events } of batches) for (const [eventType] of events) if (eventType === 'p') nextReplaced++;
  const eventOf = ([eventType, id, type, tags, replacedHead, hasObject]: EventHead): ChangeEvent => {
    const replaced = replacedOf(replacedHead, { type, tags }, hasObject && blobAt(blobs, nextReplaced++));
    if (eventType === 'd') return { kind: 'delete', reason: 'delete', id, type, tags, replaced };
    if (eventType === 'x') return { kind: 'delete', reason: 'expired', id, type, tags, replaced };
    return { kind: 'put', id, type, tags, object: blobAt(blobs, next++), replaced };
  };
  return batches.map((batch) => ({ ...batch, events: batch.events.map(eventOf) }));
}

/** Returns `undefined` if the sender did not include the replaced version, as nodes of early releases do. */
function replacedOf(
  head: ReplacedHead | undefined,
  labels: ReplacedVersion,
  object: Uint8Array | undefined,
): ReplacedVersion | null | undefined {
  if (head === undefined) return undefined;
  if (head === 0) return null;
  if (head === 1) return { ...labels, object };
  const [[type, tags]] = rowsOf([head], 2) as readonly [readonly [string, Tags]];
  return { type, tags, object };
}

/** Encodes live objects of a scan, in order. */
export function encodeScannedObjects(rows: readonly ScannedObject[]): Uint8Array {
  const head = rows.map(({ id, commitSeq: seq, tsMs }): RowHead => [id, seq, tsMs]);
  return pack(
    MessageKind.scannedObjects,
    head,
    rows.map(({ json }) => json),
  );
}

/** Objects in the result are views of `bytes`. */
export function decodeScannedObjects(bytes: Uint8Array): readonly ScannedObject[] {
  const { head, blobs } = unpack(MessageKind.scannedObjects, bytes);
  return (rowsOf(head, 3) as readonly RowHead[]).map(([id, seq, tsMs], at) => {
    const json = blobs[at];
    if (json === undefined) throw new CodecError('scanned object without its JSON');
    return { id, commitSeq: positionOf(seq), tsMs, json };
  });
}

function eventHead(event: ChangeEvent, objects: Uint8Array[], replacedObjects: Uint8Array[]): EventHead {
  const { kind, reason, id, type, tags, object, replaced } = event;
  const eventType = kind === 'put' ? 'p' : reason === 'expired' ? 'x' : 'd';
  if (kind === 'put') {
    if (object === undefined) throw new Error(`put event without its object (id of ${id.length} characters)`);
    objects.push(object);
  }
  if (replaced?.object) {
    replacedObjects.push(replaced.object);
    return [eventType, id, type, tags, replacedHead(replaced, event), 1];
  }
  // The labels of a deletion are those of the version that it removed.
  if (replaced === undefined || kind === 'delete') return [eventType, id, type, tags];
  return [eventType, id, type, tags, replaced === null ? 0 : replacedHead(replaced, event)];
}

/** Versions with equal labels share their tags, so comparing references suffices. */
function replacedHead({ type, tags }: ReplacedVersion, event: ChangeEvent): ReplacedHead {
  return type === event.type && tags === event.tags ? 1 : [type, tags];
}
