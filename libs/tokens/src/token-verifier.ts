import { createDecoder } from 'fast-jwt';
import { StateError } from '#contracts';
import {
  badSignature,
  capabilityPermissions,
  type Claims,
  CLOCK_SKEW_SECONDS,
  type ExpectedClaims,
  malformed,
  type Permissions,
} from './claims';
import {
  checkProof,
  digestOf,
  linksOf,
  type Permit,
  mac,
  splitToken,
  type TokenParts,
  unsealed,
} from './derived';
import { joined } from './grants';
import { type IssuerKeys, PROVIDER_ALGORITHMS } from './oidc/issuer-keys';
import { mappedPermissions } from './oidc/mapping';
import { RecentMap } from './recent-map';
import { replaceKeys, SigningKey } from './signing-key';

/** Longer tokens are rejected unread. A provider's token with 200 groups has about 12,000 characters. */
const TOKEN_CHARACTERS_MAX = 16_384;
/** Types of a JWS that holds claims: RFC 7519, section 5.1, and RFC 9068, section 2.1. */
const JWT_TYPE = /^(?:application\/)?(?:at\+)?jwt$/i;
/** Verified tokens kept in memory, so that the hot path checks no signature. */
const VERIFIED_TOKENS_MAX = 4_096;
const DERIVED_TOKENS_MAX = 512;
/** Six retries, as the commands make them, outlast the 90 s in which Kubernetes updates a secret in all pods. */
const EXPECTED_KEY_RETRY_SECONDS = 15;

export type TokenResult =
  | 'ok'
  | 'malformed'
  | 'expired'
  | 'unknown_key'
  | 'bad_signature'
  | 'revoked'
  | 'not_ready'
  | 'missing'
  | 'rate_limited';

/** Label for unknown key ids: text from a client's header never becomes a metric label. */
export const UNKNOWN_KEY_LABEL = 'unknown';

/** A token with a valid signature. */
export interface VerifiedToken extends Permissions {
  readonly key: Pick<SigningKey, 'id' | 'isRetired'>;
  /** The identity provider; `undefined` for a capability token. */
  readonly issuer?: string;
  /** The `jti` or a digest. */
  readonly id: string;
  /** Ids of the tokens that it is derived from. */
  readonly ancestors: readonly string[];
  /** Tokens with the same owner share their limits. */
  readonly owner: string;
  readonly permit?: Permit | undefined;
}

/** The decision about a token needs data that the node doesn't have yet. Try once more after `ready`. */
export class Pending extends Error {
  /** `ready` never rejects. */
  constructor(readonly ready: Promise<void>) {
    super('the token cannot be verified yet');
  }
}

export interface VerifierOptions {
  readonly expected?: ExpectedClaims;
  readonly issuers?: readonly IssuerKeys[];
  /** Returns the secret of sealed tokens, if there is one. With `mayWait` it can throw {@link Pending}. */
  readonly sealingSecret?: (mayWait: boolean) => Buffer | undefined;
  /** Whether a shared key with this id is on its way to this node. */
  readonly isKeyExpected?: (id: string) => boolean;
  /** Throws `token_revoked` for a revoked token. */
  readonly checkRevocation?: (token: VerifiedToken) => void;
}

type SharedKeys = readonly { readonly id: string; readonly key: Buffer }[];

export interface Decoded extends TokenParts {
  readonly header: Claims;
  readonly claims: Claims;
}

/** Verifies capability tokens, tokens of identity providers, and tokens that are derived from either. */
export class TokenVerifier {
  private keys: readonly SigningKey[] = [];
  private readonly verified = new RecentMap<string, VerifiedToken>(VERIFIED_TOKENS_MAX);
  /** Separate, because any client can create enough derived tokens to displace all others. */
  private readonly derived = new RecentMap<string, VerifiedToken>(DERIVED_TOKENS_MAX);

  /** The `label` of a result is the id of a shared key, an issuer, or {@link UNKNOWN_KEY_LABEL}. */
  constructor(
    keys: SharedKeys,
    private readonly onResult: (label: string, result: TokenResult) => void,
    private readonly options: VerifierOptions = {},
  ) {
    this.useKeys(keys);
  }

