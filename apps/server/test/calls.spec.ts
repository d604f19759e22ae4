import { LIMITS, StateError } from '#contracts';
import { until } from '../../../tools/launcher/until';
import { CALLS_TYPE, share, type TestCall, type TestResult } from './shared-requests';
import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

/** Goal: each call of a shared request is checked, limited, counted, audited and erased on its own. */
const tokenWith = (overrides: Record<string, unknown> = {}): string =>
  mint(claims({ ns: '*', sub: 'alice', ...overrides }));
const token = tokenWith();

let test: TestServer;
/** Each test has its own namespace. */
let ns: string;
let namespaces = 0;

beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});
beforeEach(() => {
  ns = `n${++namespaces}`;
  test.commands.length = 0;
});
afterEach(() => jest.restoreAllMocks());

const put = (id: string | undefined, body: unknown = 1): TestCall => ({
  op: 'put',
  id,
  body: JSON.stringify({ body }),
});
const keyed = (key: string, bearer = token) => ({ token: bearer, headers: { 'idempotency-key': key } });
const codes = ({ results }: { results: readonly TestResult[] }): unknown[] =>
  results.map(({ status, json, alone }) => (alone ? 'alone' : (json?.['code'] ?? status)));
const ids = async (): Promise<string[]> =>
  (await test.send('GET', `/v1/${ns}/objects`, { token })).json<{ id: string }[]>().map(({ id }) => id);

describe('requests', () => {
  it('are announced and accepted only once every node supports them', async () => {
    const announced = async (): Promise<unknown> =>
      (await test.send('GET', `/v1/${ns}/objects/a`, { token })).headers['x-agentstate-calls'];
    expect(await announced()).toBe('256');
    jest.spyOn(test.engine, 'commandLevel', 'get').mockReturnValue(6);
    expect(await announced()).toBeUndefined();
    expect((await share(test, ns, [put('a')], { token })).json()['code']).toBe('unknown_route');
    expect(test.commands).toEqual([]);
  });

  it.each([
    ['no calls', '[]', 400],
    ['no list', '{"op":"put"}', 400],
    ['no JSON', '[{"op":"put"', 400],
    ['no body', '', 400],
    ['a string without an end', '[{"op":"put', 400],
    ['heads that are nested too deep', `[{"op":"get","id":${'['.repeat(300)}${']'.repeat(300)}}]`, 400],
    ['a body with a line break', '[{"op":"put","id":"a"}]\n{\n}', 400],
    ['gets and writes', '[{"op":"put","id":"a"},{"op":"get","id":"a"}]\n{}', 400],
    ['too many calls', JSON.stringify(Array(LIMITS.sharedCalls + 1).fill({ op: 'delete', id: 'a' })), 400],
    ['too many bytes', `[{"op":"put"}]\n{"body":"${'x'.repeat(LIMITS.sharedBytes)}"}`, 413],
  ])('fail as a whole with %s', async (_, body, status) => {
    const response = await test.send('POST', `/v1/${ns}/calls`, { token, headers: CALLS_TYPE, body });
    expect(response.status).toBe(status);
    expect(test.commands).toEqual([]);
  });

  it('refuse another content type, and conditions for all calls', async () => {
    const statusWith = async (headers: Record<string, string>): Promise<number> =>
      (await share(test, ns, [put('a')], { token, headers })).status;
    expect(await statusWith({ 'content-type': 'application/json' })).toBe(415);
    expect(await statusWith({ 'if-none-match': '*' })).toBe(400);
  });

  it('leave the stream with the path /v1/stream/calls to its clients', async () => {
    const text = { token, headers: { 'content-type': 'text/plain' } };
    await test.send('PUT', '/v1/stream/calls', text);
    expect((await test.send('POST', '/v1/stream/calls', { ...text, body: 'one' })).status).toBe(204);
    expect((await share(test, 'stream', [put('a')], { token })).results[0]?.json?.['ns']).toBe('stream');
  });
});

