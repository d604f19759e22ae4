import { until } from '../../../tools/launcher/until';
import { claims, KEY, mint, startTestServer } from './test-server';

// Goal: a step of the wall clock ends nothing early. Method: requests to a single node while `Date.now` is shifted.

const HOUR_MS = 3_600_000;
const realNow = Date.now;
const shift = (ms: number) => jest.spyOn(Date, 'now').mockImplementation(() => realNow() + ms);
afterEach(() => jest.restoreAllMocks());

test('a search finds an object that has expired only by the wall clock', async () => {
  const server = await startTestServer();
  await server.send('PUT', '/v1/notes/objects/a', { json: { body: 'tea', ttl_seconds: 600 } });
  shift(HOUR_MS);
  expect((await server.send('POST', '/v1/notes/search', { json: { text: 'tea' } })).text).toContain(
    '"id":"a"',
  );
});

test('a revocation ends only when both clocks have passed its end', async () => {
  const server = await startTestServer({ CAP_KEY_ACTIVE: KEY });
  const token = () => mint(claims({ ns: 'admin://global', ops: ['ADMIN'] }));
  const revoke = (sub: string, ttl_seconds: number) =>
    server.send('PUT', `/admin/revocations/sub/${sub}`, { token: token(), json: { ttl_seconds } });
  const outcome = async (sub: string): Promise<unknown> =>
    (await server.send('GET', '/v1/a/objects/o', { token: mint(claims({ ns: 'a', sub })) })).json().code;
  await revoke('long', 600);
  await revoke('short', 1);
  shift(HOUR_MS);
  expect(await outcome('long')).toBe('token_revoked');
  shift(-HOUR_MS);
  await server.engine.access.put('timer', {}, { ttlSeconds: 1 });
  await until('the end by the trusted time', () => !server.engine.access.all.has('timer'));
  expect(await outcome('short')).toBe('token_revoked');
  shift(0);
  expect(await outcome('short')).toBe('not_found');
});

test('the document of a revocation stays until all clocks have passed its end', async () => {
  const server = await startTestServer();
  const { access } = server.engine;
  const endingIn = (ms: number) => ({ expires_at: new Date(realNow() + ms).toISOString() });
  shift(-HOUR_MS);
  await access.put('of-an-earlier-release', endingIn(600_000), { ttlSeconds: 600 });
  const removals = async (): Promise<void> => {
    await access.put('ended', endingIn(-2 * HOUR_MS));
    await until('the removal', () => !access.all.has('ended'));
  };
  await removals();
  await server.advanceClock(HOUR_MS);
  await removals();
  expect(access.all.has('of-an-earlier-release')).toBe(true);
  shift(0);
  await until('the removal', () => !access.all.has('of-an-earlier-release'));
});

test('data that expires is not copied or moved between groups with different times', async () => {
  const server = await startTestServer({ RAFT_GROUPS: '2' });
  const names = Array.from({ length: 20 }, (_, at) => `n${at}`);
  const [ahead, ...others] = names.filter((ns) => server.groupOf(ns) === 1);
  const [plain, expiring, fork] = names.filter((ns) => server.groupOf(ns) === 2);
  const put = (ns: unknown, json: object) => server.send('PUT', `/v1/${String(ns)}/objects/a`, { json });
  const post = async (path: string, json: object) => (await server.send('POST', path, { json })).json();
  const gap = {
    code: 'conflict',
    detail: expect.stringMatching(/group 1 is 3\d{3} s ahead of group 2/) as string,
  };
  await put(ahead, { body: 0 });
  await post(`/v1/${ahead}/fork`, { to: fork });
  await put(fork, { body: 1, ttl_seconds: 600 });
  await put(plain, { body: 2 });
  await put(expiring, { body: 3, ttl_seconds: 600 });
  await server.storeTime(realNow() + HOUR_MS);

  expect(await post(`/v1/${expiring}/fork`, { to: others[0] })).toMatchObject(gap);
  expect(await post(`/v1/${ahead}/merge`, { from: fork })).toMatchObject(gap);
  expect(await post('/admin/cluster/move-namespace', { ns: expiring, group_id: 1 })).toMatchObject(gap);
  expect(await post('/admin/cluster/move-namespace', { ns: ahead, group_id: 2 })).toMatchObject(gap);
  await post(`/v1/${plain}/fork`, { to: others[0] });
  expect((await server.send('GET', `/v1/${others[0]}/objects/a`)).json()).toMatchObject({ body: 2 });
  const inNewGroup = await server.send('PUT', `/admin/namespaces/${ahead}`, { json: { replicas: 1 } });
  expect(inNewGroup.json()).toMatchObject({ group_id: 3 });
});
