import { openChannel } from './channel-opening.js';
import { Channel, frameOf } from './channel.js';
import type { HeaderLookup, HttpResponse, OutgoingRequest, Reception } from './http.js';
import { type Dispatcher, isUnobserved } from './node-client.js';

/** A further connection is only worth its handshake for a program that keeps calling. */
const REQUESTS_BEFORE_CHANNEL = 16;
const MAX_CHANNELS = 20;
/** A gateway or NAT may drop a connection that is idle for longer, without notice. */
const MAX_IDLE_MS = 5_000;
const REFUSAL_MS = 600_000;

/** Paths below `/v1/stream` can also name a stream, which depends on their headers. */
const ROUTE = /^\/v1\/(?!stream\/|~)[^/?]+\/(?:(objects\/)[^/?]+|objects|batch|query|calls)(?:\?|$)/;
const PLAIN_PATH = /^[\w/.~%!()*':@?=&+-]+$/;
const OBJECT_METHODS: ReadonlySet<string> = new Set(['GET', 'PUT', 'PATCH', 'DELETE']);
const ORIGIN = /^https?:\/\/[^/]+$/;

function fitsChannel({ method, path }: OutgoingRequest): boolean {
  const route = ROUTE.exec(path);
  return (
    route !== null && (route[1] ? OBJECT_METHODS.has(method) : method === 'POST') && PLAIN_PATH.test(path)
  );
}

/** The channels to one node. Like the connections of the dispatcher, they serve all clients of the process. */
export class Channels {
  private static readonly byUrl = new Map<string, Channels>();
  private readonly idle: Channel[] = [];
  private count = 0;
  private requests = 0;
  private requestedMs = 0;
  private refusedUntilMs: number;

  private constructor(private readonly url: string) {
    this.refusedUntilMs = ORIGIN.test(url) ? 0 : Infinity;
  }

  /** Returns `undefined` if the request needs HTTP, for example because the program observes the dispatcher. */
  static for(dispatcher: Dispatcher, url: string, request: OutgoingRequest): Channels | undefined {
    if (!fitsChannel(request) || !isUnobserved(dispatcher)) return undefined;
    const { byUrl } = Channels;
    if (!byUrl.has(url) && byUrl.size < 1_000) byUrl.set(url, new Channels(url));
    return byUrl.get(url);
  }

  /** Returns `undefined`, and sends nothing, if no channel is idle or the request doesn't fit into a frame. */
  send(request: OutgoingRequest, reception: Reception): Promise<HttpResponse> | undefined {
    const channel = this.take();
    const frame = channel && frameOf(request);
    if (channel === undefined) return undefined;
    if (frame === undefined) return void this.idle.push(channel);
    return channel.send(frame, reception).then((response) => {
      if (channel.isOpen) this.idle.push(channel);
      return response;
    });
  }

  /** Counts a request that has used HTTP. After enough of them in a row, opens a channel in the background. */
  respondedByHttp(headers: HeaderLookup): void {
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
    const socket = await openChannel(this.url).catch(() => undefined);
    if (socket === undefined) return;
    this.refusedUntilMs = 0;
    this.count++;
    socket.on('close', () => this.count--);
    this.idle.push(new Channel(socket));
  }
}
