import { IMPORT_MEDIA_TYPE } from '#contracts';
import { nextExpiryMs } from '#state-machine';
import { until } from '../../../tools/launcher/until';
import { CALLS_TYPE, framed } from './shared-requests';
import { type SendOptions, startTestServer, type TestResponse, type TestServer } from './test-server';

/**
 * Goal: on every write route, a repeated Idempotency-Key returns the first response and changes nothing, and the same key
 * with another request gets 422. Method: one table of requests, which must cover the routes of the OpenAPI document.
 */
type Request = readonly [method: string, path: string, options?: SendOptions];

let test: TestServer;
/** Each test has its own namespace. */
let ns: string;
let namespaces = 0;

/** For a hook that does the work of all routes, which would otherwise have the deadline of a single test. */
const SHARED_SETUP_TIMEOUT_MS = 600_000;
const TEXT = { 'content-type': 'text/plain' };
const MERGE_PATCH = { 'content-type': 'application/merge-patch+json' };
const LEASE = { key: 'held', owner: 'me' };
const post = (path: string, json: unknown): Request => ['POST', path, { json }];
const text = (method: string, id: string, body: string): Request => [
  method,
  `/streams/${id}`,
  { body, headers: TEXT },
];

const calls = (id: string): Request => [
  'POST',
  '/calls',
  {
    headers: CALLS_TYPE,
    body: framed([
      { op: 'put', id, body: '{}' },
      { op: 'delete', id: 'a' },
    ]),
  },
];

const imported = (id: string): Request => [
  'POST',
  '/import',
  { headers: { 'content-type': IMPORT_MEDIA_TYPE }, json: { commits: [{ objects: [{ id }] }] } },
];