  /** Replaces the keys of capability tokens. */
  useKeys(keys: SharedKeys): void {
    this.keys = replaceKeys(
      this.keys,
      keys.map(({ id, key }) => new SigningKey(id, key, ['HS256'])),
    );
  }

  /**
   * Throws a `StateError` with one of the `token_…` codes, or `not_ready` if the token's key is not available yet.
   * With `mayWait` it throws {@link Pending} instead of rejecting a token whose key may be new.
   */
  verify(text: string, nowMs: number, mayWait = false): VerifiedToken {
    let token = this.cached(text);
    let label = token?.issuer ?? token?.key.id ?? UNKNOWN_KEY_LABEL;
    try {
      if (!token) {
        const decoded = decodeToken(text);
        const signer = this.signerOf(decoded);
        label = signer instanceof SigningKey ? signer.id : signer.issuer.url;
        token =
          decoded.links.length > 0
            ? this.verifyDerived(decoded, signer, mayWait)
            : this.verifyJwt(decoded, signer, mayWait);
        if (decoded.links.length > 0) this.derived.set(text, token);
      }
      checkTimes(token, nowMs / 1_000);
      this.options.checkRevocation?.(token);
    } catch (error) {
      if (error instanceof StateError) this.onResult(label, error.code.replace('token_', '') as TokenResult);
      throw error;
    }
    this.onResult(label, 'ok');
    return token;
  }

  /** Whether the signature of this token has been verified before. */
  isVerified(text: string): boolean {
    return this.cached(text) !== undefined;
  }

  private cached(text: string): VerifiedToken | undefined {
    const token = this.verified.get(text) ?? this.derived.get(text);
    return token?.key.isRetired ? undefined : token;
  }

  /** HS256 only selects shared keys, and other algorithms only public ones: a public key never serves as a secret. */
  private signerOf({ header: { alg, kid }, claims }: Decoded): SigningKey | IssuerKeys {
    if (alg === 'HS256') {
      const key = this.keys.find(({ id }) => id === kid);
      if (key) return key;
      if (typeof kid === 'string' && this.options.isKeyExpected?.(kid))
        throw new StateError(
          'not_ready',
          'The key of the token has not reached this node yet. Retry later.',
          {
            retry_after: EXPECTED_KEY_RETRY_SECONDS,
          },
        );
      throw new StateError(
        'token_unknown_key',
        'The server has no key with the id (kid) of the token. Sign with a configured key.',
      );
    }
    const { issuers = [] } = this.options;
    if (issuers.length === 0) throw malformed('its algorithm must be HS256');
    if (!PROVIDER_ALGORITHMS.includes(alg as string))
      throw malformed(`its algorithm must be HS256 or one of ${PROVIDER_ALGORITHMS.join(', ')}`);
    const keys = issuers.find(({ issuer }) => issuer.url === claims['iss']);
    if (!keys) throw malformed('the claim iss is not an issuer in OIDC_ISSUERS of this server');
    return keys;
  }

  private verifyJwt(jwt: Decoded, signer: SigningKey | IssuerKeys, mayWait: boolean): VerifiedToken {
    const text = `${jwt.signed}.${jwt.signature}`;
    const token =
      this.cached(text) ??
      (signer instanceof SigningKey
        ? capabilityToken(jwt, signer, this.options.expected ?? {})
        : providerToken(jwt, signer, mayWait));
    this.verified.set(text, token);
    return token;
  }

  /** The identity and the limits stay those of the JWT; links can only add restrictions. */
  private verifyDerived(decoded: Decoded, signer: SigningKey | IssuerKeys, mayWait: boolean): VerifiedToken {
    const signature = this.hiddenSignature(decoded, signer, mayWait);
    // Before anything is cached: for a capability token, this node has just signed the client's claims itself.
    checkProof(decoded, signature);
    return linksOf(decoded).reduce<VerifiedToken>(
      (parent, link) => ({
        ...parent,
        id: link.id,
        ancestors: [...parent.ancestors, parent.id],
        // Joined once, because each change of a role or a revocation narrows the tokens of all open requests again.
        restrictions: [joined([...parent.restrictions, link])],
        expiresAtSeconds: Math.min(parent.expiresAtSeconds, link.expiresAtSeconds),
        // A later link can't replace it, because that would widen the token.
        permit: parent.permit ?? link.permit,
      }),
      this.verifyJwt({ ...decoded, signature }, signer, mayWait),
    );
  }

