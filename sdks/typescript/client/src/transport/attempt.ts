import { AgentStateError, apiError, ConnectionError, ProtocolError } from '../errors.js';
import type { Settings } from '../options.js';
import { certificateError } from './certificates.js';
import { Channels } from './channels.js';
import type { PooledEndpoint } from './endpoint-pool.js';
import { sendWithFetch } from './fetch-client.js';
import { type HttpResponse, isRedirect, isSuccess, type OutgoingRequest, type Reception } from './http.js';
import { nodeDispatcher, sendWithDispatcher } from './node-client.js';
import { problemOf } from './problems.js';
import { textOf, tooLargeError } from './response-body.js';
import { sendWithTildePath } from './tilde-paths.js';

/** No node has executed the request. Programs see a plain {@link ProtocolError}. */
export class RedirectError extends ProtocolError {
  override get name(): string {
    return 'ProtocolError';
  }
}

/**
 * Sends a request to one node, once. Resolves with a 2xx response. Throws an `ApiError` for any other status, a
 * {@link ConnectionError} without a response, and the deadline's reason if it ends first.
 *
 * Redirects are not followed: nodes never send them, and the token must not reach another server.
 */
export function attempt(
  settings: Settings,
  endpoint: PooledEndpoint,
  request: OutgoingRequest,
  reception: Reception,
): Promise<HttpResponse> {
  return sendWithTildePath(endpoint, request, (path) => send(settings, endpoint, path, request, reception));
}

async function send(
  settings: Settings,
  endpoint: PooledEndpoint,
  path: string,
  request: OutgoingRequest,
  reception: Reception,
): Promise<HttpResponse> {
  const { deadline, streams } = reception;
  if (deadline.reason !== undefined) throw deadline.reason;
  const dispatcher = streams || settings.hasOwnFetch ? undefined : nodeDispatcher();
  const url = endpoint.url + path;
  const channels = dispatcher && Channels.for(dispatcher, endpoint.url, request);
  let response: HttpResponse;
  try {
    const onChannel = channels?.send(request, reception);
    response = await (dispatcher === undefined
      ? sendWithFetch(settings.fetch, url, request, reception)
      : (onChannel ?? sendWithDispatcher(dispatcher, url, request, reception)));
    if (!onChannel) channels?.respondedByHttp(response.headers);
  } catch (error) {
    throw reception.deadline.reason ?? connectionError(endpoint, error);
  }
  const { status, bytes } = response;
  reception.onHeaders(response.headers);
  if (isSuccess(status)) {
    endpoint.routes.succeeded(request);
    if (bytes !== undefined || streams) return response;
    throw tooLargeError(settings.maxResponseBytes);
  }
  if (isRedirect(status)) throw new RedirectError(redirectMessage(endpoint, response));
  const error = apiError(bytes ? problemOf(response, textOf(bytes), settings.exactNumbers) : { status });
  throw endpoint.routes.failed(request, response.headers, error);
}

/** The error of `fetch` only says that it failed; its cause has the reason. */
function connectionError(endpoint: PooledEndpoint, error: unknown): Error {
  if (error instanceof AgentStateError) return error;
  const { cause } = error as { readonly cause?: { readonly code?: string; readonly message?: string } };
  const reason = cause?.code ?? cause?.message ?? (error instanceof Error ? error.message : 'unknown');
  // Bun has the code in the error itself.
  const { code } = error as { readonly code?: unknown };
  return (
    certificateError(endpoint.url, typeof code === 'string' ? code : String(reason), error) ??
    new ConnectionError(`no response from ${endpoint.url} (${String(reason)})`, { cause: error })
  );
}

function redirectMessage(endpoint: PooledEndpoint, response: HttpResponse): string {
  const location = response.headers.get('location');
  let target = '';
  try {
    if (location !== null) target = ` to ${new URL(location, endpoint.url).origin}`;
  } catch {
    // The error omits a location that is not a URL.
  }
  return `${endpoint.url} redirects${target}, but redirects are not followed; use the address of a node as the endpoint`;
}