/** For each route: a request, and another one that must not share its key. */
const WRITES: Record<string, (token: number) => readonly [Request, Request]> = {
  'POST /objects': () => [post('/objects', { body: 1 }), post('/objects', { body: 2 })],
  'PUT /objects/{id}': () => [
    ['PUT', '/objects/a', { json: {} }],
    ['PUT', '/objects/b', { json: {} }],
  ],
  'PATCH /objects/{id}': () => [
    ['PATCH', '/objects/a', { json: { body: 1 }, headers: MERGE_PATCH }],
    ['PATCH', '/objects/a', { json: { body: 2 }, headers: MERGE_PATCH }],
  ],
  'DELETE /objects/{id}': () => [
    ['DELETE', '/objects/a'],
    ['DELETE', '/objects/b'],
  ],
  'POST /batch': () => [
    post('/batch', {
      ops: [
        { op: 'put', id: 'c' },
        { op: 'delete', id: 'a' },
      ],
    }),
    post('/batch', { ops: [{ op: 'put', id: 'c' }] }),
  ],
  'POST /calls': () => [calls('c'), calls('d')],
  'POST /import': () => [imported('c'), imported('d')],
  'POST /lease/acquire': () => [
    post('/lease/acquire', { ...LEASE, ttl: 3_600 }),
    post('/lease/acquire', { ...LEASE, ttl: 3_601 }),
  ],
  'POST /lease/renew': (token) => [
    post('/lease/renew', { ...LEASE, token, ttl: 3_600 }),
    post('/lease/renew', { ...LEASE, token, ttl: 3_601 }),
  ],
  'POST /lease/release': (token) => [
    post('/lease/release', { ...LEASE, token }),
    post('/lease/release', { ...LEASE, token: token + 1 }),
  ],
  'POST /claim': () => [
    post('/claim', { owner: 'me', ttl: 3_600 }),
    post('/claim', { owner: 'you', ttl: 3_600 }),
  ],
  'POST /runs': () => [post('/runs', { thread: 'a' }), post('/runs', { thread: 'b' })],
  'POST /runs/claim': () => [
    post('/runs/claim', { owner: 'me', ttl: 3_600 }),
    post('/runs/claim', { owner: 'you', ttl: 3_600 }),
  ],
  'POST /runs/{id}/answers': () => [
    post('/runs/waiting/answers', { question: 'ok', value: 1 }),
    post('/runs/waiting/answers', { question: 'ok', value: 2 }),
  ],
  'POST /runs/{id}/stop': () => [post('/runs/waiting/stop', {}), post('/runs/queued/stop', {})],
  'POST /runs/{id}/retry': () => [post('/runs/failed/retry', {}), post('/runs/queued/retry', {})],
  'POST /runs/terminate': () => [
    post('/runs/terminate', { thread: 'queued' }),
    post('/runs/terminate', { thread: 'waiting' }),
  ],
  'PUT /triggers/{id}': () => [
    ['PUT', '/triggers/new', { json: { every_seconds: 3_600 } }],
    ['PUT', '/triggers/new', { json: { every_seconds: 3_601 } }],
  ],
  'DELETE /triggers/{id}': () => [
    ['DELETE', '/triggers/old'],
    ['DELETE', '/triggers/other'],
  ],
  'POST /delete': () => [post('/delete', {}), ['DELETE', '']],
  'DELETE ': () => [['DELETE', ''], post('/delete', {})],
  'POST /erase': () => [post('/erase', { prefix: 'a' }), post('/erase', { prefix: 'b' })],
  'POST /fork': () => [post('/fork', { to: `${ns}-one` }), post('/fork', { to: `${ns}-two` })],
  'POST /merge': () => [
    post('/merge', { from: `${ns}-draft` }),
    post('/merge', { from: `${ns}-draft`, on_conflict: 'ours' }),
  ],
  'POST /rewind': () => [post('/rewind', { at_seq: 0 }), post('/rewind', { at_seq: 1 })],
  'PUT /streams/{id}': () => [text('PUT', 'new', 'x'), text('PUT', 'new', 'y')],
  'POST /streams/{id}': () => [text('POST', 's', 'x'), text('POST', 's', 'y')],
  'DELETE /streams/{id}': () => [
    ['DELETE', '/streams/s'],
    ['DELETE', '/streams/t'],
  ],
};
const READS = [
  'POST /get',
  'POST /query',
  'POST /runs/news',
  'POST /runs/work',
  'POST /search',
  'POST /watch',
];
/** A report has a sequence number instead; see runs.spec.ts. */
const NUMBERED = ['POST /runs/reports'];
/** A repeated grant leaves an unused permit, which expires. A repeated end changes nothing. */
const HARMLESS = ['POST /runs-permits', 'DELETE /runs-permits/{name}'];
const HEADERS = ['etag', 'location', 'stream-next-offset', 'x-commit-seq'];

beforeAll(async () => {
  test = await startTestServer({ ERASURE_ROUNDS_PER_DAY: '1000' });
});
beforeEach(() => void (ns = `n${++namespaces}`));
afterEach(() => jest.restoreAllMocks());

function send([method, path, options]: Request, key?: string): Promise<TestResponse> {
  const headers = { ...options?.headers, ...(key && { 'idempotency-key': key }) };
  return test.send(method, `/v1/${ns}${path}`, { ...options, headers });
}

/** Writes something for every request to change. Returns the token of the lease. */
async function fill(): Promise<number> {
  for (const id of ['a', 'b']) await send(['PUT', `/objects/${id}`, { json: { body: 0 } }]);
  for (const id of ['s', 't']) await send(text('PUT', id, 'old'));
  return (await send(post('/lease/acquire', { ...LEASE, ttl: 7_200 }))).json<{ token: number }>().token;
}

async function endAttempt(run: string, end: object): Promise<void> {
  await send(post('/runs', { thread: run, id: run }));
  const [claimed] = (await send(post('/runs/claim', { owner: 'me', ttl: 3_600 }))).json<
    { lease: { token: number } }[]
  >();
  await send(post('/runs/reports', { reports: [{ run, token: claimed?.lease.token, seq: 0, end }] }));
}

