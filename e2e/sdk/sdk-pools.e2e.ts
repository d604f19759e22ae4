import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import {
  Client,
  ConfigurationError,
  type Run,
  RunFailed,
  type RunHandler,
  type RunStatus,
} from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { whileServing } from '../launcher/served-run';

/** Goal: one worker serves all tenants of a pattern. Method: workers in this process, on a real node. */
const scratch = new Scratch();
let url: string;
let client: Client;
let prefix: string;
let warnings: jest.SpyInstance;
beforeAll(async () => {
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
  client = new Client(url, { token: null });
});
beforeEach(() => {
  prefix = `${randomUUID()}/`;
  warnings = jest.spyOn(console, 'warn').mockImplementation(() => undefined);
});
afterEach(() => warnings.mockRestore());
afterAll(() => scratch.clear());

/** Neither a suspension nor a renewal can deliver a change in place of the news. */
const STAYING = { suspendAfterSeconds: 86_400, ttlSeconds: 3_600 };
const asks: RunHandler = ({ ask }) => ask('sure');
const send = (tenant: string, input: unknown = null, agent?: string) =>
  client.runs(prefix + tenant).send(randomUUID(), input, { agent });
const runsOf = (run: Run) => client.runs(run.namespace as string);
const reaches = (run: Run, status: RunStatus) =>
  until(`the status ${status}`, async () => {
    const found = await runsOf(run).get(run.id);
    return found.status === status && found;
  });
const waiting = async (tenant: string) => reaches(await send(tenant), 'waiting');
const warned = () => warnings.mock.calls.map(([, text]) => String(text));

type Interception = (path: string, init: RequestInit, send: () => Promise<Response>) => Promise<Response>;
/** Returns a client whose requests pass a faulty network. */
const intercepted = (intercept: Interception) =>
  new Client(url, {
    token: null,
    fetch: (target, init = {}) =>
      intercept(decodeURIComponent(new URL(target).pathname), init, () => fetch(target, init)),
  });

test('serves two agents with one concurrency, lets tenants take turns, and lists the failures of all', async () => {
  const started: unknown[] = [];
  let running = 0;
  let most = 0;
  const handler =
    (agent: string): RunHandler =>
    async (run) => {
      started.push(run.input);
      most = Math.max(most, ++running);
      await until('all slots to be used', () => most >= 4);
      await run.emit('working');
      running -= 1;
      if (run.input === 'fails') throw new RunFailed('as asked');
      return [agent, run.namespace, run.firstId === run.id];
    };
  await Promise.all(Array.from({ length: 60 }, () => send('busy', 'batch', 'batch')));
  const failing = [await send('b', 'fails', 'chat'), await send('a', 'fails', 'chat')];
  const chat = await send('new', 'chat', 'chat');
  const pool = client.runs(`${prefix}*`);
  const handlers = { chat: handler('chat'), batch: handler('batch') };
  await whileServing(pool, handlers, { concurrency: 4, onError: undefined }, async () => {
    expect((await reaches(chat, 'done')).output).toEqual(['chat', `${prefix}new`, true]);
    const later = await reaches(await send('later', null, 'batch'), 'done');
    expect(later.output).toEqual(['batch', `${prefix}later`, true]);
    await Promise.all(failing.map((run) => reaches(run, 'failed')));
  });
  expect(most).toBe(4);
  expect(started.indexOf('chat')).toBeLessThan(20);
  expect(warned()).toContainEqual(expect.stringContaining(`in "${prefix}a": attempt 1 failed`));
  const failed = await pool.list({ status: 'failed', agent: 'chat' });
  expect(failed.map(({ id }) => id).sort()).toEqual(failing.map(({ id }) => id).sort());
});

test('gives another tenant a slot, although the waking handlers of one always need it', async () => {
  const started = new Set<string>();
  let isOver = false;
  const handler: RunHandler = async ({ id, input, sleep, hold }) => {
    started.add(id);
    for (let step = 0; input === 'loop' && !isOver; step++) {
      await sleep(`pause ${step}`, 0.001);
      await hold(() => setTimeout(200));
    }
  };
  await Promise.all([1, 2, 3, 4].map(() => send('big', 'loop')));
  await whileServing(client.runs(`${prefix}*`), handler, STAYING, async () => {
    await until('several loops', () => started.size >= 3);
    for (const name of ['a', 'b', 'c']) expect((await reaches(await send(name), 'done')).attempts).toBe(1);
    isOver = true;
  });
});

