import { StateError } from '#contracts';
import {
  capabilityPermissions,
  checkTimes,
  type Claims,
  type Decoded,
  decodeToken,
  digestOf,
  type GrantJson,
  grantJson,
  type Issuer,
  IssuerKeys,
  linksOf,
  mappedPermissions,
  mappingNotes,
  narrowed,
  TokenVerifier,
} from '#tokens';
import { oneLine } from '../printable';
import { describeSeconds } from './duration';
import type { SigningKey } from './signing-keys';

/** The content of a token, and its meaning as far as it is known. */
export interface InspectedToken {
  readonly header: Claims;
  readonly claims: Claims;
  /** `unchecked`: the key of the token is not available. */
  readonly signature: 'good' | 'bad' | 'unchecked';
  /** Reasons for which a server would reject the token; empty if none is known. */
  readonly problems: readonly string[];
  /** Reasons for which rules of its issuer give it nothing. */
  readonly notes?: readonly string[];
  readonly id?: string;
  readonly sub?: string;
  /** The earliest expiry of the token and its parents. */
  readonly exp?: number;
  readonly roles?: readonly string[];
  readonly grants?: readonly GrantJson[];
  readonly max_qps?: number;
  readonly max_bytes?: number;
}

/** Applies the checks of a server that has these keys and issuers. */
export async function readToken(
  text: string,
  keys: readonly SigningKey[],
  issuers: readonly Issuer[],
  nowMs: number,
): Promise<InspectedToken> {
  const token = decodeToken(text);
  const { header, claims } = token;
  const problems = new Set<string>();
  const isCapability = header['alg'] === 'HS256';
  const issuer = isCapability ? undefined : issuers.find(({ url }) => url === claims['iss']);
  if (isCapability && typeof header['kid'] !== 'string') problems.add('The header has no key id (kid).');
  if (!isCapability && !issuer)
    problems.add(
      `The algorithm is not HS256, and the issuer (${shown(claims['iss'])}) is not in OIDC_ISSUERS.`,
    );

  // Only a node can decrypt the signature in a sealed token.
  const hasKey = isCapability
    ? keys.some(({ kid }) => kid === header['kid'])
    : issuer && token.links.length === 0;
  const signature = hasKey ? await checkSignature(text, keys, issuer, { nowMs, problems }) : 'unchecked';
  const meaning = isCapability || issuer ? meaningOf(token, issuer, { nowMs, problems }) : {};
  const id =
    linksOf(token).at(-1)?.id ?? (typeof claims['jti'] === 'string' ? claims['jti'] : digestOf(token.signed));
  const notes = issuer && notesOf(claims, issuer);
  return { header, claims, signature, problems: [...problems], notes, id, ...meaning };
}

function notesOf(claims: Claims, issuer: Issuer): string[] {
  const audiences = [claims['aud'] ?? claims['client_id']].flat();
  if (!issuer.audiences.some((audience) => audiences.includes(audience)))
    return [
      `The claim aud is ${shown(claims['aud'])}, but must contain ${issuer.audiences.join(' or ')}. In Keycloak, add an Audience mapper to the client.`,
    ];
  const notes = mappingNotes(claims, issuer);
  const hasPaths = [claims['groups']].flat().some((group) => isText(group) && group.startsWith('/'));
  return hasPaths && notes.some((note) => note.includes('claim groups'))
    ? [
        ...notes,
        'The groups are paths. In Keycloak, turn off "Full group path" in the mapper, or name the paths in "when".',
      ]
    : notes;
}

interface Inspection {
  readonly nowMs: number;
  readonly problems: Set<string>;
}

/** Records the error of a check as a problem, and returns its code. */
function attempt({ problems }: Inspection, check: () => unknown): string | undefined {
  try {
    return void check();
  } catch (error) {
    if (!(error instanceof StateError)) throw error;
    problems.add(error.message);
    return error.code;
  }
}

