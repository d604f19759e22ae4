import { AsyncLocalStorage } from 'node:async_hooks';
import { getEventListeners } from 'node:events';
import { inspect } from 'node:util';
import { Client, type ClientOptions, NotFoundError } from '../index.js';

// Goal: calls share requests without delaying or affecting each other. Method: a `fetch` that holds each request until
// the test responds, and a simulated clock. The conformance cases cover the format, retries and the fallback.

interface Head {
  readonly op: string;
  readonly id: string;
  readonly headers?: Record<string, string>;
}

interface Sent {
  readonly url: string;
  readonly headers: Record<string, string>;
  readonly body: string;
  readonly signal: AbortSignal;
  /** Empty for an ordinary request. */
  readonly heads: readonly Head[];
  readonly ids: readonly string[];
  readonly respond: (response?: Response) => void;
}

const ANNOUNCEMENT = { 'x-agentstate-calls': '256' };

let sent: Sent[];
let responseHeaders: Record<string, string>;
/** Responds to each request after this time, if it is set. */
let roundTripMs: number | undefined;

const heldFetch: typeof fetch = (input, init) =>
  new Promise((resolve, reject) => {
    const url = input as string;
    const { headers = {}, body = '', signal } = init as Sent;
    const heads = /\/calls\b/.test(url) ? (JSON.parse(body.split('\n')[0] ?? '') as Head[]) : [];
    const ids = heads.length > 0 ? heads.map(({ id }) => id) : [/([^/?]*)(?:\?.*)?$/.exec(url)?.[1] ?? ''];
    const objects = ids.map((id) => ({ id, commit_seq: 1 }));
    const lines = heads.length > 0 ? [heads.map(() => ({ status: 200 })), ...objects] : objects;
    const text = lines.map((line) => `${JSON.stringify(line)}\n`).join('');
    const respond = (response = new Response(text, { headers: responseHeaders })): void => resolve(response);
    signal.addEventListener('abort', () => reject(new Error('aborted')));
    sent.push({ url, headers, body, signal, heads, ids, respond });
    if (roundTripMs !== undefined) setTimeout(respond, roundTripMs);
  });

beforeEach(() => {
  jest.useFakeTimers({ doNotFake: ['nextTick', 'queueMicrotask'] });
  sent = [];
  responseHeaders = ANNOUNCEMENT;
  roundTripMs = undefined;
});
afterEach(() => {
  jest.useRealTimers();
  jest.restoreAllMocks();
});

const pass = (ms = 0): Promise<void> => jest.advanceTimersByTimeAsync(ms);
const sentIds = (): (readonly string[])[] => sent.map(({ ids }) => ids);
const names = (count: number): string[] => Array.from({ length: count }, (_, at) => `${at}`);

async function respondToAll(): Promise<void> {
  await pass();
  for (const { respond } of sent) respond();
  await pass();
}

/** Returns a client that has seen the announcement of the route. */
async function connected(
  options: ClientOptions = { fetch: heldFetch, shareRequests: true },
): Promise<Client> {
  const client = new Client('http://node', { token: null, ...options });
  await Promise.all([client.get('n', 'first'), respondToAll()]);
  sent = [];
  return client;
}

const connectedWith = (options: ClientOptions): Promise<Client> =>
  connected({ fetch: heldFetch, shareRequests: true, ...options });

