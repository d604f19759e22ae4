import type { Socket } from 'node:net';
import { SERVER_LIMITS } from '../../config/server-limits';
import type { UnsentResponses } from '../unsent-responses';
import { frameLength, PREFIX_BYTES } from './frames';

/** One connection that carries frames. Like HTTP/1.1, it has one request at a time. */
export class Channel {
  /** When the last request or response was complete, by the monotonic clock. */
  usedMs = performance.now();
  private isRunning = false;
  private isEnding = false;
  /** The beginning of a frame. Its buffer has room for the largest one, so that each byte is copied once. */
  private partial: Buffer | undefined;
  private partialBytes = 0;

  /** `onFrame` must lead to one call of {@link respond}. It gets `undefined` for a frame that is too large. */
  constructor(
    readonly socket: Socket,
    private readonly onFrame: (frame: Buffer | undefined, channel: Channel) => void,
    private readonly unsent: UnsentResponses,
  ) {
    socket.on('data', (chunk: Buffer) => this.receive(chunk));
    socket.on('drain', () => socket.resume());
    socket.on('end', () => this.end());
  }

  respond(frame: Buffer): void {
    this.isRunning = false;
    this.usedMs = performance.now();
    if (!this.socket.writable) return;
    // A client that doesn't read its responses can't send further requests.
    if (!this.socket.write(frame)) this.unsent.add(frame.length, this.socket, this.socket.pause());
    if (this.isEnding) this.socket.destroySoon();
  }

  /** Closes the connection after the response to a running request. */
  end(): void {
    this.isEnding = true;
    if (!this.isRunning) this.socket.destroySoon();
  }

  private receive(chunk: Buffer): void {
    if (this.isEnding) return;
    if (this.isRunning) return this.end();
    const bytes = this.partial === undefined ? chunk : this.gather(chunk);
    const length = bytes.length < PREFIX_BYTES ? PREFIX_BYTES : frameLength(bytes);
    const isTooLarge = length > SERVER_LIMITS.frameBytes;
    if (bytes.length < length && !isTooLarge) {
      if (this.partial === undefined) this.gather(chunk);
      return;
    }
    this.partial = undefined;
    this.partialBytes = 0;
    this.isRunning = true;
    // Bytes behind the frame belong to a request that was sent too early.
    this.isEnding = isTooLarge || bytes.length > length;
    this.usedMs = performance.now();
    this.onFrame(isTooLarge ? undefined : this.isEnding ? bytes.subarray(0, length) : bytes, this);
  }

  private gather(chunk: Buffer): Buffer {
    // The additional byte reveals input behind the largest frame.
    this.partial ??= Buffer.allocUnsafe(SERVER_LIMITS.frameBytes + 1);
    this.partialBytes += chunk.copy(this.partial, this.partialBytes);
    return this.partial.subarray(0, this.partialBytes);
  }
}
