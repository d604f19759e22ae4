import { type TestServer, startTestServer } from './test-server';

const OBJECTS = '/v1/agent%3A%2F%2Fdemo/objects';
const LIMIT_BYTES = 4_096;

let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({ MAX_BODY_BYTES: String(LIMIT_BYTES) });
});

/** Sends a body and returns the status, the code and the invalid fields. */
async function put(body: string | Buffer, headers: Record<string, string> = {}) {
  const response = await test.send('PUT', `${OBJECTS}/x`, { body, headers });
  if (response.status === 200) return { status: 200 };
  expect(response.headers['content-type']).toMatch(/^application\/problem\+json/);
  const problem = response.json<{ code: string; status: number; errors?: { field: string }[] }>();
  expect(problem.status).toBe(response.status);
  expect(problem).toMatchObject({ request_id: response.headers['x-request-id'] });
  return { status: response.status, code: problem.code, fields: problem.errors?.map(({ field }) => field) };
}

const ofBytes = (bytes: number): string => `{"body":"${'x'.repeat(bytes - 11)}"}`;

describe('a request body', () => {
  it.each([
    '{',
    '{"body":',
    '[1,',
    '{"a":1}}',
    '{"body":01}',
    "{'body':1}",
    '\u0000',
    '{"body":NaN}',
    'nul',
    '"\ud800',
  ])('with malformed JSON is invalid_json: %j', async (body) => {
    expect(await put(body)).toMatchObject({ status: 400, code: 'invalid_json' });
  });

  it('that is not UTF-8 is invalid_json', async () => {
    expect(await put(Buffer.from([0x22, 0xff, 0x22]))).toMatchObject({ status: 400, code: 'invalid_json' });
  });

  it('that is empty or not an object is rejected', async () => {
    expect(await put('')).toMatchObject({ status: 400, code: 'invalid_json' });
    for (const body of ['null', '[]', '1', '"x"']) {
      expect(await put(body)).toMatchObject({ status: 400, code: 'invalid_request', fields: ['body'] });
    }
  });

  it('may be nested up to the limit', async () => {
    const nested = (depth: number): string => `{"body":${'['.repeat(depth - 1)}${']'.repeat(depth - 1)}}`;
    expect((await put(nested(256))).status).toBe(200);
    expect(await put(nested(257))).toMatchObject({ status: 400, code: 'invalid_request' });
    const big = await startTestServer();
    const response = await big.send('PUT', `${OBJECTS}/x`, { body: nested(10_000) });
    expect([response.status, response.json().code]).toEqual([400, 'invalid_request']);
    const broken = await big.send('PUT', `${OBJECTS}/x`, { body: '['.repeat(100_000) });
    expect([broken.status, broken.json().code]).toEqual([400, 'invalid_request']);
  });

  it('may be as large as the limit, with and without Content-Length', async () => {
    expect((await put(ofBytes(LIMIT_BYTES))).status).toBe(200);
    for (const chunked of [false, true]) {
      const response = await test.send('PUT', `${OBJECTS}/x`, { body: ofBytes(LIMIT_BYTES + 1), chunked });
      expect([response.status, response.json().code]).toEqual([413, 'payload_too_large']);
      expect(response.json().limit_bytes).toBe(LIMIT_BYTES);
      const fits = await test.send('PUT', `${OBJECTS}/x`, { body: ofBytes(LIMIT_BYTES), chunked });
      expect(fits.status).toBe(200);
    }
  });

  it('that is too large does not affect the next request on the connection', async () => {
    const body = ofBytes(LIMIT_BYTES + 50_000);
    const both = await test.sendRaw(
      `PUT ${OBJECTS}/x HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}` +
        `GET /health HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n`,
    );
    expect(both).toMatch(/^HTTP\/1\.1 413 /);
    expect(both).toMatch(/HTTP\/1\.1 200 OK[^]*ok$/);
  });

  it('that is incomplete is never stored', async () => {
    const before = test.commands.length;
    const response = await test.sendRaw(
      `PUT ${OBJECTS}/half HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 100\r\n\r\n{"body":1}`,
      { endAfter: true },
    );
    expect(response).toMatch(/^(?:HTTP\/1\.1 400 [^]*"code":"invalid_request"|$)/);
    expect(test.commands.length).toBe(before);
    expect((await test.send('GET', `${OBJECTS}/half`)).status).toBe(404);
  });

  it('must be declared as JSON', async () => {
    for (const type of [
      'text/plain',
      'application/x-www-form-urlencoded',
      'application/merge-patch+json',
      'x',
    ]) {
      expect(await put('{}', { 'content-type': type })).toMatchObject({
        status: 415,
        code: 'unsupported_media_type',
      });
    }
    expect((await put('{}', { 'content-type': 'application/json; charset=utf-8' })).status).toBe(200);
    const untyped = await test.sendRaw(
      `PUT ${OBJECTS}/x HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-length: 2\r\n\r\n{}`,
    );
    expect(untyped).toMatch(/^HTTP\/1\.1 415 [^]*"code":"unsupported_media_type"/);
  });
});