describe('gathering', () => {
  test('an idle client sends at once, and later calls gather until the response arrives', async () => {
    const client = await connected();
    for (const id of ['a', 'b', 'c']) {
      void client.put('n', { id, body: 1 });
      await pass();
    }
    expect(sentIds()).toEqual([['a']]);
    await respondToAll();
    expect(sentIds()).toEqual([['a'], ['b', 'c']]);
  });

  test('a request without a response delays later calls by a millisecond', async () => {
    const client = await connected();
    void client.put('n', { id: 'slow', body: 1 });
    await pass();
    const call = client.put('n', { id: 'a', body: 1 });
    await pass(1);
    sent[1]?.respond();
    await expect(call).resolves.toMatchObject({ id: 'a' });
  });

  test('at a distance of 80 ms, calls share requests and take 5 ms longer on average', async () => {
    const client = await connected();
    roundTripMs = 80;
    const durationsMs: number[] = [];
    for (const id of names(500)) {
      const startMs = Date.now();
      void client.put('n', { id, body: 1 }).then(() => durationsMs.push(Date.now() - startMs));
      await pass(1);
    }
    await pass(100);
    expect(durationsMs).toHaveLength(500);
    expect(Math.max(...durationsMs)).toBeLessThanOrEqual(93);
    expect(durationsMs.reduce((sum, ms) => sum + ms) / 500).toBeLessThan(86);
    expect(sent.length).toBeLessThan(70);
  });

  test('namespaces, writes, gets and stale gets have separate requests', async () => {
    const client = await connected();
    for (const at of [1, 2]) {
      void client.put('n', { id: `put${at}`, body: 1 });
      void client.put('other', { id: `other${at}`, body: 1 });
      void client.get('n', `get${at}`);
      void client.get('n', `stale${at}`, { consistency: 'stale' });
    }
    await pass();
    expect(sent.map(({ url, ids }) => `${url} ${ids.join()}`).sort()).toEqual([
      'http://node/v1/n/calls get1,get2',
      'http://node/v1/n/calls put1,put2',
      'http://node/v1/n/calls?consistency=stale stale1,stale2',
      'http://node/v1/other/calls other1,other2',
    ]);
  });

  test.each<[string, (client: Client) => Promise<unknown>]>([
    ['a large body', (client) => client.put('n', { body: 'x'.repeat(40_000) })],
    ['a long id', (client) => client.get('n', 'x'.repeat(40_000))],
    ['a request id', (client) => client.get('n', 'a', { requestId: 'mine' })],
    ['a position to wait for', (client) => client.get('n', 'a', { minSeq: 99 })],
    ['a moment in the past', (client) => client.get('n', 'a', { atSeq: 1 })],
  ])('a call with %s has its own request', async (_, call) => {
    const client = await connected();
    void Promise.all([call(client), call(client)]);
    await pass();
    expect(sent.map(({ heads }) => heads)).toEqual([[], []]);
  });

  test.each([
    { limit: 256, count: 3_000, body: '' },
    { limit: 5, count: 50, body: '' },
    { limit: 256, count: 50, body: '€'.repeat(32_000) },
  ])('requests stay within $limit calls and 1 MiB', async ({ limit, count, body }) => {
    responseHeaders = { 'x-agentstate-calls': `${limit}` };
    const client = await connected();
    const calls = Promise.all(names(count).map((id) => client.put('n', { id, body })));
    await pass(20);
    await respondToAll();
    expect((await calls).map(({ id }) => id)).toEqual(names(count));
    expect(sent.length).toBeLessThanOrEqual(count / 5);
    expect(Math.max(...sent.map(({ ids }) => ids.length))).toBeLessThanOrEqual(limit);
    expect(Math.max(...sent.map((one) => Buffer.byteLength(one.body)))).toBeLessThanOrEqual(1024 * 1024);
  });

  test('a burst of a new client waits for the first response, even an error, and then shares', async () => {
    const client = new Client('http://node', { token: null, fetch: heldFetch, shareRequests: true });
    const [first] = names(40).map((id) => client.get('n', id));
    await pass();
    expect(sent).toHaveLength(16);
    const problem = { status: 404, code: 'not_found', detail: 'none' };
    sent[0]?.respond(Response.json(problem, { status: 404, headers: ANNOUNCEMENT }));
    await expect(first).rejects.toThrow(NotFoundError);
    await pass();
    expect(sentIds().slice(16)).toEqual([names(40).slice(16)]);
  });

  test('without a first response, the burst continues after a short wait', async () => {
    const client = new Client('http://node', { token: null, fetch: heldFetch, shareRequests: true });
    for (const id of names(40)) void client.get('n', id);
    await pass(250);
    expect(sent).toHaveLength(40);
  });

  test('a refused route is tried again after a minute', async () => {
    const client = await connected();
    const getTwo = async (): Promise<number> => {
      sent = [];
      void Promise.all([client.get('n', 'a'), client.get('n', 'b')]);
      await pass();
      return sent.length;
    };
    await getTwo();
    sent[0]?.respond(new Response('', { status: 404 }));
    await respondToAll();
    await pass(59_000);
    expect(await getTwo()).toBe(2);
    await respondToAll();
    await pass(1_000);
    expect(await getTwo()).toBe(1);
  });

  test('shared gets go to the leader, and stale ones to the endpoint', async () => {
    const leader = { 'x-agentstate-leader': 'http://leader', 'x-agentstate-leader-instance': '2-a' };
    const identity = { 'x-agentstate-instance': '2-a', 'x-agentstate-region': 'us' };
    responseHeaders = { ...ANNOUNCEMENT, ...leader, ...identity };
    const client = await connected();
    for (let round = 0; round < 15; round++) {
      sent = [];
      for (const consistency of ['linearizable', 'stale'] as const)
        for (const id of ['a', 'b']) void client.get('n', id, { consistency });
      await respondToAll();
    }
    expect(sent.map(({ url }) => url)).toEqual([
      'http://leader/v1/n/calls',
      'http://node/v1/n/calls?consistency=stale',
    ]);
  });
});

