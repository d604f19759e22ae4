import { once } from 'node:events';
import { connect } from 'node:net';
import { createSigner } from 'fast-jwt';
import { Client } from '#client';
import { Scratch } from '../../tools/launcher/scratch';
import type { ServerProcess } from '../../tools/launcher/server-process';
import { until } from '../../tools/launcher/until';
import { entity, MCP_VARIANTS, McpClient } from '../launcher/mcp-clients';

// Goal: a token allows nothing through MCP that it doesn't allow through /v1.
// Method: a node with a signing key, the official client, and raw requests.

const KEY = Buffer.alloc(32, 7);
const URI = 'agentstate://objects/secret';
const PING = { jsonrpc: '2.0', id: 1, method: 'ping' };
const scratch = new Scratch();
let server: ServerProcess;
let tokens = 0;

beforeAll(async () => {
  const keys = { DEV_MODE: 'false', CAP_KEY_ACTIVE: KEY.toString('base64'), CAP_KEY_ACTIVE_ID: 'key' };
  const environment = { HTTP_HOST: '127.0.0.1', MAX_WATCHERS_PER_TOKEN: '2', ...keys };
  server = await scratch.start({ dataDir: await scratch.folder(), environment });
  await putSecret();
});
afterAll(() => scratch.clear());

const inSeconds = (seconds: number): number => Math.floor(Date.now() / 1_000) + seconds;

function mint(claims: object = {}): string {
  const standard = {
    ns: 'ours',
    ops: ['GET', 'PUT', 'WATCH'],
    exp: inSeconds(3_600),
    jti: `token-${tokens++}`,
  };
  return createSigner({ key: KEY, kid: 'key', noTimestamp: true })({ ...standard, ...claims });
}

const putSecret = (): Promise<unknown> =>
  new Client(server.url, { token: mint() }).put('ours', { id: 'secret', body: 'classified' });

function post(token: string, message: unknown = PING, search = '', session = 's'): Promise<Response> {
  return fetch(`${server.url}/mcp${search}`, {
    method: 'POST',
    headers: {
      'content-type': 'application/json',
      accept: 'application/json, text/event-stream',
      'mcp-session-id': session,
      ...(token && { authorization: `Bearer ${token}` }),
    },
    body: JSON.stringify(message),
  });
}

const stream = (token: string, session: string, headers = {}): Promise<Response> =>
  fetch(`${server.url}/mcp`, {
    headers: { authorization: `Bearer ${token}`, 'mcp-session-id': session, ...headers },
  });

test.each<[string, number, () => Promise<Response>]>([
  ['a valid token', 200, () => post(mint())],
  ['no token', 401, () => post('')],
  ['an expired token', 401, () => post(mint({ exp: inSeconds(-100) }))],
  ['another namespace', 403, () => post(mint(), PING, '?ns=theirs')],
  ['the reserved namespace', 403, () => post(mint({ ns: 'admin://global', ops: ['ADMIN', 'GET'] }))],
  ['a token for another region', 451, () => post(mint({ regions: ['far'] }))],
  ['a body above max_bytes', 413, () => post(mint({ max_bytes: 10 }))],
  ['an ambiguous namespace', 400, () => post(mint({ ns: 'team/*' }))],
  ['an unknown parameter', 400, () => post(mint(), PING, '?namespace=theirs')],
  ['a limit above the maximum', 400, () => post(mint(), PING, '?max_tokens=100001')],
  ['a batch', 400, () => post(mint(), [PING])],
  ['a huge envelope', 400, () => post(mint(), { ...PING, params: { text: 'x'.repeat(40_000) } })],
  ['a long request id', 400, () => post(mint(), { ...PING, id: 'x'.repeat(300) })],
  ['the admin port', 404, () => fetch(`${server.adminUrl}/mcp`, { method: 'POST' })],
  ['a stream without WATCH', 405, () => stream(mint({ ops: ['GET'] }), 's')],
  ['a stream that lost its subscriptions', 404, () => stream(mint(), 's', { 'last-event-id': '1' })],
])('%s gets %d', async (_, status, send) => {
  expect((await send()).status).toBe(status);
});

