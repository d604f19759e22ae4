/**
 * Goal: the workers of a pattern get the runs of all its namespaces, in turns and oldest first, within `max_running`.
 * Method: the requests of workers on a real server with several groups, whose clock skips ahead.
 */
import { until } from '../../../tools/launcher/until';
import { ALL, type Claimed, RunsApi, stay } from './runs-api';
import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

let test: TestServer;
let prefix: string;
let pool: RunsApi;
let tests = 0;
beforeAll(async () => {
  test = await startTestServer({ RAFT_GROUPS: '3' });
});
beforeEach(() => {
  prefix = `p${++tests}-`;
  pool = new RunsApi(test, `${prefix}*`);
});

interface News {
  readonly cursor: string;
  readonly missed: boolean;
  readonly objects: readonly { namespace: string; id: string }[];
}

const tenant = (name: string): RunsApi => pool.in(prefix + name);
const idsOf = (claimed: readonly Claimed[]): string[] => claimed.map(({ run }) => run.id);
const send = (name: string, id: string, more: object = {}) => tenant(name).send(id, { thread: id, ...more });
const finish = (claimed: Claimed) =>
  pool.in(claimed.run.namespace).report(claimed, { end: { type: 'done' } });
const limit = (name: string, maxRunning: number) =>
  test.send('PUT', `/admin/namespaces/${prefix}${name}`, { json: { max_running: maxRunning } });
const news = async (body: object): Promise<News> =>
  (await pool.call('POST', 'runs/news', { listener: 'ear', ...body })).json<News>();

async function oneByOne(worker: RunsApi, count: number, more: object = {}): Promise<string[]> {
  const ids: string[] = [];
  while (ids.length < count) ids.push(...idsOf(await worker.claim({ limit: 1, wait_seconds: 50, ...more })));
  return ids;
}

describe('the order of claims', () => {
  it('is that in which the runs became due, whatever their threads and agents are called', async () => {
    const api = tenant('a');
    await api.waiting('answered');
    await send('a', 'z', { agent: 'two' });
    await send('a', 'first', { thread: 'busy' });
    await send('a', 'second', { thread: 'busy' });
    await send('a', 'm', { agent: 'one' });
    await test.advanceClock(10);
    await api.answer('answered');
    await test.advanceClock(10);
    await send('a', 'a');
    // A further message doesn't move its thread to the end.
    await send('a', 'z2', { thread: 'z', agent: 'two' });
    const claimed = await api.claim({ agents: ['one', 'two', null] });
    expect(idsOf(claimed)).toEqual(['z', 'first', 'm', 'answered', 'a']);

    await send('a', 'older');
    await test.advanceClock(10);
    await finish(claimed[1]!);
    expect(idsOf(await api.claim())).toEqual(['older', 'second']);
  });

  it('keeps the place of a run whose worker has died or left', async () => {
    await send('a', 'died');
    await send('a', 'left');
    await tenant('a').claim({ limit: 1, ttl: 5 });
    const [left] = await tenant('a').claim({ limit: 1 });
    await send('a', 'fresh');
    await tenant('a').report(left!, { end: { type: 'hand_over' } });
    await test.advanceClock(6_000);
    await until('the end of the lease', async () => (await tenant('a').call('GET', 'leases')).text === '[]');
    expect(idsOf(await tenant('a').claim())).toEqual(['died', 'left', 'fresh']);
  });

  it('lets tenants take turns, and gives a new one the next free slot', async () => {
    for (const name of ['a', 'b', 'c', 'd']) for (const at of [1, 2, 3]) await send(name, `${name}${at}`);
    const first: string[] = [];
    while (first.length < 5) first.push(...idsOf(await pool.claim({ limit: 1 })));
    expect(first).toEqual(['a1', 'b1', 'c1', 'd1', 'a2']);
    await send('new', 'new1');
    expect(idsOf(await pool.claim({ limit: 1 }))).toEqual(['new1']);
    expect((await oneByOne(pool, 7)).slice(0, 3)).toEqual(['b2', 'c2', 'd2']);
  });

  it('gives all slots to the only tenant with work', async () => {
    for (const id of ['1', '2', '3', '4']) await send('a', id);
    expect(idsOf(await pool.claim({ limit: 3 }))).toEqual(['1', '2', '3']);
  });

  it('counts the turns of each agent separately', async () => {
    for (const name of ['a', 'b'])
      for (const at of [1, 2]) await send(name, `${name}${at}`, { agent: 'chat' });
    expect(idsOf(await pool.claim({ limit: 1, agent: 'chat' }))).toEqual(['a1']);
    await send('b', 'batch', { agent: 'batch' });
    await pool.claim({ agent: 'batch' });
    expect(idsOf(await pool.claim({ limit: 1, agent: 'chat' }))).toEqual(['b1']);
  });
});

