import type { FastifyContextConfig, FastifyInstance } from 'fastify';
import { StateError } from '#contracts';
import { Pending } from '#tokens';
import { bodyTooLarge } from '../../auth';
import { SERVER_LIMITS } from '../../config/server-limits';
import type { ApiReply, ApiRequest } from '../../http/exchange';
import { parseJsonBytes } from '../../http/json-text';
import { mediaTypeError } from '../body-parser';
import { queryParameters } from '../query-string';
import { accessOf, addHints, type RequestHookOptions } from '../request-hooks';
import type { Channel } from './channel';
import { Exchange, type ExchangeOptions } from './exchange';
import { decodeRequest, type RequestFrame } from './frames';

export type ChannelHandler = (request: ApiRequest, reply: ApiReply) => Promise<void>;

/** Handlers by method and route, such as `GET /v1/:ns/objects/:id`. */
export type ChannelHandlers = Readonly<Record<string, ChannelHandler>>;

export interface ChannelRequestsOptions
  extends
    ExchangeOptions,
    Pick<RequestHookOptions, 'authorizer' | 'leaderHint' | 'sharesCalls' | 'onOperation'> {
  /** Called once a request is authorized. */
  readonly onRequest: (request: ApiRequest, route: string) => void;
}

interface Route {
  readonly method: string;
  readonly url: string;
  readonly resource: string;
  readonly hasId: boolean;
  readonly config: FastifyContextConfig;
  readonly handler: ChannelHandler;
}

const PATH = /^\/v1\/([^/?#]+)\/(\w+)(?:\/([^/?#]+))?(?:\?[^#]*)?$/;
const NO_REQUEST: RequestFrame = { method: '', url: '', headers: {}, body: Buffer.alloc(0) };

/** Runs the requests of channels with the checks of the request hooks and the body parser, in the same order. */
export class ChannelRequests {
  private readonly configs = new Map<string, FastifyContextConfig | undefined>();
  private readonly routes: Route[] = [];

  /** A route has the capability and the other settings that its controller declares. */
  constructor(
    fastify: FastifyInstance,
    private readonly options: ChannelRequestsOptions,
  ) {
    fastify.addHook('onRoute', ({ method, url, config }) => {
      this.configs.set(`${String(method)} ${url}`, config);
    });
  }

  /** Must be called after the controllers have declared their routes. */
  serve(handlers: ChannelHandlers): void {
    for (const [name, handler] of Object.entries(handlers)) {
      const config = this.configs.get(name);
      if (config?.capability === undefined) throw new Error(`the route ${name} declares no capability`);
      const [method = '', url = ''] = name.split(' ');
      const [, , resource = '', id] = PATH.exec(url) ?? [];
      this.routes.push({ method, url, resource, hasId: id !== undefined, config, handler });
    }
  }

  receive(frame: Buffer | undefined, channel: Channel): void {
    const request = frame && decodeRequest(frame);
    const exchange = new Exchange(request ?? NO_REQUEST, channel, this.options);
    try {
      if (request === undefined) throw frame === undefined ? frameTooLarge() : malformedFrame();
      void this.run(exchange, this.route(exchange), request.body);
    } catch (error) {
      exchange.fail(error);
    }
  }

  private route(exchange: Exchange): Route {
    const match = PATH.exec(exchange.url);
    for (const route of match ? this.routes : []) {
      const id = match?.[3];
      if (route.method !== exchange.method || route.resource !== match?.[2]) continue;
      if (route.hasId !== (id !== undefined)) continue;
      exchange.routeOptions = route;
      exchange.params = { ns: decodeSegment(match[1] as string), id: id && decodeSegment(id) };
      return route;
    }
    throw new StateError('unknown_route', 'A channel does not serve this route. Send an HTTP request.');
  }

  private async run(exchange: Exchange, route: Route, body: Buffer): Promise<void> {
    const { options } = this;
    const { capability = 'ADMIN', operation } = route.config;
    let startMs: number | undefined;
    try {
      exchange.access = accessOf(options.authorizer(), capability, exchange);
      exchange.query = queryParameters(exchange.url);
      addHints(capability, exchange, exchange, options);
      options.onRequest(exchange, route.url);
      exchange.body = this.bodyOf(exchange, route.config, body);
      startMs = performance.now();
      await route.handler(exchange, exchange);
    } catch (error) {
      if (error instanceof Pending) return error.ready.then(() => this.run(exchange, route, body));
      exchange.fail(error);
    }
    if (operation !== undefined && startMs !== undefined)
      options.onOperation(operation, exchange.errorCode, (performance.now() - startMs) / 1_000);
  }

  private bodyOf({ access, headers }: ApiRequest, config: FastifyContextConfig, body: Buffer): unknown {
    if (config.hasCalls) return body;
    if (body.length === 0) return undefined;
    const error = mediaTypeError(headers, config);
    if (error !== undefined) throw error;
    if (body.length > (access?.bodyLimitBytes ?? 0))
      throw bodyTooLarge(access, this.options.config.maxBodyBytes);
    return parseJsonBytes(body);
  }
}

function decodeSegment(segment: string): string {
  try {
    return segment.includes('%') ? decodeURIComponent(segment) : segment;
  } catch {
    throw new StateError('invalid_request', 'The path is malformed. Percent-encode it as UTF-8.');
  }
}

function malformedFrame(): StateError {
  return new StateError(
    'invalid_request',
    'The head of the frame is malformed. Send [method, path, headers], with header names in lower case.',
  );
}

function frameTooLarge(): StateError {
  const { frameBytes } = SERVER_LIMITS;
  const detail = `A frame has at most ${frameBytes} bytes. Send larger requests with HTTP.`;
  return new StateError('payload_too_large', detail, { limit_bytes: frameBytes });
}
