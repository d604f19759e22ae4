import { grantJson } from '../grants';
import { parseIssuers } from './issuers';
import { mappedPermissions } from './mapping';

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

test('placeholders skip values that could reach other namespaces', () => {
  const { grants } = mapped(
    { rules: [{ ns: ['t/{teams}/*'], ops: ['GET'] }] },
    { teams: ['a', '*', 'b/c', '', '$&', 1, 'd'] },
  );
  expect(grants.map(grantJson)).toEqual([{ ns: ['t/a/*', 't/d/*'], ops: ['GET'] }]);
});

test('a placeholder does not become the scheme of other namespaces', () => {
  const { grants } = mapped({ rules: [{ ns: ['{teams}/*'], ops: ['GET'] }] }, { teams: ['agent:', 'a:b'] });
  expect(grants.map(grantJson)).toEqual([{ ns: ['a:b/*'], ops: ['GET'] }]);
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
