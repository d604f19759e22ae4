import { LIMITS } from '#contracts';
import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

/**
 * Goal: requests for many objects return and delete only objects that the token grants. Method: a real server with
 * tokens, and namespaces of several clients.
 */
let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});
afterEach(() => jest.restoreAllMocks());

const token = (ops: readonly string[], ns: string | readonly string[] = '*'): string =>
  mint(claims({ ns, ops }));
const ALL = token(['PUT', 'GET', 'DELETE']);

/** Stores objects with these ids, and returns the path of their namespace. */
async function store(ns: string, ids: readonly string[], tags: Record<string, string> = {}): Promise<string> {
  const path = `/v1/${encodeURIComponent(ns)}`;
  const ops = ids.map((id) => ({ op: 'put', id, body: { n: 1 }, tags }));
  expect((await post(`${path}/batch`, { ops })).status).toBe(200);
  return path;
}

const post = (path: string, json: unknown, as = ALL, headers: Record<string, string> = {}) =>
  test.send('POST', path, { json, token: as, headers });
const idsOf = (objects: readonly ({ readonly id: string } | null)[]): readonly (string | undefined)[] =>
  objects.map((object) => object?.id);

it('gets objects by their ids', async () => {
  const ns = await store('get', ['a', 'b']);
  const response = await post(`${ns}/get`, { ids: ['b', 'none', 'a'] });
  expect([response.status, idsOf(response.json())]).toEqual([200, ['b', undefined, 'a']]);
  expect((await post(`${ns}/get`, { ids: [] })).json()).toEqual([]);
  for (const ids of [undefined, 'a', [1], [''], Array(LIMITS.objectsByIds + 1).fill('a')])
    expect((await post(`${ns}/get`, { ids })).json()).toMatchObject({ errors: [{ field: 'ids' }] });
  expect((await post(`${ns}/get`, { ids: ['a'] }, token(['PUT', 'DELETE']))).status).toBe(403);
});

it('lists the segments of ids', async () => {
  const ns = await store('prefixes', ['a/1', 'a/2', 'b']);
  const get = (query: string) => test.send('GET', `${ns}/prefixes${query}`, { token: ALL });
  expect((await get('')).json()).toEqual(['a', 'b']);
  expect((await get('?prefix=a/')).json()).toEqual(['1', '2']);
  const first = await get('?limit=1');
  const cursor = first.headers['x-next-cursor'] as string;
  expect([first.json(), (await get(`?cursor=${cursor}`)).json()]).toEqual([['a'], ['b']]);
  expect((await get('?delimiter=')).status).toBe(400);
});

it('queries ranges of ids in descending order, and counts all matches', async () => {
  const ns = await store('query', ['a', 'b', 'c', 'd']);
  const query = { id: { gte: 'b' }, order: '-id', limit: 2, count: true };
  const response = await post(`${ns}/query`, query);
  expect([idsOf(response.json()), response.headers['x-total-count']]).toEqual([['d', 'c'], '3']);
  expect((await post(`${ns}/query?count=true`, {})).headers['x-total-count']).toBe('4');
  expect((await post(`${ns}/query`, {})).headers).not.toHaveProperty('x-total-count');
  for (const id of ['a', { above: 'a' }, { gt: 1 }, []])
    expect((await post(`${ns}/query`, { id })).json()).toMatchObject({ errors: [{ field: 'id' }] });
});

describe('a deletion by a filter', () => {
  it('deletes a limited number of objects at one position, and reports whether more match', async () => {
    jest.replaceProperty(LIMITS, 'deletedObjects', 3 as never);
    const ns = await store('large', ['a', 'b', 'c', 'd'], { k: 'v' });
    await store('large', ['kept']);
    const first = (await post(`${ns}/delete`, { tags: { k: 'v' } })).json<{ commit_seq: number }>();
    expect(first).toEqual({ deleted: 3, commit_seq: first.commit_seq, more: true });
    const rest = { deleted: 1, commit_seq: first.commit_seq + 1, more: false };
    expect((await post(`${ns}/delete`, { tags: { k: 'v' } })).json()).toEqual(rest);
    expect((await post(`${ns}/delete`, { tags: { k: 'v' } })).json()).toEqual({ ...rest, deleted: 0 });
    expect(idsOf((await post(`${ns}/query`, {})).json())).toEqual(['kept']);
  });

  it('deletes fewer objects at once if they have many tags', async () => {
    const ns = await store('tagged', ['a', 'b', 'c'], { k: 'v', l: 'v' });
    jest.replaceProperty(LIMITS, 'changedTags', 4 as never);
    expect((await post(`${ns}/delete`, {})).json()).toMatchObject({ deleted: 2, more: true });
    expect((await post(`${ns}/delete`, {})).json()).toMatchObject({ deleted: 1, more: false });
  });

  it('happens once for an idempotency key', async () => {
    const ns = await store('once', ['a']);
    const key = { 'idempotency-key': 'k' };
    const first = await post(`${ns}/delete`, { prefix: 'a' }, ALL, key);
    await store('once', ['a']);
    const second = await post(`${ns}/delete`, { prefix: 'a' }, ALL, key);
    expect([second.text, second.headers['idempotency-replayed']]).toEqual([first.text, 'true']);
    expect((await post(`${ns}/delete`, { prefix: 'b' }, ALL, key)).status).toBe(422);
    expect(idsOf((await post(`${ns}/query`, {})).json())).toEqual(['a']);
  });

  it('rejects empty conditions and versions, but accepts an empty filter', async () => {
    const ns = await store('conditions', ['a']);
    const empty = [{ prefix: null }, { prefix: '' }, { tags: {}, id: {}, where: {} }, { allow_scan: true }];
    for (const filter of [...empty, { limit: 1 }, { prefx: 'a' }])
      expect((await post(`${ns}/delete`, filter)).status).toBe(400);
    expect((await post(`${ns}/delete`, { prefix: 'a' }, ALL, { 'if-match': '"1"' })).status).toBe(400);
    expect((await post(`${ns}/query`, {})).json()).toHaveLength(1);
    expect((await post(`${ns}/delete`, {})).json()).toMatchObject({ deleted: 1, more: false });
  });

  it('needs DELETE, and GET for conditions on bodies, which its result reveals', async () => {
    const ns = await store('grants', ['a', 'b']);
    const statusOf = async (filter: object, ...ops: string[]): Promise<number> =>
      (await post(`${ns}/delete`, filter, token(ops))).status;
    expect(await statusOf({ prefix: 'a' }, 'PUT', 'GET')).toBe(403);
    expect(await statusOf({ where: { '$.n': 1 } }, 'DELETE')).toBe(403);
    expect(await statusOf({ prefix: 'a' }, 'DELETE')).toBe(200);
    expect(await statusOf({ where: { '$.n': 1 } }, 'DELETE', 'GET')).toBe(200);
    expect((await post(`${ns}/delete`, { prefix: '' }, token(['DELETE'], 'other'))).status).toBe(403);
  });
});

