import { randomBytes } from 'node:crypto';
import { type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { StateError } from '#contracts';
import { problemOf } from '../http/errors';

const DETAILS: Readonly<Record<string, string>> = {
  HPE_HEADER_OVERFLOW: 'The request line and headers are too large. Shorten the URL or the headers.',
  ERR_HTTP_REQUEST_TIMEOUT: 'The request did not arrive in time. Send it again.',
};

/** Headers of every response, including those that bypass Fastify. */
export type StandingHeaders = Readonly<Record<string, string>>;

/** Responds to input that Node's HTTP parser rejects, then closes the connection. */
export function respondToClientError(
  error: NodeJS.ErrnoException,
  socket: Socket,
  standing: StandingHeaders,
  onTlsFailure: () => void,
): void {
  if (/^ERR_(?:SSL|TLS)_/.test(error.code ?? '')) {
    onTlsFailure();
    socket.destroy();
    return;
  }
  // Connection pools open connections in advance. They would take a response for that of their next request.
  const isUnused = socket.bytesRead === 0;
  if (isUnused || error.code === 'ECONNRESET' || !socket.writable || pendingResponseOf(socket)?.headersSent) {
    socket.destroy();
    return;
  }
  const detail =
    DETAILS[error.code ?? ''] ?? 'The request is not valid HTTP. Check the client and the URL scheme.';
  endWithProblem(socket, new StateError('invalid_request', detail), standing);
}

/** The response that Node is sending on a connection. */
export function pendingResponseOf(socket: Socket): ServerResponse | null | undefined {
  return (socket as Socket & { _httpMessage?: ServerResponse | null })._httpMessage;
}

/** Responds without Node's HTTP server, and ends the connection. */
export function endWithProblem(socket: Socket, error: StateError, standing: StandingHeaders): void {
  const requestId = requestIdOf({ headers: {} });
  const { status, headers, json } = problemOf(error, requestId);
  const lines = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    ...[...headers, ...Object.entries(standing)].map(([name, value]) => `${name}: ${value}`),
    `x-request-id: ${requestId}`,
    `content-length: ${Buffer.byteLength(json)}`,
    'connection: close',
  ];
  socket.end(`${lines.join('\r\n')}\r\n\r\n${json}`);
}

/** Accepted format of a client's own request id, safe for headers and logs: visible ASCII. */
const CLIENT_REQUEST_ID = /^[!-~]{1,128}$/;

const processPart = randomBytes(6).toString('base64url');
let counter = 0;

/** Returns the client's `X-Request-Id` if it is valid, otherwise a new unique id. */
export function requestIdOf(message: Pick<IncomingMessage, 'headers'>): string {
  const given = message.headers['x-request-id'];
  if (typeof given === 'string' && CLIENT_REQUEST_ID.test(given)) return given;
  counter = (counter + 1) % Number.MAX_SAFE_INTEGER;
  return `${processPart}-${counter.toString(36)}`;
}
