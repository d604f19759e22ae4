import { request as httpRequest } from 'node:http';
import { until } from '../../../tools/launcher/until';
import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

/** Goal: claims return free objects with their leases, and waits are limited. Method: a real server over HTTP. */
const OPS = ['PUT', 'GET', 'LEASE'];

let test: TestServer;
/** The path of a namespace. Each test has its own. */
let base: string;
let namespaces = 0;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY, MAX_WATCHERS_PER_TOKEN: '2' });
});
beforeEach(() => {
  base = `/v1/n${++namespaces}`;
});
afterEach(() => jest.restoreAllMocks());

const token = (ops = OPS, jti = 'worker'): string => mint(claims({ ns: 'n*', ops, jti }));
const claim = (json: object, as = token()) =>
  test.send('POST', `${base}/claim`, { json: { owner: 'w', ttl: 30, ...json }, token: as });
const put = (id: string, json: object, headers = {}) =>
  test.send('PUT', `${base}/objects/${id}`, { json, token: token(), headers });

it('returns matching objects with their leases, which fence writes, and then 204', async () => {
  await put('a', { type: 'note' });
  await put('b', { type: 'task', body: { n: 1 } });
  await put('c', { type: 'task', body: { n: 2 }, not_before: '2999-01-01T00:00:00Z' });
  const filter = { type: 'task', where: { '$.n': { gte: 1 } } };
  const [claimed, ...rest] = (await claim({ filter, limit: 9 })).json<
    readonly { readonly object: object; readonly lease: { readonly key: string; readonly token: number } }[]
  >();
  expect(rest).toEqual([]);
  expect(claimed).toMatchObject({ object: { id: 'b', attempts: 1 }, lease: { key: 'b', owner: 'w' } });
  const fence = (value = 0) => ({ 'if-resource': 'b', 'if-fence': String(value) });
  expect((await put('b', {}, fence(claimed?.lease.token))).status).toBe(200);
  expect((await put('b', {}, fence(1))).json()).toMatchObject({ code: 'fence_stale' });
  const empty = await claim({ filter });
  expect([empty.status, empty.text]).toEqual([204, '']);
});

it('repeats the response for an idempotency key', async () => {
  for (const id of ['a', 'b']) await put(id, {});
  const send = (ttl: number) =>
    test.send('POST', `${base}/claim`, {
      ...{ json: { owner: 'w', ttl }, token: token() },
      headers: { 'idempotency-key': 'k' },
    });
  const [first, second, other] = [await send(5), await send(5), await send(6)];
  expect([second.text, second.headers['idempotency-replayed']]).toEqual([first.text, 'true']);
  expect(other.json()).toMatchObject({ code: 'idempotency_key_reused' });
});

it.each([
  [{ ttl: 0 }, 'ttl'],
  [{ owner: '' }, 'owner'],
  [{ limit: 101 }, 'limit'],
  [{ wait_seconds: 241 }, 'wait_seconds'],
  [{ filter: [] }, 'filter'],
  [{ filter: { order: 'id' } }, 'filter'],
  [{ filter: { where: { 'n[': 1 } } }, 'filter'],
  [{ filter: { where: { '$.text': 'x'.repeat(32_768) } } }, 'filter'],
  [{ surprise: 1 }, 'surprise'],
])('rejects %j', async (json, field) => {
  const response = await claim(json);
  expect([response.status, response.json()['errors']]).toEqual([
    400,
    [{ field, reason: expect.any(String) as string }],
  ]);
});

it('needs a token that may read', async () => {
  const response = await claim({}, token(['PUT', 'LEASE']));
  expect([response.status, response.json()['code']]).toEqual([403, 'operation_denied']);
});

it('waits only while its token is accepted', async () => {
  await put('a', {});
  const engineClaim = jest.spyOn(test.engine, 'claim');
  const expiring = mint(claims({ ns: 'n*', ops: OPS, exp: Math.floor(Date.now() / 1_000) + 100 }));
  expect((await claim({ wait_seconds: 240 }, expiring)).status).toBe(200);
  expect(engineClaim.mock.calls[0]?.[0].waitMs).toBeLessThanOrEqual(160_000);
});

it('limits the waiting claims of a token, and ends them when their clients disconnect', async () => {
  const wait = (): { readonly end: () => void } => {
    const json = JSON.stringify({ owner: 'w', ttl: 5, wait_seconds: 240 });
    const headers = { authorization: `Bearer ${token()}`, 'content-type': 'application/json' };
    const options = { host: '127.0.0.1', port: test.server.httpPort, path: `${base}/claim`, headers };
    const outgoing = httpRequest({ ...options, method: 'POST', agent: false }).on('error', () => undefined);
    outgoing.end(json);
    return { end: () => outgoing.destroy() };
  };
  const engineClaim = jest.spyOn(test.engine, 'claim');
  const waiting = [wait(), wait()];
  await until('two waiting claims', () => engineClaim.mock.calls.length === 2);
  // A claim that doesn't wait never counts.
  expect((await claim({}, token(OPS, 'other'))).status).toBe(204);
  expect((await claim({ wait_seconds: 1 })).json()).toMatchObject({ status: 429, code: 'too_many_watchers' });
  expect((await claim({})).status).toBe(204);
  for (const { end } of waiting) end();
  await Promise.allSettled(engineClaim.mock.results.map(({ value }) => value as unknown));
});

it('fences writes with an encoded key, which may have spaces at its ends', async () => {
  const id = encodeURIComponent(' é 100% ');
  await put(id, {});
  const [claimed] = (await claim({})).json<readonly { readonly lease: { readonly token: number } }[]>();
  const fenced = async (headers: object) =>
    (await put(id, {}, { 'if-fence': String(claimed?.lease.token), ...headers })).status;
  expect(await fenced({ 'if-resource-encoded': id })).toBe(200);
  expect(await fenced({ 'if-resource-encoded': 'other' })).toBe(409);
  expect(await fenced({ 'if-resource-encoded': '%' })).toBe(400);
  expect(await fenced({ 'if-resource-encoded': id, 'if-resource': 'a' })).toBe(400);
});

it.each([3, 1_100])('lets %i objects take turns in fair claims', async (count) => {
  const ids = Array.from({ length: count }, (_, at) => String(at).padStart(4, '0'));
  const write = async (some: readonly string[]): Promise<void> => {
    for (let at = 0; at < some.length; at += 100) {
      const ops = some.slice(at, at + 100).map((id) => ({ op: 'put', id }));
      await test.send('POST', `${base}/batch`, { json: { ops }, token: token() });
    }
  };
  const next = async (limit: number) =>
    (await claim({ fair: true, limit, ttl: 600 }))
      .json<{ lease: { key: string; token: number } }[]>()
      .map(({ lease }) => lease);
  expect((await claim({ fair: true })).status).toBe(204);
  await write(ids);
  const [first] = await next(1);
  const json = { key: first?.key, token: first?.token, owner: 'w' };
  await test.send('POST', `${base}/lease/release`, { json, token: token() });
  const order: string[] = [];
  while (order.length < count) order.push(...(await next(100)).map(({ key }) => key));
  expect(order).toEqual([...ids.slice(1), '0000']);
  expect((await claim({ fair: true })).status).toBe(204);
});
