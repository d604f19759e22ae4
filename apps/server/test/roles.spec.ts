import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

// Goal: roles grant exactly their content, and revocations apply until they are deleted. Method: requests to a server.

const ADMIN = mint(claims({ ns: 'admin://global', ops: ['ADMIN'], sub: 'root' }));
let server: TestServer;
beforeAll(async () => {
  server = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});

async function outcome(token: string, method: string, path: string, json?: object): Promise<unknown> {
  const response = await server.send(method, path, { token, json });
  return response.status < 300 ? 'ok' : response.json().code;
}
const setRole = (name: string, ...grants: unknown[]) =>
  outcome(ADMIN, 'PUT', `/admin/roles/${name}`, { grants });
const withRoles = (roles: string[], others = {}): string =>
  mint(claims({ ns: undefined, ops: undefined, roles, ...others }));

test('the operations of one grant never apply to the namespaces of another', async () => {
  await setRole(
    'reader',
    { ns: ['plans'], ops: ['GET', 'DELETE'] },
    { ns: ['inbox'], ops: ['GET'], regions: ['far'] },
  );
  await setRole('writer', { ns: ['inbox'], ops: ['PUT'] });
  const token = withRoles(['reader', 'writer', 'unknown']);
  expect(await outcome(token, 'GET', '/v1/plans/objects')).toBe('ok');
  expect(await outcome(token, 'PUT', '/v1/plans/objects/a', {})).toBe('operation_denied');
  expect(await outcome(token, 'GET', '/v1/inbox/objects')).toBe('region_not_allowed');
  expect(await outcome(token, 'GET', '/v1/other/objects')).toBe('namespace_denied');
  const written = await server.send('PUT', '/v1/inbox/objects/a', { token, json: {} });
  expect(Object.keys(written.json())).toEqual(['id', 'ns', 'commit_seq']);
  expect(await outcome(token, 'POST', '/v1/inbox/batch', { ops: [{ op: 'delete', id: 'a' }] })).toBe(
    'operation_denied',
  );
  expect(await outcome(token, 'GET', '/v1/plans/diff?with=inbox')).toBe('region_not_allowed');
  expect((await server.send('GET', '/v1/namespaces', { token })).json()).toEqual([]);
});

test('a role for * is no administrator, and the regions of a token limit its roles', async () => {
  await setRole('all', { ns: ['*', 'admin*'], ops: ['ADMIN', 'GET'] });
  expect(await outcome(withRoles(['all']), 'GET', '/admin/roles')).toBe('namespace_denied');
  expect(await outcome(withRoles(['all'], { regions: ['far'] }), 'GET', '/v1/a/objects')).toBe(
    'region_not_allowed',
  );
});

test.each([
  null,
  { ns: ['a'] },
  { ns: ['a b'], ops: ['GET'] },
  { ns: ['a'], ops: ['READ'] },
  { ns: ['a'], ops: ['GET'], region: ['eu'] },
])('rejects the grant %j', async (grant) => {
  expect(await setRole('invalid', grant)).toBe('invalid_request');
});

test('a token without a jti is revoked by its id, until the revocation is deleted', async () => {
  const token = mint(claims({ ops: ['PUT'] }));
  const path = `/admin/revocations/jti/${(await server.send('GET', '/v1/token', { token })).json<{ id: string }>().id}`;
  expect(await outcome(token, 'PUT', path)).toBe('namespace_denied');
  expect(await outcome(ADMIN, 'PUT', path)).toBe('ok');
  expect(await outcome(token, 'GET', '/v1/token')).toBe('token_revoked');
  expect([await outcome(ADMIN, 'DELETE', path), await outcome(ADMIN, 'DELETE', path)]).toEqual([
    'ok',
    'not_found',
  ]);
  expect(await outcome(token, 'GET', '/v1/token')).toBe('ok');
});

test.each([
  ['is longer than an object id', 'x'.repeat(2_000)],
  ['has a control character', 'a\nb'],
])('a subject that %s can be revoked', async (_, sub) => {
  expect(await outcome(ADMIN, 'PUT', `/admin/revocations/sub/${encodeURIComponent(sub)}`)).toBe('ok');
  expect(await outcome(mint(claims({ sub })), 'GET', '/v1/token')).toBe('token_revoked');
});

test.each(['kid/active', 'sub/root'])(
  'administrators cannot lock themselves out by revoking %s',
  async (target) => {
    expect(await outcome(ADMIN, 'PUT', `/admin/revocations/${target}`)).toBe('conflict');
  },
);
