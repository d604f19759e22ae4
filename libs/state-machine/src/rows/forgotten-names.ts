// The last commit positions of namespaces without rows; see FORMAT.md, "Forgotten namespaces". A watcher that resumes
// before such a position has missed deletions, and must get `compacted`.
import { ByteReader, ByteWriter } from '#codec';
import type { CommitSeq, ForgottenName } from '#contracts';
import { NO_VALUE, Table } from '../store/format';
import { joinKey, tableRange } from '../store/keys';
import type { Overlay } from '../store/overlay';
import type { StateReader } from '../store/state-reader';
import { type NamespaceRow, readNamespace } from './namespaces';

/** A full bucket is just below the size from which a value goes to a value file. */
const NAMES_PER_BUCKET = 120;
const HASH_BYTES = 8;
const ENTRY_BYTES = HASH_BYTES + 8;
const BUCKETS_PER_PAGE = 8;

type Positions = Pick<NamespaceRow, 'commitSeq' | 'compactedThrough' | 'erasedThrough'>;
type Hash = ForgottenName['hash'];

/** Returns the positions that limit the history of a namespace, also if it has no row. */
export function readPositions(reader: StateReader, ns: string): Positions {
  return readNamespace(reader, ns) ?? forgottenPositions(reader, ns);
}

/** The positions are 0 for a name that was never forgotten. */
export function forgottenPositions(reader: StateReader, ns: string): Positions {
  const { commitSeq } = findName(reader, hashOf(ns));
  return { commitSeq, compactedThrough: commitSeq };
}

/** Whether old files may have data of a name that had no row for some time. */
export function mayBeForgotten(reader: StateReader, ns: string): boolean {
  return forgottenPositions(reader, ns).commitSeq > 0;
}

export function hasForgottenNames(reader: StateReader): boolean {
  const [bucket] = reader.scan({ limit: 1, ...tableRange(Table.forgottenNames) });
  return bucket !== undefined;
}

/** Yields all entries, in pages that fit the budget of a commit. No scan is open between two pages. */
export function* forgottenNamePages(reader: StateReader): Generator<readonly ForgottenName[]> {
  const all = tableRange(Table.forgottenNames);
  for (let { gte } = all; ;) {
    const buckets = [...reader.scan({ ...all, gte, limit: BUCKETS_PER_PAGE })];
    const last = buckets.at(-1);
    if (last === undefined) return;
    yield buckets.flatMap(([, bucket]) => entriesOf(bucket));
    gte = joinKey(last[0], Uint8Array.of(0));
  }
}

export function recordForgotten(rows: Overlay, ns: string, commitSeq: CommitSeq): void {
  storeForgotten(rows, forgottenName(ns, commitSeq));
}

export function forgottenName(ns: string, commitSeq: CommitSeq): ForgottenName {
  return { hash: hashOf(ns), commitSeq };
}

/** Adds an entry, or raises its position. */
export function storeForgotten(rows: Overlay, { hash, commitSeq }: ForgottenName): void {
  const { key, bucket, offset, commitSeq: known } = findName(rows, hash);
  if (commitSeq <= known) return;
  const writer = new ByteWriter(bucket.length + ENTRY_BYTES);
  writer.raw(bucket.subarray(0, offset));
  for (const half of hash) writer.u32(half);
  writer.u64(commitSeq);
  writer.raw(bucket.subarray(offset + ENTRY_BYTES));
  rows.put(key, writer.finish());
}

interface FoundName {
  readonly key: Uint8Array;
  readonly bucket: Uint8Array;
  /** The start of its entry in the bucket, or the end of the bucket if it has none. */
  readonly offset: number;
  readonly commitSeq: CommitSeq;
}

/** The buckets form a tree. A full bucket passes further names to one of its 16 children, by the next digit of their hash. */
function findName(reader: StateReader, [high, low]: Hash): FoundName {
  for (let key: Uint8Array = Uint8Array.of(Table.forgottenNames), depth = 0; ; depth++) {
    const bucket = reader.get(key) ?? NO_VALUE;
    const view = new DataView(bucket.buffer, bucket.byteOffset, bucket.length);
    for (let offset = 0; offset < bucket.length; offset += ENTRY_BYTES) {
      if (view.getUint32(offset) !== high || view.getUint32(offset + 4) !== low) continue;
      const commitSeq = new ByteReader(bucket, offset + HASH_BYTES).u64() as CommitSeq;
      return { key, bucket, offset, commitSeq };
    }
    if (bucket.length < NAMES_PER_BUCKET * ENTRY_BYTES)
      return { key, bucket, offset: bucket.length, commitSeq: 0 as CommitSeq };
    key = joinKey(key, Uint8Array.of((high >>> (4 * (depth % 8))) & 0xf));
  }
}

function entriesOf(bucket: Uint8Array): readonly ForgottenName[] {
  const entries: ForgottenName[] = [];
  for (const bytes = new ByteReader(bucket); bytes.remaining > 0;)
    entries.push({ hash: [bytes.u32(), bytes.u32()], commitSeq: bytes.u64() as CommitSeq });
  return entries;
}

/** Readers have no digest function. With 32 bits, one new name in 4,000 would match one of a million forgotten ones. */
function hashOf(name: string): Hash {
  return [halfOfHash(name, 0x85ebca6b), halfOfHash(name, 0xc2b2ae35)];
}

function halfOfHash(name: string, multiplier: number): number {
  let hash = multiplier;
  for (let at = 0; at < name.length; at++) {
    hash = Math.imul(hash ^ name.charCodeAt(at), multiplier);
    hash ^= hash >>> 15;
  }
  return hash >>> 0;
}
