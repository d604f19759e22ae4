import { type Claims, hasAudience, malformed, type Permissions, registeredClaims } from '../claims';
import { grantOf, isObject, patternOf, ROLE_NAME } from '../grants';
import { type Issuer, PLACEHOLDER, type Rule, type ValueSource } from './issuers';
import { checkKind } from './token-kind';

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
  checkKind(claims, issuer.acceptsIdTokens);
  checkAudience(claims, issuer);
  // RFC 9449, section 7.2: a token that is bound to a key must not work without a proof of that key.
  if (claims['cnf'] !== undefined)
    throw malformed('it is bound to a key (cnf), but the server accepts only bearer tokens');
  const subject = claimAt(claims, issuer.subjectClaim);
  if (typeof subject !== 'string' || subject === '')
    throw malformed(`the claim ${issuer.subjectClaim} must be a string`);
  const rules = issuer.rules.filter((rule) => unmet(rule, claims).length === 0);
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

/** Explains each rule that a token doesn't match, and each value of a claim that a matching rule can't use as a role. */
export function mappingNotes(claims: Claims, issuer: Issuer): string[] {
  const stateOf = (name: string): string =>
    `the claim ${name} is ${JSON.stringify(claimAt(claims, name)) ?? 'missing'}`;
  const notesOf = (rule: Rule): string[] => {
    const conditions = unmet(rule, claims).map(
      ([name, wanted]) =>
        `does not match: it needs ${wanted.map((one) => JSON.stringify(one)).join(' or ')}, but ${stateOf(name)}`,
    );
    if (conditions.length > 0) return conditions;
    const unused = [rule.ns, rule.ops, rule.regions, rule.roles]
      .flatMap(claimsIn)
      .filter((name) => textsOf(claims, name).length === 0)
      .map((name) => `has no text to insert: ${stateOf(name)}`);
    const isUsable = (value: string): boolean =>
      rule.roles && 'claim' in rule.roles ? ROLE_NAME.test(value) : SEGMENT.test(value);
    const skipped = claimsIn(rule.roles).flatMap((name) =>
      textsOf(claims, name)
        .filter((value) => !isUsable(value))
        .map(
          (value) =>
            `gives no role for ${JSON.stringify(value)} in the claim ${name}: only letters, digits and . _ : - can form its name`,
        ),
    );
    return [...unused, ...skipped];
  };
  return issuer.rules.flatMap((rule, at) => notesOf(rule).map((note) => `Rule ${at + 1} ${note}.`));
}

const claimsIn = (source: ValueSource = []): string[] =>
  'claim' in source ? [source.claim] : source.flatMap((template) => PLACEHOLDER.exec(template)?.[1] ?? []);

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

function unmet({ when }: Rule, claims: Claims): Rule['when'] {
  return when.filter(
    ([name, wanted]) => !valuesOf(claims, name).some((value) => wanted.some((one) => isMatch(value, one))),
  );
}

function isMatch(value: unknown, wanted: unknown): boolean {
  if (typeof value !== 'string' || typeof wanted !== 'string') return value === wanted;
  const { text, isPrefix } = patternOf(wanted);
  return isPrefix ? value.startsWith(text) : value === text;
}

function expanded(source: ValueSource, claims: Claims, segmentOf: (value: string) => string[]): string[] {
  if ('claim' in source) return textsOf(claims, source.claim);
  return source.flatMap((template) => {
    const name = PLACEHOLDER.exec(template)?.[1];
    if (name === undefined) return template;
    return textsOf(claims, name)
      .flatMap(segmentOf)
      .map((value) => template.replace(PLACEHOLDER, value));
  });
}

const textsOf = (claims: Claims, name: string): string[] =>
  valuesOf(claims, name).filter((value) => typeof value === 'string');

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
