import { ByteReader, ByteWriter, encodeUtf8 } from '#codec';
import { type CommitSeq, LIMITS, type PastMoment, type ReadOutcome, type ReadRequest } from '#contracts';
import { ChangeRow } from '../rows/change-row';
import { decodeCursor, encodeCursor } from '../planner/cursor';
import { ChangeKind } from '../store/format';
import { HeadRow } from '../rows/head-row';
import { changeKey, headKey, versionKey } from '../store/keys';
import { type NamespaceRow, readNamespace } from '../rows/namespaces';
import { formatTime, readProvenance } from '../rows/object-row';
import { resolveMoment } from './moments';
import type { KeyRange, StateReader } from '../store/state-reader';
import { decodeVersionEntry } from '../rows/version-index';

type GetRequest = Extract<ReadRequest, { kind: 'get' }>;
type HistoryRequest = Extract<ReadRequest, { kind: 'history' }>;

/** Length of the commit position at the end of a version's key. */
const SEQUENCE_BYTES = 8;

/**
 * Returns an object as of a commit position or a time. Moments before the retained history are rejected with
 * `compacted`, because the state no longer shows whether the object existed.
 */
export function readPast(reader: StateReader, request: GetRequest, moment: PastMoment): ReadOutcome {
  const past = resolveMoment(reader, request.ns, moment);
  if (past.kind === 'rejected') return past;
  const namespace = readNamespace(reader, request.ns);
  const version = namespace && versionAt(reader, namespace.number, encodeUtf8(request.id), past.seq);
  if (!version?.row.isPut) return { kind: 'absent' };
  const { json, expiresAtMs } = version.row;
  if (expiresAtMs !== 0 && expiresAtMs <= past.timeMs) return { kind: 'absent' };
  return { kind: 'object', json, commitSeq: version.seq };
}

/** Returns the versions of an object, newest first, including deletions. Compacted versions are missing. */
export function readHistory(reader: StateReader, request: HistoryRequest): ReadOutcome {
  let before: number | undefined;
  if (request.cursor !== undefined) {
    before = sequenceOf(decodeCursor(request, request.cursor));
    if (before === undefined) {
      const reason = 'the cursor is corrupt or belongs to another query';
      return {
        kind: 'rejected',
        code: 'invalid_request',
        detail: reason,
        extras: { errors: [{ field: 'cursor', reason }] },
      };
    }
  }
  const namespace = readNamespace(reader, request.ns);
  if (!namespace) return { kind: 'page', objects: [] };
  const objects: Uint8Array[] = [];
  let bytes = 0;
  let last = 0;
  for (const { seq, row } of versions(reader, namespace, encodeUtf8(request.id), before)) {
    if (objects.length >= request.limit || bytes >= LIMITS.pageBytes) {
      const position = new ByteWriter(SEQUENCE_BYTES);
      position.u64(last);
      return { kind: 'page', objects, nextCursor: encodeCursor(request, position.finish()) };
    }
    const json = row.isPut ? row.json : deletionJson(request, seq, row);
    objects.push(json);
    bytes += json.length;
    last = seq;
  }
  return { kind: 'page', objects };
}

/**
 * Reads the commit position of a cursor. Returns `undefined` if it is not valid, because the cursor may be forged.
 */
function sequenceOf(position: Uint8Array | undefined): number | undefined {
  if (position?.length !== SEQUENCE_BYTES) return undefined;
  const reader = new ByteReader(position);
  const sequence = reader.u32() * 0x1_0000_0000 + reader.u32();
  return Number.isSafeInteger(sequence) ? sequence : undefined;
}

export interface Version {
  readonly seq: CommitSeq;
  readonly operation: number;
  readonly row: ChangeRow;
}

/** Yields versions below `before`, newest first. */
function* versions(
  reader: StateReader,
  { number: ns }: NamespaceRow,
  id: Uint8Array,
  before: number = Number.MAX_SAFE_INTEGER,
): Iterable<Version> {
  const head = readHead(reader, ns, id);
  if (head && head.commitSeq < before) yield versionOf(reader, ns, head.commitSeq, head.operation);
  const range = { gte: versionKey(ns, id, 0), lt: versionKey(ns, id, before), reverse: true };
  for (const [key, value] of reader.scan(range)) {
    const seq = new ByteReader(key, key.length - SEQUENCE_BYTES).u64() as CommitSeq;
    yield versionOf(reader, ns, seq, decodeVersionEntry(value).operation);
  }
}

/** Returns the newest version of an object at a commit position; `undefined` if the object did not exist before. */
export function versionAt(reader: StateReader, ns: number, id: Uint8Array, seq: number): Version | undefined {
  const head = readHead(reader, ns, id);
  if (head && head.commitSeq <= seq) return versionOf(reader, ns, head.commitSeq, head.operation);
  return firstEnded(reader, ns, {
    gte: versionKey(ns, id, 0),
    lt: versionKey(ns, id, seq + 1),
    reverse: true,
  });
}

/** Returns the oldest retained version of an object. */
export function oldestVersion(reader: StateReader, ns: number, id: Uint8Array): Version | undefined {
  const newest = Number.MAX_SAFE_INTEGER - 1;
  const ended = firstEnded(reader, ns, { gte: versionKey(ns, id, 0), lt: versionKey(ns, id, newest) });
  return ended ?? versionAt(reader, ns, id, newest);
}

function firstEnded(reader: StateReader, ns: number, range: KeyRange): Version | undefined {
  for (const [key, value] of reader.scan({ limit: 1, ...range })) {
    const at = new ByteReader(key, key.length - SEQUENCE_BYTES).u64() as CommitSeq;
    return versionOf(reader, ns, at, decodeVersionEntry(value).operation);
  }
  return undefined;
}

function readHead(reader: StateReader, ns: number, id: Uint8Array): HeadRow | undefined {
  const row = reader.get(headKey(ns, id, 0, id.length));
  return row && new HeadRow(row);
}

export function versionOf(reader: StateReader, ns: number, seq: CommitSeq, operation: number): Version {
  const row = reader.get(changeKey(ns, seq, operation));
  if (!row) throw new Error(`missing version at commit position ${seq}`);
  return { seq, operation, row: new ChangeRow(row) };
}

function deletionJson({ ns, id }: HistoryRequest, seq: CommitSeq, row: ChangeRow): Uint8Array {
  const reason = row.kind === ChangeKind.expired ? 'expired' : 'delete';
  const deletion = { id, ns, deleted: true, reason, commit_seq: seq, ts: formatTime(row.tsMs) };
  return encodeUtf8(JSON.stringify({ ...deletion, ...readProvenance(row) }));
}
