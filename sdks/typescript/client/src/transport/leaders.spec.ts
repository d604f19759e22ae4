import { setImmediate } from 'node:timers/promises';
import { Client, type ClientOptions } from '../index.js';

// Goal: a leader's address gets writes only after it is verified, and never fails one. Method: a `fetch` that plays an
// endpoint, which names a leader, and the server at that address.

const ENDPOINT = 'https://endpoint';
const WRITES = 20;

type Server = (init: RequestInit) => Promise<Response>;

const responds =
  (headers: Record<string, string> = {}, status = 200): Server =>
  () =>
    Promise.resolve(
      Response.json(
        { id: 'a', commit_seq: 1 },
        { status, headers: { 'x-agentstate-region': 'us', 'x-agentstate-instance': '2-a', ...headers } },
      ),
    );
const refuses: Server = () => Promise.reject(new Error('refused'));
const hangs: Server = ({ signal }) =>
  new Promise((_, reject) => signal?.addEventListener('abort', () => reject(new Error('aborted'))));

interface Case {
  readonly url?: string;
  readonly health?: Server;
  readonly write?: Server;
  readonly options?: ClientOptions;
}

/** Writes without retries, and returns the idempotency keys of all requests with a token, by their receiver. */
async function run({ url = 'https://leader', health = responds(), write = responds(), options }: Case) {
  const keys = { endpoint: [] as unknown[], leader: [] as unknown[] };
  const endpoint = responds({ 'x-agentstate-leader': url, 'x-agentstate-leader-instance': '2-a' });
  const fetch: typeof globalThis.fetch = (input, init = {}) => {
    const headers = new Headers(init.headers);
    const isEndpoint = (input as string).startsWith(ENDPOINT);
    if (headers.has('authorization'))
      keys[isEndpoint ? 'endpoint' : 'leader'].push(headers.get('idempotency-key'));
    return (isEndpoint ? endpoint : input === `${url}/health` ? health : write)(init);
  };
  const client = new Client({ endpoints: ENDPOINT, token: 't', retry: { maxRetries: 0 }, fetch, ...options });
  for (let count = 0; count < WRITES; count++) {
    await client.namespace('demo').put({ id: 'a', body: count });
    await setImmediate();
  }
  return keys;
}

const IN_EUROPE = responds({ 'x-agentstate-region': 'eu' });
const BOTH = [ENDPOINT, 'https://leader'];

test.each<[string, Case]>([
  ['in the same region', {}],
  ['in another region, if it is an endpoint', { health: IN_EUROPE, options: { endpoints: BOTH } }],
])('writes go to a verified leader %s', async (_, given) => {
  const { endpoint, leader } = await run(given);
  expect(leader.length).toBeGreaterThan(1);
  expect(endpoint.length + leader.length).toBe(WRITES);
});

test.each<[string, Case]>([
  ['refuses connections', { health: refuses }],
  ['never responds', { health: hangs }],
  ['belongs to another cluster', { health: responds({ 'x-agentstate-instance': '2-b' }) }],
  ['is in another region', { health: IN_EUROPE }],
  ['is outside the preferred region', { health: IN_EUROPE, options: { endpoints: BOTH, region: 'us' } }],
  ['lacks the TLS of the endpoint', { url: 'http://leader' }],
  ['is not an origin', { url: 'https://leader/path?' }],
  ['is not wanted', { options: { followLeader: false } }],
])('an address that %s gets no write and no token', async (_, given) => {
  expect((await run(given)).leader).toEqual([]);
});

test.each<[string, Case]>([
  ['refuses connections', { write: refuses }],
  ['never responds', { write: hangs, options: { timeoutMs: 200 } }],
  ['is draining', { write: responds({}, 503) }],
  ['needs the credentials of a proxy', { write: responds({}, 401) }],
])('if a verified leader %s, the same write goes to the endpoint', async (_, given) => {
  const { endpoint, leader } = await run(given);
  expect(leader).toHaveLength(1);
  expect(endpoint).toHaveLength(WRITES);
  expect(endpoint).toContain(leader[0]);
});

test("the leader's rejection of a write is final", async () => {
  await expect(run({ write: responds({}, 412) })).rejects.toMatchObject({ status: 412 });
});
