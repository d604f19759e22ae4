import { type Claims, hasAudience, malformed, type Permissions, registeredClaims } from '../claims';
import { grantOf, isObject, patternOf } from '../grants';
import { type Issuer, PLACEHOLDER, type Rule, type ValueSource } from './issuers';

/** Claims that hold a list as one string with spaces (RFC 8693, section 4.2; `scp` at Microsoft Entra ID). */
const SCOPE_CLAIMS = ['scope', 'scp'];
/**
 * Values that may replace a placeholder unchanged. With `*` or `/`, a user's name could reach the namespaces of other users. So
 * could a final `:`, which makes the name `agent:` before a `/` a prefix of `agent://`.
 */
const SEGMENT = /^[A-Za-z0-9._:~-]+(?<!:)$/;

/** Applies the rules of an issuer to the claims of its token. Every matching rule adds its roles or its grant. */
export function mappedPermissions(
  claims: Claims,
  issuer: Issuer,
): Permissions & { readonly subject: string } {
  checkAudience(claims, issuer);
  // RFC 9449, section 7.2: a token that is bound to a key must not work without a proof of that key.
  if (claims['cnf'] !== undefined)
    throw malformed('it is bound to a key (cnf), but the server accepts only bearer tokens');
  const subject = claimAt(claims, issuer.subjectClaim);
  if (typeof subject !== 'string' || subject === '')
    throw malformed(`the claim ${issuer.subjectClaim} must be a string`);
  const rules = issuer.rules.filter((rule) => matches(rule, claims));
  const values = (source: ValueSource = [], segmentOf = plainSegment): string[] =>
    expanded(source, claims, segmentOf);
  return {
    subject: issuer.subjectPrefix + subject,
    grants: rules
      .map(({ ns, ops, regions }) =>
        grantOf({ ns: values(ns, namespaceSegment), ops: values(ops), regions: regions && values(regions) }),
      )
      .filter(({ namespaces, regions }) => namespaces.length > 0 && regions?.length !== 0),
    roles: [...new Set(rules.flatMap(({ roles }) => values(roles)))],
    restrictions: [],
    maxQps: issuer.maxQps,
    maxBodyBytes: issuer.maxBodyBytes,
    ...registeredClaims(claims),
  };
}

/** Access tokens of Amazon Cognito have no `aud`. They name only the client that requested them. */
function checkAudience(claims: Claims, { audiences }: Issuer): void {
  const aud = claims['aud'] ?? claims['client_id'];
  if (audiences.some((audience) => hasAudience({ aud }, audience))) return;
  throw malformed(
    claims['aud'] === undefined
      ? 'it has no claim aud, and its client_id is not an audience of its issuer in OIDC_ISSUERS'
      : 'the claim aud does not contain the audience of its issuer in OIDC_ISSUERS',
  );
}

const plainSegment = (value: string): string[] => (SEGMENT.test(value) ? [value] : []);

/**
 * Encodes any other value like a URL component, with `~` for `%`: `auth0|7` becomes `auth0~7C7:`. No plain value ends
 * with `:`, so the subject `auth0~7C7` can't get the same namespaces.
 */
function namespaceSegment(value: string): string[] {
  if (SEGMENT.test(value) || value === '' || /\p{Surrogate}/u.test(value)) return plainSegment(value);
  const escape = (text: string): string =>
    Buffer.from(text).toString('hex').toUpperCase().replace(/../g, '~$&');
  return [`${value.replace(/[^A-Za-z0-9._:-]+|:$/gu, escape)}:`];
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

function expanded(source: ValueSource, claims: Claims, segmentOf: (value: string) => string[]): string[] {
  const textsOf = (name: string): string[] =>
    valuesOf(claims, name).filter((value) => typeof value === 'string');
  if ('claim' in source) return textsOf(source.claim);
  return source.flatMap((template) => {
    const name = PLACEHOLDER.exec(template)?.[1];
    if (name === undefined) return template;
    return textsOf(name)
      .flatMap(segmentOf)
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