test.each(MCP_VARIANTS)(
  'a token that only writes reads nothing over $transport ($protocol)',
  async (variant) => {
    const mcp = await McpClient.connect(server.url, {
      ns: 'ours',
      token: mint({ ops: ['PUT'] }),
      ...variant,
    });
    await mcp.call('put', { body: 1 });
    for (const tool of ['get', 'history', 'delete'])
      await expect(mcp.call(tool, { id: 'secret' })).rejects.toThrow('operation_denied');
    for (const tool of ['query', 'search', 'claim', 'read_graph'])
      await expect(mcp.call(tool)).rejects.toThrow('operation_denied');
    await expect(mcp.official.readResource({ uri: URI })).rejects.toThrow('operation_denied');
    await expect(mcp.official.listResources()).rejects.toThrow('operation_denied');
    await expect(mcp.subscribe(URI)).rejects.toThrow('WATCH');
  },
);

test('a reader writes nothing, and ids do not leave the namespace', async () => {
  const mcp = await McpClient.connect(server.url, { ns: 'theirs', token: mint({ ns: '*', ops: ['GET'] }) });
  await expect(mcp.call('create_entities', { entities: [entity('a')] })).rejects.toThrow('operation_denied');
  for (const id of ['../../ours/objects/secret', '%2e%2e', '..'])
    await expect(mcp.call('get', { id })).rejects.toThrow(/not_found|cannot be used/);
});

test('another token cannot use a session or its watch, even with the same jti', async () => {
  const victim = await McpClient.connect(server.url, { token: mint({ jti: 'same' }) });
  await victim.subscribe(URI);
  const token = mint({ jti: 'same', ops: ['GET'] });
  await post(
    token,
    { ...PING, method: 'resources/unsubscribe', params: { uri: URI } },
    '',
    victim.official.transport?.sessionId,
  );
  const attacker = await McpClient.connect(server.url, { token, protocol: 2026 });
  await expect(attacker.subscribe(URI)).rejects.toThrow('operation_denied');
  await putSecret();
  await until('a notification', () => victim.updated.length > 0);
});

test('MCP and /v1 share the rate limit of a token', async () => {
  const token = mint({ max_qps: 1 });
  await until('a refusal', async () => {
    const { ok } = await fetch(`${server.url}/v1/ours/objects`, {
      headers: { authorization: `Bearer ${token}` },
    });
    return ok && (await post(token)).status === 429;
  });
});

test('streams are limited, and a closed connection frees them, also pipelined ones', async () => {
  const token = mint();
  const socket = connect(server.port, '127.0.0.1');
  const request = (session: string): string =>
    `GET /mcp HTTP/1.1\r\nhost: a\r\nauthorization: Bearer ${token}\r\nmcp-session-id: ${session}\r\n\r\n`;
  socket.write(request('a') + request('b'));
  await once(socket, 'data');
  expect(await (await stream(token, 'c')).json()).toMatchObject({ code: 'too_many_watchers' });
  socket.destroy();
  const open: Response[] = [];
  await until('two new streams', async () => {
    const response = await stream(token, `new-${open.length}`);
    return response.ok && open.push(response) === 2;
  });
  for (const { body } of open) await body?.cancel();
});

test('subscriptions are limited', async () => {
  const mcp = await McpClient.connect(server.url, { token: mint(), protocol: 2026 });
  const all = await mcp.official.listen({
    resourceSubscriptions: Array.from({ length: 1_000 }, (_, id) => `a:${id}`),
  });
  await expect(mcp.subscribe(URI)).rejects.toThrow('limit of 1000 subscriptions');
  await all.close();
  await until('a free subscription', () => mcp.subscribe(URI).catch(() => false));
});

test('a stream ends with its token', async () => {
  const response = await stream(mint({ exp: inSeconds(3) }), 's');
  expect(response.status).toBe(200);
  await response.text();
});

test('a node with subscribers stops cleanly', async () => {
  for (const protocol of [2025, 2026] as const)
    await (await McpClient.connect(server.url, { token: mint(), protocol })).subscribe(URI);
  expect(await server.stop()).toEqual({ code: 0, signal: null });
  expect(server.output).not.toMatch(/"level":"error"|Warning/);
});
