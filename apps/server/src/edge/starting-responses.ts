import type { IncomingMessage, ServerResponse } from 'node:http';
import { StateError } from '#contracts';
import { errorResponse } from '../http/event-source';
import { discardRestOfBody } from '../http/refused-bodies';
import { ALIVE, type ProbeResponse, readinessResponse } from '../http/probe-responses';
import type { Lifecycle } from '../process/lifecycle';
import { type StandingHeaders, requestIdOf } from './client-errors';

type Handler = (message: IncomingMessage, response: ServerResponse) => void;

export interface StartingOptions {
  readonly lifecycle: Lifecycle;
  readonly standing: StandingHeaders;
  /** Handles requests once the engine is running. */
  readonly whenStarted: Handler;
}

/**
 * Time that a request waits for the engine. An engine with a data folder of typical size starts sooner, so clients
 * need not retry.
 */
const ENGINE_WAIT_MS = 2_000;

/**
 * Handles requests before the engine is running. A start can take long: a cluster forms only when its last initial
 * member has joined. Probes get an immediate response that names the pending step. All other requests wait briefly,
 * with their body unread, and are then rejected.
 */
export function respondWhileStarting(
  message: IncomingMessage,
  response: ServerResponse,
  { lifecycle, standing, whenStarted }: StartingOptions,
): void {
  const requestId = requestIdOf(message);
  const respond = (status: number, headers: Iterable<readonly [string, string]>, text: string): void => {
    for (const [name, value] of [...Object.entries(standing), ...headers]) response.setHeader(name, value);
    response.setHeader('x-request-id', requestId);
    response.setHeader('content-length', Buffer.byteLength(text));
    response.writeHead(status).end(text);
    discardRestOfBody(message);
  };
  const probe = probeResponse(message, lifecycle);
  if (probe !== undefined) return respond(probe.status, [['content-type', probe.contentType]], probe.text);
  void lifecycle.whenStarted(ENGINE_WAIT_MS).then(() => {
    if (message.destroyed) return;
    if (!lifecycle.isStarting) return whenStarted(message, response);
    const error = new StateError(
      'not_ready',
      'The node is starting. Retry later; GET /ready shows the pending step.',
    );
    const { status, headers, text } = errorResponse(message, error, requestId);
    respond(status, headers, text);
  });
}

function probeResponse(
  { method, url = '' }: IncomingMessage,
  lifecycle: Lifecycle,
): ProbeResponse | undefined {
  if (method !== 'GET' && method !== 'HEAD') return undefined;
  switch (url.split('?', 1)[0]) {
    case '/health':
      return ALIVE;
    case '/ready':
      return readinessResponse([{ name: 'starting', ok: false, detail: lifecycle.startingOn }], lifecycle);
    default:
      return undefined;
  }
}
