import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

/**
 * Goal: no admin route hides an unknown query parameter, and its name stays bounded text.
 * Method: a real server, its OpenAPI document, and its output.
 */
const HEADER = 'x-agentstate-ignored-parameters';
const token = mint(claims({ ns: 'admin://global', ops: ['ADMIN'] }));

let test: TestServer;
let output: string;
beforeAll(async () => {
  jest.spyOn(process.stdout, 'write').mockImplementation((text) => Boolean((output += String(text))));
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY, LOG_LEVEL: 'error' });
});
beforeEach(() => void (output = ''));
afterAll(() => jest.restoreAllMocks());

const logged = (): unknown => (JSON.parse(output) as { ignored_parameters?: unknown }).ignored_parameters;

it('every admin route without a body names the parameter, or refuses it', async () => {
  type Paths = Record<string, Record<string, { requestBody?: unknown }>>;
  const { paths } = (await test.send('GET', '/openapi.json')).json<{ paths: Paths }>();
  const refusing = [];
  for (const [path, methods] of Object.entries(paths).filter(([one]) => one.startsWith('/admin/'))) {
    for (const [method, { requestBody }] of Object.entries(methods)) {
      if (requestBody) continue;
      const url = `${path.replaceAll(/[{}]/g, '')}?dry_rn=true`;
      const { headers, text } = await test.send(method, url, { token });
      if (headers[HEADER] === 'dry_rn') continue;
      expect(text).toContain('{"field":"dry_rn","reason":"is not a known field of this request"}');
      refusing.push(path);
    }
  }
  expect(refusing.sort()).toEqual([
    '/admin/clock',
    '/admin/cluster/nodes/{node_id}',
    '/admin/dump',
    '/admin/namespaces/{ns}/removal',
    '/admin/namespaces/{ns}/reopen',
    '/admin/snapshots/{id}',
    '/admin/trim-wal',
  ]);
});

it('a request has its usual result, and the log has the names without their values', async () => {
  const plain = await test.send('PUT', '/admin/namespaces/a', { token, json: {} });
  expect([plain.headers[HEADER], logged()]).toEqual([undefined, undefined]);
  output = '';
  const response = await test.send('PUT', '/admin/namespaces/a?forse=secret&tag.x', { token, json: {} });
  expect(response).toMatchObject({ status: 200, text: plain.text, headers: { [HEADER]: 'forse, tag.x' } });
  expect(logged()).toEqual(['forse', 'tag.x']);
  expect(output).not.toContain('secret');
});

it('names stay text, and are limited in length and number', async () => {
  const names = ['a\r\nx-b: 1', 'c, d', `e${'😀'.repeat(99)}`, ...'fghijklmnop'];
  const url = `/admin/roles?${names.map(encodeURIComponent).join('&')}`;
  const { status, headers } = await test.send('GET', url, { token });
  const expected = ['a\r\nx-b: 1', 'c, d', `e${'😀'.repeat(15)}`, ...'fghij'];
  expect([status, headers['x-b']]).toEqual([200, undefined]);
  expect(String(headers[HEADER]).split(', ').map(decodeURIComponent)).toEqual(expected);
  expect(logged()).toEqual(expected);
});

it.each([
  ['/admin/roles?a', undefined, 401],
  ['/admin/unknown?a', token, 404],
])('%s, which reaches no route, names nothing', async (url, token, status) => {
  const response = await test.send('GET', url, { token });
  expect([response.status, response.headers[HEADER], logged()]).toEqual([status, undefined, undefined]);
});
