import type { FastifyRequest } from 'fastify';
import { CLOCK_SKEW_SECONDS, type Grant, type Operation, type VerifiedToken } from '#tokens';

/** Result of authorizing a request, available before its body is read. */
export interface Access {
  /** The namespace, decoded and checked; empty on routes without one. */
  readonly ns: string;
  readonly operation: CapabilityOperation;
  /** `undefined` in dev mode without keys, where everything is allowed. */
  readonly capability?: Capability;
  readonly bodyLimitBytes: number;
  /** Further namespaces that the request names in its body or query, for the audit log. */
  readonly otherNamespaces: Pick<Access, 'ns' | 'operation'>[];
}

/** Returns the result of authorizing a request. Every API route declares a capability, so it always exists. */
export function accessOf(request: FastifyRequest): Access {
  if (!request.access) throw new Error('an API route declares no capability in its RouteConfig');
  return request.access;
}

/** Shortens a wait, so that it ends when the token of the request is no longer accepted. */
export function permittedWaitMs({ capability }: Access, waitMs: number): number {
  const endMs = ((capability?.expiresAtSeconds ?? Infinity) + CLOCK_SKEW_SECONDS) * 1_000;
  return Math.min(waitMs, Math.max(0, Math.floor(endMs - Date.now())));
}

export type CapabilityOperation = Operation;

/** Permissions of a verified token, with its roles and restrictions applied. */
export interface Capability extends Pick<
  VerifiedToken,
  'id' | 'subject' | 'owner' | 'expiresAtSeconds' | 'maxBodyBytes' | 'maxQps'
> {
  readonly token: VerifiedToken;
  readonly keyId: string;
  /** The author of writes: the subject, else the `jti`. A derived token has that of its parent. */
  readonly actor?: string;
  readonly grants: readonly Grant[];
  /** The operations on the namespace of the request. Any other namespace needs `Authorizer.authorizeNamespace`. */
  readonly operations: ReadonlySet<string>;
}
