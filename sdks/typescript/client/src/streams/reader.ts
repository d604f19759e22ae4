import { CHECK_ENDPOINT, ConfigurationError, ProtocolError } from '../errors.js';
import type { RetryOptions } from '../options.js';
import type { OutgoingRequest } from '../transport/transport.js';
import { joinedBytes } from '../transport/response-body.js';
import { type BinaryAnswer, isTransient } from '../transport/sender.js';
import { backoffMs, wait } from '../transport/waiting.js';
import { completeLength, type ContentKind, contentKind, decoded } from './content.js';

/** The longest time that a node may wait for new data before it responds. The reader then sends another request. */
const POLL_MS = 20_000;
/** Longest delay between attempts to continue. */
const MAX_DELAY_MS = 10_000;
/** The offset before the first byte. */
export const BEGINNING = '-1';
const EMPTY = new Uint8Array();

/** Options of `read`. */
export interface StreamReadOptions {
  /** Where to begin: an `offset`, or `'now'` for new data only. Default: the beginning of the stream. */
  readonly from?: string;
  /** Waits for new data until the stream is closed. With `false`, the loop ends at the current end. Default true. */
  readonly live?: boolean;
}

/** A part of a stream as the server returns it. */
export interface StreamPage {
  readonly bytes: Uint8Array;
  readonly contentType: string;
  /** The offset after the page. */
  readonly next: string;
  /** Whether the page reaches the end of the stream. */
  readonly isLast: boolean;
  readonly isClosed: boolean;
  readonly cursor: string | undefined;
}

/** The progress of a loop over a stream. */
interface Place {
  /** The offset of the next page. */
  start: string;
  /** Values or bytes after it that an earlier loop has processed. */
  skipped: number;
  /** The beginning of a character that ends on the next page. */
  held: Uint8Array;
}

/** The requests of a reader. */
export interface StreamSource {
  readonly retry: Required<RetryOptions>;
  readonly signal: AbortSignal | undefined;
  /** Replaces the kind that belongs to the content type. */
  readonly kind?: ContentKind;
  readonly parseJson: (text: string) => unknown;
  readonly fetch: (search: Record<string, string>, waitMs?: number) => Promise<StreamPage>;
}

/**
 * Yields the content of a stream: the values of a JSON stream, the text of a text stream, the bytes of any other. After
 * a failure, it continues where it stopped. A second loop continues where the first one ended.
 */
export class StreamReader<Chunk = unknown> implements AsyncIterable<Chunk> {
  #offset: string;
  private readonly isLive: boolean;
  private hasRead = false;

  /** @internal */
  constructor(
    private readonly source: StreamSource,
    { from = BEGINNING, live = true }: StreamReadOptions,
  ) {
    this.#offset = from;
    this.isLive = live;
  }

  /** The offset after the last chunk. Store it once the chunk is processed, and later continue with `read({ from })`. */
  get offset(): string {
    return this.#offset;
  }

  /** Yields the next chunks. Throws the signal's reason if it is aborted. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Chunk, void, undefined> {
    const place: Place = { ...placeOf(this.#offset), held: EMPTY };
    let kind: ContentKind = 'bytes';
    let cursor: string | undefined;
    for (;;) {
      const page = await this.page(place.start, cursor);
      this.hasRead = true;
      // A response without content has no content type.
      if (page.bytes.length > 0) kind = this.source.kind ?? contentKind(page.contentType);
      const chunks = kind === 'json' ? this.values(page, place) : this.content(page, place, kind === 'text');
      yield* chunks as Iterable<Chunk>;
      if (place.skipped === 0 && place.held.length === 0) this.#offset = page.next;
      if (page.isClosed || (page.isLast && !this.isLive)) return;
      place.start = page.next;
      cursor = page.cursor;
    }
  }

  private *values(page: StreamPage, place: Place): Generator<unknown, void, undefined> {
    const values = page.bytes.length === 0 ? [] : valuesOf(page, this.source);
    for (let at = place.skipped; at < values.length; at++) {
      this.#offset = at + 1 < values.length ? `${place.start}+${at + 1}` : page.next;
      yield values[at];
    }
    place.skipped = Math.max(0, place.skipped - values.length);
  }

  private *content(
    { bytes, next, isClosed }: StreamPage,
    place: Place,
    isText: boolean,
  ): Generator<string | Uint8Array, void, undefined> {
    const content = joinedBytes([place.held, bytes.subarray(place.skipped)]);
    // The rest of an incomplete character follows on the next page.
    const end = isText && !isClosed ? completeLength(content) : content.length;
    place.skipped = Math.max(0, place.skipped - bytes.length);
    place.held = content.slice(end);
    if (end === 0) return;
    this.#offset = end === content.length ? next : `${place.start}+${bytes.length - place.held.length}`;
    yield isText ? decoded(content.subarray(0, end)) : content;
  }

  /** Requests the next page. Once the stream was read, a live reader waits until the server is available again. */
  private async page(offset: string, cursor: string | undefined): Promise<StreamPage> {
    const { fetch, retry, signal } = this.source;
    // Without an offset, a repeated request could skip data.
    if (!this.isLive || offset === 'now') return fetch({ offset });
    const search = { ...(cursor !== undefined && { cursor }), live: 'long-poll', offset };
    for (let failures = 0; ;) {
      try {
        return await fetch(search, POLL_MS);
      } catch (error) {
        if (signal?.aborted || !this.hasRead || !isTransient(error)) throw error;
        await wait(backoffMs(++failures, { ...retry, maxDelayMs: MAX_DELAY_MS }), signal);
      }
    }
  }
}

/** Divides an offset of a reader into that of the server and the number of values or bytes after it. */
export function placeOf(offset: string): { readonly start: string; readonly skipped: number } {
  const [start = '', skipped = '0'] = offset.split('+');
  if (start !== '' && /^\d{1,15}$/.test(skipped)) return { start, skipped: Number(skipped) };
  throw new ConfigurationError(`${JSON.stringify(offset)} is not an offset of a stream`);
}

export function valuesOf({ bytes }: StreamPage, source: StreamSource): readonly unknown[] {
  try {
    const values: unknown = source.parseJson(decoded(bytes));
    if (Array.isArray(values)) return values;
  } catch {
    // The same error as for other JSON.
  }
  throw new ProtocolError(`the content of the stream is not a JSON array; ${CHECK_ENDPOINT}`);
}

export function pageOf({ headers, bytes }: BinaryAnswer): StreamPage {
  const next = headers.get('stream-next-offset');
  if (next === null) throw new ProtocolError(`the response has no Stream-Next-Offset; ${CHECK_ENDPOINT}`);
  const isClosed = headers.get('stream-closed') === 'true';
  return {
    bytes,
    next,
    isClosed,
    isLast: isClosed || headers.get('stream-up-to-date') === 'true',
    contentType: headers.get('content-type') ?? '',
    cursor: headers.get('stream-cursor') ?? undefined,
  };
}

/** The request of a page. */
export function pageRequest(path: string, search: Record<string, string>, waitMs = 0): OutgoingRequest {
  const query = new URLSearchParams(search).toString();
  return { method: 'GET', path: `${path}?${query}`, headers: {}, waitMs };
}
