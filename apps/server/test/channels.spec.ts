import { setImmediate as nextTurn } from 'node:timers/promises';
import { Pending } from '#tokens';
import { Authorizer } from '../src/auth';
import { SERVER_LIMITS } from '../src/config/server-limits';
import { CALLS_TYPE } from './shared-requests';
import { frameOf, OPENING, TestChannel } from './test-channel';
import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

// Goal: a request on a channel has the checks, effects and response of the same HTTP request, and a channel can't exhaust
// the server. Method: real servers, and a client that writes frames itself.

const bearer = (overrides: Record<string, unknown> = {}) => ({
  authorization: `Bearer ${mint(claims({ ns: 'demo', sub: 'alice', ...overrides }))}`,
});
const JSON_TYPE = { 'content-type': 'application/json' };
const ALICE = { ...bearer(), ...JSON_TYPE };
const GET = frameOf(['GET', '/v1/demo/objects/a', ALICE]);
const PUT = frameOf(['PUT', '/v1/demo/objects/a', ALICE], '{"body":1}');

let output: string;

const start = (environment = {}) => startTestServer({ CAP_KEY_ACTIVE: KEY, ...environment });

async function open(): Promise<{ test: TestServer; channel: TestChannel }> {
  const test = await start();
  return { test, channel: await TestChannel.open(test.server.httpPort) };
}

beforeEach(() => {
  output = '';
  jest.spyOn(process.stdout, 'write').mockImplementation((text) => Boolean((output += String(text))));
});
afterEach(() => jest.restoreAllMocks());

type Request = readonly [method: string, path: string, headers: Record<string, string>, body?: string];

const SLOW = { ...bearer({ sub: 'slow', max_qps: 1 }), ...JSON_TYPE };
const REQUESTS: readonly Request[] = [
  ['PUT', '/v1/demo/objects/a', { ...ALICE, 'idempotency-key': 'k' }, '{"body":{"n":1.0},"tags":{"t":"ü"}}'],
  ['PUT', '/v1/demo/objects/a', { ...ALICE, 'idempotency-key': 'k' }, '{"body":{"n":1.0},"tags":{"t":"ü"}}'],
  ['PUT', '/v1/demo/objects/a', { ...ALICE, 'idempotency-key': 'k' }, '{"body":2}'],
  ['PUT', '/v1/demo/objects/a', { ...ALICE, 'if-match': '"7"' }, '{}'],
  ['PUT', '/v1/demo/objects/a?x=1', ALICE, '{}'],
  ['PUT', '/v1/demo/objects/a', ALICE, '{"body":'],
  ['PUT', '/v1/demo/objects/a', ALICE],
  ['PUT', '/v1/demo/objects/a', { ...ALICE, 'content-type': 'text/plain' }, '{}'],
  ['PUT', '/v1/demo/objects/a', { ...ALICE, 'if-resource': 'lease', 'if-fence': '1' }, '{}'],
  ['PUT', '/v1/demo/objects/a', { ...ALICE, ...bearer({ max_bytes: 10 }) }, '{"body":"too large"}'],
  ['PUT', '/v1/demo/objects/b%2F%C3%BC', { ...ALICE, ...bearer({ ops: ['PUT'] }) }, '{"body":"secret"}'],
  ['POST', '/v1/demo/objects', ALICE, '{"id":"c"}'],
  ['GET', '/v1/demo/objects/b%2F%C3%BC', ALICE],
  ['GET', '/v1/demo/objects/a?at_seq=1&consistency=stale', ALICE],
  ['GET', '/v1/demo/objects/a?consistency=none', ALICE],
  ['GET', '/v1/demo/objects/missing', ALICE],
  ['GET', '/v1/demo/objects/a', {}],
  ['GET', '/v1/demo/objects/a', bearer({ exp: 1 })],
  ['GET', '/v1/demo/objects/a', bearer({ ops: ['PUT'] })],
  ['GET', '/v1/demo/objects/a', bearer({ regions: ['elsewhere'] })],
  ['GET', '/v1/other/objects/a', ALICE],
  ['GET', '/v1/demo/objects/a', SLOW],
  ['GET', '/v1/demo/objects/a', SLOW],
  [
    'PATCH',
    '/v1/demo/objects/a',
    { ...ALICE, 'content-type': 'application/merge-patch+json' },
    '{"type":"t"}',
  ],
  ['PATCH', '/v1/demo/objects/a', ALICE, '{}'],
  ['POST', '/v1/demo/batch', ALICE, '{"ops":[{"op":"put","id":"d"},{"op":"check","id":"a"}]}'],
  ['POST', '/v1/demo/batch', { ...ALICE, prefer: 'return=minimal' }, '{"ops":[{"op":"delete","id":"d"}]}'],
  ['POST', '/v1/demo/query?count=true', ALICE, '{"order":"-id","limit":2}'],
  [
    'POST',
    '/v1/demo/calls',
    { ...ALICE, ...CALLS_TYPE },
    '[{"op":"put","id":"e"},{"op":"delete","id":"f"}]\n{}',
  ],
  ['POST', '/v1/demo/calls?consistency=stale', { ...ALICE, ...CALLS_TYPE }, '[{"op":"get","id":"e"}]'],
  ['POST', '/v1/demo/calls', ALICE, '[{"op":"get","id":"e"}]'],
  ['DELETE', '/v1/demo/objects/a', bearer({ ops: ['GET'] })],
  ['DELETE', '/v1/demo/objects/a', ALICE],
];
const ONLY_HTTP = /^(?:connection|content-length|date|keep-alive|vary)$/;

