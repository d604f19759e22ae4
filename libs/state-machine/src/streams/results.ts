import type { ErrorCode, ErrorExtras, StreamResult } from '#contracts';
import { epochAt } from './epochs';
import type { StreamRow } from './stream-row';

type Effect = Extract<StreamResult, { kind: 'stream' }>['effect'];

export function resultOf(effect: Effect, stream: StreamRow, producerSeq?: number): StreamResult {
  const { contentType, tail, isClosed } = stream;
  const epoch = epochAt(stream, tail);
  const producer = producerSeq === undefined ? {} : { producerSeq };
  return {
    kind: 'stream',
    effect,
    contentType,
    tail,
    isClosed,
    ...(epoch === 0 ? {} : { epoch }),
    ...producer,
  };
}

export function refused(
  code: ErrorCode,
  detail: string,
  extras?: ErrorExtras,
): Extract<StreamResult, { kind: 'refused' }> {
  return { kind: 'refused', code, detail, ...(extras === undefined ? {} : { extras }) };
}

/** The id belongs to a deleted stream that still has forks. */
export function blocked(id: string): StreamResult {
  const detail = `stream ${JSON.stringify(id)} was deleted, but other streams were forked from it; delete those first`;
  return refused('conflict', detail);
}
