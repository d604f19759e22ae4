import {
  isJsonStream,
  LIMITS,
  mediaTypeOf,
  type CreateStream,
  type ForkOrigin,
  type StreamResult,
} from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { epochsFrom, isOfOtherData } from './epochs';
import { lengthOfMessages } from './json-messages';
import { blocked, refused, resultOf } from './results';
import { isBoundary, piecesFrom } from './stream-data';
import { type InheritedData, isUnexpired, readStreamRow, type StreamRow } from './stream-row';
import { extended, storeStream, type StreamsPlace, withData } from './stored-streams';

/** Returns the result of a create whose id is taken. It succeeds if the stream has the same configuration. */
export function confirmStream(wanted: CreateStream, stream: StreamRow): StreamResult {
  if (stream.isGone) return blocked(wanted.id);
  const { fork, contentType, ttlSeconds, expiresAtMs } = wanted;
  const { origin } = stream;
  const isFork = fork !== undefined;
  const hasType =
    contentType === undefined ? isFork : mediaTypeOf(contentType) === mediaTypeOf(stream.contentType);
  const hasExpiry =
    ttlSeconds === undefined && expiresAtMs === undefined
      ? isFork || stream.expiresAtMs === 0
      : ttlSeconds === stream.ttlSeconds && (expiresAtMs ?? stream.expiresAtMs) === stream.expiresAtMs;
  const hasOrigin =
    fork?.source === origin?.source &&
    fork?.subOffset === origin?.subOffset &&
    (fork?.offset === undefined || fork.offset === origin?.offset);
  if (hasType && hasExpiry && hasOrigin && wanted.isClosed === stream.isClosed)
    return resultOf('repeated', stream);
  return refused('conflict', `stream ${JSON.stringify(wanted.id)} exists with another configuration`);
}

/** Creates a stream whose id is free. `key` is unique in the namespace. */
export function createStream(place: StreamsPlace, operation: CreateStream, key: Uint8Array): StreamResult {
  const { state, tsMs } = place;
  const { id, fork, data, isClosed } = operation;
  const begun = fork === undefined ? NO_FORK : beginFork(place, operation, fork);
  if ('kind' in begun) return begun;
  const namespace = state.namespace(place.ns) ?? state.createNamespace(place.ns);
  const tail = begun.inherited.at(-1)?.end ?? 0;
  const created: StreamRow = {
    key,
    isClosed,
    isGone: false,
    lastSeq: '',
    forks: 0,
    producers: 0,
    ...begun,
    contentType: operation.contentType ?? begun.contentType,
    ...ownExpiry(operation, tsMs),
    tail,
    epochs: epochsFrom(begun, tail, operation.sourceEpoch === undefined ? undefined : place.seq),
  };
  const stream = extended(withData(state, namespace.number, created, data), tsMs);
  storeStream(state, namespace.number, { id, stream });
  return resultOf('created', stream);
}

type Expiry = Pick<StreamRow, 'ttlSeconds' | 'expiresAtMs'>;

function ownExpiry({ ttlSeconds, expiresAtMs }: CreateStream, tsMs: number): Expiry | undefined {
  if (ttlSeconds !== undefined) return { ttlSeconds, expiresAtMs: 0 };
  // Expiry never returns to a time that has passed.
  return expiresAtMs === undefined
    ? undefined
    : { ttlSeconds: undefined, expiresAtMs: Math.max(expiresAtMs, tsMs + 1) };
}

/** The properties that a fork takes over from its source, or the defaults of a stream without one. */
type Beginning = Expiry & Pick<StreamRow, 'contentType' | 'origin' | 'depth' | 'inherited' | 'epochs'>;

const NO_FORK: Beginning = {
  contentType: '',
  ttlSeconds: undefined,
  expiresAtMs: 0,
  origin: undefined,
  depth: 0,
  inherited: [],
  epochs: [],
};

/** Checks where a fork begins, and counts it at its source. */
function beginFork(
  { state, ns, tsMs }: StreamsPlace,
  { contentType, sourceEpoch: epoch }: CreateStream,
  { source: id, offset: wanted, subOffset }: ForkOrigin,
): Beginning | Extract<StreamResult, { kind: 'refused' }> {
  const name = `stream ${JSON.stringify(id)}, the source of the fork,`;
  const number = state.namespace(ns)?.number;
  const source = number === undefined ? undefined : readStreamRow(state.rows, number, id);
  if (number === undefined || !source || !isUnexpired(source, tsMs))
    return refused('not_found', `${name} does not exist`);
  if (source.isGone) return refused('conflict', `${name} was deleted`);
  if (contentType !== undefined && mediaTypeOf(contentType) !== mediaTypeOf(source.contentType))
    return refused('conflict', `${name} has another content type, ${source.contentType}`);
  if (source.depth >= LIMITS.streamForks)
    return refused(
      'conflict',
      `${name} is the last of ${LIMITS.streamForks} forks of each other; copy it instead`,
    );
  const offset = wanted ?? source.tail;
  if (
    wanted !== undefined &&
    epoch !== undefined &&
    isOfOtherData(state.rows, source, { epoch, position: offset })
  )
    return refused('compacted', `Stream-Fork-Offset: ${name} no longer has the data before this offset`);
  if (offset > source.tail || !isBoundary(state.rows, number, source, offset))
    return refused('invalid_request', `Stream-Fork-Offset: ${name} does not have this offset`);
  const end = subOffset === 0 ? offset : endOfSubOffset(state, number, source, { offset, subOffset });
  if (end === undefined)
    return refused('invalid_request', 'Stream-Fork-Sub-Offset: the append at Stream-Fork-Offset is shorter');
  storeStream(state, number, { id, stream: { ...source, forks: source.forks + 1 }, previous: source });
  return {
    contentType: source.contentType,
    ttlSeconds: source.ttlSeconds,
    expiresAtMs: source.ttlSeconds === undefined ? source.expiresAtMs : 0,
    origin: { source: id, offset, subOffset },
    depth: source.depth + 1,
    inherited: dataUpTo(source, end),
    epochs: source.epochs,
  };
}

/** Returns the position after `subOffset` messages or bytes of the append at `offset`; `undefined` if it is shorter. */
function endOfSubOffset(
  { rows }: BatchState,
  ns: number,
  source: StreamRow,
  { offset, subOffset }: { readonly offset: number; readonly subOffset: number },
): number | undefined {
  for (const { bytes } of piecesFrom(rows, ns, source, offset)) {
    const length = isJsonStream(source.contentType) ? lengthOfMessages(bytes, subOffset) : subOffset;
    return length === undefined || length > bytes.length ? undefined : offset + length;
  }
  return undefined;
}

function dataUpTo({ key, tail, inherited }: StreamRow, end: number): readonly InheritedData[] {
  const parts: InheritedData[] = [];
  let from = 0;
  for (const part of [...inherited, { key, end: tail }]) {
    if (from >= end) break;
    if (part.end > from) parts.push({ key: part.key, end: Math.min(part.end, end) });
    from = part.end;
  }
  return parts;
}