it('gives each request the response, audit line and metrics of HTTP', async () => {
  // The engine derives its time from both clocks.
  jest.spyOn(Date, 'now').mockReturnValue(Date.now());
  jest.spyOn(performance, 'now').mockReturnValue(performance.now());
  const run = async (isOnChannel: boolean): Promise<Record<string, readonly unknown[]>> => {
    const test = await start({ LOG_LEVEL: 'error', AUDIT_DATA_ACCESS: 'all' });
    const channel = await TestChannel.open(test.server.httpPort);
    const responses = [];
    output = '';
    for (const [at, [method, path, given, body]] of REQUESTS.entries()) {
      const headers = { ...given, 'x-request-id': `request-${at}` };
      const response = await (isOnChannel
        ? channel.send(frameOf([method, path, headers], body))
        : test.send(method, path, { headers, body }));
      const kept = Object.entries(response.headers).filter(([name]) => !ONLY_HTTP.test(name));
      const text = JSON.stringify(Object.fromEntries(kept.sort())).replace('; charset=utf-8', '');
      responses.push([response.status, text, response.text]);
    }
    const audit = output.split('\n').filter((line) => line.includes('"audit":true'));
    const metrics = (await test.send('GET', '/metrics')).text.split('\n');
    return { responses, audit, metrics: metrics.filter((line) => line.startsWith('agentstate_ops_total')) };
  };
  const expected = await run(false);
  expect(await run(true)).toEqual(expected);
  const statuses = new Set(expected['responses']?.map((response) => (response as unknown[])[0]));
  expect([...statuses].sort()).toEqual([200, 204, 400, 401, 403, 404, 409, 412, 413, 415, 422, 429, 451]);
  expect(expected['audit']?.length).toBeGreaterThan(25);
});

it('sends only the response to a client that asks for previews', async () => {
  const { httpPort } = (await start()).server;
  const channel = await TestChannel.open(httpPort, `${OPENING}x-agentstate-previews: 1\r\n`);
  expect((await channel.send(PUT)).status).toBe(200);
  expect((await channel.send(GET)).text).toContain('"body":1');
});

it('continues a request that has waited for keys', async () => {
  const { channel } = await open();
  jest.spyOn(Authorizer.prototype, 'authorize').mockImplementationOnce(() => {
    throw new Pending(nextTurn());
  });
  expect((await channel.send(PUT)).status).toBe(200);
});

it('reads a frame that arrives byte by byte', async () => {
  const { channel } = await open();
  for (const byte of PUT) {
    channel.socket.write(Buffer.of(byte));
    await nextTurn();
  }
  expect((await channel.response()).status).toBe(200);
  expect((await channel.send(GET)).text).toContain('"body":1');
});

