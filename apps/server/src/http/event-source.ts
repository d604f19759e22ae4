import type { IncomingHttpHeaders } from 'node:http';
import type { StateError } from '#contracts';
import { problemOf, RETRY_AFTER_SECONDS_DEFAULT, retryAfterOf } from './errors';

interface SentRequest {
  readonly method?: string | undefined;
  readonly headers: IncomingHttpHeaders;
}

interface ErrorResponse {
  readonly status: number;
  readonly headers: Iterable<readonly [string, string]>;
  readonly text: string;
}

/**
 * Returns the response to a failed request. An `EventSource` stops permanently after any status but 200 (WHATWG HTML,
 * section 9.2.3). So after a transient error, it gets a stream without events, which makes it reconnect.
 */
export function errorResponse(request: SentRequest, error: StateError, requestId: string): ErrorResponse {
  const retryAfter = retryAfterOf(error);
  const isTransient = retryAfter !== undefined || error.code === 'timeout';
  if (!isTransient || !isEventSource(request)) {
    const { status, headers, json } = problemOf(error, requestId);
    return { status, headers, text: json };
  }
  // By the standard, a frame without an id would clear the client's position.
  const id = request.headers['last-event-id'];
  const retryMs = Number(retryAfter ?? RETRY_AFTER_SECONDS_DEFAULT) * 1_000;
  return {
    status: 200,
    headers: [
      ['content-type', 'text/event-stream; charset=utf-8'],
      ['cache-control', 'no-store'],
      ['x-agentstate-error', error.code],
    ],
    text: `${id ? `id: ${String(id)}\n` : ''}retry: ${retryMs}\n\n`,
  };
}

/** It differs from the SDKs by `Cache-Control: no-cache`, which its cache mode adds to every request. */
export function isEventSource({ method, headers }: SentRequest): boolean {
  return (
    method === 'GET' && headers.accept === 'text/event-stream' && headers['cache-control'] === 'no-cache'
  );
}
