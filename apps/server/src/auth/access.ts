import { type NamespacePattern, StateError } from '#contracts';
import { CLOCK_SKEW_SECONDS, type Grant, type Operation, type VerifiedToken } from '#tokens';

/** Result of authorizing a request, available before its body is read. */
export interface Access {
  /** The namespace, decoded and checked; empty on routes without one. */
  readonly ns: string;
  /** Set if the path has a pattern. `ns` is then empty, and the handler must call `Authorizer.namespacesOf`. */
  readonly pattern?: NamespacePattern;
  /** The caller within the namespace, for admission control. Without a token, it is the header `X-Actor`. */
  readonly subject: string | undefined;
  readonly operation: CapabilityOperation;
  /** `undefined` in dev mode without keys, where everything is allowed. */
  readonly capability?: Capability;
  readonly bodyLimitBytes: number;
  /** Further namespaces that the request names in its body or query, for the audit log. */
  readonly otherNamespaces: Pick<Access, 'ns' | 'operation'>[];
}

/** The error for a body beyond the limit of its request. It names the setting that causes the limit. */
export function bodyTooLarge(
  { bodyLimitBytes: bytes, capability }: Access,
  maxBodyBytes: number,
): StateError {
  const owner = capability?.maxBodyBytes === bytes ? 'token' : 'namespace';
  const name = bytes === maxBodyBytes ? 'MAX_BODY_BYTES of this node' : `max_bytes of the ${owner}`;
  return new StateError(
    'payload_too_large',
    `The body is larger than ${bytes} bytes, the limit in ${name}. Send a smaller one, or raise the limit.`,
    { limit_bytes: bytes },
  );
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
