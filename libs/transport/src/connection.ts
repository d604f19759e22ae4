import { CodecError } from '#codec';
import { ERROR_CODES, type ErrorCode, type ErrorExtras, StateError } from '#contracts';
import type { Clock } from '#replication';
import type { TransportContext } from './context';
import { type FrameFault, FrameType } from './frame';
import type { FrameSocket, FrameSocketOwner } from './frame-socket';
import type { FaultReason, PeerHello } from './options';

/** Enough written bytes to count as progress; pings alone never add up to it. */
const WRITTEN_PROGRESS_BYTES = 65_536;

export interface ConnectionEvents {
  onMessage(kind: number, body: Uint8Array): void;
  onRequest(kind: number, body: Uint8Array): Promise<Uint8Array>;
  /** Runs once, after all other callbacks. */
  onClosed(cause: string): void;
}

/**
 * An authenticated connection. Messages and requests travel from the dialer to the acceptor only; responses and pongs
 * return. Each node dials every peer for the traffic it initiates, so the nodes never negotiate which link survives.
 *
 * Both sides count ping intervals without progress. They count intervals and not elapsed time, so that a process that
 * was suspended does not blame its peers. Any received byte is progress. Pings may wait behind much data, so an
 * acceptor that has received only other bytes sends an unrequested pong. Acceptors of 0.2 don't, so on connections for large
 * transfers, bytes accepted by the kernel are progress too.
 */
export class Connection implements FrameSocketOwner {
  private readonly requests: RequestTable;
  private readonly maxSilentTicks: number;
  private silentTicks = 0;
  private receivedBytes = 0;
  private writtenBytes = 0;
  private pingId = 0;
  private wasPinged = false;
  private pingSentMs = 0;
  private inboundRequests = 0;
  private inboundRequestBytes = 0;
  private closed = false;
  private cancelTick: () => void;

  constructor(
    private readonly context: TransportContext,
    private readonly frames: FrameSocket,
    readonly role: 'dialer' | 'acceptor',
    readonly peer: PeerHello,
    private readonly events: ConnectionEvents,
  ) {
    const { limits, clock } = context;
    this.requests = new RequestTable(clock);
    this.maxSilentTicks = Math.ceil(limits.silenceTimeoutMs / limits.pingIntervalMs);
    frames.setOwner(this, limits.frameBytes, { bytes: limits.queueBytes, frames: limits.queueFrames });
    context.authenticatedAddresses.add(frames.socket.remoteAddress ?? 'gone');
    frames.socket.setNoDelay(true);
    frames.socket.setKeepAlive(true, limits.silenceTimeoutMs);
    this.cancelTick = clock.after(limits.pingIntervalMs, () => this.tick());
    this.ping();
  }

  /** Bytes that the kernel has not accepted yet. */
  get queuedBytes(): number {
    return this.frames.queue.bytes;
  }

  /** Returns false if the message was dropped: the queue is full, the body too large or the connection closed. */
  send(kind: number, parts: readonly Uint8Array[]): boolean {
    let bodyBytes = 0;
    for (const part of parts) bodyBytes += part.length;
    return this.push(FrameType.message, kind, 0, parts, bodyBytes) !== 0;
  }

  request(kind: number, body: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const limit = this.context.limits.frameBytes;
    if (body.length > limit) {
      const detail = 'the request to the peer exceeds the frame limit';
      return Promise.reject(new StateError('payload_too_large', detail, { limit_bytes: limit }));
    }
    const id = this.requests.nextId();
    const ordinal = this.push(FrameType.request, kind, id, [body], body.length);
    if (ordinal !== 0) return this.requests.wait(id, ordinal, timeoutMs);
    return Promise.reject(new StateError('no_leader', 'the queue to the peer is full'));
  }

  /** Sends all queued frames, then closes. */
  finish(cause: string): void {
    this.frames.finish(cause);
    this.end(cause);
  }

  /** Closes at once. */
  destroy(cause: string): void {
    this.frames.destroy(cause);
    this.end(cause);
  }

  onFrame(type: number, kind: number, correlation: number, body: Buffer): void {
    if (this.closed) return;
    if (type === FrameType.ping) this.pong(correlation);
    else if (type === FrameType.pong) this.onPong(correlation);
    else if (type === FrameType.refusal) this.destroy('the peer ended the connection');
    else if (this.role === 'acceptor' && type === FrameType.message) this.onMessage(kind, body);
    else if (this.role === 'acceptor' && type === FrameType.request) this.onRequest(kind, correlation, body);
    else if (this.role === 'dialer' && type === FrameType.response)
      this.countIfLate(this.requests.resolve(correlation, body));
    else if (this.role === 'dialer' && type === FrameType.error)
      this.countIfLate(this.requests.reject(correlation, decodeError(body)));
    else this.fault('unexpected_frame');
  }

