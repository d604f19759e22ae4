import { Inject, Injectable } from '@nestjs/common';
import type { FastifyReply } from 'fastify';
import { encodeCommand } from '#codec';
import {
  type CommandOutcome,
  type CommitSeq,
  CONDITIONAL_DELETES_LEVEL,
  LIMITS,
  type ReadRequest,
  RETRIES_LEVEL,
  RUN_IDS,
  StateError,
  STREAM_END,
  STREAM_START,
  type StreamAppend,
  type StreamOperation,
  type StreamPage,
  type StreamRequest,
  type StreamResult,
  streamLifetimeMs,
} from '#contracts';
import type { Caller, Consistency, Engine } from '#replication';
import { Authorizer } from '../../auth';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField } from '../../http/errors';
import { isEventSource } from '../../http/event-source';
import { checkId, pathParameter } from '../../http/identifiers';
import { type ApiReply, type ApiRequest, type HttpRequest, setHeaders } from '../../pipeline';
import { ENGINE } from '../../replication';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { EventStream } from '../responses/event-stream';
import { rejection } from '../responses/responses';
import { followStream, StreamChanges } from './stream-changes';
import { isTextStream, StreamEvents } from './stream-events';
import {
  readAppend,
  readCreate,
  readDelete,
  refuseStreamConditions,
  type StreamName,
} from './stream-requests';
import {
  appendResponse,
  contentOf,
  describePage,
  etagOf,
  nextCursor,
  PROTECTIVE_HEADERS,
  refuse,
  tailHeaders,
} from './stream-responses';

const TIMEOUT_MS = 10_000;
/** Maximum time of a long-poll, and of an event stream. Clients then continue with another request. */
const POLL_MS = 15_000;
/** A client without an offset gets one soon, so that it can resume if its connection breaks. */
const FIRST_POLL_MS = 3_000;
const EVENTS_MS = 60_000;
const LINEARIZABLE = { kind: 'linearizable' } as const;

/** A stream, or the feed of a namespace if there is no id. */
type Readable = Pick<StreamName, 'ns'> & Partial<StreamName> & Pick<StreamRequest, 'wholeCharacters'>;

