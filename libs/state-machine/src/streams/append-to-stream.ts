import { ByteReader, ByteWriter, varintLength } from '#codec';
import {
  LIMITS,
  mediaTypeOf,
  type AppendToStream,
  type ProducerPosition,
  type StreamResult,
} from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { checkFence } from '../objects/apply-write';
import { producerKey } from '../store/keys';
import { offsetAt } from './epochs';
import { refused, resultOf } from './results';
import type { StreamRow } from './stream-row';
import { extended, storeStream, type StreamsPlace, withData } from './stored-streams';

/**
 * Appends to a stream, closes it, or both. A repeated append of a producer succeeds without an effect, even if the
 * stream was closed since.
 */
export function appendToStream(
  { state, tsMs }: StreamsPlace,
  ns: number,
  operation: AppendToStream,
  stream: StreamRow,
): StreamResult {
  const { id, data, isLast, seq, producer, ttlSeconds } = operation;
  const stale = checkFence(state, operation, ns, tsMs)?.outcome;
  if (stale?.kind === 'rejected') return refused(stale.code, stale.detail);
  const key = producer && producerKey(ns, stream.key, producer.id);
  const known = key && readProducer(state, key);
  if (producer && known && isCovered(producer, known)) return resultOf('repeated', stream, known.seq);
  const error = producer && producerError(producer, known);
  if (error) return error;
  if (stream.isClosed) {
    if (data.length === 0 && isLast && !producer) return resultOf('repeated', stream);
    return refused('conflict', `stream ${JSON.stringify(id)} is closed`, {
      closed: true,
      next_offset: offsetAt(stream, stream.tail),
    });
  }
  if (data.length > 0 && mediaTypeOf(operation.contentType) !== mediaTypeOf(stream.contentType))
    return refused('conflict', `the content type of stream ${JSON.stringify(id)} is ${stream.contentType}`);
  if (seq !== undefined && stream.lastSeq !== '' && seq <= stream.lastSeq)
    return refused('conflict', `Stream-Seq must be higher than that of the last append, ${stream.lastSeq}`);
  const isNew = producer !== undefined && known === undefined;
  if (isNew && stream.producers >= LIMITS.streamProducers)
    return refused(
      'conflict',
      `the stream has ${LIMITS.streamProducers} producers; reuse the id of one of them`,
    );
  if (key) storeProducer(state, key, producer);
  const expiring = ttlSeconds === undefined ? stream : { ...stream, ttlSeconds, expiresAtMs: 0 };
  const changed = {
    ...extended(withData(state, ns, expiring, data), tsMs),
    isClosed: isLast,
    lastSeq: seq ?? stream.lastSeq,
    producers: stream.producers + (isNew ? 1 : 0),
  };
  storeStream(state, ns, { id, stream: changed, previous: stream });
  return resultOf('changed', changed, producer?.seq);
}

type Known = Omit<ProducerPosition, 'id'>;

/** Whether a stream already has this append of a producer. */
export function isRepeatedAppend(
  state: BatchState,
  ns: number,
  { key }: StreamRow,
  producer: ProducerPosition,
): boolean {
  const known = readProducer(state, producerKey(ns, key, producer.id));
  return known !== undefined && isCovered(producer, known);
}

const isCovered = ({ epoch, seq }: Known, known: Known): boolean => epoch === known.epoch && seq <= known.seq;

function producerError(
  { id, epoch, seq }: ProducerPosition,
  known: Known | undefined,
): StreamResult | undefined {
  const name = `producer ${JSON.stringify(id)}`;
  if (known && epoch < known.epoch) {
    const detail = `${name} was replaced: its epoch is now ${known.epoch}`;
    return refused('producer_fenced', detail, { producer_epoch: known.epoch });
  }
  if (known && epoch > known.epoch && seq !== 0)
    return refused('invalid_request', `Producer-Seq: the first append of an epoch must have 0`);
  const expected = known?.epoch === epoch ? known.seq + 1 : 0;
  if (seq === expected) return undefined;
  const detail = `an append of ${name} is missing: expected Producer-Seq ${expected}, received ${seq}`;
  return refused('conflict', detail, { expected_seq: expected, received_seq: seq });
}

function readProducer({ rows }: BatchState, key: Uint8Array): Known | undefined {
  const row = rows.get(key);
  if (!row) return undefined;
  const reader = new ByteReader(row);
  return { epoch: reader.varint(), seq: reader.varint() };
}

function storeProducer({ rows }: BatchState, key: Uint8Array, { epoch, seq }: ProducerPosition): void {
  const writer = new ByteWriter(varintLength(epoch) + varintLength(seq));
  writer.varint(epoch);
  writer.varint(seq);
  rows.put(key, writer.finish());
}
