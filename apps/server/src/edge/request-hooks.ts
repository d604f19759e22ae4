import type { IncomingMessage } from 'node:http';
import type { TLSSocket } from 'node:tls';
import type { FastifyInstance, FastifyReply, FastifyRequest, RouteOptions } from 'fastify';
import { type ErrorCode, LIMITS, StateError } from '#contracts';
import type { Engine } from '#replication';
import { Pending } from '#tokens';
import type { Authorizer, CapabilityOperation } from '../auth';
import type { AuditedCall } from '../auth/audit-log';
import type { Access } from '../auth/access';
import type { ServerConfig } from '../config';
import { MethodNotAllowed, unknownRoute } from '../http/errors';
import type { ApiReply, ApiRequest } from '../http/exchange';
import { writableOf } from '../http/http2';
import type { ApiOperation } from '../metrics';
import { LocalRequests } from './local-requests';
import { queryParameters } from './query-string';

declare module 'fastify' {
  interface FastifyRequest {
    /** Set by the request hooks on every route that requires a capability. */
    access: Access | undefined;
    /** Set by the error filter. */
    errorCode: ErrorCode | undefined;
    /** The calls of a shared request that have ended, for the audit log. */
    calls: AuditedCall[] | undefined;
  }
  interface FastifyReply {
    /** Like `hijack`, for a response with the status 200. Unlike it, keeps the request in the audit log and in traces. */
    takeOver(): void;
  }
  interface FastifyContextConfig {
    /** The operation that a token must grant for this route; absent on public routes. */
    capability?: CapabilityOperation;
    /** Name of the operation in the metrics. */
    operation?: ApiOperation;
    /** Accepted media types of the body; defaults to JSON only. */
    mediaTypes?: readonly string[];
    /** The body is passed on as bytes, whatever its content type. */
    hasRawBody?: true;
    /** The body consists of calls, and each needs the operation of its ordinary route instead of `capability`. */
    hasCalls?: true;
    /** The request may exceed the limits of a body by these bytes and levels of nesting, because it wraps whole objects. */
    extra?: { readonly bytes: number; readonly depth: number };
    /** The operation that a token must grant for a request with the query parameter `live`. */
    liveCapability?: CapabilityOperation;
    /** The namespace is the query parameter `ns`, and other operations than `capability` are accepted too. */
    isMcp?: true;
    /** Any valid token is accepted, even without `capability`. */
    acceptsAnyToken?: true;
    /** Replaces an empty body; by default a route that needs a body rejects an empty one. */
    emptyBody?: unknown;
  }
}

type Done = (error?: Error) => void;

/** Paths that the admin port serves, in addition to the API port or instead of it. */
const PROBES = /^\/(?:health|ready)$/;
const OPERATOR_PATHS = /^\/(?:metrics|admin)(?:\/|$)/;
/** Paths whose routes must declare a capability. */
const GUARDED_PATHS = /^\/(?:v1|admin|mcp)(?:\/|$)/;

export interface RequestHookOptions {
  readonly config: ServerConfig;
  /** Called per request, because routes are registered before the application is created. */
  readonly authorizer: () => Authorizer;
  readonly leaderHint: Engine['leaderHint'];
  /** Whether every node supports shared requests. */
  readonly sharesCalls: () => boolean;
  /** Whether a request arrived on the admin port. */
  readonly isOnAdminPort: (message: IncomingMessage) => boolean;
  readonly isDraining: () => boolean;
  /** Called after every run of an API operation; `errorCode` is undefined if it succeeded. */
  readonly onOperation: (operation: ApiOperation, errorCode: string | undefined, seconds: number) => void;
  /** Called when a response begins, even if its client has disconnected. */
  readonly onResponse: (request: ApiRequest, status: number) => void;
}

/**
 * Runs all checks that precede reading the body: response headers, CORS, unknown paths and methods, the separation of
 * the two ports, and authorization. Uses Fastify hooks because Nest guards run after the body is parsed.
 */
