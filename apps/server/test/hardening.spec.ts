import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readConfig } from '../src/config';
import { SERVER_LIMITS } from '../src/config/server-limits';
import { until } from '../../../tools/launcher/until';
import { KEY, NEXT_KEY, type TestServer, claims, mint, startTestServer } from './test-server';

// Goal: untrusted clients cost little and cannot affect others, and admin requests are logged.
// Method: a real server with small limits; the tests read its log from standard output.

const PATH = '/v1/agent%3A%2F%2Fdemo/objects/x';
const KEYS = { CAP_KEY_ACTIVE: KEY };

afterEach(() => jest.restoreAllMocks());

describe('rejected tokens', () => {
  it('are counted by address and no longer verified past the limit; known tokens still work', async () => {
    const test = await startTestServer({ ...KEYS, AUTH_FAILURE_LIMIT_QPS: '5' });
    const send = test.send.bind(test);
    jest.spyOn(Date, 'now').mockReturnValue(Date.now());
    const known = mint(claims());
    expect((await send('PUT', PATH, { token: known, json: {} })).status).toBe(200);
    const guesses = [];
    for (let count = 0; count < 7; count++) {
      const response = await send('GET', PATH, {
        token: mint(claims({ jti: `${count}` }), { key: NEXT_KEY }),
      });
      guesses.push([response.status, response.json().code]);
    }
    expect(guesses.slice(0, 5)).toEqual(Array(5).fill([401, 'token_bad_signature']));
    expect(guesses.slice(5)).toEqual(Array(2).fill([429, 'rate_limited']));
    const good = await send('GET', PATH, { token: mint(claims({ jti: 'new' })) });
    expect([good.status, good.headers['retry-after']]).toEqual([429, '1']);
    expect((await send('GET', PATH, { token: known })).status).toBe(200);
    const { text } = await send('GET', '/metrics');
    expect(text).toContain('auth_tokens_total{kid="unknown",result="rate_limited"} 3');
  });
});

describe('request bodies', () => {
  it('of one token leave memory for others', async () => {
    const test = await startTestServer({ MEMORY_LIMIT_BYTES: `${128 * 1_048_576}`, CAP_KEY_ACTIVE: KEY });
    const [hostile, other] = ['hostile', 'other'].map((jti) =>
      mint(claims({ jti, ns: 'a', ops: ['PUT', 'WATCH'] })),
    );
    const body = '{}'.padEnd(1_000_000);
    const put = async (token?: string) => (await test.send('PUT', '/v1/a/objects/x', { body, token })).status;
    const url = `http://127.0.0.1:${test.server.httpPort}/v1/a/watch`;
    const headers = { authorization: `Bearer ${hostile}`, 'content-type': 'application/json' };
    const watch = await fetch(url, { method: 'POST', headers, body });
    expect([await put(hostile), await put(other)]).toEqual([503, 200]);
    await watch.body?.cancel();
    await until('free memory', async () => (await put(hostile)) === 200);
  });

  it('in progress may only take a share of the memory', async () => {
    // A quarter of this limit is for requests, and a caller's share of that has room for one large body.
    const test = await startTestServer({ MEMORY_LIMIT_BYTES: `${128 * 1_048_576}` });
    const { server, engine } = test;
    const send = test.send.bind(test);
    const write = engine.write.bind(engine);
    let waiting = 0;
    let release = (): void => undefined;
    const released = new Promise<void>((resolve) => (release = resolve));
    engine.write = async (...request) => {
      waiting += 1;
      await released;
      return write(...request);
    };
    const large = { json: { body: 'x'.repeat(1_000_000) } };
    const json = JSON.stringify(large.json);
    const head = `PUT ${PATH} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n`;
    const open = await Promise.all([1, 2].map(() => connected(server.httpPort)));
    for (const socket of open) socket.write(`${head}content-length: ${json.length}\r\n\r\n${json}`);
    await until('the writes', () => waiting === 1);
    const refused = await send('PUT', PATH, large);
    expect([refused.status, refused.headers['retry-after'], refused.json()]).toEqual([
      503,
      '1',
      expect.objectContaining({ code: 'overloaded' }),
    ]);
    // The memory is free again after the clients have disconnected.
    for (const socket of open) socket.destroy();
    release();
    await until('free memory', async () => (await send('PUT', PATH, large)).status === 200);
  });
});

