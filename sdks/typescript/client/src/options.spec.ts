import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { inspect } from 'node:util';
import { gzipSync } from 'node:zlib';
import { type ClientOptions, Client, ConfigurationError, ProtocolError } from './index.js';
import { settingsOf } from './options.js';

/** Goal: options and environment variables configure a client, and its token never leaks. */
describe('options', () => {
  const saved = { ...process.env };
  const NAMES = ['AGENTSTATE_ENDPOINT', 'AGENTSTATE_TOKEN', 'AGENTSTATE_API_KEY'];
  beforeEach(() => NAMES.forEach((name) => delete process.env[name]));
  afterEach(() => Object.assign(process.env, saved));

  const urls = (options: ClientOptions): readonly string[] =>
    settingsOf(options).endpoints.map(({ url }) => url);

  test('endpoints come from the options, then the environment, then the default', () => {
    expect(urls({})).toEqual(['http://127.0.0.1:8080']);
    process.env['AGENTSTATE_ENDPOINT'] = 'http://a:1/, https://b/base/';
    expect(urls({})).toEqual(['http://a:1', 'https://b/base']);
    expect(urls({ endpoints: ['http://c', { url: 'http://d', region: 'eu' }] })).toEqual([
      'http://c',
      'http://d',
    ]);
  });

  test('tokens come from the option, then AGENTSTATE_TOKEN, then AGENTSTATE_API_KEY', async () => {
    const token = async (options: ClientOptions): Promise<string | undefined> => settingsOf(options).token();
    expect(await token({})).toBeUndefined();
    process.env['AGENTSTATE_API_KEY'] = 'key';
    expect(await token({})).toBe('key');
    process.env['AGENTSTATE_TOKEN'] = 'token';
    expect(await token({})).toBe('token');
    expect(await token({ token: 'given' })).toBe('given');
    expect(await token({ token: () => Promise.resolve('fresh') })).toBe('fresh');
    expect(await token({ token: null })).toBeUndefined();
  });

  test.each(['ftp://x', 'x', '', 'http://', 'http://u:s3cret@host'])(
    '%j is not a valid endpoint',
    (endpoint) => {
      const make = (): Client => new Client(endpoint);
      expect(make).toThrow(ConfigurationError);
      expect(make).not.toThrow(/s3cret/);
    },
  );

  test('a call without a lease throws the error of the token function at once', async () => {
    const error = new Error('no user');
    const token = jest.fn(() => Promise.reject(error));
    await expect(new Client('http://unreachable.invalid', { token }).get('ns', 'id')).rejects.toBe(error);
    expect(token).toHaveBeenCalledTimes(1);
  });

  test('an invalid token is rejected with an error that does not contain it', async () => {
    expect(() => new Client({ token: 's3cret\n' })).toThrow(ConfigurationError);
    expect(() => new Client({ token: 's3cret\n' })).not.toThrow(/s3cret/);
    const late = new Client({ token: () => 's3cret é' }).get('ns', 'id');
    await expect(late).rejects.toThrow(ConfigurationError);
    await expect(late).rejects.not.toThrow(/s3cret/);
  });

  test('the default delays between retries add up to at least 30 seconds', () => {
    const { maxRetries, baseDelayMs, maxDelayMs } = settingsOf({}).retry;
    const delays = Array.from({ length: maxRetries }, (_, at) => Math.min(baseDelayMs * 2 ** at, maxDelayMs));
    // Half of each delay is random.
    expect(delays.reduce((sum, delay) => sum + delay / 2, 0)).toBeGreaterThanOrEqual(30_000);
  });

  test('a custom fetch is called without `this`, as browsers require', async () => {
    const receivers: unknown[] = [];
    function given(this: unknown): Promise<Response> {
      receivers.push(this);
      return Promise.resolve(Response.json({ id: 'id' }));
    }
    await new Client('http://127.0.0.1:1', { fetch: given }).get('ns', 'id');
    expect(receivers).toEqual([undefined]);
  });

  test('`maxResponseBytes` limits a compressed response by its decompressed size', async () => {
    const compressed = gzipSync(JSON.stringify({ id: 'id', body: 'x'.repeat(100_000) }));
    const server = createServer((_, response) => {
      response.writeHead(200, { 'content-encoding': 'gzip', 'content-length': compressed.length });
      response.end(compressed);
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    try {
      const endpoints = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
      const get = (maxResponseBytes: number): Promise<unknown> =>
        new Client({ endpoints, maxResponseBytes }).get('ns', 'id');
      await expect(get(200_000)).resolves.toMatchObject({ id: 'id' });
      await expect(get(50_000)).rejects.toThrow(ProtocolError);
    } finally {
      server.closeAllConnections();
      server.close();
    }
  });

  test('a logged client does not contain its token', () => {
    const client = new Client('http://127.0.0.1:1', { token: 's3cret' });
    for (const one of [client, client.namespace('ns'), client.session()]) {
      expect(inspect(one, { depth: 9, showHidden: true })).not.toContain('s3cret');
      expect(JSON.stringify(one)).not.toContain('s3cret');
    }
  });

  test('an error does not contain the token', async () => {
    const client = new Client('http://127.0.0.1:1', { token: 's3cret', retry: { maxRetries: 0 } });
    const error = await client.get('ns', 'id').catch((thrown: unknown) => thrown);
    expect(inspect(error, { depth: 9, showHidden: true })).not.toContain('s3cret');
  });
});
