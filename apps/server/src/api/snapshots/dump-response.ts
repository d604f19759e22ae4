import type { FastifyReply } from 'fastify';
import { StateError } from '#contracts';
import { writableOf } from '../../http/http2';
import type { NodeDump } from '../../whole-node/whole-node';
import { beginResponse, cutResponse } from './long-response';

/** Bytes written to the connection at a time. */
const PIECE_BYTES = 131_072;
const LINE_END = Buffer.from('\n');

/**
 * Streams a dump as `application/x-ndjson`, one object per line, at the speed of the client. If the client
 * disconnects, the dump is closed. If reading fails, the response is cut, so that a partial dump never looks complete.
 */
export class DumpResponse {
  private isOpen = true;

  constructor(
    private readonly reply: FastifyReply,
    private readonly dump: NodeDump,
  ) {}

  /** `authorized` is aborted when the token no longer permits the dump. */
  start(authorized: AbortSignal): void {
    this.reply.takeOver();
    const response = this.reply.raw;
    // The client may have disconnected while the dump was opened. `close` does not fire again.
    if (writableOf(response).destroyed) return this.close();
    beginResponse(this.reply, 'application/x-ndjson');
    response.on('drain', () => void this.more());
    response.on('close', () => this.close());
    response.on('error', () => this.close());
    const deny = (): void => this.cut(authorized.reason instanceof StateError ? authorized.reason : cutOff());
    if (authorized.aborted) return deny();
    authorized.addEventListener('abort', deny);
    void this.more();
  }

  private async more(): Promise<void> {
    const response = this.reply.raw;
    const isWanted = (): boolean => this.isOpen && !writableOf(response).destroyed && !response.writableEnded;
    if (!isWanted()) return;
    try {
      const objects = await this.dump.next(PIECE_BYTES);
      if (!isWanted()) return;
      if (objects.length === 0) {
        response.end();
        return;
      }
      const hasRoom = response.write(Buffer.concat(objects.flatMap((object) => [object, LINE_END])));
      // Yield between chunks, so that a fast client does not block other requests.
      if (hasRoom) setImmediate(() => void this.more());
    } catch (error) {
      this.cut(cutOff(error));
    }
  }

  private cut(error: StateError): void {
    if (!this.isOpen) return;
    this.close();
    cutResponse(this.reply, error);
  }

  private close(): void {
    this.isOpen = false;
    this.dump.close();
  }
}

function cutOff(cause?: unknown): StateError {
  return new StateError(
    'not_ready',
    'The dump was cut and is incomplete. Request it again. If an erasure has cut it, download faster or raise ERASURE_READER_WAIT.',
    {},
    { cause },
  );
}
