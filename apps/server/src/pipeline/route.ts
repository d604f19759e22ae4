import type { Type } from '@nestjs/common';
import type { CapabilityOperation } from '../auth';
import type { JsonAllowance } from '../http/json-text';

/** The properties of a route that the stages of the pipeline enforce. */
export interface RouteRules<Body = unknown, Query = unknown> {
  /** The operation that the token must grant. Of a list, one is enough; with an empty list, any valid token is. */
  readonly capability: CapabilityOperation | readonly CapabilityOperation[];
  /** Replaces `capability` for a request with the query parameter `live`. */
  readonly liveCapability?: CapabilityOperation;
  /** The namespace is the query parameter `ns`, or else the default of the token. */
  readonly isMcp?: true;
  /** A pattern such as `t/eu/*` can take the place of the namespace; see `Access.pattern`. */
  readonly takesPattern?: true;
  /** The label `op` in the metrics. A route without one is not counted. */
  readonly metric?: string;
  /** Without this class, the handler gets any JSON value. */
  readonly body?: Type<Body>;
  /** Without this class, the handler gets any parameters, as text. */
  readonly query?: Type<Query>;
  /** The parameters of `query`, if the route was released without any. It then keeps ignoring all others. */
  readonly addedParameters?: readonly string[];
  /** Accepted media types of the body. Default: JSON, or any type for a raw body. */
  readonly mediaTypes?: readonly string[];
  /** The handler gets the body as bytes. */
  readonly hasRawBody?: true;
  /** The body consists of calls. The size limit of the token and the namespace applies to each of them. */
  readonly hasCalls?: true;
  /** The body wraps whole objects, so it may exceed the limits by these bytes and levels of nesting. */
  readonly extra?: JsonAllowance & { readonly bytes: number };
  /** Replaces an empty body. */
  readonly emptyBody?: unknown;
  /** Its requests keep something alive, so they don't wait behind data. */
  readonly isUrgent?: true;
  /** Channels serve the route too. */
  readonly isOnChannels?: true;
}

export interface NamedRoute extends RouteRules {
  readonly method: string;
  /** For example `/v1/:ns/objects/:id`. */
  readonly url: string;
  readonly capability: readonly CapabilityOperation[];
}