export function registerRequestHooks(fastify: FastifyInstance, options: RequestHookOptions): void {
  const { config, isOnAdminPort } = options;
  const cors = new Cors(config.corsOrigins);
  const local = config.isOpen ? new LocalRequests(config, (origin) => cors.allows(origin)) : undefined;
  const routes = new RouteTable();
  fastify.decorateRequest('access', undefined);
  fastify.decorateRequest('errorCode', undefined);
  fastify.decorateRequest('calls', undefined);

  fastify.addHook('onRequest', (request: FastifyRequest, reply: FastifyReply, done: Done) => {
    reply.header('x-request-id', request.id);
    reply.header('x-agentstate-node', config.nodeId);
    reply.header('x-agentstate-region', config.region);
    if (options.isDraining() && request.raw.httpVersionMajor < 2) reply.header('connection', 'close');
    if (cors.handle(request, reply)) return;
    const foreign = local?.refusal(request);
    if (foreign && !PROBES.test(request.routeOptions.url ?? '')) return done(foreign);
    if (!request.is404) return done();
    // Not a route: the router would also match `GET *` with it, which Nest then refuses without running this hook.
    if (request.url === '/' && request.method === 'GET' && !isOnAdminPort(request.raw))
      return void reply.redirect('ui/');
    done(wrongMethod(routes, request) ?? unknownRoute());
  });

  reportResponses(fastify, options.onResponse);

  fastify.addHook('onRoute', (route: RouteOptions) => {
    routes.add(route.method, route.url);
    const isProbe = PROBES.test(route.url);
    const isOperator = OPERATOR_PATHS.test(route.url);
    const { capability, operation, liveCapability, isMcp } = route.config ?? {};
    const isCatchAll = route.url.endsWith('/*');
    if (capability === undefined && GUARDED_PATHS.test(route.url)) {
      throw new Error(`the route ${route.url} declares no capability in its RouteConfig`);
    }
    route.onRequest = function check(request: FastifyRequest, reply: FastifyReply, done: Done): void {
      const isServedHere = isOnAdminPort(request.raw)
        ? isProbe || isOperator
        : !isOperator || config.adminOnApiPort;
      if (!isServedHere) return done(unknownRoute());
      if (!isProbe && !mayConnect(config, request)) return done(certificateMissing());
      if (capability === undefined) return done();
      try {
        const query = (liveCapability ?? isMcp) && queryParameters(request.raw.url ?? '');
        const needed = query && 'live' in query ? liveCapability : capability;
        request.access = isMcp
          ? options.authorizer().authorizeMcp((query as { ns?: string }).ns, request.raw)
          : accessOf(options.authorizer(), needed ?? capability, request);
        request.query = query ?? queryParameters(request.raw.url ?? '');
      } catch (error) {
        if (error instanceof Pending) return resume(error, reply, () => check(request, reply, done));
        return done(error as Error);
      }
      addHints(capability, request, reply, options);
      done(isCatchAll ? wrongMethod(routes, request) : undefined);
    };
    if (operation !== undefined) route.handler = measured(route.handler, operation, options.onOperation);
  });
}

const SHARED_CALLS = String(LIMITS.sharedCalls);
const WRITES: ReadonlySet<CapabilityOperation> = new Set(['PUT', 'DELETE', 'LEASE']);

/** Lets the client share its next requests, and send its writes to the leader, which saves forwarding them. */
export function addHints(
  capability: CapabilityOperation,
  { access }: ApiRequest,
  reply: ApiReply,
  { leaderHint, sharesCalls }: Pick<RequestHookOptions, 'leaderHint' | 'sharesCalls'>,
): void {
  if (access?.ns && sharesCalls()) reply.header('x-agentstate-calls', SHARED_CALLS);
  const hint = access && WRITES.has(capability) ? leaderHint(access.ns) : undefined;
  if (hint === undefined) return;
  reply.header('x-agentstate-leader', hint.url);
  reply.header('x-agentstate-leader-instance', hint.instance);
}

function reportResponses(fastify: FastifyInstance, onResponse: RequestHookOptions['onResponse']): void {
  fastify.addHook('onSend', (request, reply, _payload, done) => {
    onResponse(request, reply.statusCode);
    done();
  });
  fastify.decorateReply('takeOver', function (this: FastifyReply) {
    this.hijack();
    onResponse(this.request, 200);
  });
}

/** Continues a request that has waited, unless its client has disconnected. */
function resume({ ready }: Pending, { raw }: FastifyReply, next: () => void): void {
  void ready.then(() => writableOf(raw).destroyed || next());
}

/** Reports each run of a handler, including failed ones. */
function measured(
  handler: RouteOptions['handler'],
  operation: ApiOperation,
  onOperation: RequestHookOptions['onOperation'],
): RouteOptions['handler'] {
  return async function (request, reply) {
    const startMs = performance.now();
    const result: unknown = await handler.call(this, request, reply);
    onOperation(operation, request.errorCode, (performance.now() - startMs) / 1_000);
    return result;
  };
}

