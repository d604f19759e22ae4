import type { Socket } from 'node:net';
import { SERVER_LIMITS } from '../../config/server-limits';
import type { UnsentResponses } from '../unsent-responses';
import { Exchange } from './exchange';
import { FrameSplitter } from './frame-splitter';
import { decodeRequest, type RequestFrame } from './frames';

/** Must lead to a response, unless the exchange is dropped first. */
export type FrameHandler = (
  frame: RequestFrame | 'malformed' | 'too large',
  exchange: Exchange,
  socket: Socket,
) => void;

/** One connection that carries frames. Requests with numbers can overlap; one without a number must be the only one. */
export class Channel {
  /** When the last request or response was complete, by the monotonic clock. */
  usedMs = performance.now();
  private readonly running = new Map<number | undefined, Exchange>();
  private runningBytes = 0;
  private isEnding = false;

  constructor(
    readonly socket: Socket,
    private readonly onFrame: FrameHandler,
    private readonly unsent: UnsentResponses,
  ) {
    const splitter = new FrameSplitter((frame, isFollowed) => this.receive(frame, isFollowed));
    socket.on('data', (chunk: Buffer) => {
      if (this.running.has(undefined)) this.end();
      if (!this.isEnding) splitter.add(chunk);
    });
    // Each large response adds listeners until it is sent.
    socket.setMaxListeners(socket.getMaxListeners() + SERVER_LIMITS.channelRequests);
    socket.on('drain', () => socket.resume());
    socket.on('end', () => this.abandon());
    socket.on('close', () => this.abandon());
  }

  get isIdle(): boolean {
    return this.running.size === 0;
  }

  /** Closes the connection after the responses to its running requests. */
  end(): void {
    this.isEnding = true;
    if (this.isIdle) this.socket.destroySoon();
  }

  private receive(bytes: Buffer | undefined, isFollowed: boolean): boolean {
    this.usedMs = performance.now();
    const frame = bytes ? (decodeRequest(bytes) ?? 'malformed') : 'too large';
    if (typeof frame === 'object' && 'cancelled' in frame) {
      this.running.get(frame.cancelled)?.drop();
      return true;
    }
    const number = typeof frame === 'object' ? frame.number : undefined;
    const length = bytes?.length ?? 0;
    if (!this.hasRoom(number, length)) {
      this.end();
      return false;
    }
    // Bytes behind a frame without a number belong to a request that was sent too early.
    this.isEnding = frame === 'too large' || (number === undefined && isFollowed);
    const exchange = new Exchange(number, (response) => this.finish(number, length, response));
    this.running.set(number, exchange);
    this.runningBytes += length;
    this.onFrame(frame, exchange, this.socket);
    return !this.isEnding;
  }

  /** Requests are read before they are admitted, so together they may be no larger than a single one. */
  private hasRoom(number: number | undefined, bytes: number): boolean {
    const { running } = this;
    if (number === undefined) return running.size === 0;
    const fits = this.runningBytes + bytes <= SERVER_LIMITS.frameBytes;
    return fits && running.size < SERVER_LIMITS.channelRequests && !running.has(number);
  }

  private finish(number: number | undefined, requestBytes: number, response: Buffer | undefined): void {
    this.running.delete(number);
    this.runningBytes -= requestBytes;
    this.usedMs = performance.now();
    if (response && this.socket.writable) this.write(response);
    if (this.isEnding) this.end();
  }

  private write(frame: Buffer): void {
    const { socket } = this;
    // The responses of one commit share a system call.
    if (!this.isIdle && socket.writableCorked === 0) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    // A client that doesn't read its responses can't send further requests.
    if (!socket.write(frame)) this.unsent.add(frame.length, socket, socket.pause());
  }

  private abandon(): void {
    this.end();
    for (const exchange of this.running.values()) exchange.abandon();
  }
}
