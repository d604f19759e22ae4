import { type Claims, hasAudience, malformed, type Permissions, registeredClaims } from '../claims';
import { grantOf, isObject, patternOf } from '../grants';
import { type Issuer, PLACEHOLDER, type Rule, type ValueSource } from './issuers';

/** Claims that hold a list as one string with spaces (RFC 8693, section 4.2; `scp` at Microsoft Entra ID). */
const SCOPE_CLAIMS = ['scope', 'scp'];
/**
 * Values that may replace a placeholder. With `*` or `/`, a user's name could reach the namespaces of other users. So
 * could a final `:`, which makes the name `agent:` before a `/` a prefix of `agent://`.
 */
const SEGMENT = /^[A-Za-z0-9._:~-]+(?<!:)$/;

/** Applies the rules of an issuer to the claims of its token. Every matching rule adds its roles or its grant. */
export function mappedPermissions(
  claims: Claims,
  issuer: Issuer,
): Permissions & { readonly subject: string } {
  if (!hasAudience(claims, issuer.audience))
    throw malformed('the claim aud does not contain the audience of its issuer in OIDC_ISSUERS');
  // RFC 9449, section 7.2: a token that is bound to a key must not work without a proof of that key.
  if (claims['cnf'] !== undefined)
    throw malformed('it is bound to a key (cnf), but the server accepts only bearer tokens');
  const subject = claimAt(claims, issuer.subjectClaim);
  if (typeof subject !== 'string' || subject === '')
    throw malformed(`the claim ${issuer.subjectClaim} must be a string`);
  const rules = issuer.rules.filter((rule) => matches(rule, claims));
  const values = (source: ValueSource = []): string[] => expanded(source, claims);
  return {
    subject: issuer.subjectPrefix + subject,
    grants: rules
      .map(({ ns, ops, regions }) =>
        grantOf({ ns: values(ns), ops: values(ops), regions: regions && values(regions) }),
      )
      .filter(({ namespaces, regions }) => namespaces.length > 0 && regions?.length !== 0),
    roles: [...new Set(rules.flatMap(({ roles }) => values(roles)))],
    restrictions: [],
    maxQps: issuer.maxQps,
    maxBodyBytes: issuer.maxBodyBytes,
    ...registeredClaims(claims),
  };
}

function matches({ when }: Rule, claims: Claims): boolean {
  return when.every(([name, wanted]) =>
    valuesOf(claims, name).some((value) => wanted.some((one) => isMatch(value, one))),
  );
}

function isMatch(value: unknown, wanted: unknown): boolean {
  if (typeof value !== 'string' || typeof wanted !== 'string') return value === wanted;
  const { text, isPrefix } = patternOf(wanted);
  return isPrefix ? value.startsWith(text) : value === text;
}

function expanded(source: ValueSource, claims: Claims): string[] {
  const textsOf = (name: string): string[] =>
    valuesOf(claims, name).filter((value) => typeof value === 'string');
  if ('claim' in source) return textsOf(source.claim);
  return source.flatMap((template) => {
    const name = PLACEHOLDER.exec(template)?.[1];
    if (name === undefined) return template;
    return textsOf(name)
      .filter((value) => SEGMENT.test(value))
      .map((value) => template.replace(PLACEHOLDER, value));
  });
}

function valuesOf(claims: Claims, name: string): readonly unknown[] {
  const claim = claimAt(claims, name);
  return typeof claim === 'string' && SCOPE_CLAIMS.includes(name) ? claim.split(' ') : [claim].flat();
}

/** A name that starts with `/` is a JSON Pointer (RFC 6901). Dots can't separate, because many claim names have some. */
function claimAt(claims: Claims, name: string): unknown {
  const keys = name.startsWith('/')
    ? name
        .split('/')
        .slice(1)
        .map((key) => key.replaceAll('~1', '/').replaceAll('~0', '~'))
    : [name];
  return keys.reduce<unknown>(
    (value, key) => (isObject(value) && Object.hasOwn(value, key) ? value[key] : undefined),
    claims,
  );
}