describe('an invalid field', () => {
  it.each([
    ['{"bodyy":1}', 'bodyy'],
    ['{"id":""}', 'id'],
    ['{"id":"a\\u0000b"}', 'id'],
    ['{"id":"a\\u0085b"}', 'id'],
    [`{"id":"${'x'.repeat(513)}"}`, 'id'],
    [`{"id":"${'ü'.repeat(257)}"}`, 'id'],
    ['{"id":5}', 'id'],
    ['{"type":""}', 'type'],
    ['{"type":{}}', 'type'],
    ['{"tags":[]}', 'tags'],
    ['{"tags":{"a":1}}', 'tags'],
    [`{"tags":{"a":"${'x'.repeat(257)}"}}`, 'tags'],
    [`{"tags":{${Array.from({ length: 65 }, (_, i) => `"${i}":""`).join()}}}`, 'tags'],
    ['{"ttl_seconds":0}', 'ttl_seconds'],
    ['{"ttl_seconds":-1}', 'ttl_seconds'],
    ['{"ttl_seconds":1.5}', 'ttl_seconds'],
    ['{"ttl_seconds":"60"}', 'ttl_seconds'],
    ['{"parents":"x"}', 'parents'],
    ['{"parents":[1]}', 'parents'],
    ['{"body":1e400}', 'body'],
    ['{"body":{"k":"\\ud800"}}', 'body.k'],
    ['{"body":{"\\udc00":1}}', 'body'],
    ['{"tags":{"a":"\\ud83d"}}', 'tags.a'],
  ])('is named in the error: %s', async (body, field) => {
    expect(await put(body)).toEqual({ status: 400, code: 'invalid_request', fields: [field] });
  });
});

const NS = '/v1/agent%3A%2F%2Fdemo';
const UNKNOWN = 'is not a known field of this request';

it.each([
  [`POST ${NS}/query`, '', 'The body is empty. Send a JSON object.'],
  [`POST ${NS}/query`, '[]', 'body: the request body must be a JSON object'],
  [`POST ${NS}/query`, '{"limit":"5"}', 'limit: must be a whole number from 1 to 1000'],
  [`POST ${NS}/query`, '{"x":1,"type":5}', `x: ${UNKNOWN}; type: must be a string`],
  [`POST ${NS}/query`, '{"order":"x"}', 'order: must be one of id, -id, commit_seq, -commit_seq'],
  [`POST ${NS}/query`, '{"where":{"$.a":{"x":1}}}', /^where: where\.\$\.a: /],
  [`POST ${NS}/query`, '{"__proto__":{"limit":1}}', `__proto__: ${UNKNOWN}`],
  [`POST ${NS}/query`, '{"constructor":{"limit":1}}', `constructor: ${UNKNOWN}`],
  [`POST ${NS}/query?allow_scan=1`, '{}', 'allow_scan: must be true or false'],
  [
    `POST ${NS}/lease/acquire`,
    '{"key":"","ttl":null,"owner":"o"}',
    'key: must not be empty; ttl: is missing',
  ],
  [`POST ${NS}/lease/release?x=1`, '{"key":"k","owner":"o","token":1}', `x: ${UNKNOWN}`],
  ['POST /admin/explain-query', '{"ns":"admin://x"}', 'ns: must not be a reserved namespace'],
  ['POST /admin/cluster/transfer-leader', '{"group_id":1}', 'node_id: is missing'],
  ['POST /admin/cluster/nodes', '{"region":"a b"}', /^region: must be a name: /],
  ['PUT /admin/namespaces/a', '', 'The body is empty. Send a JSON object.'],
  ['PUT /admin/namespaces/a', '{"replicas":0}', 'replicas: must be a whole number from 1 to 9'],
  [`GET ${OBJECTS}?limit=1e2`, '', 'limit: must be a whole number from 1 to 1000'],
  [`GET ${OBJECTS}/x?at_seq=x`, '', 'at_seq: must be a whole number from 1 to 9007199254740991'],
  [`GET ${OBJECTS}/x?__proto__=1`, '', `__proto__: ${UNKNOWN}`],
  [`GET ${OBJECTS}/x?min_seq=1&min_seq=1`, '', 'min_seq: is given more than once'],
  [`GET ${NS}/watch?initial=yes&tag.a=b`, '', 'initial: must be true or false'],
  ['GET /admin/dump?ns=%20', '', /^ns: must have 1 to 255 characters/],
])('%s %s is rejected with the reason', async (request, body, reason) => {
  const [method = '', path = ''] = request.split(' ');
  const response = await test.send(method, path, { body });
  expect(response.status).toBe(400);
  expect(response.json().detail).toEqual(typeof reason === 'string' ? reason : expect.stringMatching(reason));
});