it('deletes all objects of a namespace', async () => {
  jest.replaceProperty(LIMITS, 'deletedObjects', 2 as never);
  const ns = await store('whole', ['a', 'b', 'c', 'd', 'e']);
  const send = (as: string) => test.send('DELETE', ns, { token: as });
  expect((await send(token(['PUT', 'GET']))).status).toBe(403);
  expect((await send(token(['DELETE']))).json()).toMatchObject({ deleted: 5, more: false });
  expect((await post(`${ns}/query`, {})).json()).toEqual([]);
  expect((await send(ALL)).json()).toMatchObject({ deleted: 0, more: false });
});

it('keeps objects that are newer than the first deletion with the same idempotency key', async () => {
  jest.replaceProperty(LIMITS, 'deletedObjects', 2 as never);
  const ns = await store('whole-once', ['a', 'b', 'c']);
  const send = () => test.send('DELETE', ns, { token: ALL, headers: { 'idempotency-key': 'k' } });
  const first = await send();
  expect(first.json()).toMatchObject({ deleted: 3, more: false });
  await store('whole-once', ['new']);
  expect((await send()).text).toBe(first.text);
  expect(idsOf((await post(`${ns}/query`, {})).json())).toEqual(['new']);
});

describe('the list of namespaces', () => {
  const list = async (as: string, query = ''): Promise<readonly string[]> => {
    const response = await test.send('GET', `/v1/namespaces${query}`, { token: as });
    return response.json<{ ns: string }[]>().map(({ ns }) => ns);
  };

  it('contains only those that the token grants and that have objects', async () => {
    for (const ns of ['team-a/1', 'team-a/2', 'team-b', 'team-b/1']) await store(ns, ['x']);
    const emptied = await store('team-a/3', ['x']);
    await test.send('DELETE', emptied, { token: ALL });
    expect(await list(token(['GET'], 'team-a/*'))).toEqual(['team-a/1', 'team-a/2']);
    expect(await list(token(['GET'], ['team-b', 'none', 'team-a/2', 'team-a/*']))).toEqual([
      'team-a/1',
      'team-a/2',
      'team-b',
    ]);
    expect(await list(token(['GET'], 'team-b'), '?prefix=team-a')).toEqual([]);
    expect(await list(token(['GET'], 'team-a/*'), '?prefix=team-a/2')).toEqual(['team-a/2']);
    expect(await list(ALL, '?prefix=team-')).toEqual(['team-a/1', 'team-a/2', 'team-b', 'team-b/1']);
    expect(await list(ALL, '?prefix=%C3%A9')).toEqual([]);
  });

  it('has totals and pages', async () => {
    const text = (await test.send('GET', '/v1/paged-1/objects', { token: ALL })).text;
    expect(text).toBe('[]');
    for (const number of [1, 2, 3]) await store(`paged-${number}`, ['x', 'y']);
    const listed = await test.send('GET', '/v1/namespaces?prefix=paged-1', { token: ALL });
    const stored = (await test.send('GET', '/v1/paged-1/objects', { token: ALL })).json<object[]>();
    const bytes = stored.reduce((sum, object) => sum + Buffer.byteLength(JSON.stringify(object)), 0);
    expect(listed.json()).toMatchObject([
      { ns: 'paged-1', objects: 2, bytes, history_retention_seconds: 604_800 },
    ]);
    const first = await test.send('GET', '/v1/namespaces?prefix=paged-&limit=2', { token: ALL });
    const cursor = first.headers['x-next-cursor'] as string;
    expect(first.json()).toHaveLength(2);
    expect(await list(ALL, `?prefix=paged-&cursor=${cursor}`)).toEqual(['paged-3']);
    expect((await test.send('GET', '/v1/namespaces?cursor=%00', { token: ALL })).status).toBe(400);
  });

  it('needs a token with GET', async () => {
    expect((await test.send('GET', '/v1/namespaces')).status).toBe(401);
    expect((await test.send('GET', '/v1/namespaces', { token: token(['PUT', 'WATCH']) })).status).toBe(403);
  });
});
