// A channel is a connection to a node that carries requests in frames, which cost both sides less than HTTP.
import { TimeoutError } from '../../errors.js';
import { bodyLimit, type HttpRequest, type HttpResponse } from '../transport.js';
import { cancellationOf, frameOf, MAX_FRAME_BYTES, type ResponseHead, ResponseReader } from './frames.js';
import { nodeModule, type NodeSocket } from './runtime.js';

/** A gateway or NAT may drop a connection that is silent for longer, without notice. */
export const MAX_SILENCE_MS = 5_000;

interface Waiting {
  readonly request: HttpRequest;
  readonly frameBytes: number;
  readonly resolve: (response: HttpResponse) => void;
  readonly reject: (error: Error) => void;
}

export class Channel {
  private readonly waiting = new Map<number | undefined, Waiting>();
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
    const reader = new ResponseReader(this);
    // While a request waits, the timer of its deadline keeps the process alive.
    socket.unref();
    socket.on('data', (chunk) => {
      this.receivedMs = performance.now();
      try {
        reader.add(chunk);
      } catch (cause) {
        this.fail(cause);
      }
    });
    socket.on('error', (cause) => this.fail(cause));
    socket.on('end', () => this.fail(new Error('the node closed the connection')));
    socket.on('close', () => this.fail(new Error('the connection was closed')));
  }

  /** Servers of 0.4 have added these routes together with numbers. */
  get servesRuns(): boolean {
    return this.maxRequests > 1;
  }

  /** Returns `full` if another channel must take the request, and `unfit` if it needs HTTP. */
  send(request: HttpRequest): Promise<HttpResponse> | 'full' | 'unfit' {
    const { socket, waiting } = this;
    const isSilent = performance.now() - this.receivedMs >= MAX_SILENCE_MS;
    if (isSilent && waiting.size === 0) socket.destroy();
    if (isSilent || this.isRetired || socket.destroyed || waiting.size >= this.maxRequests) return 'full';
    const number = this.maxRequests > 1 ? ++this.lastNumber : undefined;
    const frame = frameOf(request, number);
    if (frame === undefined) return 'unfit';
    if (this.waitingBytes + frame.length > MAX_FRAME_BYTES) return 'full';
    return new Promise((resolve, reject) => {
      const entry = { request, frameBytes: frame.length, resolve, reject };
      waiting.set(number, entry);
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
