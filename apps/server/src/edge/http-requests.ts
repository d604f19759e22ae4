import type { IncomingMessage } from 'node:http';
import type { TLSSocket } from 'node:tls';
import { type ArgumentsHost, Catch, type ExceptionFilter, type Type } from '@nestjs/common';
import type { FastifyInstance, FastifyReply, FastifyRequest, RouteOptions } from 'fastify';
import { StateError } from '#contracts';
import { memoryBudget, type ServerConfig } from '../config';
import { MethodNotAllowed, unknownRoute } from '../http/errors';
import { http2StreamOf, writableOf } from '../http/http2';
import { discardRestOfBody } from '../http/refused-bodies';
import {
  ignoredParameters,
  METHODS_WITH_BODY,
  type Pipeline,
  type RouteRules,
  type ServedRoute,
} from '../pipeline';
import type { Lifecycle } from '../process/lifecycle';
import { Cors } from './cors';
import { BodiesInProgress, HttpBody } from './http-bodies';
import { LocalRequests } from './local-requests';
import { refuseEnhancers } from './nest-enhancers';
import { RouteTable } from './route-table';
import type { UnsentResponses } from './unsent-responses';

/** A route as `@Route` attaches it to a method of a controller. */
export interface ControllerRoute {
  readonly rules: RouteRules;
  readonly controller?: Type<unknown>;
  readonly handler: ServedRoute['handle'];
}

declare module 'fastify' {
  interface FastifyReply {
    /** Like `hijack`, for a response with the status 200. Unlike it, keeps the request in the audit log and in traces. */
    takeOver(): void;
  }
  interface FastifyContextConfig {
    declared?: ControllerRoute;
    served?: ServedRoute;
  }
}

/** Paths that the admin port serves, in addition to the API port or instead of it. */
const PROBES = /^\/(?:health|ready)$/;
const OPERATOR_PATHS = /^\/(?:metrics|admin)(?:\/|$)/;
/** Paths whose routes must pass the pipeline. */
const GUARDED_PATHS = /^\/(?:v1|admin|mcp)(?:\/|$)/;

export interface HttpRequestsHost {
  readonly config: ServerConfig;
  readonly lifecycle: Lifecycle;
  readonly pipeline: Pipeline;
  readonly unsent: UnsentResponses;
  readonly instanceOf: (controller: Type<unknown>) => unknown;
  readonly isOnAdminPort: (message: IncomingMessage) => boolean;
}

/**
 * Carries HTTP requests into the pipeline. It first applies the rules that only HTTP has: CORS, host names, unknown paths
 * and methods, and the separation of the two ports. Must be created before routes are registered.
 */
@Catch()
export class HttpRequests implements ExceptionFilter {
  private readonly cors: Cors;
  private readonly local: LocalRequests | undefined;
  private readonly bodies: BodiesInProgress;
  private readonly routes = new RouteTable();

  constructor(
    fastify: FastifyInstance,
    private readonly host: HttpRequestsHost,
  ) {
    const { config, pipeline, unsent } = host;
    this.cors = new Cors(config.corsOrigins);
    this.local = config.isOpen ? new LocalRequests(config, (origin) => this.cors.allows(origin)) : undefined;
    this.bodies = new BodiesInProgress(
      Math.max(memoryBudget(config.memoryLimitBytes).arrivingBytes, 2 * config.maxBodyBytes),
    );
    for (const name of [
      'route',
      'bodySource',
      'access',
      'isAdmitted',
      'startMs',
      'errorCode',
      'calls',
      'seat',
      'responseBytes',
    ])
      fastify.decorateRequest(name, undefined);
    fastify.decorateReply('takeOver', function (this: FastifyReply) {
      this.hijack();
      pipeline.report(this.request, 200);
    });
    // This switches off Fastify's parser, which would read a body before the pipeline has admitted its request.
    for (const method of METHODS_WITH_BODY)
      fastify.addHttpMethod(method, { hasBody: false, overrideExisting: true });
    fastify.addHook('onRoute', (route) => this.addRoute(route));
    fastify.addHook('onRequest', (request, reply, done) => this.receive(request, reply, done));
    fastify.addHook('onSend', (request, reply, payload, done) => {
      const bytes = typeof payload === 'string' || payload instanceof Uint8Array ? payload.length : 0;
      request.responseBytes = bytes;
      pipeline.report(request, reply.statusCode);
      done();
      unsent.add(bytes, writableOf(reply.raw), http2StreamOf(reply.raw) ?? request.raw.socket);
      if (request.errorCode !== undefined) discardRestOfBody(request.raw);
    });
    // The token is checked first, so only operators learn that an admin path does not exist.
    const unknown = ({ url }: { readonly url: string }): never => {
      throw this.wrongMethod(url) ?? unknownAdminRoute();
    };
    const declared = { rules: { capability: 'ADMIN', hasRawBody: true }, handler: unknown } as const;
    for (const method of ['GET', 'POST', 'PUT', 'DELETE'])
      fastify.route({ method, url: '/admin/*', config: { declared }, handler: unknown });
  }

