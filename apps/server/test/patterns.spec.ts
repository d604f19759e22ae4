import { Directory } from '../../../libs/replication/src/cluster/directory';
import { until } from '../../../tools/launcher/until';
import { type TestServer, startTestServer } from './test-server';

/** Goal: settings of patterns work as documented. Method: a real server. The simulator covers several regions. */
let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({ REGION: 'eu' });
});

const pathOf = (name: string): string => `/admin/namespaces/${encodeURIComponent(name)}`;
const configure = (name: string, json: object) => test.send('PUT', pathOf(name), { json });
const put = (ns: string, id = 'a') => test.send('PUT', `/v1/${ns}/objects/${id}`, { json: { body: 1 } });

it('takes each setting from the namespace, else from the longest pattern that has it', async () => {
  await configure('a*', {
    max_qps: 900,
    audit: 'all',
    runs: 'protected',
    quota: { objects: 5, bytes: 9_000 },
  });
  await configure('ab*', { max_qps: 800, indexes: ['$.n'] });
  const own = await configure('abc', { quota: { objects: 7 }, runs: 'open' });
  expect(own.json()).toMatchObject({
    max_qps: null,
    runs: 'open',
    effective: { max_qps: 800, audit: 'all', indexes: ['$.n'], quota: { objects: 7, bytes: 9_000 } },
  });
  expect(['abc', 'abd'].map((ns) => test.engine.namespaces.settings(ns)?.runs)).toEqual([
    undefined,
    'protected',
  ]);
  expect(test.engine.namespaces.settings('admin://nodes')).toBeUndefined();

  expect((await test.send('DELETE', pathOf('ab*'))).status).toBe(204);
  expect((await test.send('GET', pathOf('abc'))).json()).toMatchObject({ effective: { max_qps: 900 } });
  const listed = (await test.send('GET', '/admin/namespaces')).json<{ ns: string }[]>();
  expect(listed.map(({ ns }) => ns)).toEqual(['a*', 'abc']);
});

it('limits each namespace separately', async () => {
  await configure('q-*', { quota: { objects: 1 } });
  expect([(await put('q-1')).status, (await put('q-2')).status]).toEqual([200, 200]);
  expect((await put('q-1', 'b')).json()).toMatchObject({ code: 'quota_exceeded' });
});

it('lists, forks and unpins the namespaces of a pinned pattern', async () => {
  await put('p-early');
  await configure('p-*', { regions: ['eu'], quota: { bytes: 9_000, objects: 9 } });
  await until('the pin', async () => (await test.send('GET', pathOf('p-*'))).json().state === 'active');
  await put('p-new');
  for (const to of ['p-fork', 'outside'])
    expect((await test.send('POST', '/v1/p-new/fork', { json: { to } })).status).toBeLessThan(300);
  expect((await test.send('GET', pathOf('p-fork'))).status).toBe(404);
  expect((await test.send('GET', pathOf('outside'))).json()).toMatchObject({
    regions: ['eu'],
    regions_after_delete: null,
  });
  const names = async (): Promise<string[]> =>
    (await test.send('GET', '/v1/namespaces?prefix=p-')).json<{ ns: string }[]>().map(({ ns }) => ns);
  expect(await names()).toEqual(['p-early', 'p-fork', 'p-new']);
  expect((await configure('p-new', { max_qps: 900 })).json()).toMatchObject({ regions_after_delete: ['eu'] });

  expect((await configure('p-*', { max_qps: 900 })).status).toBe(409);
  const refused = await test.send('DELETE', pathOf('p-*'));
  expect([refused.status, refused.json().detail]).toEqual([409, expect.stringContaining('all regions')]);
  expect((await test.send('DELETE', `${pathOf('p-*')}?confirm=true`)).status).toBe(204);
  expect(await names()).toEqual(['p-early', 'p-fork', 'p-new']);
}, 60_000);

it('keeps the pin of a tenant if a request omits it', async () => {
  await configure('k-*', { max_qps: 900 });
  await configure('k-1', { regions: ['eu'] });
  expect((await configure('k-1', { max_qps: 800 })).status).toBe(409);
  expect((await configure('k-1', { regions: null })).status).toBe(200);
}, 60_000);

it.each(['a**', '*a', 'a*b', '/*'])('rejects the pattern %s', async (name) => {
  expect((await configure(name, {})).status).toBe(400);
});

it('accepts no pattern until every node obeys it', async () => {
  const level = jest.spyOn(Directory.prototype, 'commandLevel', 'get').mockReturnValue(9);
  const response = await configure('u*', {});
  level.mockRestore();
  expect(response.json()).toMatchObject({ status: 503, code: 'not_ready' });
});
