import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { createSigner } from 'fast-jwt';
import type { ServerOptions, startServer, TestServer } from '../../apps/testing/src/main';
import { Client, type ServeOptions, type WorkerRunContext } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';

// Goal: days pass in one call, in the order of their timers, and no worker loses anything by that. Method: the test helper
// starts the compiled program, and workers of the SDK serve it.
const TESTING = path.join(__dirname, '../../dist/program/testing.js');
const HOUR = 3_600;
const DAY = 24 * HOUR;

const scratch = new Scratch();
const cleanups: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  await scratch.clear();
});

async function start({ env, ...options }: ServerOptions = {}): Promise<TestServer> {
  const testing = jest.requireActual<{ startServer: typeof startServer }>(TESTING);
  const server = await testing.startServer({ ...options, env: { TEST_CLOCK: 'true', ...env } });
  cleanups.push(server.stop);
  return server;
}

const runsOf = ({ url }: TestServer, ns = 'a') => new Client(url, { token: null }).runs(ns);

async function call({ url }: TestServer, method: string, route: string, body?: object, token?: string) {
  const headers = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }) };
  const response = await fetch(url + route, { method, headers, body: body && JSON.stringify(body) });
  return { status: response.status, body: (await response.json()) as Record<string, unknown> };
}

const nowMs = async (server: TestServer): Promise<number> =>
  Date.parse((await call(server, 'GET', '/admin/clock')).body['now'] as string);

/** Resolves once the worker is connected. */
async function serve(
  server: TestServer,
  handler: (run: WorkerRunContext) => Promise<unknown>,
  { ns = 'a', ...options }: ServeOptions & { readonly ns?: string } = {},
): Promise<void> {
  const ending = new AbortController();
  const serving = runsOf(server, ns).serve(async (run) => run.thread === 'ping' || handler(run), {
    ...options,
    drainSeconds: 0,
    signal: ending.signal,
  });
  cleanups.push(() => (ending.abort(), serving));
  await runsOf(server).wait((await runsOf(server).send('ping', null)).id);
}

test.each([
  ['stays', {}],
  ['is replayed', { suspendAfterSeconds: 0 }],
  ['stays in a pool', { ns: 'a*' }],
])('a handler that %s wakes on each day, and reads that time', async (_, options) => {
  const server = await start();
  const times: number[] = [];
  await serve(
    server,
    async (run) => {
      for (let day = 1; day <= 10; day++) {
        await run.sleep('night', DAY);
        await run.once(`day-${day}`, () => times.push(run.now().getTime()));
      }
      return run.attempt;
    },
    options,
  );
  const startMs = await nowMs(server);
  const { id } = await runsOf(server).send('t', null);

  await server.advance(3.5 * DAY);
  expect(times.map((ms) => Math.round((ms - startMs) / 1_000 / HOUR))).toEqual([24, 48, 72]);
  await server.advance(6.5 * DAY);
  expect(await runsOf(server).get(id)).toMatchObject({ status: 'done', output: 1 });
});

test('a parent that waits for several children continues before the next timer', async () => {
  const server = await start();
  const hours: number[] = [];
  const startMs = await nowMs(server);
  await serve(server, async (run) => {
    if (run.parent) return run.sleep('work', (run.input as number) * HOUR);
    const branch = async (name: string, length: number): Promise<void> => {
      await run.call(name, length);
      await run.once(`after-${name}`, () =>
        hours.push(Math.round((run.now().getTime() - startMs) / 1_000 / HOUR)),
      );
    };
    await Promise.all([branch('short', 1), branch('long', 5)]);
  });
  await runsOf(server).send('t', null);
  await server.advance(DAY);
  expect(hours).toEqual([1, 5]);
});

test('each firing of a schedule runs, and so does the trigger on the object that it writes', async () => {
  const server = await start();
  const seen: string[] = [];
  await serve(server, async ({ thread, trigger, now }) => {
    seen.push(
      thread === 'daily' ? `daily at ${now().getUTCHours()}` : `${trigger?.id} at ${now().getUTCHours()}`,
    );
    if (thread === 'daily') await call(server, 'POST', '/v1/a/objects', { id: 'report', body: seen.length });
  });
  await runsOf(server).triggers.put('changed', { changes: { prefix: 'report' } });
  await server.advance(DAY - (((await nowMs(server)) / 1_000) % DAY));
  await runsOf(server).triggers.put('daily', { cron: '0 9 * * *' });
  await server.advance(3 * DAY);
  expect(seen).toEqual([1, 2, 3].flatMap(() => ['daily at 9', 'changed at 9']));
});

test('without a worker, a year of a frequent schedule leaves one run', async () => {
  const server = await start();
  await runsOf(server).triggers.put('often', { everySeconds: 1 });
  await server.advance(365 * DAY);
  expect((await call(server, 'GET', '/v1/a/runs')).body).toMatchObject([{ trigger: { missed: 1_000 } }]);
});

test('a delayed run starts, and its question times out', async () => {
  const server = await start();
  await serve(server, (run) => run.ask('ok', null, { timeoutSeconds: HOUR }).catch(() => 'no answer'));
  const { id } = await runsOf(server).send('t', null, { delaySeconds: DAY });
  const states = [];
  for (const seconds of [DAY - HOUR, 1.5 * HOUR, HOUR]) {
    await server.advance(seconds);
    states.push((await runsOf(server).get(id))?.status);
  }
  expect(states).toEqual(['queued', 'waiting', 'done']);
});