test('lists by the time of the last change, and returns the runs in the order of their creation', async () => {
  const afterChange = async (run: Run) => {
    await until('the next millisecond', () => Date.now() > Date.parse(run.updatedAt) + 1);
    return run;
  };
  const sent: Run[] = [];
  for (const tenant of ['c', 'b', 'a']) sent.push(await afterChange(await send(tenant)));
  const stopped = await client.runs(`${prefix}c`).stop(sent[0]!.id);
  const tenants = async (options: object) =>
    (await client.runs(`${prefix}*`).list(options)).map(({ namespace }) => namespace.slice(prefix.length));
  expect(await tenants({})).toEqual(['c', 'b', 'a']);
  expect(await tenants({ limit: 2 })).toEqual(['c', 'a']);
  expect(await tenants({ since: new Date(stopped.updatedAt) })).toEqual(['c']);
  expect(await tenants({ until: stopped.updatedAt })).toEqual(['b', 'a']);
  expect(stopped).toMatchObject({ continues: null, successor: null });
});

test('continues a listed run after its stored effects', async () => {
  let payments = 0;
  const handler: RunHandler = async ({ id, firstId, once: step }) => {
    await step('pay', () => ++payments);
    if (id === firstId) throw new RunFailed('the provider is down');
    return firstId;
  };
  const pool = client.runs(`${prefix}*`);
  await whileServing(pool, handler, {}, async () => {
    const { id } = await reaches(await send('a'), 'failed');
    const [failed] = await pool.list({ status: 'failed' });
    const runs = client.runs(failed!.namespace);
    const next = await runs.retry(id);
    expect(await reaches(next, 'done')).toMatchObject({ continues: id, output: id });
    expect((await runs.get(id)).successor).toBe(next.id);
  });
  expect(payments).toBe(1);
});

test('refuses the calls that need one namespace, and ambiguous handlers', async () => {
  const pool = client.runs(`${prefix}*`);
  const calls = [
    pool.send('t', null),
    pool.get('r'),
    pool.wait('r'),
    pool.events('r').next(),
    pool.answer('r', 'q', true),
    pool.stop('r'),
    pool.retry('r'),
    pool.terminate('t'),
    pool.list({ thread: 't' }),
  ];
  for (const outcome of await Promise.allSettled(calls))
    expect(String((outcome as PromiseRejectedResult).reason)).toMatch(
      /^ConfigurationError.*client\.runs\(run\.namespace\)/,
    );
  const signal = AbortSignal.abort();
  await expect(pool.serve({ chat: asks }, { agent: 'chat', signal })).rejects.toThrow(ConfigurationError);
  await expect(pool.serve({}, { signal })).rejects.toThrow(ConfigurationError);
});

test('serves the agents of one namespace, the oldest run first', async () => {
  const runs = client.runs(`${prefix}one`);
  const sent = [
    await runs.send('z', null, { agent: 'b' }),
    await runs.send('y', null),
    await runs.send('x', null, { agent: 'a' }),
  ];
  const order: string[] = [];
  const handlers = new Map(
    ['a', 'b', null].map((agent): [string | null, RunHandler] => [
      agent,
      ({ thread }) => Promise.resolve(order.push(`${agent} ${thread}`)),
    ]),
  );
  await whileServing(runs, handlers, {}, () => Promise.all(sent.map((run) => reaches(run, 'done'))));
  expect(order).toEqual(['b z', 'null y', 'a x']);
});

