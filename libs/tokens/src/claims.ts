import { StateError } from '#contracts';
import { type Grant, grantOf, isTextList, type Restriction } from './grants';

/** Tolerated clock difference between the token's issuer and the server. */
export const CLOCK_SKEW_SECONDS = 60;

/** The last second of the year 9999, the latest time that RFC 3339 can represent. */
const LAST_SECOND = 253_402_300_799;

/** The payload of a token. Claims of the wrong type are rejected with `token_malformed`, never coerced. */
export type Claims = Readonly<Record<string, unknown>>;

/** Required issuer and audience of capability tokens; an undefined member accepts any value. */
export interface ExpectedClaims {
  readonly tokenIssuer?: string;
  readonly tokenAudience?: string;
}

/** The meaning of a token's claims, before its roles are looked up. Times are in seconds since 1970. */
export interface Permissions {
  readonly jti?: string;
  readonly subject?: string;
  readonly grants: readonly Grant[];
  readonly roles: readonly string[];
  /** These apply to the grants of the roles too. */
  readonly restrictions: readonly Restriction[];
  readonly expiresAtSeconds: number;
  readonly notBeforeSeconds: number;
  readonly maxBodyBytes?: number;
  readonly maxQps?: number;
}

/** Reads the claims of a capability token. */
export function capabilityPermissions(
  claims: Claims,
  { tokenIssuer, tokenAudience }: ExpectedClaims,
): Permissions {
  if (tokenIssuer !== undefined && claims['iss'] !== tokenIssuer)
    throw malformed('the claim iss does not match CAP_ISSUER of this server');
  if (tokenAudience !== undefined && !hasAudience(claims, tokenAudience))
    throw malformed('the claim aud does not contain CAP_AUDIENCE of this server');
  const ns = typeof claims['ns'] === 'string' ? [claims['ns']] : listClaim(claims, 'ns');
  const ops = listClaim(claims, 'ops');
  // Earlier releases ignored these two claims, so other types of them don't invalidate a token.
  const { sub } = claims;
  const roles = isTextList(claims['roles']) ? claims['roles'] : undefined;
  const hasOnlyRoles = roles && !ns && !ops;
  return {
    subject: typeof sub === 'string' && sub !== '' ? sub : undefined,
    grants: hasOnlyRoles ? [] : [grantOf({ ns: ns ?? missing('ns'), ops: ops ?? missing('ops') })],
    roles: roles ?? [],
    restrictions: [{ regions: listClaim(claims, 'regions') }],
    maxBodyBytes: numberClaim(claims, 'max_bytes'),
    maxQps: numberClaim(claims, 'max_qps'),
    ...registeredClaims(claims),
  };
}

/** Reads the claims that have the same meaning for every issuer (RFC 7519, section 4.1). */
export function registeredClaims(
  claims: Claims,
): Pick<Permissions, 'jti' | 'expiresAtSeconds' | 'notBeforeSeconds'> {
  const time = (name: string): number | undefined => numberClaim(claims, name, LAST_SECOND);
  return {
    jti: textClaim(claims, 'jti'),
    expiresAtSeconds: time('exp') ?? missing('exp'),
    notBeforeSeconds: Math.max(time('iat') ?? 0, time('nbf') ?? 0),
  };
}

/** RFC 7519, section 4.1.3: `aud` is one audience or a list of them. */
export const hasAudience = (claims: Claims, audience: string): boolean =>
  [claims['aud']].flat().includes(audience);

export function malformed(why: string): StateError {
  return new StateError('token_malformed', `The token is invalid: ${why}.`);
}

export function badSignature(): StateError {
  return new StateError(
    'token_bad_signature',
    'The token signature does not match its key. Sign with the key that kid names.',
  );
}

function missing(name: string): never {
  throw malformed(`the claim ${name} is missing`);
}

function textClaim(claims: Claims, name: string): string | undefined {
  const claim = claims[name];
  if (claim === undefined || typeof claim === 'string') return claim;
  throw malformed(`the claim ${name} must be a string`);
}

export function listClaim(claims: Claims, name: string): string[] | undefined {
  const claim = claims[name];
  if (claim === undefined || isTextList(claim)) return claim;
  throw malformed(`the claim ${name} must be a list of strings`);
}

/** Times may have fractions (RFC 7519, section 2: NumericDate). */
export function numberClaim(
  claims: Claims,
  name: string,
  most = Number.MAX_SAFE_INTEGER,
): number | undefined {
  const claim = claims[name];
  if (claim === undefined) return undefined;
  if (typeof claim === 'number' && claim >= 0 && claim <= most) return claim;
  throw malformed(`the claim ${name} must be a number from 0 to ${most}`);
}