describe('calls', () => {
  it('fail alone with a malformed head', async () => {
    const heads = [
      null,
      { op: 'constructor' },
      { op: 'put', id: 7 },
      { op: 'put', id: '\ud800' },
      { op: 'delete' },
    ];
    const more = [
      { op: 'put', headers: { 'idempotency-key': 'k' } },
      { op: 'put', colour: 1 },
      { op: 'put', id: 'a' },
    ];
    const body = [JSON.stringify([...heads, ...more]), ...Array<string>(8).fill('{}')].join('\n');
    const { text } = await test.send('POST', `/v1/${ns}/calls`, { token, headers: CALLS_TYPE, body });
    const statuses = (JSON.parse(text.split('\n')[0] ?? '') as TestResult[]).map(({ status }) => status);
    expect(statuses).toEqual([400, 400, 400, 400, 400, 400, 400, 200]);
    expect(await ids()).toEqual(['a']);
  });

  it('append bytes in order, at one position', async () => {
    const headers = { 'content-type': 'application/octet-stream' };
    await test.send('PUT', `/v1/${ns}/streams/s`, { token, headers });
    const append = (body: string): TestCall => ({ op: 'append', id: 's', headers, base64: true, body });
    const response = await share(test, ns, ['"YQ=="', '"Y!=="', '"Yg=="', '"Yw=="', '1'].map(append), {
      token,
    });
    expect(codes(response)).toEqual([204, 'invalid_request', 204, 204, 'invalid_request']);
    expect((await test.send('GET', `/v1/${ns}/streams/s`, { token })).text).toBe('abc');
  });

  it('return only the version on request', async () => {
    const { results } = await share(test, ns, [{ ...put('a'), minimal: true }], { token });
    expect(results[0]?.json).toEqual({ id: 'a', ns, commit_seq: results[0]?.commit_seq });
  });

  it('are handed back if the response would be too large', async () => {
    const large = { token, json: { body: { text: 'x'.repeat(900_000) } } };
    await test.send('PUT', `/v1/${ns}/objects/large`, large);
    const patch = { op: 'patch', id: 'large', body: '{"body":{"n":1}}' };
    expect(codes(await share(test, ns, [patch, patch, put('a')], { token }))).toEqual([200, 'alone', 200]);
    const gets = Array<TestCall>(6).fill({ op: 'get', id: 'large' });
    expect(codes(await share(test, ns, gets, { token }))).toEqual(Array(6).fill('alone'));
    const batch = { op: 'batch', body: JSON.stringify({ ops: Array(128).fill({ op: 'put' }) }) };
    const response = await share(test, 'other', Array<TestCall>(9).fill(batch), { token });
    expect(codes(response)).toEqual([...Array<number>(8).fill(200), 'alone']);
  });

  it('delete on a full disk, while the puts fail', async () => {
    await share(test, ns, [put('a')], { token });
    jest
      .spyOn(test.engine, 'write')
      .mockRejectedValueOnce(new StateError('storage_full', 'The disk is full.'));
    const response = await share(test, ns, [put('b'), { op: 'delete', id: 'a' }], { token });
    expect(codes(response)).toEqual(['storage_full', 204]);
    expect(await ids()).toEqual([]);
  });
});

describe('tokens', () => {
  it('need the operation of each call', async () => {
    const calls = [put('a'), { op: 'delete', id: 'a' }, { op: 'put', id: 'a', body: '{"ttl_seconds":9}' }];
    const writer = await share(test, ns, calls, { token: tokenWith({ ops: ['PUT'] }) });
    expect(codes(writer)).toEqual([200, 'operation_denied', 'operation_denied']);
    expect(writer.results[0]?.json).toEqual({ id: 'a', ns, commit_seq: writer.results[0]?.commit_seq });
    const get = [{ op: 'get', id: 'a' }];
    expect(codes(await share(test, ns, get, { token: tokenWith({ ops: ['PUT'] }) }))).toEqual([
      'operation_denied',
    ]);
    expect(codes(await share(test, ns, get, { token: tokenWith({ ops: ['GET'] }) }))).toEqual([200]);
    const deleter = await share(test, ns, calls.slice(0, 2), { token: tokenWith({ ops: ['DELETE'] }) });
    expect(codes(deleter)).toEqual(['operation_denied', 204]);
    expect((await share(test, ns, get, { token: tokenWith({ ns: 'other' }) })).status).toBe(403);
    expect((await share(test, ns, get)).status).toBe(401);
  });

  it('are checked again for a call that follows a permitted one of another kind', async () => {
    const append = { op: 'append', id: 's', body: '"x"', headers: { 'content-type': 'text/plain' } };
    const calls = [{ op: 'delete', id: 'a' }, append, append];
    const response = await share(test, ns, calls, { token: tokenWith({ ops: ['DELETE'] }) });
    expect(codes(response)).toEqual(['not_found', 'operation_denied', 'operation_denied']);
  });

  it('limit the size of each call, not that of the request', async () => {
    const calls = [put('a', 'x'.repeat(80)), put('b', 'x'.repeat(100)), put('c', 'x'.repeat(80))];
    const response = await share(test, ns, calls, { token: tokenWith({ max_bytes: 100 }) });
    expect(codes(response)).toEqual([200, 'payload_too_large', 200]);
  });

  it('name the author, whatever a call declares', async () => {
    const { results } = await share(test, ns, [{ ...put('a'), headers: { 'x-actor': 'mallory' } }], {
      token,
    });
    expect(results[0]?.json?.['by']).toBe('alice');
  });

  it('count each call for the rate limit, and a retry repeats the first decisions', async () => {
    jest.spyOn(Date, 'now').mockReturnValue(Date.now());
    const calls = ['a', 'b', 'c', 'd'].map((id) => put(id));
    const limited = (qps: number): string => tokenWith({ max_qps: qps, sub: `limit-${qps}` });
    const first = await share(test, ns, calls, keyed('k', limited(3)));
    expect(codes(first)).toEqual([200, 200, 200, 'rate_limited']);
    expect(first.results[3]?.headers).toEqual({ 'retry-after': '1' });
    expect((await share(test, ns, calls, keyed('k', limited(3)))).status).toBe(429);
    for (const retry of [limited(1), token]) {
      const again = await share(test, ns, calls, keyed('k', retry));
      expect(codes(again)).toEqual(codes(first));
      expect(again.results.slice(0, 3)).toEqual(first.results.slice(0, 3));
    }
    expect(await ids()).toEqual(['a', 'b', 'c']);
    const gets = calls.map(({ id }) => ({ op: 'get', id }));
    expect(codes(await share(test, ns, gets, { token: limited(2) }))).toEqual([
      200,
      200,
      'rate_limited',
      'rate_limited',
    ]);
  });
});