describe('signals', () => {
  const reason = new Error('enough');

  test('a call that is aborted while it gathers is never sent', async () => {
    const client = await connected();
    const controller = new AbortController();
    void client.delete('n', 'slow');
    await pass();
    const aborted = client.delete('n', 'a', { signal: controller.signal });
    void Promise.all([client.delete('n', 'b'), client.delete('n', 'c')]);
    await pass();
    controller.abort(reason);
    await expect(aborted).rejects.toBe(reason);
    await pass(1);
    expect(sentIds()).toEqual([['slow'], ['b', 'c']]);
  });

  test('an abort fails only its call, and the retry is the same request', async () => {
    const client = await connected();
    const [one, other] = [new AbortController(), new AbortController()];
    const aborted = client.put('n', { id: 'a', body: 1 }, { signal: one.signal });
    const kept = client.put('n', { id: 'b', body: 2 }, { signal: other.signal });
    await pass();
    one.abort(reason);
    await expect(aborted).rejects.toBe(reason);
    sent[0]?.respond(new Response('', { status: 504 }));
    await pass(100);
    await respondToAll();
    await expect(kept).resolves.toMatchObject({ id: 'b' });
    const [first, second] = sent.map(({ headers, body }) => ({ headers, body }));
    expect(second).toEqual(first);
    expect(getEventListeners(other.signal, 'abort')).toEqual([]);
  });

  test('the request and its retries end when all its calls are aborted', async () => {
    const client = await connected();
    const controller = new AbortController();
    const calls = Promise.allSettled(names(2).map((id) => client.get('n', id, controller)));
    await pass();
    controller.abort(reason);
    expect(await calls).toEqual(names(2).map(() => ({ status: 'rejected', reason })));
    await pass();
    expect([sent.length, sent[0]?.signal.aborted, jest.getTimerCount()]).toEqual([1, true, 0]);
  });
});

describe('the context of a call', () => {
  const context = new AsyncLocalStorage<string>();

  test('calls with different tokens never share a request, also in a retry', async () => {
    const client = await connectedWith({ token: () => context.getStore() ?? 'none' });
    for (const at of [1, 2, 3, 4, 5]) {
      for (const user of ['zoe', 'zuri']) void context.run(user, () => client.delete('n', `${user}${at}`));
      await pass();
    }
    expect(inspect(client.namespace('n'), { depth: 9, showHidden: true })).not.toContain('zoe');
    await respondToAll();
    for (const { respond } of sent) respond(new Response('', { status: 504 }));
    await pass(100);
    expect(sent.map(({ headers, ids }) => `${headers['authorization']}: ${ids.join()}`).sort()).toEqual([
      'Bearer zoe: zoe1',
      ...Array<string>(2).fill('Bearer zoe: zoe2,zoe3,zoe4,zoe5'),
      'Bearer zuri: zuri1',
      ...Array<string>(2).fill('Bearer zuri: zuri2,zuri3,zuri4,zuri5'),
    ]);
  });

  test('each call has the trace of its caller, and calls without one are apart', async () => {
    const client = await connected();
    const registry = Symbol.for('opentelemetry.js.api.1');
    const inject = (trace: unknown, carrier: object, setter: { set(...all: unknown[]): void }): unknown =>
      trace && setter.set(carrier, 'traceparent', trace);
    Reflect.set(globalThis, registry, {
      context: { active: () => context.getStore() },
      propagation: { inject },
    });
    for (const id of ['a', 'b']) void context.run(`trace-${id}`, () => client.get('n', id));
    for (const id of ['c', 'd']) void client.get('n', id);
    Reflect.deleteProperty(globalThis, registry);
    await pass();
    expect(sent.map(({ heads }) => heads.map(({ headers }) => headers?.['traceparent']))).toEqual([
      ['trace-a', 'trace-b'],
      [undefined, undefined],
    ]);
  });

  test.each(['passes', 'installs'])('by default, a fetch that the program %s sees each call', async (how) => {
    if (how === 'installs') jest.spyOn(globalThis, 'fetch').mockImplementation(heldFetch);
    const client = await connected(how === 'passes' ? { fetch: heldFetch } : {});
    void Promise.all([client.get('n', 'a'), client.get('n', 'b')]);
    await pass();
    expect(sentIds()).toEqual([['a'], ['b']]);
  });
});
