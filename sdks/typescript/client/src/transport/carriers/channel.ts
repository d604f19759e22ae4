// A channel is a connection to a node that carries requests in frames, which cost both sides less than HTTP.
import { TimeoutError } from '../../errors.js';
import { bodyLimit, type HttpRequest, type HttpResponse } from '../transport.js';
import { cancellationOf, frameOf, MAX_FRAME_BYTES, type ResponseHead, ResponseReader } from './frames.js';
import { nodeModule, type NodeSocket } from './runtime.js';

/** A gateway or NAT may drop a connection that is silent for longer, without notice. */
export const MAX_SILENCE_MS = 5_000;
/** After this time without its response, a request may be stuck, and later ones use another connection. */
const OVERDUE_MS = 250;

interface Waiting {
  readonly request: HttpRequest;
  readonly frameBytes: number;
  readonly resolve: (response: HttpResponse) => void;
  readonly reject: (error: Error) => void;
}

export class Channel {
  private readonly waiting = new Map<number | undefined, Waiting>();
  /** The times of those requests that the node is not meant to hold back, the oldest one first. */
  private readonly sentMs = new Map<number | undefined, number>();
  private readonly reader = new ResponseReader(this);
  private waitingBytes = 0;
  private lastNumber = 0;
  private receivedMs = performance.now();
  /** Set once the connection may be dead. It gets no further requests, and is closed after the last one. */
  private isRetired = false;

  /** `maxRequests` is 1 for servers before 0.4, whose frames have no numbers. */
  constructor(
    private readonly socket: NodeSocket,
    private readonly maxRequests: number,
  ) {
    // While a request waits, the timer of its deadline keeps the process alive.
    socket.unref();
    socket.on('data', (chunk) => {
      this.receivedMs = performance.now();
      try {
        this.reader.add(chunk);
      } catch (cause) {
        this.fail(cause);
      }
    });
    socket.on('error', (cause) => this.fail(cause));
    socket.on('end', () => this.fail(new Error('the node closed the connection')));
    socket.on('close', () => this.fail(new Error('the connection was closed')));
  }

  /**
   * Returns `full` if another channel must take the request, and `unfit` if it needs HTTP. Only the requests of runs share a
   * channel. The responses of others can be large, and would delay everything behind them.
   */
  send(request: HttpRequest, isOfRuns: boolean): Promise<HttpResponse> | 'full' | 'unfit' {
    const { socket, waiting } = this;
    // Servers of 0.4 have added the routes of runs together with numbers.
    if (isOfRuns && this.maxRequests === 1) return 'unfit';
    const nowMs = performance.now();
    const isSilent = nowMs - this.receivedMs >= MAX_SILENCE_MS;
    if (isSilent && waiting.size === 0) socket.destroy();
    const hasRoom = isOfRuns
      ? !waiting.has(undefined) && waiting.size < this.maxRequests
      : waiting.size === 0;
    if (!hasRoom || isSilent || this.isRetired || socket.destroyed || this.isBehind(nowMs)) return 'full';
    const number = isOfRuns ? ++this.lastNumber : undefined;
    const frame = frameOf(request, number);
    if (frame === undefined) return 'unfit';
    if (this.waitingBytes + frame.length > MAX_FRAME_BYTES) return 'full';
    return new Promise((resolve, reject) => {
      const entry = { request, frameBytes: frame.length, resolve, reject };
      waiting.set(number, entry);
      if (!request.waitMs) this.sentMs.set(number, nowMs);
      this.waitingBytes += frame.length;
      request.deadline.onEnd = (reason) => waiting.get(number) === entry && this.cancel(number, reason);
      this.write(frame);
    });
  }

  onHead({ number, status, headers, bodyBytes }: ResponseHead): boolean {
    const request = this.waiting.get(number)?.request;
    // A response can cross the cancellation of its request.
    const wasSent = number !== undefined && number <= this.lastNumber;
    if (request === undefined && !wasSent) throw new Error('a response belongs to no request');
    if (request === undefined) return false;
    if (bodyBytes <= bodyLimit(status, request)) return true;
    this.isRetired = true;
    this.take(number)?.resolve({ status, headers, bytes: undefined });
    return false;
  }

  onBody({ number, status, headers }: ResponseHead, bytes: Uint8Array): void {
    this.take(number)?.resolve({ status, headers, bytes });
  }

  /** The connection may be dead, or is busy with a large response. */
  private isBehind(nowMs: number): boolean {
    const [oldestMs = nowMs] = this.sentMs.values();
    return nowMs - oldestMs > OVERDUE_MS || this.reader.missingBytes > MAX_FRAME_BYTES;
  }

  /** The requests of one moment share a system call. A lone one doesn't wait for that moment to end. */
  private write(frame: Uint8Array): void {
    const { socket } = this;
    if (this.waiting.size > 2 && socket.writableCorked === 0) {
      socket.cork();
      nodeModule('node:process').nextTick(() => socket.uncork());
    }
    socket.write(frame);
  }

  private cancel(number: number | undefined, cause: Error): void {
    this.isRetired ||= number === undefined || cause instanceof TimeoutError;
    this.take(number)?.reject(new Error('the request failed', { cause }));
    if (number !== undefined && !this.socket.destroyed) this.socket.write(cancellationOf(number));
  }

  private take(number: number | undefined): Waiting | undefined {
    const entry = this.waiting.get(number);
    this.waiting.delete(number);
    this.sentMs.delete(number);
    this.waitingBytes -= entry?.frameBytes ?? 0;
    if (this.isRetired && this.waiting.size === 0) this.socket.destroy();
    return entry;
  }

  private fail(cause: unknown): void {
    this.socket.destroy();
    for (const number of [...this.waiting.keys()])
      this.take(number)?.reject(new Error('the request failed', { cause }));
  }
}
