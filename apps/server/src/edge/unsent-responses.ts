import type { Writable } from 'node:stream';

/** The buffers of the operating system take smaller responses, even if the client doesn't read. */
const SMALL_BYTES = 4_096;

/**
 * Limits the memory of responses that their clients have not read yet. Beyond the limit, it closes the connections of the
 * oldest ones. Their clients can retry: reads have no effect, and writes have idempotency keys.
 */
export class UnsentResponses {
  /** Functions that close a connection and release its bytes, oldest first. */
  private readonly closers = new Set<() => void>();
  private totalBytes = 0;

  constructor(private readonly maxBytes: number) {}

  /** Call it after a response of `bytes` was written to `output`. */
  add(bytes: number, output: Writable, connection: { destroy(): void }): void {
    if (bytes < SMALL_BYTES || output.writableLength === 0 || output.destroyed) return;
    const release = (): void => {
      output.off('drain', release).off('close', release);
      if (this.closers.delete(close)) this.totalBytes -= bytes;
    };
    const close = (): void => {
      release();
      connection.destroy();
    };
    this.totalBytes += bytes;
    for (const oldest of this.closers) {
      if (this.totalBytes <= this.maxBytes) break;
      oldest();
    }
    this.closers.add(close);
    output.on('drain', release).on('close', release);
  }
}
