import { ConfigurationError } from './errors.js';
import { base64url, expiryAfter, signatureOf, type TokenLimits, utf8 } from './tokens.js';

const DEFAULT_TTL_SECONDS = 3_600;
const KEY_BYTES = 32;
const PLAIN_CLAIMS = new Set(['ns', 'ops', 'roles', 'regions', 'sub', 'jti', 'iss', 'aud']);

/** The content of a new token. Set `ns` and `ops`, or `roles`. */
export interface TokenClaims extends TokenLimits {
  /** Roles, whose permissions the token has in addition. */
  readonly roles?: readonly string[];
  /** The user or agent that holds the token. It is the author of its writes, and can be revoked. */
  readonly sub?: string;
  /** The id of the token, for logs, limits and revocation. */
  readonly jti?: string;
  /** The requests per second that each node accepts. */
  readonly maxQps?: number;
  /** The maximum size of a request body. */
  readonly maxBytes?: number;
  /** The server's `CAP_KEY_ACTIVE_ID`. Default `active`. */
  readonly kid?: string;
  /** The server's `CAP_ISSUER`, if it has one. */
  readonly iss?: string;
  /** The server's `CAP_AUDIENCE`, if it has one. */
  readonly aud?: string;
}

/**
 * Signs a token with the server's `CAP_KEY_ACTIVE`, without a request. By default, it is valid for an hour. The key grants
 * everything, so keep it in your backend; {@link deriveToken} needs none.
 */
export async function mintToken(key: string, claims: TokenClaims): Promise<string> {
  const { ttlSeconds = DEFAULT_TTL_SECONDS, kid = 'active', maxQps, maxBytes, ...plain } = claims;
  // A misspelled limit would silently not apply.
  const unknown = Object.keys(plain).find((name) => !PLAIN_CLAIMS.has(name));
  if (unknown !== undefined)
    throw new ConfigurationError(`"${unknown}" is not a claim of a token; use those of TokenClaims`);
  const hasGrant = Boolean(plain.ns?.length && plain.ops?.length);
  const hasOnlyRoles = Boolean(plain.roles?.length) && plain.ns === undefined && plain.ops === undefined;
  if (!hasGrant && !hasOnlyRoles) throw new ConfigurationError('a token needs ns and ops, or roles');
  const payload = {
    iat: Math.floor(Date.now() / 1_000),
    exp: expiryAfter(ttlSeconds),
    max_qps: maxQps,
    max_bytes: maxBytes,
    ...plain,
  };
  const signed = `${encoded({ alg: 'HS256', typ: 'JWT', kid })}.${encoded(payload)}`;
  return `${signed}.${await signatureOf(secretOf(key), signed)}`;
}

const encoded = (part: object): string => base64url(utf8(JSON.stringify(part)));

function secretOf(key: string): Uint8Array<ArrayBuffer> {
  try {
    const bytes = atob(key.replaceAll('-', '+').replaceAll('_', '/'));
    if (bytes.length >= KEY_BYTES) return Uint8Array.from(bytes, (byte) => byte.charCodeAt(0));
  } catch {
    // The error below also describes a key that is missing or not base64.
  }
  throw new ConfigurationError(`the key must be base64 of at least ${KEY_BYTES} bytes; pass CAP_KEY_ACTIVE`);
}
