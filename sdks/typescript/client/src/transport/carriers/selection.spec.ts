import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { exposeNodeDispatcher } from '../../../testing/node-dispatcher.js';
import type * as sdk from '../../index.js';

// Goal: the client bypasses only Node's own `fetch`. Method: replace it as mocks and tracers do, before or after a new
// copy of the client is loaded, and count the requests that pass it.

type Fetch = typeof globalThis.fetch;

const REQUESTS = 3;
const builtIn = globalThis.fetch;
let url: string;
let fetched: number;
const server = createServer(({ headers }, response) => {
  // Only `fetch` sends this header.
  if ('sec-fetch-mode' in headers) fetched++;
  response.end('{}');
});

beforeAll(async () => {
  exposeNodeDispatcher();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
afterEach(() => void (globalThis.fetch = builtIn));
afterAll(() => server.close().closeAllConnections());

async function fetchedRequests(
  replacement: Fetch,
  when: string,
  options?: sdk.ClientOptions,
): Promise<number> {
  fetched = 0;
  jest.resetModules();
  if (when === 'before') globalThis.fetch = replacement;
  const client = new (jest.requireActual<typeof sdk>('../../index.js').Client)(url, options);
  globalThis.fetch = replacement;
  for (let count = 0; count < REQUESTS; count++) await client.get('n', 'a');
  return fetched;
}

/** Returns a function that can't be distinguished from the built-in one. */
const disguised = (send: Fetch): Fetch =>
  function fetch(input, init = {}) {
    return send(input, init);
  };

test("Node's own fetch sends only the first request, unless the program passes it", async () => {
  expect(await fetchedRequests(builtIn, 'before')).toBe(1);
  expect(await fetchedRequests(builtIn, 'before', { fetch: builtIn })).toBe(REQUESTS);
});

test.each<[string, string, Fetch]>([
  ['a wrapper', 'before', (input, init) => builtIn(input, init)],
  ['a proxy', 'before', new Proxy(builtIn, {})],
  ['a spy', 'before', Object.assign(disguised(builtIn), { calls: [] })],
  ['any function', 'after', disguised(builtIn)],
])('%s that is installed %s the import sends every request', async (_, when, replacement) => {
  expect(await fetchedRequests(replacement, when)).toBe(REQUESTS);
});

test('any mock that is installed before the import receives every request', async () => {
  const mock = jest.fn(() => Promise.resolve(Response.json({})));
  await fetchedRequests(disguised(mock), 'before');
  expect(mock).toHaveBeenCalledTimes(REQUESTS);
});
