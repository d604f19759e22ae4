import type { FastifyRequest } from 'fastify';
import { matchesPattern, type NamespacePattern } from '#contracts';

/** Result of authorizing a request, available before its body is read. */
export interface Access {
  /** The namespace, decoded and checked; empty on routes without one. */
  readonly ns: string;
  readonly operation: CapabilityOperation;
  /** `undefined` in dev mode without keys, where everything is allowed. */
  readonly capability?: Capability;
  readonly bodyLimitBytes: number;
  /** Further namespaces that the request names in its body or query, for the audit log. */
  readonly otherNamespaces: string[];
}

/** Returns the result of authorizing a request. Every API route declares a capability, so it always exists. */
export function accessOf(request: FastifyRequest): Access {
  if (!request.access) throw new Error('an API route declares no capability in its RouteConfig');
  return request.access;
}

/** Operations that a token may grant. */
export const CAPABILITY_OPERATIONS = ['PUT', 'GET', 'DELETE', 'WATCH', 'LEASE', 'ADMIN'] as const;
export type CapabilityOperation = (typeof CAPABILITY_OPERATIONS)[number];

/** Permissions of a verified token. Times are in seconds since 1970, as in the token. */
export interface Capability {
  readonly keyId: string;
  readonly namespaces: readonly NamespacePattern[];
  readonly operations: ReadonlySet<string>;
  readonly expiresAtSeconds: number;
  readonly notBeforeSeconds: number;
  readonly regions?: readonly string[];
  readonly maxBodyBytes?: number;
  readonly maxQps?: number;
  /** Identifies the token for per-token limits: its `jti`, or a digest of the token. */
  readonly owner: string;
  /** The author of the token's changes: its `sub`, or else its `jti`. */
  readonly actor?: string | undefined;
}

export function grantsNamespace(capability: Capability, ns: string): boolean {
  return matchesPattern(ns, capability.namespaces);
}
