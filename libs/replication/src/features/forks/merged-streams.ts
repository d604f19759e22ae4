// Compares the streams of a fork with those of its origin. Streams have no history, so the changes of each namespace show
// which side has changed a stream, and the present content shows whether one side continues the other.
import { ByteWriter, compareBytes, decodeUtf8 } from '#codec';
import {
  type ComparedStream,
  LIMITS,
  StateError,
  STREAM_END,
  STREAM_START,
  type StreamOperation,
  type StreamPage,
  streamPlace,
} from '#contracts';
import type { PastReads } from './past-reads';

export interface MergeSides {
  readonly ns: string;
  readonly fork: string;
  /** The position of the origin that was forked. */
  readonly forkedSeq: number;
  /** The position of the fork at its creation or last merge. */
  readonly mergedSeq: number;
}

export interface StreamChange {
  readonly ours: ComparedStream;
  readonly isConflict: boolean;
  /** Give the origin's stream the content of the fork's. */
  readonly operations: readonly StreamOperation[];
}

/** A stream at the time of the comparison. Later appends are ignored. */
interface Stream extends ComparedStream, Pick<StreamPage, 'contentType' | 'ttlSeconds' | 'expiresAtMs'> {
  readonly ns: string;
  readonly createdSeq: number;
}

/** `unknown`: the history no longer has all changes. */
type Changed = 'yes' | 'no' | 'unknown';

const NO_DATA: Uint8Array = new Uint8Array(0);

/** Yields the streams that the fork has changed. A conflict has operations only with `takesTheirs`. */
export async function* streamChanges(
  reads: PastReads,
  sides: MergeSides,
  takesTheirs: boolean,
): AsyncGenerator<StreamChange> {
  const { ns, fork, forkedSeq, mergedSeq } = sides;
  const inFork = await changesOf(reads, fork, mergedSeq);
  const ids = new Set([...inFork.ids, ...(inFork.isComplete ? [] : await allIds(reads, fork))]);
  if (ids.size === 0) return;
  const found = [];
  for (const id of ids)
    found.push({ id, ours: await open(reads, ns, id), theirs: await open(reads, fork, id) });
  // Read last, so that it has every change of the streams above.
  const inOrigin = await changesOf(reads, ns, forkedSeq, fork);
  for (const { id, ours, theirs } of found) {
    const isKnown = inFork.ids.has(id) || (theirs?.createdSeq ?? 0) > mergedSeq;
    const changed = inOrigin.ids.has(id) ? 'yes' : inOrigin.isComplete ? 'no' : 'unknown';
    const action = await decide(reads, {
      ours,
      theirs,
      changed,
      isKnown,
      isNew: (theirs?.createdSeq ?? 0) > mergedSeq,
    });
    if (action === 'keep') continue;
    const isConflict = action === 'conflict';
    const operations: StreamOperation[] = [];
    if (!isConflict || takesTheirs) {
      if (ours && action !== 'append') operations.push({ op: 'delete', id });
      if (theirs)
        operations.push(...(await copy(reads, theirs, action === 'append' ? ours?.tail : undefined)));
    }
    const { incarnation = '', tail = 0, isClosed = false } = ours ?? {};
    yield { ours: { id, incarnation, tail, isClosed }, isConflict, operations };
  }
}

interface Comparison {
  readonly ours: Stream | undefined;
  readonly theirs: Stream | undefined;
  /** Whether the origin has changed the stream, except by merges of this fork. */
  readonly changed: Changed;
  /** Whether the fork has certainly changed it, and whether it has created it. */
  readonly isKnown: boolean;
  readonly isNew: boolean;
}

async function decide(
  reads: PastReads,
  { ours, theirs, changed, isKnown, isNew }: Comparison,
): Promise<'keep' | 'append' | 'replace' | 'conflict'> {
  const replacement = changed === 'no' ? 'replace' : 'conflict';
  // A stream that can expire may have done so in the fork.
  if (!theirs) return !ours || ours.expiresAtMs !== undefined ? 'keep' : replacement;
  if (!ours) return isNew ? 'replace' : isKnown ? replacement : 'keep';
  if (hasSameSettings(ours, theirs) && (await haveSameStart(reads, ours, theirs))) {
    if (ours.tail === theirs.tail && ours.isClosed === theirs.isClosed) return 'keep';
    if (continues(theirs, ours)) return 'append';
    if (continues(ours, theirs) && (changed !== 'no' || !isNew)) return 'keep';
  }
  return replacement;
}

function hasSameSettings(left: Stream, right: Stream): boolean {
  if (left.contentType !== right.contentType) return false;
  // Closing a stream can give it a time to live.
  if (left.isClosed !== right.isClosed && (left.isClosed ? left : right).ttlSeconds !== undefined)
    return true;
  return (
    left.ttlSeconds === right.ttlSeconds &&
    (left.ttlSeconds !== undefined || left.expiresAtMs === right.expiresAtMs)
  );
}