describe('a claim of a pattern', () => {
  it('waits for a new namespace, and for a retry that becomes due', async () => {
    const waiting = pool.claim({ wait_seconds: 50, retry_delay_ms: 60_000 });
    await new RunsApi(test, 'outside').send('foreign');
    await send('new', 'r');
    const [claimed] = await waiting;
    expect(claimed!.run).toMatchObject({ id: 'r', namespace: `${prefix}new` });
    await tenant('new').report(claimed!, { end: { type: 'retry', error: 'later' } });
    expect(await pool.claim()).toEqual([]);
    const again = pool.claim({ wait_seconds: 200 });
    await test.advanceClock(61_000);
    expect(idsOf(await again)).toEqual(['r']);
  });

  it('skips a tenant above its max_qps, and serves it later', async () => {
    for (const id of ['a', 'b', 'c', 'd', 'e', 'f']) await send('slow', id);
    await test.send('PUT', `/admin/namespaces/${prefix}slow`, { json: { max_qps: 1 } });
    const startedMs = Date.now();
    await oneByOne(pool, 2, { limit: 6 });
    for (let at = 0; at < 4; at++) await pool.claim();
    const seconds = (Date.now() - startedMs) / 1_000;
    // The list counts towards the same limit.
    await test.send('PUT', `/admin/namespaces/${prefix}slow`, { json: {} });
    const running = (await pool.call('GET', 'runs?status=running')).json<unknown[]>();
    expect(running.length).toBeLessThanOrEqual(1 + seconds);
  });

  it('covers only the namespaces on which the token has all operations of a worker', async () => {
    pool = new RunsApi(await startTestServer({ CAP_KEY_ACTIVE: KEY }), pool.ns);
    for (const name of ['a', 'b']) await send(name, name);
    expect(idsOf(await pool.as('narrow', ALL, [`${prefix}b`, 'other*']).claim())).toEqual(['b']);
    for (const denied of [pool.as('other', ALL, 'other*'), pool.as('reader', ['LEASE', 'GET'])]) {
      const response = await denied.call('POST', 'runs/claim', { owner: 'w', ttl: 9 });
      expect([response.status, response.json()]).toMatchObject([403, { code: 'namespace_denied' }]);
    }
  });

  it('can be repeated when its role loses or gains a tenant', async () => {
    const server = await startTestServer({ CAP_KEY_ACTIVE: KEY, MAX_WATCHERS_PER_TOKEN: '2' });
    const admin = mint(claims({ ns: 'admin://global', ops: ['ADMIN'] }));
    const grant = (...names: string[]) =>
      server.send('PUT', '/admin/roles/pool', {
        json: { grants: [{ ns: names.map((name) => prefix + name), ops: ALL }] },
        token: admin,
      });
    pool = new RunsApi(server, pool.ns);
    await send('c', 'new');
    await grant('a', 'b');
    pool = new RunsApi(server, pool.ns, mint(claims({ ns: undefined, ops: undefined, roles: ['pool'] })));
    for (const names of [['a'], ['a', 'c']]) {
      const { cursor } = await news({});
      const claiming = [1, 2, 3].map(() =>
        pool.call('POST', 'runs/claim', { owner: 'w', ttl: 9, wait_seconds: 200 }),
      );
      const listening = [1, 2, 3].map(() =>
        pool.call('POST', 'runs/news', { listener: 'ear', cursor, wait_seconds: 200 }),
      );
      // The limit refuses the third request, so the others are waiting.
      await Promise.all([Promise.race(claiming), Promise.race(listening)]);
      await grant(...names);
      const statuses = (await Promise.all([...claiming, ...listening])).map(({ status }) => status);
      expect(statuses.sort()).toEqual([429, 429, 503, 503, 503, 503]);
    }
    expect(idsOf(await pool.claim())).toEqual(['new']);
  });

  it.each([
    ['a reserved pattern', 'admin%3A%2F%2F*', {}],
    ['a star within the name', 'a*b*', {}],
    ['agent and agents', 'a*', { agent: 'a', agents: ['b'] }],
    ['no agents', 'a*', { agents: [] }],
  ])('refuses %s', async (_, pattern, more) => {
    expect((await pool.in(pattern).call('POST', 'runs/claim', { owner: 'w', ttl: 9, ...more })).status).toBe(
      400,
    );
  });
});

