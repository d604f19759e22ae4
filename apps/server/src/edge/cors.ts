import type { FastifyReply, FastifyRequest } from 'fastify';

const LOCALHOST = /^https?:\/\/(?:localhost|127\.0\.0\.1|\[::1\])(?::\d{1,5})?$/;
const PREFLIGHT_SECONDS = '600';
const ALLOWED_METHODS = 'GET, HEAD, POST, PUT, PATCH, DELETE';
const ALLOWED_HEADERS =
  'authorization, content-type, if-match, if-none-match, if-resource, if-resource-encoded, if-fence, idempotency-key, prefer, last-event-id, x-request-id, x-actor, traceparent, run-listener, run-suspects, run-wakes, stream-ttl, stream-expires-at, stream-closed, stream-seq, stream-forked-from, stream-fork-offset, stream-fork-sub-offset, stream-if-object, stream-if-object-seq, producer-id, producer-epoch, producer-seq, mcp-protocol-version, mcp-session-id, mcp-method, mcp-name';
const EXPOSED_HEADERS =
  'ETag, X-Commit-Seq, X-Next-Cursor, X-Total-Count, X-Request-Id, X-AgentState-Node, X-AgentState-Region, X-AgentState-Leader, X-AgentState-Leader-Instance, X-AgentState-Instance, X-AgentState-Error, X-AgentState-Calls, X-AgentState-Ignored-Parameters, Retry-After, Idempotency-Replayed, Location, Stream-Next-Offset, Stream-Cursor, Stream-Up-To-Date, Stream-Closed, Stream-TTL, Stream-Expires-At, Stream-SSE-Data-Encoding, Producer-Epoch, Producer-Seq, Producer-Expected-Seq, Producer-Received-Seq, Mcp-Session-Id';

/**
 * Implements CORS (Fetch standard) for the configured origins. Clients authenticate with bearer tokens, not cookies.
 */
export class Cors {
  private readonly origins: ReadonlySet<string>;

  constructor(origins: readonly string[]) {
    this.origins = new Set(origins);
  }

  /**
   * Sets the CORS headers. Returns `true` if the request was a preflight and is complete. A browser only continues if the
   * response names its origin.
   */
  handle(request: FastifyRequest, reply: FastifyReply): boolean {
    if (this.origins.size === 0) return false;
    const origin = request.headers.origin;
    reply.header('vary', 'Origin');
    if (origin === undefined) return false;
    if (this.allows(origin))
      reply.header('access-control-allow-origin', this.origins.has('*') ? '*' : origin);
    if (request.method !== 'OPTIONS' || request.headers['access-control-request-method'] === undefined) {
      reply.header('access-control-expose-headers', EXPOSED_HEADERS);
      return false;
    }
    reply
      .status(204)
      .header('access-control-allow-methods', ALLOWED_METHODS)
      .header('access-control-allow-headers', ALLOWED_HEADERS)
      .header('access-control-max-age', PREFLIGHT_SECONDS)
      .send();
    return true;
  }

  allows(origin: string): boolean {
    if (this.origins.has('*') || this.origins.has(origin)) return true;
    return this.origins.has('localhost') && LOCALHOST.test(origin);
  }
}
