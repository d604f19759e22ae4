import { createPublicKey } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { isObject } from '../grants';
import { replaceKeys, SigningKey } from '../signing-key';
import { type Issuer, isSecureUrl } from './issuers';

/** By key type or curve (RFC 7518, section 3.1; RFC 8037). */
const ALGORITHMS = new Map<unknown, readonly string[]>([
  ['RSA', ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512']],
  ['P-256', ['ES256']],
  ['P-384', ['ES384']],
  ['P-521', ['ES512']],
  ['Ed25519', ['EdDSA']],
]);
export const PROVIDER_ALGORITHMS = [...ALGORITHMS.values()].flat();

/** RFC 7518, section 3.3. */
const RSA_BITS_MIN = 2_048;
const RESPONSE_BYTES_MAX = 262_144;
const FETCH_TIMEOUT_MS = 4_000;
/** Time between the starts of two fetches, however many unknown key ids clients send. */
const FETCH_INTERVAL_MS = 1_000;

/** The JSON Web Keys of an issuer, as it has published them at some time. */
export interface StoredKeys {
  readonly keys: readonly unknown[];
  readonly fetched_ms: number;
}

export interface KeysHost {
  /** Returns keys that another node or process has fetched. They are used during an outage if they are newer. */
  stored?(): StoredKeys | undefined;
  /** Called after each fetch, which may have retired keys. */
  fetched(result: StoredKeys | Error): void;
}

/** The public keys of an identity provider. They stay in use while it is unreachable, up to `maxStaleSeconds`. */
export class IssuerKeys {
  current: readonly SigningKey[] = [];
  /** Whether the last fetch succeeded. */
  isReachable = false;
  private fetchedMs = 0;
  private jwksUri: string | undefined;
  /** Resolves when the next fetch may start. */
  private turn: Promise<unknown> = Promise.resolve();
  private queued: Promise<void> | undefined;

  constructor(
    readonly issuer: Issuer,
    private readonly host: KeysHost,
  ) {}

  /** Whether a fetch was requested and has not started yet. */
  get isFetchQueued(): boolean {
    return this.queued !== undefined;
  }

  /**
   * Resolves after a fetch that starts after this call, and never rejects. A running fetch is not enough: it may have
   * started before the provider published the key that the caller needs.
   */
  refresh(): Promise<void> {
    return (this.queued ??= this.turn.then(() => {
      this.queued = undefined;
      const updated = this.update();
      this.turn = Promise.all([updated, delay(FETCH_INTERVAL_MS, undefined, { ref: false })]);
      return updated;
    }));
  }

  private async update(): Promise<void> {
    const result = await this.fetchKeys().catch(explained);
    this.isReachable = !(result instanceof Error);
    if (result instanceof Error) {
      this.jwksUri = undefined;
      const stored = this.host.stored?.();
      if (stored && stored.fetched_ms > this.fetchedMs) this.use(stored);
      if (Date.now() - this.fetchedMs > this.issuer.maxStaleSeconds * 1_000)
        this.current = replaceKeys(this.current, []);
    } else {
      this.use(result);
    }
    this.host.fetched(result);
  }

  private use({ keys, fetched_ms: fetchedMs }: StoredKeys): void {
    this.current = replaceKeys(this.current, keys.flatMap(signingKeyOf));
    this.fetchedMs = fetchedMs;
  }

  private async fetchKeys(): Promise<StoredKeys> {
    const startMs = Date.now();
    const signal = AbortSignal.timeout(FETCH_TIMEOUT_MS);
    this.jwksUri ??= this.issuer.jwksUri ?? (await discover(this.issuer.url, signal));
    const { keys } = await fetchObject(this.jwksUri, signal);
    if (!Array.isArray(keys)) throw new Error(`${this.jwksUri} returned no list of keys`);
    return { keys, fetched_ms: startMs };
  }
}

/** OpenID Connect Discovery, section 4. */
async function discover(url: string, signal: AbortSignal): Promise<string> {
  const location = `${url.replace(/\/$/, '')}/.well-known/openid-configuration`;
  const { issuer, jwks_uri: jwksUri } = await fetchObject(location, signal);
  if (issuer !== url)
    throw new Error(`${location} names the issuer ${JSON.stringify(issuer)}; use that value in OIDC_ISSUERS`);
  if (!isSecureUrl(jwksUri)) throw new Error(`${location} has no https URL in jwks_uri`);
  return jwksUri;
}

async function fetchObject(url: string, signal: AbortSignal): Promise<Readonly<Record<string, unknown>>> {
  // A redirect could lead to an unencrypted connection.
  const response = await fetch(url, { signal, redirect: 'error' });
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of (response.body ?? []) as AsyncIterable<Uint8Array>) {
    bytes += chunk.length;
    if (bytes > RESPONSE_BYTES_MAX) throw new Error(`${url} returned more than ${RESPONSE_BYTES_MAX} bytes`);
    chunks.push(chunk);
  }
  if (!response.ok) throw new Error(`${url} returned status ${response.status}`);
  const body: unknown = JSON.parse(Buffer.concat(chunks).toString());
  if (!isObject(body)) throw new Error(`${url} returned no JSON object`);
  return body;
}

/** `fetch` reports every network error as "fetch failed", with the reason in its cause. */
function explained(error: unknown): Error {
  const { message, cause } = error as Error & { readonly cause?: NodeJS.ErrnoException };
  return new Error(cause ? `${message}: ${cause.message || cause.code}` : message);
}

/** Skips keys that are symmetric, weak, malformed or meant for encryption (RFC 7517, section 5). */
function signingKeyOf(jwk: unknown): SigningKey[] {
  if (!isObject(jwk)) return [];
  const { kid = '', kty, crv, alg, use = 'sig', key_ops: uses = ['verify'] } = jwk;
  const algorithms = ALGORITHMS.get(crv ?? kty)?.filter((one) => one === (alg ?? one));
  if (typeof kid !== 'string' || !algorithms?.length || use !== 'sig' || ![uses].flat().includes('verify'))
    return [];
  try {
    const key = createPublicKey({ key: jwk, format: 'jwk' });
    if ((key.asymmetricKeyDetails?.modulusLength ?? Infinity) < RSA_BITS_MIN) return [];
    return [new SigningKey(kid, Buffer.from(key.export({ type: 'spki', format: 'pem' })), algorithms)];
  } catch {
    return [];
  }
}
