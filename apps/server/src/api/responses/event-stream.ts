import type { FastifyReply } from 'fastify';
import type { WatchDropReason, WatchEndReason, WatchSink } from '#watch';
import { http2StreamOf, writableOf } from '../../http/http2';

/** Time that a client gets to read the end of its stream before its connection is cut. */
const END_GRACE_MS = 10_000;
/** The same, for a client that has stopped reading. */
const STALLED_GRACE_MS = 500;

/**
 * A `text/event-stream` response. It omits chunked encoding, because the stream ends with the connection; this way all
 * watchers can share the same buffers. Headers are sent with the first write, so that an earlier error can still
 * produce a regular error response.
 */
export class EventStream implements WatchSink {
  isOpen = false;

  /** `headers` replace the standard ones. */
  constructor(
    private readonly reply: FastifyReply,
    private readonly headers: Readonly<Record<string, string>> = {},
  ) {}

  /** Calls `onDrain` when the client has read the written events, and `onClose` when it has disconnected. */
  listen(onDrain: () => void, onClose: () => void): void {
    const response = this.reply.raw;
    response.on('close', onClose);
    response.on('error', onClose);
    response.on('drain', onDrain);
  }

  get isDisconnected(): boolean {
    const response = this.reply.raw;
    return writableOf(response).destroyed || response.socket?.destroyed === true;
  }

  get needsDrain(): boolean {
    return writableOf(this.reply.raw).writableNeedDrain;
  }

  /** Resolves when the client has read everything that was sent, or has disconnected. */
  drained(): Promise<void> {
    if (!this.needsDrain || this.isDisconnected) return Promise.resolve();
    const { raw } = this.reply;
    return new Promise((resolve) => {
      const end = (): void => {
        raw.removeListener('drain', end);
        raw.removeListener('close', end);
        resolve();
      };
      raw.once('drain', end);
      raw.once('close', end);
    });
  }

  /** Sends the headers, once. */
  open(): void {
    if (this.isOpen) return;
    this.isOpen = true;
    this.reply.takeOver();
    const response = this.reply.raw;
    response.useChunkedEncodingByDefault = false;
    for (const [name, value] of Object.entries(this.reply.getHeaders())) {
      if (value !== undefined) response.setHeader(name, value);
    }
    response.writeHead(200, {
      'content-type': 'text/event-stream; charset=utf-8',
      'cache-control': 'no-cache, no-transform',
      'x-accel-buffering': 'no',
      // With HTTP/2, only the stream ends.
      ...(http2StreamOf(response) === undefined && { connection: 'close' }),
      ...this.headers,
    });
    response.flushHeaders();
  }

  write(chunk: Uint8Array | string): boolean {
    this.open();
    return this.reply.raw.write(chunk);
  }

  end(cause?: WatchEndReason | WatchDropReason): void {
    this.open();
    const response = this.reply.raw;
    response.end();
    // A client that does not read the end would otherwise keep its socket and buffers indefinitely.
    const graceMs = cause === 'stalled' ? STALLED_GRACE_MS : END_GRACE_MS;
    const timer = setTimeout(() => response.destroy(), graceMs);
    timer.unref();
    response.once('close', () => clearTimeout(timer));
  }
}