describe('max_running', () => {
  it('caps each tenant across all workers, and follows a change of the setting', async () => {
    await limit('*', 2);
    for (const name of ['a', 'b']) for (const at of [1, 2, 3, 4, 5]) await send(name, `${name}${at}`);
    const claims = [pool, pool, pool, tenant('a'), tenant('b')].map((worker) => worker.claim());
    const claimed = (await Promise.all(claims)).flat();
    expect(idsOf(claimed).sort()).toEqual(['a1', 'a2', 'b1', 'b2']);
    const next = oneByOne(pool, 1);
    await finish(claimed.find(({ run }) => run.id === 'b1')!);
    expect(await next).toEqual(['b3']);
    const raised = oneByOne(pool, 1);
    await limit('a', 3);
    expect([await raised, await pool.claim()]).toEqual([['a3'], []]);
  });

  it("doesn't count an idle run, and holds it back while its place is taken", async () => {
    await limit('*', 1);
    const api = tenant('a');
    const idle = await api.staying('idle');
    await send('a', 'other');
    const [other] = await pool.claim();
    await api.answer('idle');
    expect(await api.report(idle, stay(false))).toEqual({ status: 200, stopping: false, held_back: true });
    expect(await api.run('idle')).toMatchObject({ status: 'queued' });
    await finish(other!);
    expect(await api.report(idle, stay(false))).toEqual({ status: 200, stopping: false });
    expect(await api.run('idle')).toMatchObject({ status: 'running' });
  });

  it('continues the run of a dead worker, although it fills the limit and an older run is free', async () => {
    await limit('*', 1);
    const idle = await tenant('a').staying('idle');
    await send('a', 'died');
    await pool.claim({ ttl: 5 });
    await tenant('a').report(idle, { end: { type: 'hand_over' } });
    const next = oneByOne(pool, 1);
    await test.advanceClock(6_000);
    expect([await next, await pool.claim()]).toEqual([['died'], []]);
  });

  it('gives a free place to the oldest run whose agent has an idle worker', async () => {
    await limit('*', 1);
    await send('a', 'unserved', { agent: 'absent' });
    for (const [id, agent] of Object.entries({ b1: 'batch', c1: 'chat', b2: 'batch' }))
      await send('a', id, { agent });
    const [first] = await pool.claim({ agent: 'batch' });
    const batch = tenant('a').claim({ agent: 'batch', wait_seconds: 50 });
    const chat = pool.claim({ agent: 'chat', wait_seconds: 50 });
    // These requests take longer than those above need to start waiting.
    for (let round = 0; round < 3; round++) expect(await pool.claim({ agent: 'chat' })).toEqual([]);
    await finish(first!);
    const [second] = await Promise.race([batch, chat]);
    expect([first!.run.id, second!.run.id]).toEqual(['b1', 'c1']);
    await finish(second!);
    expect(idsOf(await batch)).toEqual(['b2']);
  });
});

describe('news', () => {
  it('name the outcomes for a listener and all stops, once each', async () => {
    const first = await news({});
    expect(first).toMatchObject({ missed: true, objects: [] });
    await tenant('a').staying('asked');
    await tenant('b').start('stopped');
    const { cursor } = await news({ cursor: first.cursor });
    const waiting = news({ cursor, wait_seconds: 50 });
    await new RunsApi(test, 'elsewhere').staying('foreign');
    await tenant('a').answer('asked');
    const answered = await waiting;
    expect(answered).toMatchObject({
      missed: false,
      objects: [{ namespace: `${prefix}a`, id: 'runs/run/asked' }],
    });
    await tenant('b').call('POST', 'runs/stopped/stop');
    const stop = [{ namespace: `${prefix}b`, id: 'runs/run/stopped' }];
    expect((await news({ cursor: answered.cursor })).objects).toEqual(stop);
    expect((await news({ cursor, listener: 'another' })).objects).toEqual(stop);
  });

  it('refuse a cursor that no node has made', async () => {
    expect((await pool.call('POST', 'runs/news', { listener: 'ear', cursor: 'x' })).status).toBe(400);
  });
});
