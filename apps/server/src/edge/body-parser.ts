import type { IncomingHttpHeaders } from 'node:http';
import type { FastifyContextConfig, FastifyInstance, FastifyRequest } from 'fastify';
import { LIMITS, mediaTypeOf, StateError } from '#contracts';
import { bodyTooLarge } from '../auth';
import { unsupportedMediaType } from '../http/errors';
import { http2StreamOf } from '../http/http2';
import { parseJsonBytes } from '../http/json-text';

declare module 'fastify' {
  interface FastifyRequest {
    /** Bytes of the body received so far. */
    bodyBytes: number;
  }
}

type Done = (error?: Error, body?: unknown) => void;

const NO_BYTES = Buffer.alloc(0);
/** Other work runs between parsing a body of this size and handling it, which takes about as long. */
const LARGE_BYTES = 262_144;
const JSON_ALONE: readonly string[] = ['application/json'];
const METHODS_WITH_BODY: readonly string[] = ['POST', 'PUT', 'PATCH', 'DELETE'];

/**
 * Parses JSON bodies whose content type the route accepts, and reads the raw bodies of streams.
 *
 * The size limit comes from the request, because a token may lower it. It applies to the bytes received, regardless of
 * `Content-Length`. So does `maxTotalBytes`, the limit for all requests in progress, so that silent clients can't use it
 * up.
 *
 * Declaring the methods bodyless switches off Fastify's own parser, whose `AsyncResource` per body took half the time
 * of a small PUT.
 */
export function registerBodyParser(
  fastify: FastifyInstance,
  maxBodyBytes: number,
  maxTotalBytes: number,
): void {
  const bodies = new BodiesInProgress(Math.max(maxTotalBytes, 2 * maxBodyBytes));
  fastify.decorateRequest('bodyBytes', 0);
  for (const method of METHODS_WITH_BODY) {
    fastify.addHttpMethod(method, { hasBody: false, overrideExisting: true });
  }
  fastify.addHook('preValidation', (request, reply, done) => {
    const { config } = request.routeOptions;
    const { emptyBody, hasRawBody, hasCalls, extra } = config;
    request.body = hasRawBody ? NO_BYTES : emptyBody;
    if (!hasBody(request) || !METHODS_WITH_BODY.includes(request.method)) return done();
    const unsupported = hasRawBody ? undefined : mediaTypeError(request.headers, config);
    if (unsupported !== undefined) return done(unsupported);
    // Fastify's `onResponse` isn't called if the client disconnects.
    reply.raw.once('close', () => bodies.release(request));
    const { access } = request;
    const limit = hasCalls
      ? SHARED_LIMIT
      : {
          bytes: (access?.bodyLimitBytes ?? maxBodyBytes) + (extra?.bytes ?? 0),
          error: () => bodyTooLarge(access, maxBodyBytes),
        };
    const parse = (bytes: Buffer): unknown => (hasRawBody ? bytes : parseJsonBytes(bytes, extra?.depth));
    readBody(request, { limit, bodies, parse }, (error, body) => {
      if (body !== undefined) request.body = body;
      if (error || hasRawBody || request.bodyBytes < LARGE_BYTES) return done(error);
      // Twice, because the first callback would run before timers, and so before heartbeats.
      setImmediate(() => setImmediate(done));
    });
  });
}

/** Returns an error unless the route accepts the content type of a body. */
export function mediaTypeError(
  headers: IncomingHttpHeaders,
  { mediaTypes = JSON_ALONE }: FastifyContextConfig,
): StateError | undefined {
  const type = headers['content-type'] ?? '';
  return mediaTypes.includes(type) || mediaTypes.includes(mediaTypeOf(type))
    ? undefined
    : unsupportedMediaType(mediaTypes);
}

/** The smallest of the limits that apply to a request. */
interface BodyLimit {
  readonly bytes: number;
  readonly error: () => StateError;
}

/** The limits of an ordinary request apply to each call of a shared one. */
const SHARED_LIMIT: BodyLimit = {
  bytes: LIMITS.sharedBytes,
  error: () =>
    new StateError(
      'payload_too_large',
      `A shared request has at most ${LIMITS.sharedBytes} bytes. Send fewer calls, and large ones on their ordinary routes.`,
      { limit_bytes: LIMITS.sharedBytes },
    ),
};

function hasBody({ headers, raw }: FastifyRequest): boolean {
  const stream = http2StreamOf(raw);
  if (stream !== undefined) return !stream.endAfterHeaders;
  const { 'content-length': length, 'transfer-encoding': coding } = headers;
  return coding !== undefined || (length !== undefined && length !== '0');
}

/** The size of all bodies received for requests that have not ended. */
class BodiesInProgress {
  private totalBytes = 0;
  private readonly tokenBytes = new Map<string, number>();

  constructor(private readonly maxBytes: number) {}

  /** Returns whether the bytes fit. A token gets half of the memory, because it can keep requests open indefinitely. */
  add(request: FastifyRequest, bytes: number): boolean {
    request.bodyBytes += bytes;
    this.totalBytes += bytes;
    const owner = request.access?.capability?.owner;
    if (owner !== undefined) {
      const ownBytes = (this.tokenBytes.get(owner) ?? 0) + bytes;
      if (ownBytes === 0) this.tokenBytes.delete(owner);
      else this.tokenBytes.set(owner, ownBytes);
      if (ownBytes > this.maxBytes / 2) return false;
    }
    return this.totalBytes <= this.maxBytes;
  }

  release(request: FastifyRequest): void {
    this.add(request, -request.bodyBytes);
  }
}

function readBody(
  request: FastifyRequest,
  {
    limit,
    bodies,
    parse,
  }: {
    readonly limit: BodyLimit;
    readonly bodies: BodiesInProgress;
    readonly parse: (bytes: Buffer) => unknown;
  },
  done: Done,
): void {
  const payload = request.raw;
  if (Number(request.headers['content-length'] ?? 0) > limit.bytes) return done(limit.error());
  const chunks: Buffer[] = [];
  let finished = false;
  const finish = (error?: Error, body?: unknown): void => {
    if (finished) return;
    finished = true;
    payload.removeListener('data', onData);
    done(error, body);
  };
  const onData = (chunk: Buffer): void => {
    const fits = bodies.add(request, chunk.length);
    if (request.bodyBytes > limit.bytes) finish(limit.error());
    else if (fits) chunks.push(chunk);
    else {
      // Frees its memory at once, so that the other requests can complete.
      chunks.length = 0;
      bodies.release(request);
      finish(tooManyBytes());
    }
  };
  payload.on('data', onData);
  payload.on('error', () => finish(endedEarly()));
  payload.on('end', () => {
    if (finished) return;
    try {
      finish(
        undefined,
        parse(chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks, request.bodyBytes)),
      );
    } catch (error) {
      finish(error as Error);
    }
  });
}

function tooManyBytes(): StateError {
  return new StateError(
    'overloaded',
    'The node has no memory for further requests of this size. Retry later, and send fewer at a time.',
    { retry_after: 1 },
  );
}

function endedEarly(): StateError {
  return new StateError(
    'invalid_request',
    'The connection ended before the whole body arrived. Send the request again.',
  );
}