  onFault(fault: FrameFault | 'bad_magic'): void {
    this.fault(fault === 'bad_magic' ? 'malformed' : fault);
  }

  onClose(cause: string): void {
    this.end(cause);
  }

  /** Closes the connection after a protocol violation or silence. */
  fault(reason: FaultReason): void {
    this.context.observer.onFault?.(reason);
    this.context.logger.warn('closing a peer connection', { reason, peer: this.peer.name });
    this.destroy(`fault: ${reason}`);
  }

  private push(
    type: number,
    kind: number,
    correlation: number,
    parts: readonly Uint8Array[],
    bodyBytes: number,
  ): number {
    const { observer, limits } = this.context;
    if (this.closed) return 0;
    const tooLarge = bodyBytes > limits.frameBytes;
    const ordinal = tooLarge ? 0 : this.frames.queue.push({ type, kind, correlation }, parts, bodyBytes);
    if (ordinal === 0) {
      observer.onDropped?.(this.peer.memberId, this.peer.lane, tooLarge ? 'too_large' : 'full');
    }
    return ordinal;
  }

  /** A message that cannot be decoded closes the link, not the process: its sender may run a newer release. */
  private onMessage(kind: number, body: Buffer): void {
    try {
      this.events.onMessage(kind, body);
    } catch (error) {
      if (!(error instanceof CodecError)) throw error;
      this.context.logger.warn('a peer sent a message that cannot be decoded', {
        peer: this.peer.name,
        error: error.message,
      });
      this.fault('malformed');
    }
  }

  private onRequest(kind: number, correlation: number, body: Buffer): void {
    const { limits } = this.context;
    if (
      this.inboundRequests >= limits.inboundRequests ||
      this.inboundRequestBytes + body.length > limits.inboundRequestBytes
    ) {
      this.pushError(correlation, new StateError('overloaded', 'the peer is handling too many requests'));
      return;
    }
    const bodyBytes = body.length;
    this.inboundRequests++;
    this.inboundRequestBytes += bodyBytes;
    this.events
      .onRequest(kind, body)
      .then((response) => this.pushResponse(correlation, response))
      .catch((error: unknown) => this.pushError(correlation, error))
      .finally(() => {
        this.inboundRequests--;
        this.inboundRequestBytes -= bodyBytes;
      });
  }

  private pushResponse(correlation: number, response: Uint8Array): void {
    if (response.length > this.context.limits.frameBytes)
      throw new Error('the response exceeds the frame limit');
    this.push(FrameType.response, 0, correlation, [response], response.length);
  }

  private pushError(correlation: number, error: unknown): void {
    if (!(error instanceof StateError)) {
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
      this.context.logger.warn('a request of a peer failed', { peer: this.peer.name, error: text });
    }
    const body = encodeError(error);
    this.push(FrameType.error, 0, correlation, [body], body.length);
  }

  private countIfLate(wasOpen: boolean): void {
    if (!wasOpen) this.context.observer.onLateResponse?.(this.peer.memberId);
  }

  private tick(): void {
    if (this.closed) return;
    this.silentTicks = this.hasProgressed() ? 0 : this.silentTicks + 1;
    if (this.silentTicks >= this.maxSilentTicks) {
      this.fault('silent');
      return;
    }
    this.cancelTick = this.context.clock.after(this.context.limits.pingIntervalMs, () => this.tick());
    this.ping();
    if (this.role === 'acceptor' && this.silentTicks === 0 && !this.wasPinged) this.pong(0);
    this.wasPinged = false;
  }

  private hasProgressed(): boolean {
    const { receivedBytes, queue } = this.frames;
    const received = receivedBytes !== this.receivedBytes;
    const written = queue.writtenBytes - this.writtenBytes >= WRITTEN_PROGRESS_BYTES;
    this.receivedBytes = receivedBytes;
    this.writtenBytes = queue.writtenBytes;
    return received || (written && this.peer.lane !== 'messages');
  }