it('a tag can have any key', async () => {
  const tags = '{"tags":{"constructor":"x","__proto__":"y"}}';
  expect((await put(tags)).status).toBe(200);
  const found = await test.send('POST', `${NS}/query`, { body: tags });
  expect(found.json()).toMatchObject([{ id: 'x' }]);
  const none = await test.send('POST', `${NS}/query`, { body: tags.replace('"y"', '"z"') });
  expect(none.json()).toEqual([]);
});

it.each([
  '0.1',
  '1e3',
  '1.50',
  '-0.0',
  '9007199254740992',
  '1E+2',
  '1e22',
  '5e-324',
  '0.30000000000000004',
  '"\\ud83d\\ude00"',
])('a value that the server can return unchanged is accepted: %s', async (value) => {
  const response = await test.send('PUT', `${OBJECTS}/number`, { body: `{"body":${value}}` });
  expect(response.status).toBe(200);
  expect(response.json().body).toEqual(JSON.parse(value));
});

describe('a request path', () => {
  it.each([
    '/v1/..%2Fx/objects/a',
    '/v1/a%00/objects/a',
    '/v1/%2Fa/objects/a',
    '/v1/a%20b/objects/a',
    `/v1/${'n'.repeat(256)}/objects/a`,
    `/v1/${'n'.repeat(10_240)}/objects/a`,
    '/v1/a/objects/x%00',
    '/v1/a/objects/x%7F',
    '/v1/a/objects/x%C2%80',
    `/v1/a/objects/${'x'.repeat(513)}`,
    `/v1/a/objects/${'x'.repeat(10_240)}`,
    '/v1/a/objects/%ff',
    '/v1/a/objects/%E0%A4%A',
    '/v1/a/objects/%ED%A0%80',
    '/v1/a/objects/%',
  ])('that is malformed is invalid_request: %.60s', async (path) => {
    for (const method of ['GET', 'PUT', 'DELETE']) {
      const response = await test.send(method, path, method === 'PUT' ? { json: {} } : {});
      expect([method, response.status, response.json().code]).toEqual([method, 400, 'invalid_request']);
      expect(response.headers['content-type']).toMatch(/^application\/problem\+json/);
      expect(response.headers['x-agentstate-node']).toBe('node-1');
    }
  });

  it('may contain dots in the namespace', async () => {
    expect((await test.send('PUT', '/v1/a..b/objects/x', { json: {} })).status).toBe(200);
  });

  it('to a reserved namespace is denied', async () => {
    const response = await test.send('PUT', '/v1/admin%3A%2F%2Fglobal/objects/x', { json: {} });
    expect([response.status, response.json().code]).toEqual([403, 'namespace_denied']);
  });

  it('that is unknown is 404, with a body of any type', async () => {
    for (const path of ['/', '/v1', '/v1/a/b', '/v2/a/objects', '/v1/a/objects/b/c', '/V1/a/objects/b']) {
      const response = await test.send('POST', path, {
        body: 'x',
        headers: { 'content-type': 'text/plain' },
      });
      expect([path, response.status, response.json().code]).toEqual([path, 404, 'unknown_route']);
    }
  });

  it('with another method is 405 with Allow', async () => {
    const response = await test.send('PUT', OBJECTS, { json: {} });
    expect([response.status, response.json().code]).toEqual([405, 'method_not_allowed']);
    expect(response.headers.allow).toBe('GET, HEAD, POST');
    expect((await test.send('POST', '/health', { json: {} })).status).toBe(405);
  });

  it.each([
    ['GET', '/admin/snapshot', 'POST'],
    ['GET', '/admin/trim-wal?snapshot_id=x', 'POST'],
    ['POST', '/admin/cluster', 'GET, HEAD'],
    ['PUT', '/admin/cluster/nodes/node-1', 'DELETE'],
    ['DELETE', '/admin/namespaces', 'GET, HEAD'],
    ['POST', '/admin/namespaces/agent%3A%2F%2Fdemo', 'DELETE, GET, HEAD, PUT'],
    ['PATCH', '/admin/snapshot', 'POST'],
  ])('under /admin with another method is 405 with Allow: %s %s', async (method, path, allow) => {
    const response = await test.send(method, path, method === 'POST' ? { body: 'not JSON' } : {});
    expect([response.status, response.json().code]).toEqual([405, 'method_not_allowed']);
    expect(response.headers.allow).toBe(allow);
  });

  it.each(['GET', 'POST', 'PUT', 'DELETE'])('under /admin that is unknown is 404: %s', async (method) => {
    for (const path of ['/admin/snapshot/x', '/admin/none', '/admin/']) {
      const response = await test.send(method, path);
      expect([path, response.status, response.json().code]).toEqual([path, 404, 'unknown_route']);
    }
  });

  it.each([
    'limt=1',
    'limit=0',
    'limit=1001',
    'limit=1.5',
    'limit=',
    'limit=1&limit=2',
    'consistency=fast',
    'min_seq=1',
    'prefix=%ff',
  ])('with an invalid query parameter is invalid_request: %s', async (query) => {
    const response = await test.send('GET', `${OBJECTS}?${query}`);
    expect([response.status, response.json().code]).toEqual([400, 'invalid_request']);
  });
});

