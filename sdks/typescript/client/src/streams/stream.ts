import { ApiError, CompactedError, ConfigurationError, NotFoundError } from '../errors.js';
import { encodedId, randomId } from '../ids.js';
import { type Fence, fenceHeaders } from '../lease/fence.js';
import type { RetryOptions } from '../options.js';
import type { SharedRequests } from '../sharing/shared-requests.js';
import type { OutgoingRequest } from '../transport/transport.js';
import { type BinaryAnswer, isTransient, type Sender } from '../transport/sender.js';
import { reasonOf } from '../transport/waiting.js';
import type { AppendWindow } from './append-window.js';
import { Appends } from './appends.js';
import { type ContentKind, contentKind, encoded, jsonBytes, loopable } from './content.js';
import {
  BEGINNING,
  pageOf,
  pageRequest,
  placeOf,
  type StreamPage,
  StreamReader,
  type StreamReadOptions,
  type StreamSource,
  valuesOf,
} from './reader.js';

/** Options of `client.stream`. */
export interface StreamOptions {
  /** Aborts all calls and loops of this stream object, which throw the signal's reason. */
  readonly signal?: AbortSignal;
  /** Appends succeed only while this lease is held; they throw `FenceStaleError` otherwise. */
  readonly lease?: Fence;
}

/** When a stream is deleted automatically. Default: never, and for a fork the same as for its source. */
export interface StreamExpiry {
  /** Deletes the stream after this many seconds without a read or write. */
  readonly ttlSeconds?: number;
  /** Deletes the stream at this time: a `Date` or an RFC 3339 string. Excludes `ttlSeconds`. */
  readonly expiresAt?: Date | string;
}

/** Options of `create`. */
export interface CreateStreamOptions extends StreamExpiry {
  /**
   * Decides how the content is read: `application/json` as values, `text/…` as text, all others as bytes. Default
   * `application/octet-stream`.
   */
  readonly contentType?: string;
}

/** Options of `fork`. */
export interface ForkStreamOptions extends StreamExpiry {
  /** The offset up to which the new stream has the same content. Default: the current end. */
  readonly from?: string;
}

/** The state of a stream. */
export interface StreamInfo {
  /** The content type from its creation. */
  readonly contentType: string;
  /** The offset of its end. */
  readonly offset: string;
  /** Whether it is closed, so that nothing will follow. */
  readonly closed: boolean;
  /** Seconds without a read or write after which it is deleted. */
  readonly ttlSeconds?: number;
  /** The time at which it is deleted, RFC 3339. */
  readonly expiresAt?: string;
}

/**
 * An append-only stream. Created by `client.stream(ns, id)`, which sends no request. A loop over it yields all content,
 * then new content as it arrives, and ends when the stream is closed.
 *
 * ```ts
 * import { Client } from '@agentstate/client';
 *
 * const client = new Client('http://127.0.0.1:8080');
 * const answer = await client.stream<string>('agent://demo', 'answer-1').create({ contentType: 'text/plain' });
 * await answer.appendAll(['Hello', ', ', 'world']);
 * await answer.close();
 * for await (const text of answer) console.log(text);
 * // Hello, world
 * ```
 */
export class Stream<Chunk = unknown> implements AsyncIterable<Chunk> {
  private readonly path: string;
  private readonly fence: Readonly<Record<string, string>>;
  private writer: Promise<{ readonly kind: ContentKind; readonly appends: Appends }> | undefined;

  /** @internal */
  constructor(
    private readonly client: {
      readonly sender: Sender;
      readonly requests: SharedRequests;
      readonly appendWindow: AppendWindow;
      readonly retry: Required<RetryOptions>;
    },
    private readonly ns: string,
    /** The id of the stream. */
    readonly id: string,
    private readonly options: StreamOptions = {},
  ) {
    this.path = `/v1/${encodeURIComponent(ns)}/streams/${encodedId(id)}`;
    this.fence = options.lease ? fenceHeaders(options.lease) : {};
  }