describe('connections', () => {
  it('free the memory of their pipelined requests when they end', async () => {
    const test = await startTestServer({ MEMORY_LIMIT_BYTES: `${128 * 1_048_576}` });
    const json = { body: 'x'.repeat(1_000_000) };
    const socket = await connected(test.server.httpPort);
    // The response to the put waits behind that of the watch.
    socket.write('GET /v1/a/watch HTTP/1.1\r\nhost: localhost\r\n\r\n');
    const put = `PUT ${PATH} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n`;
    const padded = '{}'.padEnd(1_000_000);
    socket.write(`${put}content-length: ${padded.length}\r\n\r\n${padded}`);
    await until('the put', async () => (await test.send('GET', PATH)).headers['etag'] === '"1"');
    expect((await test.send('PUT', PATH, { json })).status).toBe(503);
    socket.destroy();
    await until('free memory', async () => (await test.send('PUT', PATH, { json })).status === 200);
  });

  it('over the limit of an address are closed before a byte is read', async () => {
    const test = await startTestServer({ MAX_CONNECTIONS_PER_ADDRESS: '3' });
    const { server } = test;
    const send = test.send.bind(test);
    const open = await Promise.all([1, 2, 3].map(() => connected(server.httpPort)));
    const fourth = await connected(server.httpPort);
    await closed(fourth);
    const metrics = await send('GET', '/metrics', { port: server.adminPort }).catch(() => undefined);
    expect(metrics).toBeUndefined();
    open[0]?.destroy();
    await until(
      'a free connection',
      async () => (await send('GET', '/health').catch(() => undefined))?.status === 200,
    );
    for (const socket of open) socket.destroy();
    await until('the metric', async () =>
      (await send('GET', '/metrics').catch(() => undefined))?.text.includes(
        'http_connections_refused_total{reason="address"}',
      ),
    );
  });

  it('with slow headers are closed, unused ones without a response; a silent watch is not', async () => {
    jest.replaceProperty(SERVER_LIMITS, 'headersTimeoutMs', 300 as never);
    jest.replaceProperty(SERVER_LIMITS, 'requestTimeoutMs', 600 as never);
    const { server } = await startTestServer();
    const watch = await connected(server.httpPort);
    watch.write('GET /v1/a/watch HTTP/1.1\r\nhost: localhost\r\n\r\n');
    let seen = '';
    watch.on('data', (chunk: Buffer) => (seen += chunk.toString()));
    let watchEnded = false;
    watch.once('close', () => (watchEnded = true));
    await until('the watch', () => seen.includes('BOOKMARK'));
    const slow = await connected(server.httpPort);
    const text = 'GET /health HTTP/1.1\r\nhost: localhost\r\nx-slow: ';
    let sent = 0;
    const dripping = setInterval(() => slow.write(text[sent++ % text.length] ?? ''), 20);
    slow.once('close', () => clearInterval(dripping));
    const unfinished = await connected(server.httpPort);
    unfinished.write(
      'PUT /v1/a/objects/x HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 9\r\n\r\n{',
    );
    const unused = await connected(server.httpPort);
    await Promise.all([closed(slow), closed(unfinished), closed(unused)]);
    expect(unused.bytesRead).toBe(0);
    expect(watchEnded).toBe(false);
    watch.destroy();
  }, 30_000);
});