async function checkSignature(
  text: string,
  keys: readonly SigningKey[],
  issuer: Issuer | undefined,
  inspection: Inspection,
): Promise<InspectedToken['signature']> {
  const fetched = (result: unknown): void => {
    if (result instanceof Error)
      inspection.problems.add(`Cannot fetch the provider's keys: ${result.message}.`);
  };
  const issuers = issuer ? [new IssuerKeys(issuer, { fetched })] : [];
  await issuers[0]?.refresh();
  const verifier = new TokenVerifier(
    keys.map(({ kid, secret }) => ({ id: kid, key: secret })),
    () => undefined,
    { issuers },
  );
  if (attempt(inspection, () => verifier.verify(text, inspection.nowMs)) === 'token_bad_signature')
    return 'bad';
  return verifier.isVerified(text) ? 'good' : 'unchecked';
}

function meaningOf(
  token: Decoded,
  issuer: Issuer | undefined,
  inspection: Inspection,
): Partial<InspectedToken> {
  let meaning: Partial<InspectedToken> = {};
  attempt(inspection, () => {
    const root = issuer ? mappedPermissions(token.claims, issuer) : capabilityPermissions(token.claims, {});
    const links = linksOf(token);
    const exp = Math.min(...[root, ...links].map(({ expiresAtSeconds }) => expiresAtSeconds));
    const grants = narrowed(root.grants, [...root.restrictions, ...links]).map(grantJson);
    meaning = {
      sub: root.subject,
      exp,
      roles: root.roles,
      grants,
      max_qps: root.maxQps,
      max_bytes: root.maxBodyBytes,
    };
    if (issuer && grants.length + root.roles.length === 0)
      inspection.problems.add('No rule of its issuer grants a permission; --output json shows its claims.');
    checkTimes({ ...root, expiresAtSeconds: exp }, inspection.nowMs / 1_000);
  });
  return meaning;
}

/** Formats a token for people, one property per line. */
export function explainToken(token: InspectedToken, nowMs: number): string {
  const { header, claims, roles = [], grants = [], notes = [] } = token;
  const signature = {
    good: 'good: matches the key',
    bad: 'BAD: does not match the key',
    unchecked:
      token.problems.length > 0
        ? 'not checked'
        : 'not checked: set CAP_KEY_ACTIVE and CAP_KEY_ACTIVE_ID, or use --endpoint',
  }[token.signature];
  const lines: readonly (readonly [string, unknown])[] = [
    ['issuer', claims['iss']],
    ['key', shown(header['kid'])],
    ['signature', signature],
    ['subject', token.sub],
    ['roles', roles.length > 0 ? roles : undefined],
    ...grants.flatMap(
      ({ ns, ops, regions }) =>
        [
          ['namespaces', ns],
          ['operations', ops],
          ['regions', regions ?? 'any'],
        ] as const,
    ),
    ['issued', shownTime(claims['iat'], nowMs)],
    ['expires', shownTime(token.exp ?? claims['exp'], nowMs)],
    ['id', token.id],
    ['limits', limits(token)],
    ...notes.map((note) => ['note', note] as const),
  ];
  return lines
    .flatMap(([name, value]) => (value === undefined ? [] : [`${name.padEnd(12)}${shown(value)}\n`]))
    .join('');
}

function limits({ max_qps: qps, max_bytes: bytes }: InspectedToken): string | undefined {
  const parts: string[] = [];
  if (qps !== undefined) parts.push(`${qps} requests/s`);
  if (bytes !== undefined) parts.push(`${bytes} bytes per request`);
  return parts.length === 0 ? undefined : parts.join(', ');
}

function shownTime(value: unknown, nowMs: number): string {
  // The range of Date, in seconds (ECMA-262, section 21.4.1.1).
  if (typeof value !== 'number' || Math.abs(value) > 8.64e12) return shown(value);
  const distance = value - nowMs / 1000;
  const when = distance > 0 ? `in ${describeSeconds(distance)}` : `${describeSeconds(-distance)} ago`;
  return `${new Date(value * 1000).toISOString()} (${when})`;
}

const isText = (value: unknown): value is string => typeof value === 'string' && value !== '';
const isTextList = (value: unknown): value is string[] =>
  Array.isArray(value) && value.length > 0 && value.every(isText);

/** Formats a claim. Claims are untrusted text, so each gets one line. */
function shown(value: unknown): string {
  if (value === undefined) return 'not set';
  const text = isTextList(value) ? value.join(', ') : isText(value) ? value : JSON.stringify(value);
  return oneLine(text);
}
