import { SERVER_LIMITS } from '../../config/server-limits';
import { frameLength, PREFIX_BYTES } from './frames';

/** Cuts the input of a connection into frames. It copies only a frame that spans several chunks, and each byte once. */
export class FrameSplitter {
  /** The beginning of a frame: first its prefix, then a buffer of its length. */
  private partial: Buffer | undefined;
  private partialBytes = 0;

  /** `onFrame` gets `undefined` for a frame that is too large. It returns whether further input is wanted. */
  constructor(private readonly onFrame: (frame: Buffer | undefined, isFollowed: boolean) => boolean) {}

  add(chunk: Buffer): void {
    for (let at = 0; at < chunk.length;) {
      const hasPrefix = this.partial === undefined && chunk.length - at >= PREFIX_BYTES;
      const length = hasPrefix ? frameLength(chunk, at) : Infinity;
      let frame: Buffer;
      if (length <= Math.min(chunk.length - at, SERVER_LIMITS.frameBytes)) {
        frame = length === chunk.length ? chunk : chunk.subarray(at, at + length);
        at += length;
      } else {
        frame = this.partial ??= Buffer.allocUnsafe(PREFIX_BYTES);
        const copied = chunk.copy(frame, this.partialBytes, at);
        at += copied;
        this.partialBytes += copied;
        if (this.partialBytes < frame.length) return;
        const wholeBytes = frameLength(frame, 0);
        if (wholeBytes > SERVER_LIMITS.frameBytes) return void this.onFrame(undefined, false);
        if (wholeBytes > frame.length) {
          frame.copy((this.partial = Buffer.allocUnsafe(wholeBytes)));
          continue;
        }
        this.partial = undefined;
        this.partialBytes = 0;
      }
      if (!this.onFrame(frame, at < chunk.length)) return;
    }
  }
}
