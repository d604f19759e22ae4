import { apiError, ConnectionError, ProtocolError, TimeoutError } from '../errors.js';
import type { Settings } from '../options.js';
import { certificateError } from './certificates.js';
import type { PooledEndpoint } from './endpoint-pool.js';
import { problemOf } from './problems.js';
import { bodyText, discard } from './response-body.js';
import { sendWithTildePath } from './tilde-paths.js';
import { reasonOf } from './waiting.js';

/** A request without its endpoint. */
export interface OutgoingRequest {
  readonly method: string;
  /** The encoded path, from `/v1` on, with its query. */
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body?: string | Uint8Array;
  /** Time that the server may wait before it responds, in addition to the timeout. */
  readonly waitMs?: number;
}

/** Limit for the body of an error response. Nodes send far less. */
const MAX_PROBLEM_BYTES = 1024 * 1024;

/**
 * Sends a request to one node, once. Resolves with a 2xx response. Throws an `ApiError` for any other status, a
 * {@link ConnectionError} without a response, and the signal's reason if it is aborted.
 *
 * Redirects are not followed: nodes never send them, and the token must not reach another server.
 */
export function attempt(
  settings: Settings,
  endpoint: PooledEndpoint,
  request: OutgoingRequest,
  signal: AbortSignal,
): Promise<Response> {
  return sendWithTildePath(endpoint, request, (path) => send(settings, endpoint, path, request, signal));
}

async function send(
  settings: Settings,
  endpoint: PooledEndpoint,
  path: string,
  { method, headers, body }: OutgoingRequest,
  signal: AbortSignal,
): Promise<Response> {
  let response: Response;
  try {
    response = await settings.fetch(endpoint.url + path, {
      method,
      headers,
      ...(body !== undefined && { body: body as RequestInit['body'] & {} }),
      redirect: 'manual',
      signal,
    });
  } catch (error) {
    throw connectionError(endpoint, error, signal);
  }
  if (response.status >= 200 && response.status < 300) return response;
  if (response.type === 'opaqueredirect' || (response.status >= 300 && response.status < 400)) {
    discard(response);
    throw new ProtocolError(redirectMessage(endpoint, response));
  }
  throw await errorOf(settings, endpoint, response, signal);
}

/** The error of `fetch` only says that it failed; its cause has the reason. */
export function connectionError(endpoint: PooledEndpoint, error: unknown, signal: AbortSignal): Error {
  if (signal.aborted) return reasonOf(signal);
  if (error instanceof ProtocolError || error instanceof ConnectionError) return error;
  const { cause } = error as { readonly cause?: { readonly code?: string; readonly message?: string } };
  const reason = cause?.code ?? cause?.message ?? (error instanceof Error ? error.message : 'unknown');
  // Bun has the code in the error itself.
  const { code } = error as { readonly code?: unknown };
  return (
    certificateError(endpoint.url, typeof code === 'string' ? code : String(reason), error) ??
    new ConnectionError(`no response from ${endpoint.url} (${String(reason)})`, { cause: error })
  );
}

export const timeoutError = (endpoint: PooledEndpoint, timeoutMs: number): TimeoutError =>
  new TimeoutError(`no response from ${endpoint.url} within ${timeoutMs} ms`);

async function errorOf(
  settings: Settings,
  endpoint: PooledEndpoint,
  response: Response,
  signal: AbortSignal,
): Promise<Error> {
  let text: string;
  try {
    text = await bodyText(response, MAX_PROBLEM_BYTES);
  } catch (error) {
    if (error instanceof ProtocolError) return apiError({ status: response.status });
    return connectionError(endpoint, error, signal);
  }
  return apiError(problemOf(response, text, settings.exactNumbers));
}

function redirectMessage(endpoint: PooledEndpoint, response: Response): string {
  const location = response.headers.get('location');
  let target = '';
  try {
    if (location !== null) target = ` to ${new URL(location, endpoint.url).origin}`;
  } catch {
    // The error omits a location that is not a URL.
  }
  return `${endpoint.url} redirects${target}, but redirects are not followed; use the address of a node as the endpoint`;
}