async function sendRuns(): Promise<void> {
  await endAttempt('waiting', { type: 'wait', questions: [{ id: 'ok' }] });
  await endAttempt('failed', { type: 'fail', error: 'down' });
  await send(post('/runs', { thread: 'queued', id: 'queued' }));
}

async function prepare(route = ''): Promise<number> {
  const token = await fill();
  if (route.includes('/runs')) await sendRuns();
  if (route.includes('/triggers')) await send(['PUT', '/triggers/old', { json: { every_seconds: 3_600 } }]);
  await send(post('/fork', { to: `${ns}-draft` }));
  await test.send('PUT', `/v1/${ns}-draft/objects/merged`, { json: {} });
  return token;
}

const rows = () => [...test.state().scan({ gte: Uint8Array.of(0x10), lt: Uint8Array.of(0xfe) })];
const allText = () => Buffer.concat(rows().flat()).toString('latin1');

/** Waits for the erasure that a response names, because it changes rows until it is done. */
async function erased({ headers }: TestResponse): Promise<void> {
  const state = async () => (await test.send('GET', headers.location ?? '')).json()['state'];
  await until('the erasure', async () => (await state()) === 'done');
}

const supportLevel = (level: number) => jest.spyOn(test.engine, 'commandLevel', 'get').mockReturnValue(level);

/** The response to an erasure shows its present progress. */
function summary(route: string, { status, text, headers }: TestResponse): unknown {
  return route === 'POST /erase'
    ? [status, headers.location]
    : [status, text, HEADERS.map((name) => headers[name]?.toString().replace(/^http:..[^/]+/, ''))];
}

it('covers every route that writes to a namespace', async () => {
  const { paths } = (await test.send('GET', '/openapi.json')).json<{ paths: Record<string, object> }>();
  const routes = Object.entries(paths)
    .filter(([path]) => path.startsWith('/v1/{ns}'))
    .flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => `${method.toUpperCase()} ${path.slice('/v1/{ns}'.length)}`),
    );
  expect(routes.filter((route) => !route.startsWith('GET')).sort()).toEqual(
    [...Object.keys(WRITES), ...READS, ...NUMBERED, ...HARMLESS].sort(),
  );
});

it.each(Object.entries(WRITES))('%s happens once for a key', async (route, requests) => {
  const [request, other] = requests(await prepare(route));
  const first = await send(request, 'k');
  expect(first.status).toBeLessThan(300);
  expect(first.headers['idempotency-replayed']).toBeUndefined();
  if (route === 'POST /erase') await erased(first);
  await fill();
  // The data of deleted streams expires at once, and that must not happen during the retry.
  await until('the expiries', () => (nextExpiryMs(test.state()) ?? Infinity) > Date.now() + 600_000);
  const before = rows();

  const retry = await send(request, 'k');
  expect(summary(route, retry)).toEqual(summary(route, first));
  expect(retry.headers['idempotency-replayed']).toBe('true');
  for (const refused of [other, post('/objects', { id: 'other route' })])
    expect((await send(refused, 'k')).json()).toMatchObject({ status: 422, code: 'idempotency_key_reused' });
  expect(rows()).toEqual(before);
});

it.each(Object.entries(WRITES))('%s refuses the key of a put', async (route, requests) => {
  const [request] = requests(await prepare(route));
  await send(post('/objects', { id: 'first' }), 'k');
  expect((await send(request, 'k')).status).toBe(422);
});

describe('after an erasure', () => {
  const sent = new Map<string, { ns: string; request: Request; first: TestResponse }>();
  const key = () => `key-of-ada-in-${ns}.`;

  // The erasures of all routes share their rounds, each of which rewrites the files of the group.
  beforeAll(async () => {
    const erasures = [];
    for (const [route, requests] of Object.entries(WRITES)) {
      ns = `n${++namespaces}`;
      const [request] = requests(await prepare(route));
      sent.set(route, { ns, request, first: await send(request, key()) });
    }
    expect(allText()).toContain('key-of-ada');
    for ({ ns } of sent.values()) erasures.push(await send(post('/erase', { prefix: 'unrelated' })));
    for (const erasure of erasures) await erased(erasure);
  }, SHARED_SETUP_TIMEOUT_MS);

  it.each(Object.keys(WRITES))('%s has lost its key, and still happens once', async (route) => {
    const { request, first, ns: own } = sent.get(route)!;
    ns = own;
    expect(allText()).not.toContain(key());
    expect(summary(route, await send(request, key()))).toEqual(summary(route, first));
  });
});

