import type { FastifyReply } from 'fastify';
import { StateError } from '#contracts';
import { http2StreamOf, writableOf } from '../http/http2';
import type { BodyLimit, BodySource } from '../pipeline';

/** The size of all bodies that have arrived in part. Admission control counts the complete ones. */
export class BodiesInProgress {
  private totalBytes = 0;
  private readonly tokenBytes = new Map<string, number>();

  constructor(private readonly maxBytes: number) {}

  /** Returns whether the bytes fit. A token gets half of the memory, because it can keep requests open indefinitely. */
  add(owner: string | undefined, bytes: number): boolean {
    this.totalBytes += bytes;
    if (owner !== undefined) {
      const ownBytes = (this.tokenBytes.get(owner) ?? 0) + bytes;
      if (ownBytes === 0) this.tokenBytes.delete(owner);
      else this.tokenBytes.set(owner, ownBytes);
      if (ownBytes > this.maxBytes / 2) return false;
    }
    return this.totalBytes <= this.maxBytes;
  }
}

/**
 * The body of an HTTP request. Its own limit and that of all bodies apply to the bytes received, regardless of
 * `Content-Length`, so that silent clients can't use up the memory.
 */
export class HttpBody implements BodySource {
  private heldBytes = 0;

  constructor(
    private readonly reply: FastifyReply,
    private readonly all: BodiesInProgress,
  ) {}

  get announcedBytes(): number | undefined {
    const { headers, raw } = this.reply.request;
    const { 'content-length': length, 'transfer-encoding': coding } = headers;
    if (length !== undefined) return Number(length);
    return (http2StreamOf(raw)?.endAfterHeaders ?? coding === undefined) ? 0 : undefined;
  }

  get isDisconnected(): boolean {
    return writableOf(this.reply.raw).destroyed;
  }

  whenDropped(callback: () => void): void {
    if (this.isDisconnected) callback();
    else this.reply.raw.once('close', callback);
  }

  read(limit: BodyLimit): Promise<Buffer> {
    const { announcedBytes } = this;
    const message = this.reply.request.raw;
    if ((announcedBytes ?? 0) > limit.bytes) throw limit.error();
    if (this.isDisconnected) throw endedEarly();
    return new Promise((resolve, reject) => {
      const chunks: Buffer[] = [];
      const stop = (error: StateError): void => {
        message.removeListener('data', onData);
        // Frees the memory at once, so that the other requests can complete.
        chunks.length = 0;
        this.hold(-this.heldBytes);
        reject(error);
      };
      const onData = (chunk: Buffer): void => {
        const fits = this.hold(chunk.length);
        if (this.heldBytes > limit.bytes) stop(limit.error());
        else if (fits || this.heldBytes === announcedBytes) chunks.push(chunk);
        else stop(tooManyBytes());
      };
      const onClose = (): void => stop(endedEarly());
      message.on('data', onData);
      message.on('error', onClose);
      this.reply.raw.on('close', onClose);
      message.on('end', () => {
        this.reply.raw.off('close', onClose);
        this.hold(-this.heldBytes);
        resolve(chunks.length === 1 ? (chunks.pop() as Buffer) : Buffer.concat(chunks.splice(0)));
      });
    });
  }

  private hold(bytes: number): boolean {
    this.heldBytes += bytes;
    return this.all.add(this.reply.request.access.capability?.owner, bytes);
  }
}

function tooManyBytes(): StateError {
  return new StateError(
    'overloaded',
    'The node has no memory for further requests of this size. Retry later, and send fewer at a time.',
    { retry_after: 1 },
  );
}

function endedEarly(): StateError {
  return new StateError(
    'invalid_request',
    'The connection ended before the whole body arrived. Send the request again.',
  );
}
