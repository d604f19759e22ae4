import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { gzipSync } from 'node:zlib';
import { exposeNodeDispatcher, GLOBAL_DISPATCHER } from '../../../testing/node-dispatcher.js';
import { Client, ConnectionError, ProtocolError } from '../../index.js';
import type { Dispatcher } from './runtime.js';

// Goal: on Node, the client bypasses `fetch` and still behaves like it. Method: a server on loopback that records requests.

const OBJECT = JSON.stringify({ id: 'a', body: 'x'.repeat(100_000) });
const NO_RETRIES = { retry: { maxRetries: 0 } };

let url: string;
let respond: RequestListener;
let requests: IncomingMessage[];
const server = createServer((request, response) => {
  requests.push(request);
  respond(request, response);
});

beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
beforeEach(async () => {
  exposeNodeDispatcher();
  requests = [];
  respond = (_, response) => response.end(OBJECT);
  // The first request of a process uses `fetch`.
  await new Client(url).get('n', 'a');
  requests = [];
});
afterAll(() => {
  server.closeAllConnections();
  server.close();
});

test('uses a global dispatcher that the program sets later, such as a proxy', async () => {
  const client = new Client(url);
  await client.get('n', 'a');
  const agent = (globalThis as Record<symbol, unknown>)[GLOBAL_DISPATCHER] as Dispatcher;
  const proxy: Dispatcher = {
    dispatch: (options, handler) => agent.dispatch({ ...options, path: '/proxied' }, handler),
  };
  Object.assign(globalThis, { [GLOBAL_DISPATCHER]: proxy });
  await client.get('n', 'a');
  expect(requests.map((request) => request.url)).toEqual(['/v1/n/objects/a', '/proxied']);
});

test.each(['/a b/ü?q=ü "#end', '/a/../b/./c', '/a/%2E%2e/b', "/a//b'?c='", '/a?', '/a\\b'])(
  'sends the same request as fetch for the path %s',
  async (path) => {
    const options = { body: 'Ü', headers: { 'Content-Type': 'text/x', 'X-Name': 'é' } };
    for (const client of [new Client(`${url}/base`), new Client(`${url}/base`, { fetch })])
      await client.request('post', path, options);
    const [direct, fetched] = requests.map(({ method, url: sent, headers }) => [
      method,
      sent?.replace(/\?$/, ''),
      ...['content-type', 'content-length', 'x-name', 'user-agent', 'accept'].map((name) => headers[name]),
    ]);
    expect(direct).toEqual(fetched);
  },
);

test('returns the headers of the final response as Headers', async () => {
  respond = (_, response) => {
    response.writeEarlyHints({ link: '</a>; rel=preload' });
    response.setHeader('X-Twice', ['a', 'b']).end('{}');
  };
  const { status, headers } = await new Client(url).request('GET', '/');
  expect(headers).toBeInstanceOf(Headers);
  expect([status, headers.get('X-Twice'), headers.has('link')]).toEqual([200, 'a, b', false]);
});

test.each([
  ['gzip', gzipSync],
  ['X-GZIP', gzipSync],
  ['identity', (text: string) => text],
])('decompresses %s, within the limit for responses', async (encoding, compress) => {
  respond = (_, response) => response.setHeader('content-encoding', encoding).end(compress(OBJECT));
  expect(await new Client(url).get('n', 'a')).toEqual(JSON.parse(OBJECT));
  await expect(new Client(url, { maxResponseBytes: 50_000 }).get('n', 'a')).rejects.toThrow(ProtocolError);
});

test('a corrupt compressed response is a connection error', async () => {
  respond = (_, response) => response.setHeader('content-encoding', 'gzip').end(OBJECT);
  await expect(new Client(url, NO_RETRIES).get('n', 'a')).rejects.toThrow(ConnectionError);
});

test('the bytes of a stream are a Uint8Array with a buffer of its own', async () => {
  const headers = { 'content-type': 'image/png', 'stream-next-offset': '1', 'stream-closed': 'true' };
  respond = (_, response) => response.writeHead(200, headers).end('abc');
  const chunks: unknown[] = [];
  for await (const chunk of new Client(url).stream<Uint8Array>('n', 's'))
    chunks.push([chunk.constructor, chunk.buffer.byteLength]);
  expect(chunks).toEqual([[Uint8Array, 3]]);
});

test('continues after the server has closed an idle connection', async () => {
  const client = new Client(url);
  for (let round = 0; round < 3; round++) {
    await expect(client.get('n', 'a')).resolves.toMatchObject({ id: 'a' });
    server.closeIdleConnections();
  }
});

test('an abort closes the connection', async () => {
  const controller = new AbortController();
  const closed = new Promise((resolve) => {
    respond = ({ socket }) => {
      socket.once('close', resolve);
      controller.abort(new Error('enough'));
    };
  });
  await expect(new Client(url).get('n', 'a', { signal: controller.signal })).rejects.toThrow('enough');
  await closed;
});