test('a handler that outlasts the wait is named, and reaches its time limit', async () => {
  const server = await start();
  const { promise: hasStarted, resolve } = withResolver();
  await serve(server, (run) => new Promise((end) => (run.signal.addEventListener('abort', end), resolve())));
  await runsOf(server).send('t', null, { id: 'stuck', timeoutSeconds: HOUR });
  await hasStarted;
  const { body } = await call(server, 'POST', '/admin/clock', { advance_seconds: DAY, wait_seconds: 0.1 });
  expect(body['busy']).toEqual([expect.stringContaining('run stuck in a')]);
  expect(await runsOf(server).get('stuck')).toMatchObject({
    status: 'failed',
    error: expect.stringContaining('timed out') as string,
  });
});

test('a worker stays connected until it reports the end of a terminated run', async () => {
  const server = await start();
  const advance = async () =>
    (await call(server, 'POST', '/admin/clock', { advance_seconds: 1, wait_seconds: 2.5 })).body['busy'];
  await runsOf(server).send('t', null, { id: 'slow' });
  const { body } = await call(server, 'POST', '/v1/a/runs/claim', { owner: 'w', ttl: 60, wait_seconds: 1 });
  const [{ lease }] = body as unknown as [{ lease: { token: number } }];
  await call(server, 'POST', '/v1/a/runs/terminate', { thread: 't' });
  await runsOf(server).send('next', null);
  expect(await advance()).toEqual(['runs/queue/next in a']);
  const report = { run: 'slow', token: lease.token, seq: 0, end: { type: 'hand_over' } };
  await call(server, 'POST', '/v1/a/runs/reports', { reports: [report] });
  expect(await advance()).toBeUndefined();
});

function withResolver(): { readonly promise: Promise<void>; readonly resolve: () => void } {
  let resolve!: () => void;
  const promise = new Promise<void>((given) => (resolve = given));
  return { promise, resolve };
}

test('it waits for no run that lacks a worker of its namespace and agent', async () => {
  const server = await start();
  await serve(server, () => Promise.resolve());
  await runsOf(server).send('t', null, { agent: 'other' });
  await runsOf(server, 'b').send('t', null);
  const { body } = await call(server, 'POST', '/admin/clock', { advance_seconds: DAY });
  expect(Object.keys(body)).toEqual(['now']);
});

test('objects expire, while tokens and leases that are being renewed survive', async () => {
  const key = Buffer.alloc(32, 7);
  const server = await start({ env: { CAP_KEY_ACTIVE: key.toString('base64') } });
  const sign = createSigner({ key, kid: 'active', expiresIn: HOUR * 1_000 });
  const admin = sign({ ns: 'admin://global', ops: ['ADMIN'] });
  const token = sign({ ns: 'a', ops: ['PUT', 'GET', 'LEASE'] });
  const send = (method: string, route: string, body?: object) =>
    call(server, method, `/v1/a${route}`, body, token);
  await send('POST', '/objects', { id: 'day', body: 1, ttl_seconds: DAY });
  await send('POST', '/objects', { id: 'years', body: 1, ttl_seconds: 1_000 * DAY });
  const lease = { key: 'k', owner: 'me', ttl: 60 };
  const held = { ...lease, token: (await send('POST', '/lease/acquire', lease)).body['token'] };

  await expect(server.advance(1, { token })).rejects.toThrow('did not advance');
  let isAdvancing = true;
  const statuses = new Set<number>();
  const renew = async (): Promise<void> => {
    while (isAdvancing) statuses.add((await send('POST', '/lease/renew', held)).status);
  };
  const renewing = [renew(), renew()];
  for (let month = 0; month < 12; month++) await server.advance(60 * DAY, { token: admin });
  isAdvancing = false;
  await Promise.all(renewing);

  expect([...statuses]).toEqual([200]);
  expect((await send('GET', '/objects/day')).status).toBe(404);
  expect((await send('GET', '/objects/years')).status).toBe(200);
  const permit = await send('POST', '/runs-permits', { ttl: 600 });
  expect(Math.round((Date.parse(permit.body['expires_at'] as string) - Date.now()) / 60_000)).toBe(10);
});

test.each([
  ['its file', false],
  ['the log, if that file is corrupt', true],
])('after a restart, the clock continues from %s', async (_, isCorrupt) => {
  const dataDir = await scratch.folder();
  const first = await start({ dataDir });
  const { id } = await runsOf(first).send('t', null, { delaySeconds: 2 * DAY });
  const reachedMs = (await first.advance(DAY)).getTime();
  await first.stop();
  if (isCorrupt) writeFileSync(path.join(dataDir, 'test-clock'), 'x');

  const second = await start({ dataDir });
  expect(await nowMs(second)).toBeGreaterThanOrEqual(reachedMs - (isCorrupt ? 60_000 : 0));
  await serve(second, () => Promise.resolve());
  await second.advance(DAY + HOUR);
  expect((await runsOf(second).get(id))?.status).toBe('done');
});

test('without a test clock, the node refuses an advance, and handlers read the real time', async () => {
  const server = await start({ env: { TEST_CLOCK: 'false' } });
  await expect(server.advance(1)).rejects.toThrow('TEST_CLOCK=true');
  await serve(server, (run) => Promise.resolve(run.now().getTime()));
  const beforeMs = Date.now();
  const { output } = await runsOf(server).wait((await runsOf(server).send('t', null)).id);
  expect(output).toBeGreaterThanOrEqual(beforeMs);
  expect(output).toBeLessThanOrEqual(Date.now());
});

test('the clock goes neither back nor beyond 100 years', async () => {
  const server = await start();
  await expect(server.advance(-1)).rejects.toThrow('advance_seconds');
  await server.advance(60 * 365 * DAY);
  await expect(server.advance(60 * 365 * DAY)).rejects.toThrow('100 years');
});