export function accessOf(
  authorizer: Authorizer,
  operation: CapabilityOperation,
  request: ApiRequest,
): Access {
  if (operation === 'ADMIN') return authorizer.authorizeAdmin(request.raw);
  const { ns } = request.params as { readonly ns?: string };
  if (ns !== undefined && request.routeOptions.config?.hasCalls)
    return authorizer.authorizeCalls(ns, request.raw);
  if (ns !== undefined) return authorizer.authorize(operation, ns, request.raw);
  return request.routeOptions.config?.acceptsAnyToken
    ? authorizer.authorizeAnyToken(request.raw)
    : authorizer.authorizeToken(operation, request.raw);
}

/** Checks the client certificate on the admin port; on the API port the TLS handshake has already done so. */
function mayConnect({ tls }: ServerConfig, request: FastifyRequest): boolean {
  return tls?.clientCaPath === undefined || (request.raw.socket as TLSSocket).authorized;
}

function certificateMissing(): StateError {
  return new StateError(
    'operation_denied',
    'A client certificate is required. Connect with one issued by the configured authority.',
  );
}

/** A `405` error if the path exists with other methods. */
function wrongMethod(routes: RouteTable, request: FastifyRequest): MethodNotAllowed | undefined {
  const methods = routes.methodsOf(request.raw.url ?? '');
  return methods.length > 0 ? new MethodNotAllowed(methods) : undefined;
}

/** Methods of each resource, used to distinguish a wrong method from an unknown path. */
class RouteTable {
  private readonly routes: { readonly methods: Set<string>; readonly segments: readonly string[] }[] = [];

  add(methods: string | readonly string[], pattern: string): void {
    const segments = pattern.split('/');
    const known = this.routes.find((route) => route.segments.join('/') === pattern);
    const route = known ?? { methods: new Set<string>(), segments };
    if (!known) this.routes.push(route);
    for (const method of [methods].flat()) route.methods.add(method);
  }

  /** Returns the methods of the resource at a raw (still encoded) path; empty if there is none. */
  methodsOf(path: string): readonly string[] {
    const segments = (path.split(/[?#]/, 1)[0] ?? '').split('/');
    const methods = this.routes
      .filter((route) => !route.segments.includes('*') && matches(route.segments, segments))
      .flatMap((route) => [...route.methods]);
    return [...new Set(methods)].sort();
  }
}

function matches(pattern: readonly string[], segments: readonly string[]): boolean {
  if (pattern.length !== segments.length) return false;
  return pattern.every((part, index) =>
    part.startsWith(':') ? segments[index] !== '' : part === segments[index],
  );
}

const LOCALHOST = /^https?:\/\/(?:localhost|127\.0\.0\.1|\[::1\])(?::\d{1,5})?$/;
const PREFLIGHT_SECONDS = '600';
const ALLOWED_METHODS = 'GET, HEAD, POST, PUT, PATCH, DELETE';
const ALLOWED_HEADERS =
  'authorization, content-type, if-match, if-none-match, if-resource, if-resource-encoded, if-fence, idempotency-key, prefer, last-event-id, x-request-id, x-actor, traceparent, stream-ttl, stream-expires-at, stream-closed, stream-seq, stream-forked-from, stream-fork-offset, stream-fork-sub-offset, producer-id, producer-epoch, producer-seq, mcp-protocol-version, mcp-session-id, mcp-method, mcp-name';
const EXPOSED_HEADERS =
  'ETag, X-Commit-Seq, X-Next-Cursor, X-Total-Count, X-Request-Id, X-AgentState-Node, X-AgentState-Region, X-AgentState-Leader, X-AgentState-Leader-Instance, X-AgentState-Instance, X-AgentState-Error, X-AgentState-Calls, Retry-After, Idempotency-Replayed, Location, Stream-Next-Offset, Stream-Cursor, Stream-Up-To-Date, Stream-Closed, Stream-TTL, Stream-Expires-At, Stream-SSE-Data-Encoding, Producer-Epoch, Producer-Seq, Producer-Expected-Seq, Producer-Received-Seq, Mcp-Session-Id';

/**
 * Implements CORS (Fetch standard) for the configured origins. Clients authenticate with bearer tokens, not cookies.
 */
class Cors {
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