test('keeps few sockets for 300 waiting tenants, and delivers their answers and stops', async () => {
  const sockets = new Set<Socket>();
  const relay = createServer((socket) => {
    const node = connect(Number(new URL(url).port), '127.0.0.1');
    sockets.add(socket.on('close', () => sockets.delete(socket)));
    for (const end of [socket, node]) end.setNoDelay().on('error', () => undefined);
    socket.pipe(node).pipe(socket);
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  const worker = new Client(`http://127.0.0.1:${(relay.address() as AddressInfo).port}`, { token: null });
  const sent: Run[] = [];
  for (let tenant = 0; tenant < 300; tenant++) sent.push(await send(`t${tenant}`));
  const renewed = new Set<string>();
  const checks: (() => void)[] = [];
  const handler: RunHandler = (run) => {
    const { expiresAt } = run.lease;
    checks.push(() => run.lease.expiresAt !== expiresAt && renewed.add(run.id));
    return run.ask('sure');
  };
  const options = { ...STAYING, ttlSeconds: 30, concurrency: 64, maxStaying: 300 };
  try {
    await whileServing(worker.runs(`${prefix}*`), handler, options, async () => {
      await until(
        'a renewal of each lease',
        () => (checks.forEach((check) => check()), renewed.size === 300),
      );
      // Requests that are slow on a busy machine can add some.
      expect(sockets.size).toBeLessThan(60);
      const [answered, stopped] = sent as [Run, Run];
      await runsOf(answered).answer(answered.id, 'sure', 'yes');
      await runsOf(stopped).stop(stopped.id);
      expect((await reaches(answered, 'done')).output).toBe('yes');
      await reaches(stopped, 'stopped');
      expect(checks).toHaveLength(300);
    });
  } finally {
    for (const socket of sockets) socket.destroy();
    relay.close();
  }
});

test('catches up after missed news, while the requests of another tenant fail', async () => {
  let network: 'up' | 'without news' | 'without cursor' = 'up';
  let isBroken = false;
  const worker = intercepted(async (path, init, forward) => {
    if (isBroken && path.includes(`${prefix}broken`)) throw new TypeError('fetch failed');
    if (!path.endsWith('/news')) return forward();
    const response = await forward();
    if (network === 'up') return response;
    await until('the network', () => network === 'without cursor');
    network = 'up';
    const body = JSON.stringify({ ...(JSON.parse(init.body as string) as object), cursor: undefined });
    return fetch(`${url}/v1/${encodeURIComponent(`${prefix}*`)}/runs/news`, { ...init, body });
  });
  await whileServing(worker.runs(`${prefix}*`), asks, STAYING, async () => {
    const [broken, answered, stopped] = [await waiting('broken'), await waiting('a'), await waiting('b')];
    network = 'without news';
    isBroken = true;
    for (const run of [broken, answered]) await runsOf(run).answer(run.id, 'sure', true);
    await runsOf(stopped).stop(stopped.id);
    network = 'without cursor';
    await Promise.all([reaches(answered, 'done'), reaches(stopped, 'stopped')]);
    isBroken = false;
    await reaches(broken, 'done');
  });
});

test('applies a stop that overtakes the response to its claim', async () => {
  let hasStopNews = false;
  let hasPolled = false;
  let hasPassedStop = false;
  const worker = intercepted(async (path, init, forward) => {
    if (path.endsWith('/news')) {
      hasPolled ||= (init.body as string).includes('cursor');
      hasPassedStop ||= hasStopNews;
    }
    const response = await forward();
    if (path.endsWith('/news')) hasStopNews ||= (await response.clone().text()).includes('runs/run/');
    if (path.endsWith('/claim') && response.status === 200) await until('the news', () => hasPassedStop);
    return response;
  });
  const untilAborted: RunHandler = ({ signal }) => once(signal, 'abort');
  await whileServing(worker.runs(`${prefix}*`), untilAborted, STAYING, async () => {
    // The first claim is then over, which covers the first news.
    await until('the first news', () => hasPolled);
    for (const tenant of ['first', 'second']) {
      const run = await reaches(await send(tenant), 'running');
      await runsOf(run).stop(run.id);
      await reaches(run, 'stopped');
      hasStopNews = hasPassedStop = false;
    }
  });
});

test('continues after the removal and the rewind of a tenant, and names them to onError', async () => {
  const onError = jest.fn();
  const options = { ...STAYING, ttlSeconds: 6, onError };
  await whileServing(client.runs(`${prefix}*`), asks, options, async () => {
    const { commit_seq: atSeq } = await client.put(`${prefix}rewound`, { id: 'note', body: 1 });
    const lost = [await waiting('removed'), await waiting('rewound')];
    await client.removeNamespace(`${prefix}removed`);
    await client.rewind(`${prefix}rewound`, { atSeq });
    const run = await waiting('other');
    await runsOf(run).answer(run.id, 'sure', true);
    await reaches(run, 'done');
    await until('the loss of the removed run', () =>
      onError.mock.calls.some(([, id, namespace]) => id === lost[0]!.id && namespace === `${prefix}removed`),
    );
  });
});

describe.each(['*', 'a'])('with max_running, the worker for %s', (scope) => {
  beforeEach(() => client.setSettings(`${prefix}*`, { max_running: 1 }));

  it('serves parents and their children, one at a time', async () => {
    let running = 0;
    let most = 0;
    const handler: RunHandler = async ({ input, call, once: step, namespace }) => {
      const work = async () => {
        most = Math.max(most, ++running, (await client.runs(namespace).list({ status: 'running' })).length);
        return --running;
      };
      await step('before', work);
      if (input !== null) return input;
      const outputs = await Promise.all([call('one', 1), call('two', 2)]);
      await step('after', work);
      return outputs;
    };
    await whileServing(client.runs(prefix + scope), handler, { concurrency: 8 }, async () => {
      const parents = await Promise.all([send('a'), send('a'), send('a')]);
      for (const parent of parents) expect((await reaches(parent, 'done')).output).toEqual([1, 2]);
    });
    expect(most).toBe(1);
  });

  it('starts no effect in an answered handler, which leaves until there is room', async () => {
    const steps: string[] = [];
    let hasLeft = false;
    let mayEnd = false;
    const handler: RunHandler = async ({ input, ask, once: step }) => {
      if (input === 'blocks') return until('the end', () => mayEnd).then(() => steps.push('unblocked'));
      await ask('sure').catch((error: unknown) => {
        hasLeft = true;
        throw error;
      });
      return step('pay', () => steps.push('paid'));
    };
    await whileServing(client.runs(prefix + scope), handler, { ...STAYING, concurrency: 2 }, async () => {
      const run = await waiting('a');
      await reaches(await send('a', 'blocks'), 'running');
      await runsOf(run).answer(run.id, 'sure', true);
      await until('the handler to leave', () => hasLeft || steps.length > 0);
      mayEnd = true;
      expect(await reaches(run, 'done')).toMatchObject({ attempts: 1 });
    });
    expect(steps).toEqual(['unblocked', 'paid']);
  });
});

test.each([
  ['*', 5],
  ['a', 3],
])('the worker for %s warns at the limit of watchers, but not for each attempt', async (scope, count) => {
  const node = await scratch.start({ dataDir: await scratch.folder(), environment: { MAX_WATCHERS: '1' } });
  let refusals = 0;
  const own = new Client(node.url, {
    token: null,
    fetch: async (target, init) => {
      const response = await fetch(target, init);
      if (response.status === 429) refusals += 1;
      return response;
    },
  });
  const runs = own.runs(prefix + scope);
  const options = { onError: undefined as never };
  await whileServing(runs, asks, options, () =>
    whileServing(runs, asks, options, () => until('several refusals', () => refusals >= count)),
  );
  expect(warned()).toContainEqual(expect.stringMatching(/the worker for ".*[a*]" can't .*too_many_watchers/));
  expect(warned().length).toBeLessThan(refusals);
});

describe.each(['*', 'a'])('if a node is not ready, the worker for %s', (scope) => {
  const NOT_READY = { status: 503, code: 'not_ready', detail: 'This node is not up to date.' };
  const refusal = () => Promise.resolve(Response.json(NOT_READY, { status: 503 }));
  const isOfWorker = (path: string) => /\/(claim|news|watch)$/.test(path);

  it('passes no error to onError if the retry succeeds', async () => {
    const refused = new Set<string>();
    const own = intercepted((path, _, pass) => {
      if (!isOfWorker(path) || refused.has(path)) return pass();
      refused.add(path);
      return refusal();
    });
    const onError = jest.fn();
    const handler: RunHandler = () => Promise.resolve(1);
    await whileServing(own.runs(prefix + scope), handler, { onError }, async () =>
      reaches(await send('a'), 'done'),
    );
    expect(refused).toContainEqual(expect.stringMatching(/claim$/));
    expect(onError).not.toHaveBeenCalled();
  });

  it('passes the error to onError if all retries fail', async () => {
    const own = new Client(url, { token: null, retry: { maxRetries: 2, baseDelayMs: 1 }, fetch: refusal });
    const onError = jest.fn();
    await whileServing(own.runs(prefix + scope), asks, { onError }, () =>
      until('an error', () => onError.mock.calls.length > 0),
    );
    expect(onError).toHaveBeenCalledWith(
      expect.objectContaining({ code: 'not_ready' }),
      undefined,
      prefix + scope,
    );
  });
});

test('passes the warning about a group without a leader to onError only if it outlasts an election', async () => {
  let claims = 0;
  const own = intercepted(async (path, _, pass) => {
    if (!path.endsWith('/claim')) return pass();
    claims += 1;
    await setTimeout(10);
    return new Response(null, { status: 204, headers: { 'run-warning': 'No leader is known.' } });
  });
  const onError = jest.fn();
  await whileServing(own.runs(`${prefix}*`), asks, { onError }, async () => {
    await until('several claims', () => claims >= 3);
    expect(onError).not.toHaveBeenCalled();
    const now = performance.now.bind(performance);
    const later = jest.spyOn(performance, 'now').mockImplementation(() => now() + 30_000);
    await until('the error', () => onError.mock.calls.length > 0).finally(() => later.mockRestore());
  });
  expect(String(onError.mock.calls[0])).toContain('No leader is known.');
});