it('repeats the refusal of an append', async () => {
  expect((await send(text('POST', 's', 'x'), 'k')).status).toBe(404);
  await send(text('PUT', 's', ''));
  const { status, headers } = await send(text('POST', 's', 'x'), 'k');
  expect([status, headers['idempotency-replayed']]).toEqual([404, 'true']);
});

it('does not store erased data for the retry of a refused write', async () => {
  const create: Request = [
    'PUT',
    '/objects/ada',
    { json: { tags: { user: 'u' } }, headers: { 'if-none-match': '*' } },
  ];
  expect([(await send(create, '1')).status, (await send(create, '2')).status]).toEqual([200, 412]);
  await erased(await send(post('/erase', { tags: { user: 'u' } })));
  for (const key of ['1', '2']) expect((await send(create, key)).json()).toMatchObject({ code: 'gone' });
  expect((await send(['GET', '/objects/ada'])).status).toBe(404);
});

it('finds an erasure that an older release has started', async () => {
  supportLevel(5);
  const first = await send(post('/erase', { prefix: 'a' }), 'k');
  supportLevel(6);
  expect((await send(post('/erase', { prefix: 'a' }), 'k')).headers.location).toBe(first.headers.location);
});

describe('the deletion of a namespace', () => {
  const remove = (key?: string, headers = {}) => send(['DELETE', '', { headers }], key);
  const streams = async () => (await send(['GET', '/streams'])).json<unknown[]>().length;

  it('deletes more streams than fit into one command, once', async () => {
    const create = {
      op: 'create',
      contentType: 'text/plain',
      isClosed: false,
      data: new Uint8Array(),
    } as const;
    const operations = Array.from({ length: 1_030 }, (_, at) => ({ ...create, id: `${at}` }));
    await test.engine.write({ kind: 'streams', ns, operations }, { timeoutMs: 60_000 });
    const first = await remove('k');
    expect(first.json()).toMatchObject({ deleted: 1_030, more: false });
    await fill();
    expect([(await remove('k')).text, await streams()]).toEqual([first.text, 2]);
  });

  it('ends a retry where the time of the first request was over', async () => {
    await fill();
    const now = performance.now.bind(performance);
    const write = test.engine.write.bind(test.engine);
    // The clock stays ahead, because the engine needs it to be monotonic.
    jest
      .spyOn(test.engine, 'write')
      .mockImplementationOnce((...request) =>
        write(...request).finally(() => (performance.now = () => now() + 60_000)),
      );
    const first = await remove('k');
    expect(first.json()).toMatchObject({ deleted: 2, more: true });
    expect([(await remove('k')).text, await streams()]).toEqual([first.text, 2]);
  });

  it('keeps the streams if its fence is stale', async () => {
    await send(text('PUT', 's', 'x'));
    expect((await remove(undefined, { 'if-resource': 'held', 'if-fence': '1' })).status).toBe(409);
    expect(await streams()).toBe(1);
  });

  it('sends only commands that older nodes support', async () => {
    supportLevel(5);
    test.commands.length = 0;
    await fill();
    await send(text('POST', 's', 'x'), 'append');
    expect((await remove('k')).json()).toMatchObject({ deleted: 4, more: false });
    expect(JSON.stringify(test.commands)).not.toMatch(/"streams":|sourceEpoch|"key":"append"/);
    await fill();
    await remove('k');
    expect(await streams()).toBe(2);
  });
});
