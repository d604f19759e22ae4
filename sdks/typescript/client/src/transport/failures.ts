import { AgentStateError, apiError, ConnectionError, ProtocolError } from '../errors.js';
import type { Settings } from '../options.js';
import { certificateError } from './certificates.js';
import type { Destination } from './endpoint-pool.js';
import { type HttpResponse, isRedirect, isSuccess, type OutgoingRequest } from './transport.js';
import { problemOf } from './problems.js';
import { textOf, tooLargeError } from './response-body.js';

/** No node has executed the request. Programs see a plain {@link ProtocolError}. */
export class RedirectError extends ProtocolError {
  override get name(): string {
    return 'ProtocolError';
  }
}

/**
 * Returns a 2xx response, and throws an `ApiError` for any other status.
 *
 * Redirects are not followed: nodes never send them, and the token must not reach another server.
 */
export function checkedResponse(
  endpoint: Destination,
  request: OutgoingRequest,
  response: HttpResponse,
  settings: Settings,
): HttpResponse {
  const { status, bytes } = response;
  if (isSuccess(status)) {
    endpoint.routes.succeeded(request);
    if (bytes !== undefined || response.stream !== undefined) return response;
    throw tooLargeError(settings.maxResponseBytes);
  }
  if (isRedirect(status)) throw new RedirectError(redirectMessage(endpoint, response));
  const error = apiError(bytes ? problemOf(response, textOf(bytes), settings.parseJson) : { status });
  throw endpoint.routes.failed(request, response.headers, error);
}

/** The error of `fetch` only says that it failed; its cause has the reason. */
export function connectionError(url: string, error: unknown): Error {
  if (error instanceof AgentStateError) return error;
  const { cause } = error as { readonly cause?: { readonly code?: string; readonly message?: string } };
  const reason = cause?.code ?? cause?.message ?? (error instanceof Error ? error.message : 'unknown');
  // Bun has the code in the error itself.
  const { code } = error as { readonly code?: unknown };
  return (
    certificateError(url, typeof code === 'string' ? code : String(reason), error) ??
    new ConnectionError(`no response from ${url} (${String(reason)})`, { cause: error })
  );
}

function redirectMessage(endpoint: Destination, response: HttpResponse): string {
  const location = response.headers.get('location');
  let target = '';
  try {
    if (location !== null) target = ` to ${new URL(location, endpoint.url).origin}`;
  } catch {
    // The error omits a location that is not a URL.
  }
  return `${endpoint.url} redirects${target}, but redirects are not followed; use the address of a node as the endpoint`;
}
