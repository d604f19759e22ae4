import { apiError, type ApiError, UnknownRouteError } from '../errors.js';
import type { HeaderLookup, OutgoingRequest } from './transport.js';

const MAX_ROUTES = 1_000;
const NAMESPACE_AND_ID = /^\/v1\/[^/]+\/([^/]+)(\/[^/]+)?/;
/** After a 404, the calls of a shared request use these routes at once, in case the gateway denies only that request. */
const SHARED_ROUTES = [
  ...['GET', 'PUT', 'PATCH', 'DELETE'].map((method) => `${method} objects/*`),
  ...['objects', 'batch', 'streams/*'].map((resource) => `POST ${resource}`),
];
const WITHDRAWN = 'the gateway returns 404 for a route that has worked; check that it reaches a running node';

/**
 * The routes on which an endpoint has reached a node. A gateway such as Traefik removes them while a container restarts,
 * and returns its own 404. On any other route, that status can mean that the gateway denies it.
 */
export class WorkingRoutes {
  private readonly routes = new Set<string>();

  /** Records a successful response. */
  succeeded(request: OutgoingRequest): void {
    const route = routeOf(request);
    if (this.routes.size >= MAX_ROUTES) return;
    for (const one of route === 'POST calls' ? SHARED_ROUTES : [route]) this.routes.add(one);
  }

  /** Records an error response. Returns its error, or that of a 502 if the gateway has removed the route. */
  failed(request: OutgoingRequest, headers: HeaderLookup, error: ApiError): ApiError {
    if (headers.get('x-agentstate-node') !== null) this.succeeded(request);
    else if (
      error instanceof UnknownRouteError &&
      error.code !== 'unknown_route' &&
      this.routes.has(routeOf(request))
    )
      return apiError({ status: 502, detail: WITHDRAWN });
    return error;
  }
}

/** For example, `GET objects/*` for any object of any namespace. */
function routeOf({ method, path }: OutgoingRequest): string {
  const [route = ''] = path.split('?', 1);
  return `${method} ${route.replace(NAMESPACE_AND_ID, (_, name: string, id?: string) => (id ? `${name}/*` : name))}`;
}
