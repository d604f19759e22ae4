import type { HttpRequest, HttpResponse, Transport } from '../transport.js';
import { openChannel } from './channel-opening.js';
import { Channel, MAX_SILENCE_MS } from './channel.js';

/** A further connection is only worth its handshake for a program that keeps calling. */
const REQUESTS_BEFORE_CHANNEL = 16;
const MAX_CHANNELS = 20;
const MAX_NODES = 1_000;
const REFUSAL_MS = 600_000;
const MISDIRECTED_REQUEST = 421;

/** Paths below `/v1/stream` can also name a stream, which depends on their headers. */
const ROUTE = /^\/v1\/(?!stream\/|~)[^/?]+\/(?:(objects\/)[^/?]+|objects|batch|query|calls)(?:\?|$)/;
const RUN_ROUTE = /^\/v1\/(?!stream\/|~)[^/?]+\/runs(\/[^/?]+)?(?:\?|$)/;
const POSTED_TO_RUNS: ReadonlySet<string | undefined> = new Set([undefined, '/claim', '/reports']);
const PLAIN_PATH = /^[\w/.~%!()*':@?=&+-]+$/;
const OBJECT_METHODS: ReadonlySet<string> = new Set(['GET', 'PUT', 'PATCH', 'DELETE']);
const ORIGIN = /^https?:\/\/[^/]+$/;

/** Sending and getting a run, and the claims and reports of workers. */
function isOfRuns({ method, path }: HttpRequest): boolean {
  const route = RUN_ROUTE.exec(path);
  if (route === null) return false;
  return method === 'POST' ? POSTED_TO_RUNS.has(route[1]) : method === 'GET' && route[1] !== undefined;
}

function fitsChannel(request: HttpRequest): boolean {
  const { method, path } = request;
  const route = ROUTE.exec(path);
  const hasRoute = route ? (route[1] ? OBJECT_METHODS.has(method) : method === 'POST') : isOfRuns(request);
  return hasRoute && PLAIN_PATH.test(path);
}

/** Carries the frequent requests of a busy program on channels, and all others with `http`. */
export class ChannelTransport implements Transport {
  private readonly pools = new Map<string, ChannelPool>();

  constructor(private readonly http: Transport) {}

  handleRequest(request: HttpRequest): Promise<HttpResponse> {
    const pool = fitsChannel(request) ? this.poolOf(request.baseUrl) : undefined;
    return (pool ?? this.http).handleRequest(request);
  }

  private poolOf(url: string): ChannelPool | undefined {
    const { pools } = this;
    if (!pools.has(url) && pools.size < MAX_NODES && ORIGIN.test(url))
      pools.set(url, new ChannelPool(url, this.http));
    return pools.get(url);
  }
}

/** The channels to one node. */
class ChannelPool implements Transport {
  private readonly channels = new Set<Channel>();
  private openings = 0;
  private requests = 0;
  private requestedMs = 0;
  private refusedUntilMs = 0;

  constructor(
    private readonly url: string,
    private readonly http: Transport,
  ) {}

  /** Uses HTTP if no channel has room, or if the request doesn't fit into a frame. */
  handleRequest(request: HttpRequest): Promise<HttpResponse> {
    const { openings } = this;
    for (const channel of this.channels) {
      const response = channel.send(request, isOfRuns(request));
      if (response === 'unfit') return this.http.handleRequest(request);
      if (response === 'full') continue;
      return request.method === 'GET' && isOfRuns(request) ? this.completed(request, response) : response;
    }
    return this.http.handleRequest(request).then((response) => {
      if (openings === this.openings) this.respondedByHttp(response);
      return response;
    });
  }

  /** A node leaves a large run to HTTP. Its wait is over by then, so the second request has none. */
  private async completed(request: HttpRequest, pending: Promise<HttpResponse>): Promise<HttpResponse> {
    const response = await pending;
    if (response.status !== MISDIRECTED_REQUEST) return response;
    const withoutWait = (target: string): string => target.replace(/\?wait_seconds=\d+$/, '');
    return this.http.handleRequest({
      ...request,
      path: withoutWait(request.path),
      url: withoutWait(request.url),
    });
  }

  /** Counts a request that has found no channel. After enough of them in a row, opens one in the background. */
  private respondedByHttp({ headers }: HttpResponse): void {
    const nowMs = performance.now();
    this.requests = nowMs - this.requestedMs < MAX_SILENCE_MS ? this.requests + 1 : 1;
    this.requestedMs = nowMs;
    if (this.requests < REQUESTS_BEFORE_CHANNEL) return;
    this.requests = 0;
    const hasRoom = this.channels.size < MAX_CHANNELS;
    const isOfNode = headers.get('x-agentstate-calls') !== null;
    if (hasRoom && isOfNode && nowMs >= this.refusedUntilMs) void this.open();
  }

  private async open(): Promise<void> {
    // Also prevents a second attempt while this one runs.
    this.refusedUntilMs = performance.now() + REFUSAL_MS;
    // A runtime may forbid connections of the program's own.
    const opened = await openChannel(this.url, this.http).catch(() => undefined);
    if (opened === undefined) return;
    const { socket, maxRequests } = opened;
    const channel = new Channel(socket, maxRequests);
    this.refusedUntilMs = this.requests = 0;
    this.openings++;
    this.channels.add(channel);
    socket.on('close', () => this.channels.delete(channel));
  }
}
