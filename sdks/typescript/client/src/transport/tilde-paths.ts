import { ConfigurationError, ProtocolError, UnknownRouteError } from '../errors.js';
import type { Destination } from './endpoint-pool.js';
import type { HttpResponse } from './transport.js';
import { isOlderNodesUnknownRoute } from './problems.js';

/** A path that a gateway can change: it has an escape or a dot segment. */
const FRAGILE = /^(\/(?:v1|admin))(?=\/)(?=[^?]*(?:%|\/\.\.?(?:[/?]|$)))([^?]*)/;
const DOT_SEGMENT = /^[^?]*\/(?:\.|%2e){1,2}(?:[/?]|$)/i;
/** After this time, an endpoint gets tilde paths again, because its nodes may have been upgraded. */
const OLDER_NODE_MS = 60_000;

/**
 * Converts `/v1/a%2Fb/objects/..` to `/v1/~/a~2Fb/objects/~2E~2E`. Gateways redirect or decode `%2F`, merge slashes and
 * resolve dot segments, but leave this spelling alone. Other paths, and the query, stay as they are.
 */
export function tildePath(path: string): string {
  return path.replace(FRAGILE, (_, root: string, rest: string) => {
    const escaped = rest.replaceAll('~', '~7E').replaceAll('%', '~');
    return `${root}/~${escaped.replace(/\/\.\.?(?=\/|$)/g, (dots) => dots.replaceAll('.', '~2E'))}`;
  });
}

/**
 * Sends a request with its tilde path, or with its ordinary path to a node that is too old for that. The ordinary path
 * never comes first: after a gateway has changed it, it can name another object.
 */
export async function sendWithTildePath(
  endpoint: Destination,
  { method, path }: { readonly method: string; readonly path: string },
  send: (path: string) => Promise<HttpResponse>,
): Promise<HttpResponse> {
  const tilde = tildePath(path);
  if (tilde === path) return send(path);
  if (Date.now() >= endpoint.ordinaryPathsUntilMs || DOT_SEGMENT.test(path)) {
    try {
      return await send(tilde);
    } catch (error) {
      if (!isOlderNodesUnknownRoute(method, error)) throw error;
    }
    if (DOT_SEGMENT.test(path)) {
      throw new ConfigurationError(
        `${endpoint.url} is too old for the ids "." and ".." in a request path; upgrade it, or use another id`,
      );
    }
    // The response to a HEAD has no body, so it is no proof of the node's age.
    if (method !== 'HEAD') endpoint.ordinaryPathsUntilMs = Date.now() + OLDER_NODE_MS;
  }
  try {
    return await send(path);
  } catch (error) {
    if (error instanceof UnknownRouteError || error instanceof ProtocolError)
      endpoint.ordinaryPathsUntilMs = 0;
    throw error;
  }
}
