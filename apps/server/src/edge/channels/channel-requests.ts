import { StateError } from '#contracts';
import { SERVER_LIMITS } from '../../config/server-limits';
import type { Pipeline, ServedRoute } from '../../pipeline';
import type { StandingHeaders } from '../client-errors';
import type { FrameHandler } from './channel';
import { FramedRequest } from './framed-request';
import type { RequestFrame } from './frames';

const PATH = /^\/v1\/([^/?#]+)\/(\w+)(?:\/([^/?#]+))?(?:\?[^#]*)?$/;
const NO_REQUEST: RequestFrame = { method: '', url: '', headers: {}, body: Buffer.alloc(0) };

/** Carries the requests of channels into the pipeline. */
export class ChannelRequests {
  constructor(
    private readonly pipeline: Pipeline,
    private readonly standing: StandingHeaders,
  ) {}

  readonly receive: FrameHandler = (frame, exchange, socket) => {
    const decoded = typeof frame === 'object' ? frame : NO_REQUEST;
    const request = new FramedRequest(decoded, exchange, socket, this.pipeline, this.standing);
    try {
      if (typeof frame === 'string') throw frame === 'too large' ? frameTooLarge() : malformedFrame();
      void this.pipeline.run(request, this.route(request), request);
    } catch (error) {
      this.pipeline.fail(request, request, error);
    }
  };

  private route(request: FramedRequest): ServedRoute {
    const [, ns = '', resource, id] = PATH.exec(request.url) ?? [];
    const { routes } = this.pipeline;
    const name = `${request.method} /v1/:ns/${resource}`;
    // Behind `runs`, the last segment can also be a fixed word, such as `claim`.
    const route = id ? (routes.get(`${name}/:id`) ?? routes.get(`${name}/${id}`)) : routes.get(name);
    // Fastify adds HEAD to each route for GET.
    if (!route?.isOnChannels || route.method === 'HEAD')
      throw new StateError('unknown_route', 'A channel does not serve this route. Send an HTTP request.');
    request.params = { ns: decodeSegment(ns), id: id && decodeSegment(id) };
    return route;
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