  /** Only the dialer sends pings; their arrival shows the acceptor that the dialer is alive. */
  private ping(): void {
    if (this.role !== 'dialer') return;
    this.pingId = (this.pingId + 1) >>> 0;
    this.pingSentMs = this.context.clock.monotonicMs();
    this.push(FrameType.ping, 0, this.pingId, [], 0);
  }

  private pong(correlation: number): void {
    this.wasPinged = true;
    this.push(FrameType.pong, 0, correlation, [], 0);
  }

  private onPong(correlation: number): void {
    if (correlation !== this.pingId || this.peer.lane !== 'messages') return;
    const seconds = Math.max(0, this.context.clock.monotonicMs() - this.pingSentMs) / 1_000;
    this.context.observer.onRoundTrip?.(this.peer.memberId, seconds);
  }

  private end(cause: string): void {
    if (this.closed) return;
    this.closed = true;
    this.cancelTick();
    this.requests.failAll((ordinal) => this.frames.queue.mayHaveLeft(ordinal), cause);
    this.events.onClosed(cause);
  }
}

interface OpenRequest {
  readonly ordinal: number;
  readonly cancelTimer: () => void;
  readonly resolve: (body: Uint8Array) => void;
  readonly reject: (error: StateError) => void;
}

/** The open requests of one connection. */
export class RequestTable {
  private readonly open = new Map<number, OpenRequest>();
  private lastId = 0;

  constructor(private readonly clock: Clock) {}

  /** Returns an id that no open request uses, from 1 to 2^32 - 1. */
  nextId(): number {
    do {
      this.lastId = this.lastId >= 0xffff_ffff ? 1 : this.lastId + 1;
    } while (this.open.has(this.lastId));
    return this.lastId;
  }

  /** @param ordinal of the request's frame on its connection; see {@link failAll}. */
  wait(id: number, ordinal: number, timeoutMs: number): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const cancelTimer = this.clock.after(timeoutMs, () =>
        this.reject(id, new StateError('timeout', `the peer did not respond within ${timeoutMs} ms`)),
      );
      this.open.set(id, { ordinal, cancelTimer, resolve, reject });
    });
  }

  /** Returns false if the request has already ended. */
  resolve(id: number, body: Uint8Array): boolean {
    const request = this.take(id);
    request?.resolve(body);
    return request !== undefined;
  }

  /** Returns false if the request has already ended. */
  reject(id: number, error: StateError): boolean {
    const request = this.take(id);
    request?.reject(error);
    return request !== undefined;
  }

  /** Ends all requests of a lost connection: with `timeout` if they may have left this node, else with `no_leader`. */
  failAll(mayHaveLeft: (ordinal: number) => boolean, cause: string): void {
    for (const [id, { ordinal }] of [...this.open]) {
      this.reject(
        id,
        mayHaveLeft(ordinal)
          ? new StateError('timeout', `connection lost before the response arrived: ${cause}`)
          : new StateError('no_leader', `connection lost before the request was sent: ${cause}`),
      );
    }
  }

  private take(id: number): OpenRequest | undefined {
    const request = this.open.get(id);
    if (request === undefined) return undefined;
    this.open.delete(id);
    request.cancelTimer();
    return request;
  }
}

const CODES: ReadonlySet<string> = new Set(ERROR_CODES);
const MAX_DETAIL_CHARACTERS = 1_000;

/** Encodes the body of an ERROR frame. Any error except a `StateError` becomes `internal`, without its text. */
export function encodeError(error: unknown): Buffer {
  const known = error instanceof StateError;
  const code: ErrorCode = known ? error.code : 'internal';
  const detail = known
    ? error.message.slice(0, MAX_DETAIL_CHARACTERS)
    : 'the peer failed to handle the request';
  return Buffer.from(JSON.stringify({ code, detail, extras: known ? error.extras : {} }), 'utf8');
}

/** Decodes the body of an ERROR frame. An unknown code, for example of a newer release, becomes `internal`. */
export function decodeError(body: Buffer): StateError {
  try {
    const { code, detail, extras } = JSON.parse(body.toString('utf8')) as Record<string, unknown>;
    if (typeof code === 'string' && typeof detail === 'string' && isRecord(extras)) {
      return new StateError(CODES.has(code) ? (code as ErrorCode) : 'internal', detail, extras);
    }
  } catch {
    // Invalid JSON is handled below, like JSON of an unknown form.
  }
  return new StateError('internal', 'the peer returned an error that cannot be decoded');
}

function isRecord(value: unknown): value is ErrorExtras {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
