import { claims, KEY, mint, pretendSettings, startTestServer, type TestServer } from './test-server';

/**
 * Goal: the audit log names the actor, namespace and outcome of requests, contains no secret, and counts the lines that
 * it drops. Method: read the output of a real server. A line is written before its response is sent.
 */
const ADMIN = mint(claims({ ns: 'admin://global', ops: ['ADMIN'], jti: 'ops-1' }));
const token = mint(claims({ ns: 'team-*', sub: 'alice', jti: 't-1' }));

let test: TestServer;
let output: string;

beforeEach(async () => {
  output = '';
  jest.spyOn(process.stdout, 'write').mockImplementation((text) => Boolean((output += String(text))));
  const audit = { AUDIT_DATA_ACCESS: 'writes', AUDIT_LINES_PER_SECOND: '10' };
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY, LOG_LEVEL: 'error', ...audit });
});
afterEach(() => jest.restoreAllMocks());

const lines = (kind: string): Record<string, unknown>[] =>
  output
    .split('\n')
    .filter((line) => line.includes(`"audit":true,"kind":"${kind}"`))
    .map((line) => JSON.parse(line) as Record<string, unknown>);
const configure = (ns: string, json: object) =>
  test.send('PUT', `/admin/namespaces/${ns}`, { token: ADMIN, json });
const put = (ns: string, id = 'a') =>
  test.send('PUT', `/v1/${ns}/objects/${id}`, { token, json: { body: 'secret' } });
const watchesOf = (...names: string[]): object => ({ watches: names.map((ns) => ({ name: ns, ns })) });

it('records admin requests and denied requests, without tokens and ids', async () => {
  await configure('team-eu', {});
  pretendSettings(test, 'team-eu', { regions: ['eu'] });
  await test.send('GET', '/admin/cluster', { token });
  await test.send('GET', `/admin/cluster?access_token=${ADMIN}`, { headers: { 'x-request-id': 'r-3' } });
  await put('foreign', 'secret');
  await put('team-eu', 'secret');
  await test.send('POST', '/v1/watch', { token, json: watchesOf('team-a', 'other') });
  await test.send('POST', '/mcp?ns=private', { token, json: {} });
  await test.send('GET', '/v1/team-a/objects/secret', { token: `${token.slice(0, -43)}${'A'.repeat(43)}` });
  expect(lines('admin')).toMatchObject([
    { actor: 'ops-1', key_id: 'active', ns: 'team-eu', path: '/admin/namespaces/team-eu', outcome: 'ok' },
  ]);
  expect(lines('denied')).toMatchObject([
    { actor: 'alice', token_id: 't-1', path: '/admin/cluster', status: 403, outcome: 'denied' },
    { actor: null, code: 'token_missing', request_id: 'r-3', remote_address: '127.0.0.1' },
    { actor: 'alice', ns: 'foreign', code: 'namespace_denied' },
    { actor: 'alice', ns: 'team-eu', status: 451 },
    { actor: 'alice', ns: 'other', route: '/v1/watch' },
    { actor: 'alice', ns: 'private', route: '/mcp' },
    { actor: null, ns: 'team-a', code: 'token_bad_signature' },
  ]);
  for (const secret of ['secret', token.slice(-43), ADMIN.slice(-43)]) expect(output).not.toContain(secret);
});

it('records data access at the level of each namespace, and a watch when it opens', async () => {
  await configure('team-all', { audit: 'all' });
  await configure('team-none', { audit: 'none' });
  expect((await configure('team-bad', { audit: 'reads' })).status).toBe(400);
  for (const ns of ['team-all', 'team-none', 'team-default']) {
    await put(ns);
    await test.send('GET', `/v1/${ns}/objects/b`, { token });
    await test.send('POST', `/v1/${ns}/query`, { token, json: { type: 'secret' } });
  }
  const watch = await fetch(`http://127.0.0.1:${test.server.httpPort}/v1/watch`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    body: JSON.stringify(watchesOf('team-none', 'team-all')),
  });
  expect(lines('data')).toMatchObject([
    { actor: 'alice', ns: 'team-all', method: 'PUT', id: 'a', outcome: 'ok' },
    { ns: 'team-all', id: 'b', outcome: 'failed', code: 'not_found' },
    { ns: 'team-all', route: '/v1/:ns/query' },
    { ns: 'team-default', method: 'PUT' },
    { ns: 'team-all', route: '/v1/watch', status: 200 },
  ]);
  expect(output).not.toContain('secret');
  await watch.body?.cancel();
});

it('records a fork as a write to its target, and a merge as a write to the origin', async () => {
  await put('team-a');
  await test.send('POST', '/v1/team-a/fork', { token, json: { to: 'team-b' } });
  await test.send('POST', '/v1/team-a/merge', { token, json: { from: 'team-b' } });
  expect(lines('data').slice(1)).toMatchObject([
    { ns: 'team-b', route: '/v1/:ns/fork', outcome: 'ok' },
    { ns: 'team-a', route: '/v1/:ns/merge', outcome: 'ok' },
  ]);
});

it('counts the lines of a flood, and still records other clients', async () => {
  jest.spyOn(Date, 'now').mockReturnValue(Date.now());
  for (let count = 0; count < 25; count++) {
    await test.send('GET', `/admin/${'x'.repeat(20_000)}`);
    await put('team-loud');
  }
  await put('team-quiet');
  await put('foreign');
  expect((await test.send('GET', '/metrics')).text).toContain('audit_lines_dropped_total{kind="data"} 15');
  await test.server.stop();
  const totals = (kind: string): object => ({
    written: lines(kind).filter(({ dropped }) => dropped === undefined).length,
    dropped: lines(kind).reduce((sum, { dropped = 0 }) => sum + Number(dropped), 0),
  });
  expect(totals('denied')).toEqual({ written: 21, dropped: 5 });
  expect(totals('data')).toEqual({ written: 11, dropped: 15 });
  expect(Math.max(...output.split('\n').map(({ length }) => length))).toBeLessThan(2_000);
});
