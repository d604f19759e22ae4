/** Goal: the route of a rewind checks its token, moment and quota, and other features follow it. Method: a real server. */
import { NO_SETTINGS } from '#replication';
import { isRewinding } from '#state-machine';
import { until } from '../../../tools/launcher/until';
import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});

const token = mint(claims({ ns: '*', ops: ['GET', 'PUT', 'DELETE', 'WATCH', 'LEASE'] }));
const post = (path: string, json: object, as = token) =>
  test.send('POST', `/v1/${path}`, { json, token: as });
const put = async (ns: string, id: string, body: unknown) =>
  (await post(`${ns}/objects`, { id, body })).json<{ commit_seq: number }>().commit_seq;

it('needs GET, PUT and DELETE, and ADMIN where runs are protected', async () => {
  const ops = ['GET', 'PUT', 'DELETE'];
  for (const missing of ops) {
    const narrow = mint(claims({ ns: '*', ops: ops.filter((op) => op !== missing) }));
    expect((await post('open/rewind', { at_seq: 0 }, narrow)).status).toBe(403);
  }
  await test.engine.namespaces.set('guarded', { ...NO_SETTINGS, runs: 'protected' });
  expect((await post('guarded/rewind', { at_seq: 0 })).status).toBe(403);
  const admin = { ns: 'admin://global', ops: ['ADMIN'] };
  const grants = [
    { ns: ['guarded'], ops },
    { ...admin, ns: [admin.ns] },
  ];
  await test.send('PUT', '/admin/roles/operator', { json: { grants }, token: mint(claims(admin)) });
  const operator = mint(claims({ ns: undefined, ops: undefined, roles: ['operator'] }));
  expect((await post('guarded/rewind', { at_seq: 0 }, operator)).status).toBe(200);
});

it.each([
  {},
  { at_seq: null },
  { at_seq: 1e9 },
  { at: '2999-01-01T00:00:00Z' },
  { at_seq: 0, at: '2026-01-01T00:00:00Z' },
])('refuses %j', async (json) => {
  expect((await post('open/rewind', json)).status).toBe(400);
});

it('updates indexes and searches, and reports the changed streams', async () => {
  await test.engine.namespaces.set('shop', { ...NO_SETTINGS, indexes: ['$.text'] });
  const createStream = (id: string) => test.send('PUT', `/v1/shop/streams/${id}`, { json: [1], token });
  await createStream('earlier');
  const good = await put('shop', 'fruit', { text: 'apple' });
  await put('shop', 'fruit', { text: 'pear' });
  await createStream('later');
  const search = async () => (await post('shop/search', { text: 'apple' })).text;
  expect(await search()).not.toContain('fruit');
  expect((await post('shop/rewind', { at_seq: good })).json()).toMatchObject({
    changed: 1,
    streams: ['later'],
  });
  expect(await search()).toContain('fruit');
  const where = { '$.text': 'apple' };
  expect((await post('shop/query', { where })).json()).toMatchObject([{ id: 'fruit' }]);
});

it('delays writes and claims, and refuses the initial objects of a watch', async () => {
  const good = await put('busy', 'a', 'good');
  await test.send('DELETE', '/v1/busy/objects/a', { token });
  const resume = test.holdCommands('rewindStep');
  const rewound = post('busy/rewind', { at_seq: good });
  await until('the lock', () => isRewinding(test.state(), 'busy'));
  const claimed = post('busy/claim', { filter: { prefix: 'a' }, owner: 'me', ttl: 60 });
  const written = put('busy', 'b', 'later');
  expect((await test.send('GET', '/v1/busy/watch?initial=true', { token })).status).toBe(503);
  resume();
  expect(await written).toBeGreaterThan((await rewound).json<{ commit_seq: number }>().commit_seq);
  expect((await claimed).text).toContain('good');
});

it('refuses a result above the quota, but replaces objects within it', async () => {
  const withOne = await put('full', 'a', 0);
  const withTwo = await put('full', 'b', 0);
  await test.send('DELETE', '/v1/full/objects/a', { token });
  await test.engine.namespaces.set('full', { ...NO_SETTINGS, quota: { objects: 1 } });
  expect((await post('full/rewind', { at_seq: withTwo })).json()).toMatchObject({
    code: 'quota_exceeded',
    limit: 1,
  });
  expect((await post('full/rewind', { at_seq: withOne })).json()).toMatchObject({ added: 1, removed: 1 });
});
