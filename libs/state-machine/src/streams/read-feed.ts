import { decodeUtf8, encodeUtf8 } from '#codec';
import {
  ReplacedDetail,
  STREAM_END,
  STREAM_START,
  type ChangeBatch,
  type CommitSeq,
  type ReadOutcome,
  type ReadRequest,
  type StreamPage,
} from '#contracts';
import { ChangeRow } from '../rows/change-row';
import { readApplied } from '../rows/counters';
import { Table } from '../store/format';
import { HeadRow, readLabels } from '../rows/head-row';
import { changeKey, keyAfter, namespacePrefix, prefixRange } from '../store/keys';
import { readNamespace } from '../rows/namespaces';
import { formatTime } from '../rows/object-row';
import { PAGE_SCAN_ROWS } from '../query/matches';
import { invalidField } from '../rows/rejection';
import { firstAvailable, newestChange, readChangesInSteps } from '../history/read-changes';
import type { StateReader } from '../store/state-reader';
import type { Steps } from '../store/steps';

type FeedRequest = Extract<ReadRequest, { kind: 'feed' }>;

/**
 * A place in a feed. A feed begins with the objects in id order, without those that have changed since the commit
 * position `seq`. The changes after `seq` follow, so every client soon has the current state.
 */
interface Place {
  readonly seq: number;
  /** Only among the objects: the last id that was read; empty at their beginning. */
  readonly after?: Uint8Array | undefined;
}

const NO_ID = new Uint8Array(0);
/** Changes of a large commit that become messages between two pauses. */
const STEP_CHANGES = 2_000;

/**
 * Reads a page of a namespace's feed: its objects and their changes as messages of the Durable State format. If the
 * history no longer has all changes after `from`, or was restored since, the feed sends a reset, and begins again.
 */
export function* readFeed(reader: StateReader, { ns, from, maxBytes }: FeedRequest): Steps<ReadOutcome> {
  let newest = feedEnd(reader, ns);
  const place = placeOf(from, newest);
  if (place === undefined)
    return invalidField('offset', 'must be -1, now or a Stream-Next-Offset of this feed');
  const messages = new Messages();
  const { seq, after } = place;
  let next: Place | undefined;
  // A client at position 0 has no objects that could be outdated.
  if (seq === 0 || (seq <= newest && seq >= firstAvailable(reader, ns) - 1)) {
    next = after
      ? addObjects(messages, reader, ns, { seq, after }, maxBytes)
      : yield* addChanges(messages, reader, ns, seq, maxBytes);
    // The namespace may have changed during a pause.
    newest = feedEnd(reader, ns);
  }
  next ??= addObjects(messages.control('reset'), reader, ns, { seq: newest, after: NO_ID }, maxBytes);
  const page: StreamPage = {
    kind: 'stream',
    incarnation: 'feed',
    contentType: 'application/json',
    start: encodeOffset(place),
    next: encodeOffset(next),
    data: messages.parts,
    isAtEnd: next.after === undefined && next.seq >= newest,
    isLast: false,
    erasedThrough: readNamespace(reader, ns)?.erasedThrough,
  };
  return page;
}

/** The commit position after which the changes follow for a reader at this offset; 0 at the start. */
export function feedPosition(offset: string): CommitSeq {
  return (decodeOffset(offset)?.seq ?? 0) as CommitSeq;
}

/**
 * The position of a client that is up to date. After a restore it lies behind the skipped positions, so that no offset
 * from before the restore continues: even a client at the newest change may lack objects that changed while it read.
 */
function feedEnd(reader: StateReader, ns: string): CommitSeq {
  const newest = newestChange(reader, ns);
  return newest === 0 ? newest : (Math.max(newest, firstAvailable(reader, ns) - 1) as CommitSeq);
}

function placeOf(offset: string, newest: CommitSeq): Place | undefined {
  // A namespace without changes has no objects.
  if (offset === STREAM_END || (offset === STREAM_START && newest === 0)) return { seq: newest };
  return offset === STREAM_START ? { seq: newest, after: NO_ID } : decodeOffset(offset);
}

/** Adds the changes after a commit position. Returns `undefined` if the history does not have all of them. */
function* addChanges(
  messages: Messages,
  reader: StateReader,
  ns: string,
  seq: number,
  maxBytes: number,
): Steps<Place | undefined> {
  if (seq === feedEnd(reader, ns)) return { seq };
  if (seq < (readNamespace(reader, ns)?.erasedThrough ?? 0)) return undefined;
  const request = { ns, from: (seq + 1) as CommitSeq, maxBytes, detail: ReplacedDetail.labels };
  const batches = (yield* readChangesInSteps(reader, request))?.batches ?? [];
  const [first] = batches;
  if (first === undefined || first.prevCommitSeq > seq) return undefined;
  for (const batch of batches) {
    for (let at = 0; at < batch.events.length; at += STEP_CHANGES) {
      if (at > 0) yield;
      messages.batch({ ...batch, events: batch.events.slice(at, at + STEP_CHANGES) });
    }
  }
  return { seq: batches.at(-1)?.commitSeq ?? seq };
}

