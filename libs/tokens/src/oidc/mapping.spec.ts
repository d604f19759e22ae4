import fc from 'fast-check';
import { grantJson } from '../grants';
import { parseIssuers } from './issuers';
import { mappedPermissions, mappingNotes } from './mapping';

// Goal: rules grant what docs/reference/identity.md states, and unsafe ones stop the start. Method: examples.

const ISSUER = { issuer: 'https://id.example.com', audience: 'a', rules: [{ roles: ['r'] }] };
const parse = (...changes: object[]) =>
  parseIssuers(JSON.stringify(changes.map((change) => ({ ...ISSUER, ...change }))));
const mapped = (change: object, claims: object) =>
  mappedPermissions({ aud: ['a', 'b'], sub: 'ann', exp: 1, ...claims }, parse(change)[0]!);

test.each([
  [{ groups: 'a' }, { groups: ['b', 'a'] }, true],
  [{ groups: 'a' }, { groups: 'b a' }, false],
  [{ groups: '*' }, {}, false],
  [{ scope: ['read', 'write'] }, { scope: 'openid write' }, true],
  [{ sub: 'an*', verified: true }, { verified: true }, true],
  [{ sub: 'an*', verified: true }, { verified: 'true' }, false],
  [{ '/kubernetes.io/namespace': 'a' }, { 'kubernetes.io': { namespace: 'a' } }, true],
  [{ 'https://example.com/team': 'a' }, { 'https://example.com/team': 'a' }, true],
])('the condition %j with the claims %j is %j', (when, claims, isMet) => {
  expect(mapped({ rules: [{ when, roles: ['r'] }] }, claims).roles).toEqual(isMet ? ['r'] : []);
});

const namespacesOf = (template: string, teams: unknown[]) =>
  mapped({ rules: [{ ns: [template], ops: ['GET'] }] }, { teams }).grants.flatMap((one) => grantJson(one).ns);

test.each([
  ['ann', 'ann'],
  ['a:b', 'a:b'],
  ['auth0~7C7', 'auth0~7C7'],
  ['auth0|7', 'auth0~7C7:'],
  ['ann@example.com', 'ann~40example.com:'],
  ['repo:acme/app:ref:refs/heads/main', 'repo:acme~2Fapp:ref:refs~2Fheads~2Fmain:'],
  ['~ü*$&', '~7E~C3~BC~2A~24~26:'],
  ['agent:', 'agent~3A:'],
])('the value %j becomes the segment %j of a namespace', (value, segment) => {
  expect(namespacesOf('t/{teams}/*', [value, '', 1, '\ud83d'])).toEqual([`t/${segment}/*`]);
});

test('different values never share a namespace, and an encoded value can be decoded', () => {
  const value = fc.string({ unit: fc.constantFrom(...'a~7C|/:*é'), minLength: 1, maxLength: 4 });
  const property = fc.property(fc.uniqueArray(value, { minLength: 40, maxLength: 60 }), (values) => {
    const segments = namespacesOf('t/{teams}', values).map((ns) => ns.slice(2));
    for (const segment of segments) expect(segment).toMatch(/^[A-Za-z0-9._:~-]+$/);
    const decoded = segments.map((one) =>
      one.endsWith(':') ? decodeURIComponent(one.slice(0, -1).replaceAll('~', '%')) : one,
    );
    expect(decoded).toEqual(values);
  });
  fc.assert(property, { seed: 1, numRuns: 30 });
});

test('roles are not encoded', () => {
  expect(mapped({ rules: [{ roles: ['{groups}'] }] }, { groups: ['a', '/b'] }).roles).toEqual(['a']);
});

test.each([
  { typ: 'Refresh' },
  { typ: 'Offline' },
  { typ: 'Logout' },
  { token_type: 'refresh_token' },
  { events: { 'http://schemas.openid.net/event/backchannel-logout': {} } },
])('a token with %j is never accepted', (claims) => {
  expect(() => mapped({ accept_id_tokens: true }, claims)).toThrow('send the access token');
});

test.each([{ typ: 'ID' }, { token_use: 'id' }, { tokenName: 'id_token' }])(
  'a token with %j needs accept_id_tokens',
  (claims) => {
    expect(() => mapped({}, claims)).toThrow('send the access token');
    expect(mapped({ accept_id_tokens: true }, claims).subject).toBe('ann');
  },
);

test.each([{ typ: 'Bearer' }, { token_use: 'access' }, { nonce: 'n', at_hash: 'h' }])(
  'a token with %j is accepted',
  (claims) => expect(mapped({}, claims).subject).toBe('ann'),
);

test('the notes name each unmet condition, missing claim and skipped role', () => {
  const rules = [
    { when: { groups: ['a', 'b'] }, roles: ['r'] },
    { roles: ['{groups}'] },
    { roles: { claim: 'teams' } },
    { ns: ['{groups}'], ops: ['GET'] },
  ];
  expect(mappingNotes({ groups: ['/a', 'c'] }, parse({ rules })[0]!)).toEqual([
    'Rule 1 does not match: it needs "a" or "b", but the claim groups is ["/a","c"].',
    expect.stringMatching(/^Rule 2 gives no role for "\/a" in the claim groups/),
    'Rule 3 has no text to insert: the claim teams is missing.',
  ]);
});

test('client_id stands for the audience only in a token without aud', () => {
  const issuer = { audience: ['job', 'app'] };
  expect(mapped(issuer, { aud: undefined, client_id: 'app' }).subject).toBe('ann');
  expect(() => mapped(issuer, { aud: 'elsewhere', client_id: 'app' })).toThrow('the claim aud');
  expect(() => mapped(issuer, { aud: undefined, client_id: 'other' })).toThrow('its client_id is not');
  expect(() => mapped(issuer, { aud: undefined })).toThrow('no claim aud');
});

test('a rule can copy claims; without its claim for regions it grants nothing', () => {
  const rules = [{ ns: { claim: 'n' }, ops: { claim: 'o' }, regions: { claim: 'r' } }];
  expect(mapped({ rules }, { n: 'a/*', o: ['GET'], r: 'eu' }).grants.map(grantJson)).toEqual([
    { ns: ['a/*'], ops: ['GET'], regions: ['eu'] },
  ]);
  expect(mapped({ rules }, { n: 'a/*', o: ['GET'] }).grants).toEqual([]);
});

test('subjects of different issuers differ', () => {
  expect(mapped({ subject_claim: 'azp', subject_prefix: 'ci:' }, { azp: 'job' }).subject).toBe('ci:job');
  expect(() => parse({}, { issuer: 'https://ci.example.com', subject_prefix: 'ci:' })).toThrow(
    '[0].subject_prefix',
  );
});

test.each([
  [{ issuer: 'http://id.example.com' }, '.issuer must be an https URL'],
  [{ audience: undefined }, '.audience must be'],
  [{ rules: [{ wehn: { a: 1 }, roles: ['r'] }] }, '.rules[0].wehn is unknown'],
  [{ rules: [{ roles: ['r'], regions: ['eu'] }] }, '.rules[0] must have either'],
  [{ rules: [{ ns: ['{sub}-*'], ops: ['GET'] }] }, '.rules[0].ns must have a /'],
  [{ rules: [{ ns: ['a'], ops: ['READ'] }] }, '.rules[0].ops must be'],
])('rejects %j', (change, message) => {
  expect(() => parse(change)).toThrow(`OIDC_ISSUERS[0]${message}`);
});
