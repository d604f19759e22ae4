import { ConfigurationError, ProtocolError } from './errors.js';
import { randomId } from './ids.js';

/** The limits of a derived token. It never has more permissions than its parent; omitted limits are inherited. */
export interface TokenLimits {
  /** Namespaces; a trailing `*` matches a prefix. */
  readonly ns?: string | readonly string[];
  /** Operations. */
  readonly ops?: readonly ('PUT' | 'GET' | 'DELETE' | 'WATCH' | 'LEASE' | 'ANSWER' | 'ADMIN')[];
  /** Regions whose nodes accept the token. */
  readonly regions?: readonly string[];
  /** Validity from now. Nodes tolerate another 60 seconds for differences between clocks. */
  readonly ttlSeconds?: number;
}

/**
 * Derives a token with fewer permissions, for instance for a sub-agent, without a request. Its holder can narrow it
 * further, but can't recover the parent. For a token of an identity provider, use {@link Client.deriveToken}.
 */
export async function deriveToken(parent: string, limits: TokenLimits): Promise<string> {
  if (!isDerivable(parent)) {
    throw new ConfigurationError(
      'a token of an identity provider has to be sealed first; use client.deriveToken()',
    );
  }
  // The parent's last part is the key of the new one, and is left out; see libs/tokens/FORMAT.md.
  const isDerived = parent.includes('~');
  const at = parent.lastIndexOf(isDerived ? '~' : '.') + 1;
  const link = base64url(utf8(JSON.stringify(restrictionOf(limits))));
  const proof = await signatureOf(utf8(parent.slice(at)), link);
  return `${parent.slice(0, at)}${isDerived ? '' : '~'}${link}~${proof}`;
}

/** Provides the token of a client in a form that {@link deriveToken} accepts. */
export class ParentToken {
  private last: { readonly token: string; readonly sealed: string } | undefined;

  constructor(private readonly current: () => string | undefined | Promise<string>) {}

  /** Calls `seal` once for each token of an identity provider. */
  async derivable(seal: () => Promise<{ readonly json?: unknown }>): Promise<string> {
    const token = await this.current();
    if (token === undefined)
      throw new ConfigurationError('this client has no token to derive from; set the "token" option');
    if (isDerivable(token)) return token;
    if (this.last?.token !== token) {
      const sealed = ((await seal()).json as { readonly token?: unknown } | undefined)?.token;
      if (typeof sealed !== 'string') throw new ProtocolError('the response contains no token');
      this.last = { token, sealed };
    }
    return this.last.sealed;
  }
}

function restrictionOf({ ns, ops, regions, ttlSeconds, ...others }: TokenLimits): object {
  // A misspelled limit would silently pass on all permissions.
  const [unknown] = Object.keys(others);
  if (unknown !== undefined)
    throw new ConfigurationError(
      `"${unknown}" is not a limit of a token; use ns, ops, regions or ttlSeconds`,
    );
  const exp = ttlSeconds === undefined ? undefined : expiryAfter(ttlSeconds);
  return { ns: typeof ns === 'string' ? [ns] : ns, ops, regions, exp, nonce: randomId() };
}

export function expiryAfter(ttlSeconds: number): number {
  if (!(Number.isFinite(ttlSeconds) && ttlSeconds > 0))
    throw new ConfigurationError('ttlSeconds must be a positive number');
  return Math.ceil(Date.now() / 1_000 + ttlSeconds);
}

export async function signatureOf(secret: Uint8Array<ArrayBuffer>, text: string): Promise<string> {
  const key = await crypto.subtle.importKey('raw', secret, { name: 'HMAC', hash: 'SHA-256' }, false, [
    'sign',
  ]);
  return base64url(new Uint8Array(await crypto.subtle.sign('HMAC', key, utf8(text))));
}

function isDerivable(token: string): boolean {
  const [, header = ''] = /^([\w-]+)\.[\w-]+\.[\w~-]*[\w-]$/.exec(token) ?? [];
  try {
    const { alg } = JSON.parse(atob(header.replaceAll('-', '+').replaceAll('_', '/'))) as {
      readonly alg?: unknown;
    };
    return alg === 'HS256' || token.includes('~');
  } catch {
    throw new ConfigurationError('the token is not a JWT; check that it is complete and has no spaces');
  }
}

export const utf8 = (text: string): Uint8Array<ArrayBuffer> => new Uint8Array(new TextEncoder().encode(text));

export const base64url = (bytes: Uint8Array): string =>
  btoa(String.fromCharCode(...bytes))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '');
