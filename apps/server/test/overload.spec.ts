/** Goal: a caller that floods a node waits or is refused, and no other caller is. Method: hold the writes of one namespace in the engine. */
import { connect } from 'node:net';
import { StateError } from '#contracts';
import { until } from '../../../tools/launcher/until';
import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

const tokenOf = (sub: string) => mint(claims({ sub, ns: '*', ops: ['PUT', 'GET', 'LEASE'] }));
const ADMIN = mint(claims({ ns: 'admin://global', ops: ['ADMIN'] }));
const TEXT = { body: 'x'.repeat(900_000) };

/** Writes of the subject `loud`, other than those of leases, wait until `release` is called. */
async function startHeld() {
  const api = await startTestServer({ CAP_KEY_ACTIVE: KEY, MEMORY_LIMIT_BYTES: '1GiB' });
  const write = api.engine.write.bind(api.engine);
  const state = { held: 0, release: () => undefined as void };
  const released = new Promise<void>((resolve) => (state.release = resolve));
  api.engine.write = async (command, options) => {
    if (options.subject === 'loud' && command.kind !== 'lease') await ((state.held += 1), released);
    return write(command, options);
  };
  return { api, state };
}

const put = (api: TestServer, sub: string, json: unknown, ns = 'a') =>
  api.send('PUT', `/v1/${ns}/objects/x`, { json, token: tokenOf(sub) });

const metricsOf = async (api: TestServer) =>
  (await api.send('GET', '/metrics', { token: ADMIN, port: api.server.adminPort })).text;

test('large bodies wait unread for the share of their caller, and the other callers are served', async () => {
  const { api, state } = await startHeld();
  const lease = { key: 'k', owner: 'o', ttl: 60 };
  const token = tokenOf('loud');
  const acquired = await api.send('POST', '/v1/a/lease/acquire', { json: lease, token });
  const flood = Array.from({ length: 20 }, () => put(api, 'loud', TEXT));
  await until('a full share', () => state.held >= 9);
  const renewal = { ...lease, token: acquired.json().token };
  const others = await Promise.all([
    put(api, 'quiet', TEXT),
    put(api, 'quiet', TEXT, 'b'),
    api.send('POST', '/v1/a/lease/renew', { json: renewal, token }),
  ]);
  expect(others.map(({ status }) => status)).toEqual([200, 200, 200]);
  // Half of 256 MiB has room for 14 such requests.
  expect(state.held).toBeLessThanOrEqual(14);
  state.release();
  for (const { status } of await Promise.all(flood)) expect([200, 503]).toContain(status);
  expect((await put(api, 'loud', TEXT)).status).toBe(200);
});

test('dense bodies count with their values, and operators see the caller that is refused', async () => {
  const { api, state } = await startHeld();
  const body = JSON.stringify({ body: Array(300_000).fill({}) });
  const flood = Array.from({ length: 6 }, () =>
    api.send('PUT', '/v1/a/objects/x', { body, token: tokenOf('loud') }),
  );
  const refusal = await Promise.race(flood);
  expect(refusal.json()).toMatchObject({ status: 503, code: 'overloaded' });
  expect(refusal.headers['retry-after']).toBe('1');
  expect(state.held).toBeLessThanOrEqual(4);
  expect((await put(api, 'quiet', TEXT)).status).toBe(200);
  const view = await api.send('GET', '/admin/cluster', { token: ADMIN, port: api.server.adminPort });
  expect(view.json<{ heavy_callers: unknown[] }>().heavy_callers[0]).toMatchObject({
    ns: 'a',
    subject: 'loud',
  });
  expect(await metricsOf(api)).toMatch(/^admission_refused_total\{queue="memory"\} [1-9]/m);
  state.release();
  await Promise.all(flood);
});

test('a client that reads no responses loses its connection, before it fills the memory', async () => {
  const api = await startTestServer({ MEMORY_LIMIT_BYTES: '256MiB' });
  await api.send('PUT', '/v1/a/objects/x', { json: TEXT });
  const socket = connect(api.server.httpPort, '127.0.0.1').on('error', () => undefined);
  socket.write('GET /v1/a/objects/x HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(100));
  // A socket that doesn't read notices the end of its connection only when it writes.
  await until('the end of the connection', () => socket.destroyed || !(socket.write('\r\n'), true));
  expect((await api.send('GET', '/v1/a/objects/x')).status).toBe(200);
});

test('a refusal by the engine does not block a caller that has a request open', async () => {
  const api = await startTestServer();
  const headers = { 'content-type': 'application/json' };
  const url = `http://127.0.0.1:${api.server.httpPort}/v1/a/watch`;
  const watch = await fetch(url, { method: 'POST', headers, body: '{}' });
  jest.spyOn(api.engine, 'write').mockRejectedValueOnce(new StateError('overloaded', 'Full.'));
  const send = async () => (await api.send('PUT', '/v1/a/objects/x', { json: TEXT })).status;
  expect([await send(), await send()]).toEqual([503, 200]);
  await watch.body?.cancel();
});
