import type { IncomingMessage } from 'node:http';
import { http2StreamOf } from './http2';

/** Bytes of a refused body that are read and dropped before the connection is closed. */
const DISCARD_BYTES = 16 * 1_048_576;
/** All refused bodies together are read at up to 100 MB/s, so that a flood of them can't fill the event loop. */
const STEP_BYTES = 524_288;
const STEP_MS = 5;
const CHUNK_BYTES = 65_536;
/** Each holds the data that Node has read ahead. Further connections are closed. */
const PAUSED_BODIES = 1_024;

const paused = new Set<IncomingMessage>();
let stepBytes = 0;
let nextStep: NodeJS.Timeout | undefined;

/**
 * Reads and drops the rest of a request body after the response is decided. Closing a connection with unread bytes
 * resets it, and the client might never receive the response (RFC 9112, section 9.6).
 */
export function discardRestOfBody(message: IncomingMessage): void {
  if (message.complete || message.destroyed) return;
  let leftBytes = DISCARD_BYTES;
  message.on('error', () => undefined);
  message.on('data', ({ length }: Buffer) => {
    leftBytes -= length;
    stepBytes += length;
    nextStep ??= setTimeout(step, STEP_MS).unref();
    const mustPause = stepBytes > STEP_BYTES;
    if (leftBytes < 0 || (mustPause && paused.size >= PAUSED_BODIES)) {
      http2StreamOf(message)?.close();
      message.destroy();
    } else if (mustPause) paused.add(message.pause());
  });
  message.resume();
}

function step(): void {
  stepBytes = 0;
  for (const message of [...paused].slice(0, STEP_BYTES / CHUNK_BYTES)) {
    paused.delete(message);
    message.resume();
  }
  nextStep = paused.size > 0 ? setTimeout(step, STEP_MS).unref() : undefined;
}