/** Adds objects that have not changed since a commit position. */
function addObjects(
  messages: Messages,
  reader: StateReader,
  ns: string,
  { seq, after }: Required<Place> & { readonly after: Uint8Array },
  maxBytes: number,
): Place {
  const namespace = readNamespace(reader, ns);
  if (namespace === undefined) return { seq };
  const { number } = namespace;
  const prefix = namespacePrefix(Table.heads, number);
  const { lastTsMs } = readApplied(reader);
  if (after.length === 0) messages.control('snapshot-start');
  let rows = 0;
  for (const [key, value] of reader.scan({ gte: keyAfter(prefix, after), lt: prefixRange(prefix).lt })) {
    const head = new HeadRow(value);
    const id = key.subarray(prefix.length);
    if (head.commitSeq <= seq && head.isLive(lastTsMs)) {
      const version = reader.get(changeKey(number, head.commitSeq, head.operation));
      if (!version) throw new Error(`missing version at commit position ${head.commitSeq}`);
      const { json, tsMs } = new ChangeRow(version);
      const { type } = readLabels(head.labels);
      messages.change({ operation: 'insert', type, id: decodeUtf8(id), seq: head.commitSeq, tsMs }, json);
    }
    if (++rows >= PAGE_SCAN_ROWS || messages.bytes >= maxBytes) return { seq, after: id };
  }
  messages.control('snapshot-end');
  return { seq };
}

interface Change {
  readonly operation: 'insert' | 'update' | 'delete';
  readonly type: string;
  readonly id: string;
  readonly seq: CommitSeq;
  readonly tsMs: number;
}

/** Messages of the Durable State format, section 5. Each ends with a comma, like those of other JSON streams. */
class Messages {
  readonly parts: Uint8Array[] = [];
  bytes = 0;

  batch({ commitSeq: seq, tsMs, events }: ChangeBatch): void {
    for (const { kind, id, type, object, replaced } of events) {
      // Clients keep the objects of each type apart.
      const isMoved = kind === 'put' && replaced && replaced.type !== type;
      if (isMoved) this.change({ operation: 'delete', type: replaced.type, id, seq, tsMs });
      const operation = kind === 'delete' ? kind : replaced && !isMoved ? 'update' : 'insert';
      this.change({ operation, type, id, seq, tsMs }, object);
    }
  }

  change({ operation, type, id, seq, tsMs }: Change, object?: Uint8Array): void {
    this.add(encodeUtf8(`{"type":${JSON.stringify(type)},"key":${JSON.stringify(id)}`));
    if (object) {
      this.add(VALUE);
      this.add(object);
    }
    const headers = { operation, txid: String(seq), timestamp: formatTime(tsMs) };
    this.add(encodeUtf8(`,"headers":${JSON.stringify(headers)}},`));
  }

  control(control: 'snapshot-start' | 'snapshot-end' | 'reset'): this {
    this.add(encodeUtf8(`{"headers":{"control":"${control}"}},`));
    return this;
  }

  private add(part: Uint8Array): void {
    this.parts.push(part);
    this.bytes += part.length;
  }
}

const VALUE = encodeUtf8(',"value":');

/**
 * Offsets sort like their places: those among the objects come right before that of the commit position after which the
 * changes follow.
 */
function encodeOffset({ seq, after }: Place): string {
  if (after === undefined) return `${digits(seq)}_0`;
  const id = Array.from(after, (byte) => byte.toString(16).padStart(2, '0')).join('');
  return `${digits(seq - 1)}_1${id}`;
}

function decodeOffset(offset: string): Place | undefined {
  const [, seq = '', among, hex = ''] = /^(\d{16})_(?:0|(1)((?:[0-9a-f]{2})*))$/.exec(offset) ?? [];
  if (seq === '' || !Number.isSafeInteger(Number(seq) + 1)) return undefined;
  if (among === undefined) return { seq: Number(seq) };
  return {
    seq: Number(seq) + 1,
    after: Uint8Array.from(hex.match(/../g) ?? [], (byte) => parseInt(byte, 16)),
  };
}

function digits(seq: number): string {
  return String(seq).padStart(16, '0');
}