describe('retries', () => {
  it('return generated ids again, and refuse other calls with the same key', async () => {
    const first = await share(test, ns, [put(undefined), put(undefined)], keyed('k'));
    const again = await share(test, ns, [put(undefined), put(undefined)], keyed('k'));
    expect([again.text, again.headers['idempotency-replayed']]).toEqual([first.text, 'true']);
    expect((await share(test, ns, [put(undefined)], keyed('k'))).status).toBe(422);
    expect(await ids()).toHaveLength(2);
  });

  it('get 410 for erased objects only, and the record keeps nothing of them', async () => {
    const calls = [
      put('secret-id', 'secret-body'),
      { op: 'patch', id: 'secret-id', body: '{"tags":{"user":"secret-tag"}}' },
      { ...put('secret-id'), headers: { 'if-none-match': '*' } },
      put('kept'),
    ];
    const first = await share(test, ns, calls, keyed('secret-key'));
    const json = { tags: { user: 'secret-tag' } };
    const { id } = (await test.send('POST', `/v1/${ns}/erase`, { token, json })).json<{ id: string }>();
    const progress = () => test.send('GET', `/v1/${ns}/erasures/${id}`, { token });
    await until('the erasure', async () => (await progress()).json()['state'] === 'done');
    const again = await share(test, ns, calls, keyed('secret-key'));
    expect(codes(again)).toEqual(['gone', 'gone', 'gone', 200]);
    expect(again.results[3]).toEqual(first.results[3]);
    expect(await ids()).toEqual(['kept']);
    const rows = [...test.state().scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(0xff) })];
    expect(Buffer.concat(rows.flat()).toString('latin1')).not.toMatch(/secret-(?:id|body|key|tag)/);
  });
});

it('audits and counts each call like its ordinary request', async () => {
  let output = '';
  jest.spyOn(process.stdout, 'write').mockImplementation((text) => Boolean((output += String(text))));
  const test = await startTestServer({ CAP_KEY_ACTIVE: KEY, LOG_LEVEL: 'error', AUDIT_DATA_ACCESS: 'all' });
  await share(test, ns, [put('a'), { op: 'delete', id: 'b' }], { token: tokenWith({ ops: ['PUT'] }) });
  await share(test, ns, [{ op: 'get', id: 'c' }], { token });
  jest
    .spyOn(test.engine, 'write')
    .mockRejectedValueOnce(new StateError('timeout', 'The outcome is unknown.'));
  await share(test, ns, [put('d')], { token });
  const lines = output.split('\n').filter((line) => line.includes('"audit":true'));
  const route = '/v1/:ns/objects/:id';
  expect(lines.map((line) => JSON.parse(line) as unknown)).toMatchObject([
    { kind: 'data', actor: 'alice', method: 'PUT', route, ns, id: 'a', status: 200, outcome: 'ok' },
    { kind: 'denied', method: 'DELETE', route, ns, status: 403, code: 'operation_denied' },
    { kind: 'data', method: 'GET', id: 'c', status: 404, outcome: 'failed' },
    { kind: 'data', method: 'PUT', id: 'd', status: 504, code: 'timeout' },
  ]);
  const { text } = await test.send('GET', '/metrics');
  expect(text).toContain('agentstate_ops_total{op="put",result="ok"} 1\n');
  expect(text).toContain('agentstate_ops_total{op="get",result="error",code="not_found"} 1\n');
});
