import { until } from '../../../tools/launcher/until';
import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

/** Goal: only a deliberate, permitted request erases data. Method: a real server. */
const NS = '/v1/agent%3A%2F%2Fdemo';
const token = mint(claims({ sub: 'officer', ns: '*' }));

let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY, ERASURE_ROUNDS_PER_DAY: '1' });
});

it.each<[number, string[], object | undefined]>([
  [403, ['PUT', 'GET'], { prefix: 'a' }],
  [403, ['DELETE'], { where: { '$.user': 'ada' } }],
  [400, ['DELETE'], undefined],
  [400, ['DELETE'], { tag: { user: 'ada' } }],
  [400, ['DELETE'], { type: 'memory', prefix: null }],
  [400, ['DELETE'], { type: 'memory', tags: {} }],
  [400, ['DELETE'], { prefix: 'a'.repeat(20_000) }],
])('responds with %d to case %#', async (status, ops, json) => {
  const response = await test.send('POST', `${NS}/erase`, { json, token: mint(claims({ ops })) });
  expect(response.status).toBe(status);
});

it('starts one erasure for a repeated request, which only its namespace shows', async () => {
  await test.send('PUT', `${NS}/objects/a`, { json: {}, token });
  const erase = () =>
    test.send('POST', `${NS}/erase`, { json: { prefix: 'a' }, token, headers: { 'idempotency-key': 'k' } });
  const first = await erase();
  expect([first.status, first.json()]).toMatchObject([202, { by: 'officer', objects: 1 }]);
  // Every response shows the present progress, so they are only equal at the end.
  const { location = '' } = first.headers;
  const done = await until('the erasure', async () => {
    const response = await test.send('GET', location, { token });
    return response.json().state === 'done' && response;
  });
  expect(done.json()).toMatchObject({ id: first.json().id, by: 'officer', objects: 1 });
  expect((await erase()).text).toBe(done.text);
  for (const path of [location.replace('demo', 'other'), `${location}x`])
    expect((await test.send('GET', path, { token })).status).toBe(404);
});

it('shows when a receipt is due, and lets only an operator start the round earlier', async () => {
  const start = (ns: string, as = mint(claims({ ns: 'admin://global', ops: ['ADMIN'] }))) =>
    test.send('POST', '/admin/cluster/start-erasure-round', { json: { ns }, token: as });
  const erase = () => test.send('POST', `${NS}/erase`, { json: { prefix: 'b' }, token });
  const queued = await until('an erasure that waits for the next day', async () => {
    const response = await erase();
    return Date.parse(String(response.json().receipt_due_at)) > Date.now() + 80_000_000 && response;
  });
  expect((await start('agent://demo', mint(claims({ ops: ['DELETE'] })))).status).toBe(403);
  expect((await start('no name')).status).toBe(400);
  expect((await start('agent://demo')).json()).toMatchObject({ ns: 'agent://demo' });
  const done = await until('the receipt', async () => {
    const response = await test.send('GET', queued.headers.location ?? '', { token });
    return response.json().state === 'done' && response;
  });
  expect(done.json()).not.toHaveProperty('receipt_due_at');
});