  /** Responds to the errors that occur outside of the pipeline. */
  catch(thrown: unknown, host: ArgumentsHost): void {
    const reply = host.switchToHttp().getResponse<FastifyReply>();
    this.host.pipeline.fail(reply.request, reply, thrown);
  }

  /** Makes the pipeline the handler of a declared route. Nest's own handler would run pipes and interceptors. */
  private addRoute(options: RouteOptions): void {
    const { url, method, config } = options;
    const { pipeline, instanceOf } = this.host;
    this.routes.add(method, url);
    if (config?.declared === undefined) {
      if (GUARDED_PATHS.test(url)) throw new Error(`the route ${url} is not declared with @Route`);
      return;
    }
    const { rules, controller, handler } = config.declared;
    if (controller) refuseEnhancers(controller, handler);
    const handle = handler.bind(controller && instanceOf(controller));
    const served = pipeline.add(
      String(method),
      url,
      rules,
      OPERATOR_PATHS.test(url) ? namingIgnored(handle) : handle,
    );
    options.config = { ...config, served };
    options.handler = (request, reply) => {
      request.bodySource = new HttpBody(reply, this.bodies);
      // It fails only if even the error can't be sent.
      pipeline.run(request, served, reply).catch(() => reply.raw.destroy());
    };
  }

  private receive(request: FastifyRequest, reply: FastifyReply, done: (error?: Error) => void): void {
    const { config, lifecycle, isOnAdminPort } = this.host;
    reply.header('x-request-id', request.id);
    reply.header('x-agentstate-node', config.nodeId);
    reply.header('x-agentstate-region', config.region);
    if ((lifecycle.isDraining || lifecycle.isBeingRemoved) && request.raw.httpVersionMajor < 2)
      reply.header('connection', 'close');
    if (this.cors.handle(request, reply)) return;
    const { url = '', config: route } = request.routeOptions;
    request.route = route.served;
    const isProbe = PROBES.test(url);
    const foreign = isProbe ? undefined : this.local?.refusal(request);
    if (foreign) return done(foreign);
    if (request.is404) {
      // Not a route: the router would also match `GET *` with it, which Nest then refuses without running this hook.
      if (request.url === '/' && request.method === 'GET' && !isOnAdminPort(request.raw))
        return void reply.redirect('ui/');
      return done(this.wrongMethod(request.url) ?? unknownRoute());
    }
    const isForOperators = OPERATOR_PATHS.test(url);
    const isServedHere = isOnAdminPort(request.raw)
      ? isProbe || isForOperators
      : !isForOperators || config.adminOnApiPort;
    if (!isServedHere) return done(unknownRoute());
    if (!isProbe && !mayConnect(config, request)) return done(certificateMissing());
    done(hasEmptySegment(request) ? unknownRoute() : undefined);
  }

  /** A `405` error if the path exists with other methods. */
  private wrongMethod(url: string): MethodNotAllowed | undefined {
    const methods = this.routes.methodsOf(url);
    return methods.length > 0 ? new MethodNotAllowed(methods) : undefined;
  }
}

/** Names the ignored query parameters in a header, so that the body of the response keeps its shape. */
function namingIgnored(handle: ServedRoute['handle']): ServedRoute['handle'] {
  return (request, reply) => {
    const names = ignoredParameters(request);
    if (names) reply.header('x-agentstate-ignored-parameters', names.map(encodeURIComponent).join(', '));
    return handle(request, reply);
  };
}

/** The router matches `objects/` with `objects/:id`. An empty namespace of `/v1` has an error of its own. */
function hasEmptySegment({ params, route }: FastifyRequest): boolean {
  for (const name in params as object) {
    if ((params as Record<string, string>)[name] !== '' || name === '*') continue;
    if (name !== 'ns' || route?.capability[0] === 'ADMIN') return true;
  }
  return false;
}

function unknownAdminRoute(): StateError {
  return new StateError(
    'unknown_route',
    'This version has no admin request with this path. Check the path and the version.',
  );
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
