import { startTestServer, type TestServer, claims, KEY, mint } from './test-server';

/** Goal: a condition that is null never matches more objects. Method: requests to a real server with one object. */
const NS = '/v1/agent%3A%2F%2Fdemo';
const token = mint(claims({ ops: ['PUT', 'GET', 'DELETE', 'LEASE'] }));

let test: TestServer;
const post = (path: string, json: object) => test.send('POST', `${NS}/${path}`, { json, token });
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
  await post('objects', { id: 'a', type: 'note', body: 'hello' });
});

it.each<[string, object]>([
  ['delete', { type: 'note', prefix: null }],
  ['delete', { type: 'note', id: null }],
  ['delete', { type: 'note', id: { lt: null } }],
  ['delete', { type: 'note', tags: { user: null } }],
  ['delete', { type: 'note', where: { '$.n': { lt: null } } }],
  ['claim', { owner: 'w', ttl: 5, filter: null }],
  ['claim', { owner: 'w', ttl: 5, filter: { tags: null } }],
  ['search', { text: 'hello', filter: { where: null } }],
  ['batch', { ops: [{ op: 'check', id: 'a', if_match: null }] }],
  ['batch', { ops: [{ op: 'delete', id: 'a', if_match: null }] }],
])('rejects %s with %j', async (path, json) => {
  expect((await post(path, json)).json()).toMatchObject({ code: 'invalid_request' });
});

it('accepts null as an omitted field of a read or a put', async () => {
  expect((await post('query', { prefix: 'a', type: null })).json()).toHaveLength(1);
  expect((await post('search', { text: 'hello', filter: null })).json()).toHaveLength(1);
  const create = { op: 'put', id: 'b', if_match: null };
  expect((await post('batch', { ops: [create] })).status).toBe(200);
});