it('responds to malformed heads and other routes with an error, and stays open', async () => {
  const { test, channel } = await open();
  const put = (headers: unknown): unknown => ['PUT', '/v1/demo/objects/a', headers];
  const codeOf = async (head: unknown): Promise<unknown> =>
    (await channel.send(frameOf(head, '{}'))).headers['x-agentstate-error'];
  for (const head of [
    '',
    '{',
    '['.repeat(60_000),
    {},
    ['PUT', '/v1/demo/objects/a'],
    ['PUT', '/v1/demo/objects/a', ALICE, 'one'],
    ['PUT', '/v1/demo/objects/a b', ALICE],
    ['PUT', '/v1/demo/objects/%FF', ALICE],
    put(null),
    put([]),
    put({ ...ALICE, 'If-Match': '"1"' }),
    put({ ...ALICE, 'if-match': 1 }),
    put({ ...ALICE, 'x-actor': 'a\nb' }),
  ])
    expect([head, await codeOf(head)]).toEqual([head, 'invalid_request']);
  for (const [method, path] of [
    ['POST', '/v1/demo/objects/a'],
    ['GET', '/v1/demo/objects/a/history'],
    ['HEAD', '/v1/demo/objects/a'],
    ['GET', '/v1/demo/watch'],
    ['GET', '/v1/demo/runs/a/events'],
    ['POST', '/v1/demo/runs/terminate'],
    ['GET', '/admin/cluster'],
    ['GET', '/metrics'],
  ])
    expect([path, await codeOf([method, path, ALICE])]).toEqual([path, 'unknown_route']);
  expect(test.commands).toEqual([]);
  expect((await channel.send(PUT)).status).toBe(200);
});

it('accepts the largest frame, and refuses a larger one by its prefix', async () => {
  const { channel } = await open();
  const sized = (bytes: number): Buffer =>
    frameOf(['PUT', '/v1/demo/objects/a', ALICE], '{"body":1}'.padEnd(bytes - PUT.length + 10));
  expect((await channel.send(sized(SERVER_LIMITS.frameBytes))).status).toBe(200);
  expect((await channel.send(sized(SERVER_LIMITS.frameBytes + 1).subarray(0, 8))).status).toBe(413);
  await channel.closed;
});

it('runs only the first of two requests that are sent at once, and then closes', async () => {
  const { test, channel } = await open();
  expect((await channel.send(Buffer.concat([PUT, PUT]))).status).toBe(200);
  await channel.closed;
  expect(test.commands).toHaveLength(1);
});

it('refuses gateways, other targets and the admin port', async () => {
  const { httpPort, adminPort } = (await start()).server;
  for (const name of ['via', 'forwarded', 'x-forwarded-for'])
    await expect(TestChannel.open(httpPort, `${OPENING}${name}: a\r\n`)).rejects.toThrow('403');
  await expect(TestChannel.open(httpPort, OPENING.replace(':1', ':2'))).rejects.toThrow('404');
  await expect(TestChannel.open(adminPort)).rejects.toThrow('refused');
});

it('limits the number of channels', async () => {
  jest.replaceProperty(SERVER_LIMITS, 'channels', 1 as never);
  const { test, channel } = await open();
  await expect(TestChannel.open(test.server.httpPort)).rejects.toThrow('overloaded');
  expect((await channel.send(PUT)).status).toBe(200);
});

it('closes a channel whose frame stays incomplete', async () => {
  const test = await start();
  jest.useFakeTimers({ doNotFake: ['nextTick', 'setImmediate', 'setTimeout', 'queueMicrotask'] });
  const [slow, busy] = [
    await TestChannel.open(test.server.httpPort),
    await TestChannel.open(test.server.httpPort),
  ];
  for (const byte of PUT.subarray(0, 3)) {
    slow.socket.write(Buffer.of(byte));
    expect((await busy.send(GET)).status).toBe(404);
    jest.advanceTimersByTime(SERVER_LIMITS.keepAliveTimeoutMs / 2);
  }
  jest.useRealTimers();
  await slow.closed;
  expect((await busy.send(GET)).status).toBe(404);
});

it('closes idle channels at a stop, and the others after their responses', async () => {
  const { test, channel } = await open();
  const idle = await TestChannel.open(test.server.httpPort);
  const write = test.engine.write.bind(test.engine);
  jest.spyOn(test.engine, 'write').mockImplementation(async (...request) => {
    const outcome = await write(...request);
    void test.server.stop();
    await idle.closed;
    return outcome;
  });
  expect((await channel.send(PUT)).status).toBe(200);
  await channel.closed;
});