  /** Creates the stream, and returns this object. Does nothing if it exists, is open and has the same options. */
  async create({ contentType, ...expiry }: CreateStreamOptions = {}): Promise<this> {
    const headers = {
      ...(contentType !== undefined && { 'content-type': contentType }),
      ...headersOf(expiry),
    };
    const created = await this.send({ method: 'PUT', path: this.path, headers });
    this.writer ??= Promise.resolve(this.writerOf(created.headers.get('content-type') ?? ''));
    return this;
  }

  /**
   * Appends data, and resolves once it is durable on a quorum. Each append is applied once, in the order of the calls.
   * Appends that are made while an earlier one is in progress share a request. If one fails, those after it that were
   * waiting fail, too. If a text ends inside a character, such as an emoji, that half is sent with the next append.
   */
  async append(data: Chunk): Promise<void> {
    const { kind, appends } = await this.writing();
    await appends.add(encoded(data, kind));
  }

  /**
   * Appends everything that a source yields, for example the tokens of a model. It doesn't wait for each part, and reads
   * the source only as fast as the server accepts the data.
   */
  async appendAll(source: AsyncIterable<Chunk> | Iterable<Chunk> | ReadableStream<Chunk>): Promise<void> {
    const { kind, appends } = await this.writing();
    await appends.addAll(encodedParts(source, kind));
  }

  /** Closes the stream, optionally after a last append. Does nothing if it is closed and there is no last append. */
  async close(last?: Chunk): Promise<void> {
    if (last === undefined && this.writer === undefined) {
      await this.send({
        method: 'POST',
        path: this.path,
        headers: { 'stream-closed': 'true', ...this.fence },
      });
      return;
    }
    const { kind, appends } = await this.writing();
    await appends.add(last === undefined ? new Uint8Array() : encoded(last, kind), true);
  }

  /** Closes the stream if it is open, and gives it a time to live. @internal */
  async closeFor(ttlSeconds: number): Promise<void> {
    const headers = { 'stream-closed': 'true', ...headersOf({ ttlSeconds }) };
    const request = { method: 'POST', path: this.path, headers };
    await this.client.requests.send(this.ns, { op: 'append', id: this.id }, request, this.options.signal);
  }

  /** Returns the state of the stream. Throws `NotFoundError` if there is none. */
  async head(): Promise<StreamInfo> {
    const { headers } = await this.send({ method: 'HEAD', path: this.path, headers: {} }).catch(
      async (error: unknown) => {
        // The response to a HEAD has no body that describes the error.
        if (error instanceof ApiError && !isTransient(error)) await this.fetch({ offset: 'now' });
        throw error;
      },
    );
    const { next, contentType, isClosed } = pageOf({ headers, bytes: new Uint8Array() });
    const ttl = headers.get('stream-ttl');
    const expiresAt = headers.get('stream-expires-at');
    return {
      contentType,
      offset: next,
      closed: isClosed,
      ...(ttl !== null && { ttlSeconds: Number(ttl) }),
      ...(expiresAt !== null && { expiresAt }),
    };
  }

  /** Reads the stream from its beginning or from an offset. */
  read(options: StreamReadOptions = {}): StreamReader<Chunk> {
    return new StreamReader<Chunk>(this.source(), options);
  }

  /** Reads the current content from an offset, without decoding text. @internal */
  readBytes(from: string): StreamReader<Uint8Array> {
    return new StreamReader<Uint8Array>({ ...this.source(), kind: 'bytes' }, { from, live: false });
  }

  /** Yields all content, then new content until the stream is closed. */
  [Symbol.asyncIterator](): AsyncGenerator<Chunk, void, undefined> {
    return this.read()[Symbol.asyncIterator]();
  }

