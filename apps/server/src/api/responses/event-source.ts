import type { IncomingHttpHeaders } from 'node:http';
import { type ErrorCode, StateError } from '#contracts';

const RETRY_MS = 1_000;
/** After these errors, another node or a later attempt can serve the request. */
const TRANSIENT: readonly ErrorCode[] = ['not_ready', 'no_leader', 'timeout', 'draining'];

/**
 * Returns the stream that makes an `EventSource` reconnect after a transient error, or `undefined` for other errors and
 * clients. An `EventSource` stops permanently after any status but 200 (WHATWG HTML, section 9.2.3). It differs from the
 * SDKs by `Cache-Control: no-cache`, which its cache mode adds to every request.
 */
export function reconnectFrame(
  error: unknown,
  method: string,
  headers: IncomingHttpHeaders,
): string | undefined {
  const isEventSource =
    method === 'GET' && headers.accept === 'text/event-stream' && headers['cache-control'] === 'no-cache';
  if (!isEventSource || !(error instanceof StateError) || !TRANSIENT.includes(error.code)) return undefined;
  // By the standard, a frame without an id would clear the client's position.
  const id = headers['last-event-id'];
  return `${id ? `id: ${String(id)}\n` : ''}retry: ${RETRY_MS}\n\n`;
}
