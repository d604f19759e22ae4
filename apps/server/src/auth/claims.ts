import { type NamespacePattern, StateError } from '#contracts';
import type { Capability } from './access';

/** Tolerated clock difference between the token's issuer and the server. */
export const CLOCK_SKEW_SECONDS = 60;

/** The last second of the year 9999, the latest time that RFC 3339 can represent. */
const LAST_SECOND = 253_402_300_799;

/** Required issuer and audience of tokens; an undefined member accepts any value. */
export interface ExpectedClaims {
  readonly tokenIssuer?: string;
  readonly tokenAudience?: string;
}

/**
 * Converts the claims of a verified token into a capability. Claims of the wrong type are rejected with
 * `token_malformed`, never coerced. `fallbackOwner` identifies tokens without a `jti`.
 */
export function capabilityOf(
  claims: unknown,
  keyId: string,
  fallbackOwner: string,
  expected: ExpectedClaims = {},
): Capability {
  if (typeof claims !== 'object' || claims === null || Array.isArray(claims)) {
    throw malformed('the payload must be a JSON object');
  }
  const own = (name: string): unknown =>
    Object.hasOwn(claims, name) ? (claims as Record<string, unknown>)[name] : undefined;
  checkIssuerAndAudience(own('iss'), own('aud'), expected);
  const issuedAt = optionalNumber('iat', own('iat'), LAST_SECOND) ?? 0;
  const notBefore = optionalNumber('nbf', own('nbf'), LAST_SECOND) ?? 0;
  const expiresAtSeconds = optionalNumber('exp', own('exp'), LAST_SECOND);
  if (expiresAtSeconds === undefined) throw malformed('the claim exp is missing');
  const jti = own('jti');
  if (jti !== undefined && typeof jti !== 'string') throw malformed('the claim jti must be a string');
  const sub = own('sub');
  const regions = own('regions');
  return {
    keyId,
    namespaces: namespacePatterns(own('ns')),
    operations: new Set(strings('ops', own('ops'))),
    expiresAtSeconds,
    notBeforeSeconds: Math.max(issuedAt, notBefore),
    regions: regions === undefined ? undefined : strings('regions', regions),
    maxBodyBytes: optionalNumber('max_bytes', own('max_bytes')),
    maxQps: optionalNumber('max_qps', own('max_qps')),
    owner: jti ?? fallbackOwner,
    actor: typeof sub === 'string' && sub !== '' ? sub : jti,
  };
}

export function malformed(why: string): StateError {
  return new StateError('token_malformed', `The token is invalid: ${why}.`);
}

function namespacePatterns(claim: unknown): NamespacePattern[] {
  const texts = typeof claim === 'string' ? [claim] : strings('ns', claim);
  return texts.map((text) =>
    text.endsWith('*') ? { text: text.slice(0, -1), isPrefix: true } : { text, isPrefix: false },
  );
}

function strings(name: string, claim: unknown): string[] {
  if (Array.isArray(claim) && claim.every((item) => typeof item === 'string')) return claim;
  throw malformed(
    claim === undefined ? `the claim ${name} is missing` : `the claim ${name} must be a list of strings`,
  );
}

/** Times may have fractions (RFC 7519, section 2: NumericDate). */
function optionalNumber(name: string, claim: unknown, most = Number.MAX_SAFE_INTEGER): number | undefined {
  if (claim === undefined) return undefined;
  if (typeof claim === 'number' && claim >= 0 && claim <= most) return claim;
  throw malformed(`the claim ${name} must be a number from 0 to ${most}`);
}

/** RFC 7519, sections 4.1.1 and 4.1.3: `aud` is one audience or a list of them. */
function checkIssuerAndAudience(
  issuer: unknown,
  audience: unknown,
  { tokenIssuer, tokenAudience }: ExpectedClaims,
): void {
  if (tokenIssuer !== undefined && issuer !== tokenIssuer)
    throw malformed('the claim iss does not match CAP_ISSUER of this server');
  if (tokenAudience !== undefined && ![audience].flat().includes(tokenAudience)) {
    throw malformed('the claim aud does not contain CAP_AUDIENCE of this server');
  }
}