function continues(longer: Stream, shorter: Stream): boolean {
  return !shorter.isClosed && longer.tail >= shorter.tail;
}

async function changesOf(
  reads: PastReads,
  ns: string,
  afterSeq: number,
  exceptFork?: string,
): Promise<{ readonly ids: ReadonlySet<string>; readonly isComplete: boolean }> {
  const ids = new Set<string>();
  for (let cursor: string | undefined = `${afterSeq}`; cursor !== undefined;) {
    const page: Page = await reads.read(
      { kind: 'changedStreams', ns, afterSeq: Number(cursor), exceptFork },
      'page',
    );
    for (const id of page.objects) ids.add(decodeUtf8(id));
    cursor = page.nextCursor;
  }
  const isComplete = await reads.timeline(ns, { seq: afterSeq }).then(
    () => true,
    (error: unknown) => {
      if (!(error instanceof StateError) || error.code !== 'compacted') throw error;
      return false;
    },
  );
  return { ids, isComplete };
}

type Page = { readonly objects: readonly Uint8Array[]; readonly nextCursor?: string };

async function allIds(reads: PastReads, ns: string): Promise<readonly string[]> {
  const ids: string[] = [];
  let cursor: string | undefined;
  do {
    const page: Page = await reads.read(
      { kind: 'streamList', ns, prefix: '', limit: LIMITS.pageRows, cursor },
      'page',
    );
    for (const json of page.objects) ids.push((JSON.parse(decodeUtf8(json)) as { readonly id: string }).id);
    cursor = page.nextCursor;
  } while (cursor !== undefined);
  return ids;
}

async function open(reads: PastReads, ns: string, id: string): Promise<Stream | undefined> {
  const page = await reads.stream(ns, id, STREAM_END);
  if (!page) return undefined;
  const { incarnation, contentType, ttlSeconds, expiresAtMs, isLast: isClosed } = page;
  const [tail, createdSeq] = [streamPlace(page.next)?.position ?? 0, parseInt(incarnation, 10)];
  return { ns, id, incarnation, createdSeq, tail, isClosed, contentType, ttlSeconds, expiresAtMs };
}

/** Yields the data of a stream in pages, which end between appends. */
async function* dataOf(
  reads: PastReads,
  { ns, id, incarnation, tail }: Stream,
): AsyncGenerator<Uint8Array, void> {
  for (let from = STREAM_START, position = 0; position < tail;) {
    const page = await reads.stream(ns, id, from);
    if (page?.incarnation !== incarnation)
      throw new StateError('overloaded', 'Another client has deleted a stream of this merge; try again.');
    const writer = new ByteWriter(page.data.reduce((sum, { length }) => sum + length, 0));
    for (const part of page.data) writer.raw(part);
    yield writer.finish().subarray(0, tail - position);
    [from, position] = [page.next, streamPlace(page.next)?.position ?? tail];
  }
}

/** Whether the shorter stream is the beginning of the longer one. */
async function haveSameStart(reads: PastReads, left: Stream, right: Stream): Promise<boolean> {
  const pages = dataOf(reads, right);
  let other = NO_DATA;
  for await (let data of dataOf(reads, left)) {
    while (data.length > 0) {
      if (other.length === 0) other = (await pages.next()).value ?? NO_DATA;
      const length = Math.min(data.length, other.length);
      if (length === 0) return true;
      if (compareBytes(data.subarray(0, length), other.subarray(0, length)) !== 0) return false;
      [data, other] = [data.subarray(length), other.subarray(length)];
    }
  }
  return true;
}

/** Returns the operations that create a copy, or that continue one of the length `from`. Ends early beyond a merge's limit. */
async function copy(reads: PastReads, stream: Stream, from?: number): Promise<readonly StreamOperation[]> {
  const { id, contentType, ttlSeconds, isClosed } = stream;
  const operations: StreamOperation[] = [];
  const expiry = ttlSeconds === undefined ? { expiresAtMs: stream.expiresAtMs } : { ttlSeconds };
  if (from === undefined)
    operations.push({
      op: 'create',
      id,
      contentType,
      isClosed: false,
      data: NO_DATA,
      sourceEpoch: 0,
      ...expiry,
    });
  let position = -(from ?? 0);
  for await (const page of dataOf(reads, stream)) {
    const data = page.subarray(Math.max(0, -position));
    if (data.length > 0) operations.push({ op: 'append', id, contentType, data, isLast: false });
    if ((position += page.length) > LIMITS.writeBytes) break;
  }
  if (isClosed) operations.push({ op: 'append', id, contentType, data: NO_DATA, isLast: true, ttlSeconds });
  return operations;
}
