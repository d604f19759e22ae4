import { applyDecorators, RequestMapping, RequestMethod, type Type } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import type { FastifyReply } from 'fastify';
import type { ControllerRoute } from '../../edge/http-requests';
import type { ApiReply, ApiRequest, HttpRequest, RouteRules } from '../../pipeline';
import { documentationOf, type RouteDocs } from './route-docs';

type Method = 'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE';
type Handler<Body, Query, OnChannels> = OnChannels extends true
  ? (request: ApiRequest<Body, Query>, reply: ApiReply) => unknown
  : (request: HttpRequest<Body, Query>, reply: FastifyReply) => unknown;

/**
 * Declares a method of a controller as the handler of a route, with the rules that the pipeline enforces before it, and
 * its documentation. The compiler checks that the method accepts the declared body and query parameters, and on
 * channels nothing that only HTTP has.
 */
export function Route<Body = unknown, Query = unknown, OnChannels = false>(
  name: `${Method} /${string}`,
  declaration: RouteRules<Body, Query> & RouteDocs & { readonly isOnChannels?: OnChannels },
): (
  prototype: object,
  key: string,
  descriptor: { readonly value?: NoInfer<Handler<Body, Query, OnChannels>> },
) => void {
  const [method, url] = name.split(' ') as [Method, string];
  return (prototype, key, descriptor) => {
    const declared: ControllerRoute = {
      rules: declaration,
      controller: prototype.constructor as Type,
      handler: descriptor.value as ControllerRoute['handler'],
    };
    applyDecorators(
      RequestMapping({ path: url, method: RequestMethod[method] }),
      RouteConfig({ declared }),
      ...documentationOf(url, declaration),
    )(prototype, key, descriptor);
  };
}
