// The last commit positions of namespaces without rows; see FORMAT.md, "Forgotten namespaces". A watcher that resumes
// before such a position has missed deletions, and must get `compacted`.
import { ByteReader, ByteWriter } from '#codec';
import type { CommitSeq } from '#contracts';
import { Table } from '../store/format';
import { tableRange } from '../store/keys';
import type { Overlay } from '../store/overlay';
import type { StateReader } from '../store/state-reader';
import { type NamespaceRow, readNamespace } from './namespaces';

const BUCKETS = 32;
const NAMES_PER_BUCKET = 1_024;
const HASH_BYTES = 4;
const SEQUENCE_BYTES = 8;
const ENTRY_BYTES = HASH_BYTES + SEQUENCE_BYTES;
const EMPTY_BUCKET = new Uint8Array(SEQUENCE_BYTES);

type Positions = Pick<NamespaceRow, 'commitSeq' | 'compactedThrough' | 'erasedThrough'>;

/** Returns the positions that limit the history of a namespace, also if it has no row. */
export function readPositions(reader: StateReader, ns: string): Positions {
  return readNamespace(reader, ns) ?? forgottenPositions(reader, ns);
}

/** A name that its bucket doesn't list may have been dropped from it, and gets the bucket's floor. */
export function forgottenPositions(reader: StateReader, ns: string): Positions {
  const { bucket, offset } = findName(reader, ns);
  const commitSeq = positionAt(bucket, offset === undefined ? 0 : offset + HASH_BYTES);
  return { commitSeq, compactedThrough: commitSeq };
}

/** Whether old files may have data of a name without a row. That includes any name that its bucket may have dropped. */
export function mayBeForgotten(reader: StateReader, ns: string): boolean {
  const { bucket, offset } = findName(reader, ns);
  return offset !== undefined || positionAt(bucket, 0) > 0;
}

export function hasForgottenNames(reader: StateReader): boolean {
  const [bucket] = reader.scan({ limit: 1, ...tableRange(Table.forgottenNames) });
  return bucket !== undefined;
}

/** Replaces the entry of a name. A full bucket drops its oldest entry, and raises its floor to that position. */
export function recordForgotten(rows: Overlay, ns: string, commitSeq: CommitSeq): void {
  const { key, hash, bucket, offset } = findName(rows, ns);
  const dropsOldest = offset === undefined && bucket.length > NAMES_PER_BUCKET * ENTRY_BYTES;
  const droppedAt = dropsOldest ? SEQUENCE_BYTES : (offset ?? bucket.length);
  const droppedSeq = droppedAt < bucket.length ? positionAt(bucket, droppedAt + HASH_BYTES) : 0;
  const writer = new ByteWriter(bucket.length + ENTRY_BYTES);
  writer.u64(Math.max(positionAt(bucket, 0), dropsOldest ? droppedSeq : 0));
  writer.raw(bucket.subarray(SEQUENCE_BYTES, droppedAt));
  writer.raw(bucket.subarray(droppedAt + ENTRY_BYTES));
  writer.u32(hash);
  // Two names can have the same hash.
  writer.u64(Math.max(commitSeq, dropsOldest ? 0 : droppedSeq));
  rows.put(key, writer.finish());
}

interface FoundName {
  readonly key: Uint8Array;
  readonly hash: number;
  readonly bucket: Uint8Array;
  /** The start of its entry in the bucket. */
  readonly offset?: number;
}

function findName(reader: StateReader, ns: string): FoundName {
  const hash = hashOf(ns);
  const key = Uint8Array.of(Table.forgottenNames, (hash >>> 8) % BUCKETS);
  const bucket = reader.get(key) ?? EMPTY_BUCKET;
  const view = new DataView(bucket.buffer, bucket.byteOffset, bucket.length);
  for (let offset = SEQUENCE_BYTES; offset < bucket.length; offset += ENTRY_BYTES)
    if (view.getUint32(offset) === hash) return { key, hash, bucket, offset };
  return { key, hash, bucket };
}

function positionAt(bucket: Uint8Array, offset: number): CommitSeq {
  return new ByteReader(bucket, offset).u64() as CommitSeq;
}

/** FNV-1a with 32 bits. */
function hashOf(name: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193);
  return hash >>> 0;
}
