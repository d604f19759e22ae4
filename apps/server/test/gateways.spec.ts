import { KEY, type TestServer, claims, mint, startTestServer } from './test-server';

// Goal: a tilde path names the same resource as its ordinary spelling, with the same checks, and errors name their cause.

let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE_ID: 'active', CAP_KEY_ACTIVE: KEY });
});

const token = mint(claims({ ns: 'agent://demo*' }));
const admin = mint(claims({ ns: 'admin://global', ops: ['ADMIN'] }));
const OBJECTS = '/v1/~/agent~3A~2F~2Fdemo/objects';

describe('a tilde path', () => {
  it.each([
    [`${OBJECTS}/a~2Fb`, 'a/b'],
    [`${OBJECTS}/~2E~2E`, '..'],
    [`${OBJECTS}/~7E2F~252F~c3~bc`, '~2F%2Fü'],
    [`${OBJECTS}/a~7Eb`.replaceAll('~', '%7e'), 'a~b'],
    ['/v1/agent%3A%2F%2Fdemo/objects/~2F', '~2F'],
  ])('%s names the id %s', async (path, id) => {
    expect((await test.send('PUT', path, { token, json: {} })).json()).toMatchObject({
      ns: 'agent://demo',
      id,
    });
    const ordinary = `/v1/agent%3A%2F%2Fdemo/objects/${encodeURIComponent(id)}`;
    expect((await test.send('GET', ordinary, { token })).json()).toMatchObject({ id });
  });

  it('leaves the query as it is', async () => {
    await test.send('PUT', `${OBJECTS}/~7E41`, { token, json: {} });
    expect((await test.send('GET', `${OBJECTS}?prefix=~41`, { token })).json()).toMatchObject([
      { id: '~41' },
    ]);
  });

  it('works under /admin, on both ports', async () => {
    for (const port of [test.server.httpPort, test.server.adminPort]) {
      const path = '/admin/~/namespaces/agent~3A~2F~2Fother';
      const response = await test.send('PUT', path, { token: admin, json: { max_qps: 5 }, port });
      expect(response.json()).toMatchObject({ ns: 'agent://other' });
    }
  });

  it.each([
    [`${OBJECTS}/a~zz`, 'invalid_request'],
    [`${OBJECTS}/a~`, 'invalid_request'],
    [`${OBJECTS}/~C3`, 'invalid_request'],
    ['/v1/~/agent~3A~2F~2Fother/objects/a', 'namespace_denied'],
    ['/admin/~/manifest', 'namespace_denied'],
    ['/v1/~/~2E~2E/admin/manifest', 'unknown_route'],
  ])('%s gets %s', async (path, code) => {
    expect((await test.send('GET', path, { token })).json().code).toBe(code);
  });
});

it('a HEAD distinguishes a missing object from an unknown route', async () => {
  const codeOf = async (path: string) =>
    (await test.send('HEAD', path, { token })).headers['x-agentstate-error'];
  expect(await codeOf(`${OBJECTS}/none`)).toBe('not_found');
  expect(await codeOf('/v1/agent:/demo/objects/none')).toBe('unknown_route');
});

it.each([
  ['PUT', '/v1/other/objects/a', token, 'other', 'PUT'],
  ['GET', '/v1/agent%3A%2F%2Fdemo/lease/a', mint(claims({ ops: ['PUT'] })), 'agent://demo', 'LEASE'],
  ['DELETE', '/v1/admin%3A%2F%2Fglobal/objects/a', token, 'admin://global', 'DELETE'],
  ['GET', '/admin/manifest', token, 'admin://global', 'ADMIN'],
])('the 403 for %s %s names the namespace and the operation', async (method, path, token, ns, operation) => {
  const { status, detail } = (await test.send(method, path, { token })).json();
  expect(status).toBe(403);
  expect(detail).toContain(` ${ns}`);
  expect(detail).toContain(`operation ${operation}`);
});
