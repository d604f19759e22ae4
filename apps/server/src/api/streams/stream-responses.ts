import type { FastifyReply } from 'fastify';
import {
  type AppendToStream,
  isJsonStream,
  StateError,
  streamOffset,
  type StreamPage,
  type StreamResult,
} from '#contracts';
import { type ApiReply, setHeaders } from '../../pipeline';

const OPEN = Buffer.from('[');
const CLOSE = Buffer.from(']');

/** Headers of every response about a stream: its content comes from clients and must not run in a browser. */
export const PROTECTIVE_HEADERS = {
  'x-content-type-options': 'nosniff',
  'cross-origin-resource-policy': 'same-origin',
  'content-security-policy': 'sandbox',
} as const;

/** The content of a page as clients receive it: the bytes, or an array of JSON messages. */
export function contentOf({ contentType, data }: Pick<StreamPage, 'contentType' | 'data'>): Buffer {
  if (!isJsonStream(contentType)) return Buffer.concat(data);
  const messages = Buffer.concat([OPEN, ...data, CLOSE]);
  if (data.length === 0) return messages;
  // The last message ends with a comma, too.
  messages[messages.length - 2] = CLOSE[0] as number;
  return messages.subarray(0, -1);
}

/** Sets the headers that describe a page. */
export function describePage(reply: FastifyReply, page: StreamPage, cursor?: string): void {
  reply.header('stream-next-offset', page.next);
  if (page.isAtEnd) reply.header('stream-up-to-date', 'true');
  if (page.isLast) reply.header('stream-closed', 'true');
  else if (cursor !== undefined) reply.header('stream-cursor', cursor);
}

/** Identifies the content of a page. It changes when the stream is closed, so that no client misses the end. */
export function etagOf(page: StreamPage): string {
  return `"${page.incarnation}:${page.start}:${page.next}${page.isLast ? ':c' : ''}"`;
}

const INTERVAL_MS = 20_000;
const EPOCH_MS = Date.UTC(2024, 9, 9);
const JITTER_INTERVALS = 180;

/**
 * Returns the next cursor of a live read. It changes over time and never repeats the client's, so that caches don't
 * return an old response forever (PROTOCOL.md, section 10.1).
 */
export function nextCursor(given: string | undefined): string {
  const current = Math.floor((Date.now() - EPOCH_MS) / INTERVAL_MS);
  const before = given !== undefined && /^\d{1,15}$/.test(given) ? Number(given) : -1;
  const isAhead = before >= current;
  return String(isAhead ? before + 1 + Math.floor(Math.random() * JITTER_INTERVALS) : current);
}

type Written = Extract<StreamResult, { kind: 'stream' }>;
type Refusal = Extract<StreamResult, { kind: 'refused' }>;

/** The headers that describe the end of a stream after a write. */
export function tailHeaders({ tail, epoch, isClosed }: Written): Record<string, string> {
  const headers: Record<string, string> = { 'stream-next-offset': streamOffset(tail, epoch) };
  if (isClosed) headers['stream-closed'] = 'true';
  return headers;
}

export function appendResponse(
  { producer, data }: AppendToStream,
  result: Written,
): { readonly status: number; readonly headers: Record<string, string> } {
  const headers = tailHeaders(result);
  if (producer) headers['producer-epoch'] = String(producer.epoch);
  if (producer) headers['producer-seq'] = String(result.producerSeq);
  // The protocol distinguishes new data from a repeated append by the status.
  const hasNewData = producer !== undefined && data.length > 0 && result.effect === 'changed';
  return { status: hasNewData ? 200 : 204, headers };
}

function refusalHeaders({ extras = {} }: Refusal): Record<string, string> {
  const headers = Object.entries({
    'stream-closed': extras.closed,
    'stream-next-offset': extras.next_offset,
    'producer-epoch': extras.producer_epoch,
    'producer-expected-seq': extras.expected_seq,
    'producer-received-seq': extras.received_seq,
  });
  return Object.fromEntries(
    headers.flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]])),
  );
}

/** Sets the headers of a refused operation, and throws its error. */
export function refuse(reply: ApiReply, refusal: Refusal): never {
  setHeaders(reply, refusalHeaders(refusal));
  throw new StateError(refusal.code, refusal.detail, refusal.extras);
}