  /**
   * Creates a stream with the same content up to an offset. Both then continue independently, and share the content in
   * storage.
   */
  async fork(id: string, { from, ...expiry }: ForkStreamOptions = {}): Promise<Stream<Chunk>> {
    const source = await this.head();
    const { start, skipped } = placeOf(from ?? source.offset);
    const fork = new Stream<Chunk>(this.client, this.ns, id, this.options);
    const hasExpiry = expiry.ttlSeconds !== undefined || expiry.expiresAt !== undefined;
    const headers = {
      'content-type': source.contentType,
      // From the beginning, there is nothing to share.
      ...(start !== BEGINNING && { 'stream-forked-from': this.path, 'stream-fork-offset': start }),
      ...headersOf(hasExpiry ? expiry : source),
    };
    // The server can only divide a stream between appends, so the rest is copied.
    const body =
      skipped === 0 ? undefined : beginningOf(await this.fetch({ offset: start }), skipped, this.source());
    await this.send({ method: 'PUT', path: fork.path, headers, ...(body && { body }) });
    return fork;
  }

  /** Deletes the stream. Does nothing if there is none. */
  async delete(): Promise<void> {
    try {
      await this.send({ method: 'DELETE', path: this.path, headers: { 'idempotency-key': randomId() } });
    } catch (error) {
      // The first of several attempts may have deleted it.
      if (!(error instanceof NotFoundError || error instanceof CompactedError)) throw error;
    }
    // A stream that is created again may have another content type.
    this.writer = undefined;
  }

  /** The content type decides how data is sent. */
  private writing(): NonNullable<typeof this.writer> {
    this.writer ??= this.head().then(
      ({ contentType }) => this.writerOf(contentType),
      (error: unknown) => {
        this.writer = undefined;
        throw error;
      },
    );
    return this.writer;
  }

  private writerOf(contentType: string): { readonly kind: ContentKind; readonly appends: Appends } {
    const kind = contentKind(contentType);
    const appends = new Appends(kind === 'json', this.client.appendWindow, async ({ headers, body }) => {
      const { signal } = this.options;
      if (signal?.aborted) throw reasonOf(signal);
      const { path } = this;
      Object.assign(headers, this.fence);
      if (body.length > 0) headers['content-type'] = contentType;
      const request =
        body.length > 0 ? { method: 'POST', path, headers, body } : { method: 'POST', path, headers };
      await this.client.requests.send(this.ns, { op: 'append', id: this.id }, request, signal);
    });
    return { kind, appends };
  }

  private source(): StreamSource {
    const { retry, sender } = this.client;
    return {
      retry,
      parseJson: (text) => sender.parseJson(text),
      signal: this.options.signal,
      fetch: (search, waitMs) => this.fetch(search, waitMs),
    };
  }

  private async fetch(search: Record<string, string>, waitMs?: number): Promise<StreamPage> {
    return pageOf(await this.send(pageRequest(this.path, search, waitMs)));
  }

  private async send(request: OutgoingRequest): Promise<BinaryAnswer> {
    const { signal } = this.options;
    if (signal?.aborted) throw reasonOf(signal);
    return this.client.sender.sendForBytes(request, signal);
  }
}

/** Returns the first values or bytes of a page as the content of a request. */
function beginningOf(page: StreamPage, count: number, source: StreamSource): Uint8Array {
  const content = contentKind(page.contentType) === 'json' ? valuesOf(page, source) : page.bytes;
  if (content.length < count) throw new ConfigurationError('the stream has no such offset');
  return content instanceof Uint8Array ? content.subarray(0, count) : jsonBytes(content.slice(0, count));
}

function headersOf({ ttlSeconds, expiresAt }: StreamExpiry): Record<string, string> {
  const time = expiresAt instanceof Date ? expiresAt.toISOString() : expiresAt;
  return {
    ...(ttlSeconds !== undefined && { 'stream-ttl': `${ttlSeconds}` }),
    ...(time !== undefined && { 'stream-expires-at': time }),
  };
}

async function* encodedParts(
  source: Parameters<typeof loopable>[0],
  kind: ContentKind,
): AsyncGenerator<Uint8Array | string, void, undefined> {
  for await (const data of loopable(source)) yield encoded(data, kind);
}