/** Serves streams by the Durable Streams protocol. */
@Injectable()
export class StreamsService {
  /** Streams whose use is being recorded. */
  private readonly touched = new Set<string>();

  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    private readonly authorizer: Authorizer,
  ) {}

  async create(request: HttpRequest, reply: FastifyReply): Promise<void> {
    const name = this.begin(request, reply);
    const { streamsNamespace } = this.config;
    const typeOf = (id: string): Promise<string | undefined> =>
      this.read({ ...name, id }, STREAM_END).then(({ contentType }) => contentType);
    const body = request.body as Buffer;
    const operation = await readCreate(
      name,
      { headers: request.headers, body },
      { streamsNamespace, typeOf },
    );
    const result = await this.write(name, operation, request, reply);
    const isNew = result.effect === 'created';
    if (isNew) reply.header('location', `${request.protocol}://${request.host}${request.originalUrl}`);
    reply.header('content-type', result.contentType);
    reply
      .status(isNew ? 201 : 200)
      .headers(tailHeaders(result))
      .send();
  }

  async append(request: ApiRequest, reply: ApiReply): Promise<void> {
    const name = this.begin(request, reply);
    const operation = readAppend(name.id, request.headers, request.body as Buffer);
    const { status, headers } = appendResponse(operation, await this.write(name, operation, request, reply));
    setHeaders(reply, headers).code(status).send();
  }

  async remove(request: HttpRequest, reply: FastifyReply): Promise<void> {
    const name = this.begin(request, reply);
    const operation = readDelete(name.id, request.headers);
    // Older nodes ignore the condition. A refusal would stop all prunes until the end of the upgrade.
    const isSupported = this.engine.commandLevel >= CONDITIONAL_DELETES_LEVEL;
    await this.write(name, isSupported ? operation : { op: 'delete', id: name.id }, request, reply);
    reply.status(204).send();
  }

  get(request: HttpRequest, reply: FastifyReply): Promise<void> {
    return this.send(this.begin(request, reply), request, reply);
  }

  /** Serves the objects of a namespace and their changes as a stream. */
  feed(request: HttpRequest, reply: FastifyReply): Promise<void> {
    reply.headers(PROTECTIVE_HEADERS);
    return this.send({ ns: request.access.ns }, request, reply);
  }

  private async send(name: Readable, request: HttpRequest, reply: FastifyReply): Promise<void> {
    if (request.method === 'HEAD') return this.head(name, reply);
    const query = request.query as Partial<Record<string, string>>;
    for (const [parameter, value] of Object.entries(query))
      if (typeof value !== 'string') throw invalidField(parameter, 'must be sent once');
    const { offset, live, cursor, encoding } = query;
    if (live !== undefined && live !== 'long-poll' && live !== 'sse')
      throw invalidField('live', 'must be long-poll or sse');
    if (live !== undefined && offset === undefined) throw invalidField('offset', 'is required with live');
    const wholeCharacters = live === 'sse' && encoding !== 'base64';
    // An EventSource reconnects with its first URL, and with the id of its last event.
    const resumedAt = live === 'sse' && isEventSource(request) && request.headers['last-event-id'];
    const from = resumedAt ? String(resumedAt) : (offset ?? STREAM_START);
    const page = await this.read({ wholeCharacters, ...name }, from);
    this.touch(name, page);
    if (live === 'sse') return this.sendEvents({ wholeCharacters, ...name }, page, reply, cursor);
    if (live === 'long-poll') return this.poll(name, page, request, reply, cursor);
    if (offset === STREAM_END) reply.header('cache-control', 'no-store');
    else if (this.isUnchanged(page, request, reply)) return void reply.status(304).send();
    describePage(reply, page);
    reply.header('content-type', page.contentType).send(contentOf(page));
  }

  private async head(name: Readable, reply: FastifyReply): Promise<void> {
    const page = await this.read(name, STREAM_END);
    describePage(reply, page);
    reply.header('content-type', page.contentType).header('cache-control', 'no-store');
    if (page.ttlSeconds !== undefined) reply.header('stream-ttl', String(page.ttlSeconds));
    else if (page.expiresAtMs !== undefined)
      reply.header('stream-expires-at', new Date(page.expiresAtMs).toISOString());
    reply.send();
  }

  /** Sets the headers for caches, and returns whether the client already has this page. */
  private isUnchanged(page: StreamPage, request: HttpRequest, reply: FastifyReply): boolean {
    const etag = etagOf(page);
    // Data never changes, but more may follow the last page at any time.
    const caching = page.isAtEnd ? 'private, no-cache' : 'private, max-age=60, stale-while-revalidate=300';
    reply.header('etag', etag).header('cache-control', caching);
    // A list, with the weak comparison (RFC 9110, section 13.1.2): a gateway that compresses marks the ETag as weak.
    const known = request.headers['if-none-match']?.split(',') ?? [];
    return known.some((one) => one.trim().replace(/^W\//, '') === etag);
  }

  /** Responds with the page, or with the next one if there is no data yet. */
  private async poll(
    name: Readable,
    first: StreamPage,
    request: HttpRequest,
    reply: FastifyReply,
    cursor: string | undefined,
  ): Promise<void> {
    let page = first;
    if (page.data.length === 0 && !page.isLast) {
      const changes = new StreamChanges();
      const { offset } = request.query as { readonly offset?: string };
      const waitMs = offset === STREAM_END ? FIRST_POLL_MS : POLL_MS;
      const stop = await this.follow(name, changes, reply, waitMs);
      try {
        page = (await this.nextPage(name, page.next, changes)) ?? page;
      } finally {
        stop();
      }
    }
    describePage(reply, page, nextCursor(cursor));
    if (page.data.length === 0) return void reply.status(204).send();
    reply.header('etag', etagOf(page)).header('cache-control', 'private, no-cache');
    reply.header('content-type', page.contentType).send(contentOf(page));
  }

  /**
   * Sends events while the client reads them. Between them it only has a position, so a slow client needs no more memory
   * than one page. A client at the end of the stream gets small appends as they are applied, without a read.
   */
  private async sendEvents(
    name: Readable,
    first: StreamPage,
    reply: FastifyReply,
    cursor: string | undefined,
  ): Promise<void> {
    const { contentType } = first;
    const encoding = name.wholeCharacters && isTextStream(contentType) ? 'utf8' : 'base64';
    if (encoding === 'base64') reply.header('stream-sse-data-encoding', encoding);
    const stream = new EventStream(reply, { 'content-type': 'text/event-stream' });
    const events = new StreamEvents({ contentType, encoding, cursor, hasIds: isEventSource(reply.request) });
    const changes = new StreamChanges();
    const stop = await this.follow(name, changes, reply, EVENTS_MS);
    const push = (append: StreamAppend): boolean => {
      const text = stream.needsDrain ? undefined : events.ofAppend(append);
      if (text) stream.write(text);
      return text !== undefined;
    };
    const send = async (): Promise<void> => {
      // Read again, because the stream may have changed before this node followed it.
      let page: StreamPage | undefined = first.isAtEnd ? await this.read(name, first.start) : first;
      while (page !== undefined) {
        stream.write(events.ofPage(page));
        if (page.isLast) return;
        const seq: CommitSeq | undefined = page.isAtEnd ? await changes.next(push) : undefined;
        await stream.drained();
        page = await this.nextPage(name, events.next, changes, seq);
      }
    };
    stream.open();
    void send()
      // The client reconnects, and then gets the error as a response.
      .catch(() => undefined)
      .finally(() => {
        stop();
        stream.end();
      });
  }

  /**
   * Waits for data after `from`, or for the end of the stream. The first read includes the change at `seq`, or all changes
   * so far. Returns `undefined` when the wait is over.
   */
  private async nextPage(
    name: Readable,
    from: string,
    changes: StreamChanges,
    seq?: CommitSeq,
  ): Promise<StreamPage | undefined> {
    let place = from;
    for (let newest = seq; !changes.isOver;) {
      const page = await this.read(name, place, newest);
      if (page.data.length > 0 || page.isLast) return page;
      place = page.next;
      newest = page.isAtEnd ? await changes.next() : undefined;
    }
    return undefined;
  }

  private follow(
    { id }: Readable,
    changes: StreamChanges,
    reply: FastifyReply,
    forMs: number,
  ): Promise<() => void> {
    return followStream(
      { engine: this.engine, authorizer: this.authorizer, request: reply.request },
      id,
      changes,
      forMs,
    );
  }

  private begin(request: ApiRequest, reply: ApiReply): StreamName {
    setHeaders(reply, PROTECTIVE_HEADERS);
    if (request.method !== 'GET' && request.method !== 'HEAD')
      refuseStreamConditions(request.headers, request.method);
    return { ns: request.access.ns, id: checkId(pathParameter(request.params, 'id')) };
  }

  /** Reads a page of a stream that includes the change at `seq`, or all changes so far. */
  private async read(
    { ns, id, wholeCharacters }: Readable,
    from: string,
    seq?: CommitSeq,
  ): Promise<StreamPage> {
    const consistency: Consistency = seq === undefined ? LINEARIZABLE : { kind: 'stale', minSeq: seq };
    const maxBytes = LIMITS.streamPageBytes;
    const request: ReadRequest =
      id === undefined
        ? { kind: 'feed', ns, from, maxBytes }
        : { kind: 'stream', ns, id, from, maxBytes, wholeCharacters };
    const { outcome } = await this.engine.read(request, { consistency, timeoutMs: TIMEOUT_MS });
    if (outcome.kind === 'stream') return outcome;
    if (outcome.kind === 'rejected') throw rejection(outcome);
    throw new StateError('not_found', `stream ${JSON.stringify(id)} does not exist`);
  }

  private async write(
    { ns }: StreamName,
    operation: StreamOperation,
    request: ApiRequest,
    reply: ApiReply,
  ): Promise<Extract<StreamResult, { kind: 'stream' }>> {
    if (operation.id.startsWith(RUN_IDS.all)) this.authorizer.authorizeRunsWrite(request.access);
    // As for objects, the next holder of a lease can repeat a request with its own token.
    const requested = (): Uint8Array =>
      encodeCommand({ kind: 'streams', ns, operations: [withoutFence(operation)] }, 0);
    const idempotency = idempotencyKeyOf(request.headers, requested);
    const isSupported = this.engine.commandLevel >= RETRIES_LEVEL;
    const outcome = await (request.sharing && operation.op === 'append'
      ? request.sharing.write({ kind: 'append', operation })
      : this.commit(request.access, isSupported ? { idempotency, ...operation } : withoutEpoch(operation)));
    if (outcome.kind === 'rejected') throw rejection(outcome);
    const [result] = outcome.results;
    if (result && 'replayed' in result) reply.header('idempotency-replayed', 'true');
    if (result?.kind === 'refused') refuse(reply, result);
    if (result?.kind !== 'stream') throw new Error('the engine returned no result for a stream');
    return result;
  }

  /** Repeats an operation if the connection to its leader was lost, unless that could apply it twice. */
  private async commit({ ns, subject }: Caller, operation: StreamOperation): Promise<CommandOutcome> {
    const command = { kind: 'streams', ns, operations: [operation] } as const;
    const endMs = performance.now() + TIMEOUT_MS;
    for (;;) {
      const timeoutMs = Math.max(1, endMs - performance.now());
      try {
        return await this.engine.write(command, { timeoutMs, subject });
      } catch (error) {
        const isUnknown = error instanceof StateError && error.code === 'timeout';
        if (!isUnknown || !isRepeatable(operation) || performance.now() >= endMs) throw error;
      }
    }
  }

  /** Records that a stream with a TTL was read, unless the record is recent enough. */
  private touch({ ns, id }: Readable, { ttlSeconds, expiresAtMs }: StreamPage): void {
    if (id === undefined || ttlSeconds === undefined || expiresAtMs === undefined) return;
    const key = `${ns}\n${id}`;
    const leftMs = expiresAtMs - this.engine.time.nowMs();
    // More time than a touch grants means that the group's log is ahead of the clock, so only the leader can decide.
    const isRecent = leftMs >= ttlSeconds * 1_000 && leftMs <= streamLifetimeMs(ttlSeconds);
    if (isRecent || this.touched.has(key)) return;
    this.touched.add(key);
    this.engine
      .write({ kind: 'streams', ns, operations: [{ op: 'touch', id }] }, { timeoutMs: TIMEOUT_MS })
      // The next read tries again.
      .catch(() => undefined)
      .finally(() => this.touched.delete(key));
  }
}

function withoutEpoch(operation: StreamOperation): StreamOperation {
  return operation.op === 'create' ? { ...operation, sourceEpoch: undefined } : operation;
}

function withoutFence(operation: StreamOperation): StreamOperation {
  return operation.op === 'append' ? { ...operation, fence: undefined } : operation;
}

function isRepeatable(operation: StreamOperation): boolean {
  if (operation.idempotency) return true;
  if (operation.op !== 'append') return operation.op !== 'delete';
  return operation.producer !== undefined || operation.data.length === 0;
}