describe('idle connections', () => {
  const short = { headersTimeoutMs: 300, keepAliveTimeoutMs: 300, inactivityTimeoutMs: 500 };
  /** With one connection per address, the next request succeeds only after the server has closed this one. */
  const ONE = { MAX_CONNECTIONS_PER_ADDRESS: '1' };
  const ended = (test: TestServer): Promise<boolean> =>
    until(
      'a free connection',
      async () => (await test.send('GET', '/health').catch(() => undefined))?.status === 200,
    );

  beforeEach(() => {
    for (const [name, value] of Object.entries(short))
      jest.replaceProperty(SERVER_LIMITS, name as 'headersTimeoutMs', value as never);
  });

  it('that never send anything are closed', async () => {
    const test = await startTestServer(ONE);
    const silent = await connected(test.server.httpPort);
    await closed(silent);
    await ended(test);
  }, 30_000);

  it('are closed between requests', async () => {
    const test = await startTestServer(ONE);
    const kept = await connected(test.server.httpPort);
    let seen = '';
    kept.on('data', (chunk: Buffer) => (seen += chunk.toString()));
    kept.write('GET /health HTTP/1.1\r\nhost: localhost\r\n\r\n');
    await closed(kept);
    expect(seen).toMatch(/^HTTP\/1\.1 200 OK[^]*ok$/);
    await ended(test);
  }, 30_000);

  it('are closed if the client does not read the responses', async () => {
    // Rules out the timeouts for a late request.
    jest.replaceProperty(SERVER_LIMITS, 'headersTimeoutMs', 600_000 as never);
    jest.replaceProperty(SERVER_LIMITS, 'requestTimeoutMs', 600_000 as never);
    const test = await startTestServer(ONE);
    const stalled = await connected(test.server.httpPort);
    stalled.pause();
    // Exceeds the buffers of both sockets, so that the server has to wait.
    stalled.write('GET /openapi.json HTTP/1.1\r\nhost: localhost\r\n\r\n'.repeat(200));
    await ended(test);
    stalled.destroy();
  }, 30_000);
});

describe('all connections', () => {
  it('share a limit: silent ones are closed for a health check, and counted', async () => {
    jest.replaceProperty(SERVER_LIMITS, 'requestConnections', 2 as never);
    const test = await startTestServer({ MAX_WATCHERS: '1', MAX_CONNECTIONS_PER_ADDRESS: '0' });
    const silent = await Promise.all([1, 2, 3].map(() => connected(test.server.httpPort)));
    expect((await test.send('GET', '/health')).text).toBe('ok');
    await Promise.race(silent.map(closed));
    const { text } = await test.send('GET', '/metrics');
    expect(text).toMatch(/^http_connections_refused_total\{reason="server"\} [1-9]/m);
    for (const socket of silent) socket.destroy();
  });

  it('of one address leave a share for others by default', () => {
    const { maxConnectionsPerAddress, maxWatchers } = readConfig({ DEV_MODE: 'true' });
    expect(maxWatchers + SERVER_LIMITS.requestConnections - maxConnectionsPerAddress).toBe(4_096);
  });
});

describe('key files', () => {
  it('are reloaded when they change', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'agentstate-keys-'));
    const file = join(folder, 'active');
    try {
      writeFileSync(file, KEY);
      const test = await startTestServer({ CAP_KEY_ACTIVE_FILE: file, HTTP_HOST: '127.0.0.1' });
      const send = test.send.bind(test);
      const old = mint(claims());
      const fresh = mint(claims(), { key: NEXT_KEY });
      const status = async (token: string): Promise<number> =>
        (await send('PUT', PATH, { token, json: {} })).status;
      expect([await status(old), await status(fresh)]).toEqual([200, 401]);
      writeFileSync(file, NEXT_KEY);
      await until('the new key', async () => (await status(fresh)) === 200);
      expect(await status(old)).toBe(401);
    } finally {
      rmSync(folder, { recursive: true });
    }
  }, 30_000);
});

function connected(port: number): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: '127.0.0.1', port }, () => resolve(socket));
    socket.once('error', reject);
    socket.on('error', () => undefined);
  });
}

function closed(socket: Socket): Promise<void> {
  socket.resume();
  return new Promise((resolve) => (socket.closed ? resolve() : void socket.once('close', () => resolve())));
}
