import { readConfig } from '../src/config';
import { KEY, type SendOptions, type TestServer, startTestServer } from './test-server';

/**
 * Goal: a web page in a developer's browser can neither read nor change the data of a server without keys. Method:
 * send the headers of browsers to every kind of route on both ports.
 */
const ROUTES = [
  '/v1/a/objects',
  '/v1/a/watch',
  '/admin/cluster',
  '/metrics',
  '/docs',
  '/openapi.json',
  '/nothing',
];
const OBJECT = '/v1/a/objects/x';

let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({ DEV_HOSTS: 'Agentstate.test' });
});

async function status(method: string, path: string, headers: Record<string, string>, more: SendOptions = {}) {
  const json = method === 'PUT' ? {} : undefined;
  return (await test.send(method, path, { json, headers, ...more })).status;
}

describe('a server without keys', () => {
  it.each(ROUTES)('does not respond under a foreign host name: %s', async (path) => {
    for (const host of [
      'evil.example',
      'localhost.evil.example:8080',
      '127.0.0.1.evil.example',
      '10.0.0.1',
    ]) {
      const response = await test.send('GET', path, { headers: { host } });
      expect([host, response.status, response.json().code]).toEqual([host, 403, 'operation_denied']);
    }
  });

  it('protects the admin port too, except for health checks', async () => {
    const port = test.server.adminPort;
    const headers = { host: 'evil.example' };
    expect(await status('GET', '/metrics', headers, { port })).toBe(403);
    expect(await status('GET', '/admin/cluster', headers, { port })).toBe(403);
    expect(await status('GET', '/health', headers, { port })).toBe(200);
    expect(await status('GET', '/ready', headers)).toBe(200);
  });

  it.each([
    'localhost',
    'LocalHost:1',
    'app.localhost',
    '127.0.0.1',
    '127.9.9.9:8080',
    '[::1]:8080',
    'agentstate.test:80',
  ])('responds under its own host names: %s', async (host) => {
    expect(await status('PUT', OBJECT, { host })).toBe(200);
  });

  it.each<[number, string, Record<string, string>]>([
    [200, 'a program', {}],
    [200, 'a local page', { origin: 'http://localhost:3000', 'sec-fetch-site': 'cross-site' }],
    [200, 'its own page', { host: 'agentstate.test:8080', origin: 'http://agentstate.test:8080' }],
    [403, 'a foreign page', { origin: 'https://evil.example', 'sec-fetch-site': 'cross-site' }],
    [403, 'a page without an origin', { origin: 'null' }],
    [403, 'a form that hides its origin', { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'navigate' }],
  ])('returns %i for a write by %s', async (expected, _, headers) => {
    expect(await status('PUT', OBJECT, headers)).toBe(expected);
  });

  it('can be opened by a link, but not embedded in a foreign page', async () => {
    const site = { 'sec-fetch-site': 'cross-site' };
    expect(await status('GET', '/docs', { ...site, 'sec-fetch-mode': 'navigate' })).toBe(200);
    expect(await status('GET', '/v1/a/objects', { ...site, 'sec-fetch-mode': 'no-cors' })).toBe(403);
    expect(await status('GET', '/v1/a/objects', { origin: 'https://evil.example' })).toBe(403);
  });

  it('does not listen on the network unless its host names are configured', () => {
    const environment = { DEV_MODE: 'true', HTTP_HOST: '0.0.0.0' };
    expect(() => readConfig(environment)).toThrow(
      /^HTTP_HOST=0\.0\.0\.0 would expose .* DEV_HOSTS=localhost$/,
    );
    expect(readConfig({ ...environment, DEV_HOSTS: 'localhost' }).devHosts).toEqual(['localhost']);
    expect(readConfig({ ...environment, CAP_KEY_ACTIVE: KEY }).httpHost).toBe('0.0.0.0');
  });
});

it('a server with keys responds under any host name, because browsers do not store its tokens', async () => {
  const keyed = await startTestServer({ CAP_KEY_ACTIVE: KEY });
  const headers = { host: 'state.example', origin: 'https://app.example' };
  expect((await keyed.send('GET', OBJECT, { headers })).status).toBe(401);
});
