import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

/**
 * Goal: lists of leases, streams and commits contain exactly those of their namespace. Method: a real server with
 * tokens, and a second namespace that is written in between.
 */
let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});

const token = mint(claims({ ns: '*', ops: ['PUT', 'GET', 'DELETE', 'LEASE'] }));
const send = (method: string, path: string, json?: unknown) =>
  test.send(method, `/v1/${path}`, { token, json });

it('lists held leases by prefix, page by page', async () => {
  const acquire = async (ns: string, key: string) =>
    (await send('POST', `${ns}/lease/acquire`, { key, owner: 'w', ttl: 600 })).json<{ token: number }>();
  const [one, two, three] = [await acquire('l', 'a1'), await acquire('l', 'a2'), await acquire('l', 'a3')];
  await acquire('l', 'b');
  await acquire('other', 'a4');
  await send('POST', 'l/lease/release', { key: 'a2', owner: 'w', token: two.token });

  const first = await send('GET', 'l/leases?prefix=a&limit=1');
  const cursor = String(first.headers['x-next-cursor']);
  const rest = await send('GET', `l/leases?prefix=a&cursor=${cursor}`);
  expect([first.json(), rest.json(), rest.headers['x-next-cursor']]).toEqual([[one], [three], undefined]);
  expect((await send('GET', `l/leases?prefix=b&cursor=${cursor}`)).status).toBe(400);
  const reader = mint(claims({ ns: '*', ops: ['GET'] }));
  expect((await test.send('GET', '/v1/l/leases', { token: reader })).status).toBe(403);
});

it('lists streams without deleted ones', async () => {
  for (const path of ['s/streams/a', 's/streams/b', 'other/streams/c']) await send('PUT', path, [1]);
  await send('DELETE', 's/streams/a');
  expect((await send('GET', 's/streams')).json()).toEqual([
    { id: 'b', content_type: 'application/json', bytes: 2, closed: false },
  ]);
});

it('returns all commits, a sample, or the newest', async () => {
  const all: { commit_seq: number; ts: string; changes: number }[] = [];
  for (let count = 0; count < 9; count++) {
    const ops = ['a', 'b'].map((id) => ({ op: 'put', id }));
    const { results } = (await send('POST', 't/batch', { ops })).json<{ results: [(typeof all)[0]] }>();
    all.push({ commit_seq: results[0].commit_seq, ts: results[0].ts, changes: 2 });
    await send('PUT', 'other/objects/a', {});
    await send('PUT', `t/streams/${count}`, [1]);
  }
  const commits = async (search: string) => (await send('GET', `t/commits?${search}`)).json();
  expect(await commits('')).toEqual(all);
  expect(await commits('limit=5')).toEqual(all.filter((_, index) => index % 2 === 0));
  expect(await commits('limit=2&select=newest')).toEqual(all.slice(-2));
  expect(await commits(`from_seq=${all[2]!.commit_seq + 1}&to_seq=${all[5]!.commit_seq}`)).toEqual(
    all.slice(3, 6),
  );
  expect(await commits(`from_seq=${Number.MAX_SAFE_INTEGER}`)).toEqual([]);
  expect((await send('GET', 'none/commits')).json()).toEqual([]);
  expect((await send('GET', 't/commits?select=find')).status).toBe(400);
});