  private hiddenSignature(parts: TokenParts, signer: SigningKey | IssuerKeys, mayWait: boolean): string {
    if (signer instanceof SigningKey) {
      if (parts.signature !== '')
        throw malformed('a derived token must not contain the signature of its parent');
      return mac(signer.material, parts.signed);
    }
    const secret = this.options.sealingSecret?.(mayWait);
    if (!secret) throw badSignature();
    return unsealed(parts, secret);
  }
}

const decodeJwt = createDecoder({ complete: true });

/** Parses a token without verifying it. */
export function decodeToken(text: string): Decoded {
  if (text.length > TOKEN_CHARACTERS_MAX)
    throw malformed(`it is longer than ${TOKEN_CHARACTERS_MAX} characters`);
  const parts = splitToken(text);
  let jwt: { readonly header: Claims; readonly payload: Claims };
  try {
    jwt = decodeJwt(`${parts.signed}.${parts.signature}`) as typeof jwt;
  } catch {
    throw malformed('it is not a JWT');
  }
  const { typ, crit } = jwt.header;
  if (typ !== undefined && !(typeof typ === 'string' && JWT_TYPE.test(typ)))
    throw malformed('its typ must be JWT');
  if (crit !== undefined) throw malformed('it requires extensions (crit) that this server does not support');
  return { header: jwt.header, claims: jwt.payload, ...parts };
}

function capabilityToken(
  { signed, signature, claims }: Decoded,
  key: SigningKey,
  expected: ExpectedClaims,
): VerifiedToken {
  if (!key.hasSigned(signed, signature)) throw badSignature();
  const permissions = capabilityPermissions(claims, expected);
  const id = permissions.jti ?? digestOf(signed);
  return { key, id, ancestors: [], owner: id, ...permissions };
}

function providerToken(jwt: Decoded, keys: IssuerKeys, mayWait: boolean): VerifiedToken {
  const key = providerKey(jwt, keys, mayWait);
  const permissions = mappedPermissions(jwt.claims, keys.issuer);
  const id = permissions.jti ?? digestOf(jwt.signed);
  // A client can request any number of tokens, so its limits belong to the subject.
  return {
    key,
    issuer: keys.issuer.url,
    id,
    ancestors: [],
    owner: `sub:${permissions.subject}`,
    ...permissions,
  };
}

function providerKey(
  { header: { alg, kid }, signed, signature }: Decoded,
  keys: IssuerKeys,
  mayWait: boolean,
): SigningKey {
  // A request that waits doesn't count as a failure, so forged tokens must not cost a signature check each.
  if (mayWait && kid === undefined && keys.isFetchQueued) throw new Pending(keys.refresh());
  // A provider with a single key may omit its id (OpenID Connect Core, section 10.1).
  const named = keys.current.filter(({ id }, _, all) => (kid === undefined ? all.length === 1 : id === kid));
  const key = named.find((one) => one.algorithms.includes(alg as string) && one.hasSigned(signed, signature));
  if (key) return key;
  if (mayWait && (named.length === 0 || kid === undefined)) throw new Pending(keys.refresh());
  if (named.length > 0) throw badSignature();
  throw keys.isReachable
    ? new StateError(
        'token_unknown_key',
        'The identity provider has no usable key with the id (kid) of the token. Request a new token.',
      )
    : new StateError(
        'not_ready',
        'The node cannot fetch the key of this token from the identity provider. Retry later.',
        { retry_after: 1 },
      );
}

export function checkTimes(token: Permissions, nowSeconds: number): void {
  if (nowSeconds >= token.expiresAtSeconds + CLOCK_SKEW_SECONDS) {
    throw new StateError('token_expired', 'The token has expired. Request a new one.');
  }
  if (nowSeconds < token.notBeforeSeconds - CLOCK_SKEW_SECONDS) throw malformed('it is not valid yet');
}