describe('a number in a request', () => {
  const NUMBERS = [
    '0',
    '-1',
    '1.5',
    '1e9',
    '1e300',
    '4294967296',
    '9007199254740991',
    '9007199254740992',
    '1'.repeat(30),
  ];
  const lease = { key: 'k', owner: 'o', ttl: 5 };

  it.each(NUMBERS)('never causes a server error, wherever it occurs: %s', async (number) => {
    await test.send('PUT', `${OBJECTS}/number`, { json: {} });
    const value = Number(number);
    const put = (headers: Record<string, string>) =>
      ['PUT', `${OBJECTS}/number`, { json: {}, headers }] as const;
    const post = (path: string, json: unknown) => ['POST', `${NS}${path}`, { json }] as const;
    for (const [method, path, options] of [
      ['GET', `${OBJECTS}?limit=${number}`, {}],
      ['GET', `${OBJECTS}/number?at_seq=${number}`, {}],
      ['GET', `${OBJECTS}/number/history?limit=${number}`, {}],
      ['GET', `${NS}/watch?from_commit=${number}`, { headers: { 'last-event-id': 'x' } }],
      put({ 'if-match': `"${number}"` }),
      put({ 'if-resource': 'k', 'if-fence': number }),
      post('/objects', { ttl_seconds: value }),
      post('/query', { limit: value, where: { '$.a[9]': { gt: value } } }),
      post('/query', { where: { [`$[${number}]`]: 1 } }),
      post('/batch', { ops: [{ op: 'check', id: 'number', if_match: value }] }),
      post('/lease/acquire', { ...lease, ttl: value }),
      post('/lease/renew', { ...lease, token: value }),
    ] as const) {
      const { status } = await test.send(method, path, options);
      expect([method, path, options, status < 500]).toEqual([method, path, options, true]);
    }
    // A read waits for a position in the future until its time is over.
    const read = test.engine.read.bind(test.engine);
    const impatient = jest
      .spyOn(test.engine, 'read')
      .mockImplementation((request, options) => read(request, { ...options, timeoutMs: 50 }));
    const stale = await test.send('GET', `${OBJECTS}?consistency=stale&min_seq=${number}`);
    impatient.mockRestore();
    expect([200, 400, 504]).toContain(stale.status);
  });
});

describe('malformed HTTP', () => {
  it.each([
    ['garbage\r\n\r\n', 400],
    [`GET /health HTTP/1.1\r\nhost: localhost\r\nx: ${'y'.repeat(40_000)}\r\n\r\n`, 400],
    ['GET /%zz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n', 400],
    ['BREW /health HTTP/1.1\r\nhost: localhost\r\n\r\n', 400],
    ['PROPFIND /health HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n', 405],
    ['GET * HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n', 404],
  ])('gets a problem response: %.40j', async (text, status) => {
    const response = await test.sendRaw(text);
    expect(response).toMatch(new RegExp(`^HTTP/1\\.1 ${status} `));
    expect(response.toLowerCase()).toContain('content-type: application/problem+json');
    expect(response.toLowerCase()).toContain('x-agentstate-region: local');
    expect(response).toContain('"request_id":');
  });
});

describe('an error of the engine', () => {
  it('that is unexpected does not reach the client', async () => {
    jest.spyOn(test.engine, 'read').mockRejectedValueOnce(new Error('secret path /var/lib/x'));
    const response = await test.send('GET', `${OBJECTS}/x`);
    expect([response.status, response.json().code]).toEqual([500, 'internal']);
    expect(response.text).not.toContain('secret');
  });
});
