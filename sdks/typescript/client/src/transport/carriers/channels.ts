import type { HttpRequest, HttpResponse, Transport } from '../transport.js';
import { openChannel } from './channel-opening.js';
import { Channel, frameOf } from './channel.js';

/** A further connection is only worth its handshake for a program that keeps calling. */
const REQUESTS_BEFORE_CHANNEL = 16;
const MAX_CHANNELS = 20;
/** A gateway or NAT may drop a connection that is idle for longer, without notice. */
const MAX_IDLE_MS = 5_000;
const MAX_NODES = 1_000;
const REFUSAL_MS = 600_000;

/** Paths below `/v1/stream` can also name a stream, which depends on their headers. */
const ROUTE = /^\/v1\/(?!stream\/|~)[^/?]+\/(?:(objects\/)[^/?]+|objects|batch|query|calls)(?:\?|$)/;
const PLAIN_PATH = /^[\w/.~%!()*':@?=&+-]+$/;
const OBJECT_METHODS: ReadonlySet<string> = new Set(['GET', 'PUT', 'PATCH', 'DELETE']);
const ORIGIN = /^https?:\/\/[^/]+$/;

function fitsChannel({ method, path }: HttpRequest): boolean {
  const route = ROUTE.exec(path);
  return (
    route !== null && (route[1] ? OBJECT_METHODS.has(method) : method === 'POST') && PLAIN_PATH.test(path)
  );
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
  private readonly idle: Channel[] = [];
  private count = 0;
  private requests = 0;
  private requestedMs = 0;
  private refusedUntilMs = 0;

  constructor(
    private readonly url: string,
    private readonly http: Transport,
  ) {}

  /** Uses HTTP if no channel is idle, or if the request doesn't fit into a frame. */
  async handleRequest(request: HttpRequest): Promise<HttpResponse> {
    const channel = this.take();
    const frame = channel && frameOf(request);
    if (channel === undefined || frame === undefined) {
      if (channel) this.idle.push(channel);
      const response = await this.http.handleRequest(request);
      this.respondedByHttp(response);
      return response;
    }
    const response = await channel.send(frame, request);
    if (channel.isOpen) this.idle.push(channel);
    return response;
  }

  /** Counts a request that has used HTTP. After enough of them in a row, opens a channel in the background. */
  private respondedByHttp({ headers }: HttpResponse): void {
    const nowMs = performance.now();
    this.requests = nowMs - this.requestedMs < MAX_IDLE_MS ? this.requests + 1 : 1;
    this.requestedMs = nowMs;
    if (this.requests < REQUESTS_BEFORE_CHANNEL) return;
    this.requests = 0;
    const isNeeded = this.idle.length === 0 && this.count < MAX_CHANNELS;
    const isOfNode = headers.get('x-agentstate-calls') !== null;
    if (isNeeded && isOfNode && nowMs >= this.refusedUntilMs) void this.open();
  }

  private take(): Channel | undefined {
    for (let channel = this.idle.pop(); channel; channel = this.idle.pop()) {
      if (channel.isOpen && performance.now() - channel.usedMs < MAX_IDLE_MS) return channel;
      channel.close();
    }
    return undefined;
  }

  private async open(): Promise<void> {
    // Also prevents a second attempt while this one runs.
    this.refusedUntilMs = performance.now() + REFUSAL_MS;
    // A runtime may forbid connections of the program's own.
    const socket = await openChannel(this.url, this.http).catch(() => undefined);
    if (socket === undefined) return;
    this.refusedUntilMs = 0;
    this.count++;
    socket.on('close', () => this.count--);
    this.idle.push(new Channel(socket));
  }
}
