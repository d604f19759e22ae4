/**
 * Goal: a removal, a rewind and the end of a permit refuse exactly the work that depends on them, and tenants share the
 * limits of pools. Method: requests to a real server.
 */
import { LIMITS } from '#contracts';
import { until } from '../../../tools/launcher/until';
import { ALL, type Claimed, RunsApi, stay } from './runs-api';
import { KEY, startTestServer, type TestServer } from './test-server';

let test: TestServer;
let api: RunsApi;
let tests = 0;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});
beforeEach(() => {
  api = new RunsApi(test, `p${++tests}-a`);
});
afterEach(() => jest.restoreAllMocks());

type Fence = { readonly key: string; readonly token: number };

const pool = (): RunsApi => api.in(`p${tests}-*`);
const fenced = ({ key, token }: Fence) => ({ 'if-resource': key, 'if-fence': `${token}` });
const write = async (fence: Fence): Promise<number> =>
  (await api.call('PUT', 'objects/note', {}, fenced(fence))).status;
const tenancyOf = (claimed: Claimed): Fence => (claimed as Claimed & { tenancy: Fence }).tenancy;

async function rewind(): Promise<number> {
  const { commit_seq } = (await api.call('PUT', 'objects/mark', {})).json<{ commit_seq: number }>();
  return (await api.call('POST', 'rewind', { at_seq: commit_seq })).status;
}

async function remove(): Promise<void> {
  const admin = api.as('admin', [...ALL, 'ADMIN'], ['*', 'admin://global']);
  const path = `/admin/namespaces/${api.ns}/removal`;
  await admin.call('POST', path, {});
  await until(
    'the removal',
    async () => (await admin.call('GET', path)).json<{ state: string }>().state === 'done',
  );
}

async function permit(body: object = {}) {
  const granted = (await api.call('POST', 'runs-permits', { ttl: 600, ...body })).json<{
    permit: string;
    token: string;
  }>();
  const permits = [{ namespace: api.ns, permit: granted.permit }];
  return {
    worker: new RunsApi(test, api.ns, granted.token),
    end: async () => (await api.call('DELETE', `runs-permits/${granted.permit}`)).json(),
    state: async () =>
      (await pool().call('POST', 'runs/work', { permits })).json<{ permits: object[] }>().permits[0],
  };
}

describe.each([
  ['rewind', rewind],
  ['removal', remove],
])('a %s', (_, change) => {
  it('ends the tenancy, which outlasts a run', async () => {
    const first = await api.start('a');
    await api.report(first, { end: { type: 'done' } });
    const second = await api.start('b');
    expect([tenancyOf(second), await write(tenancyOf(first))]).toEqual([tenancyOf(first), 200]);
    await change();
    expect(await write(tenancyOf(first))).toBe(409);
    const third = await api.start('c');
    expect([await write(tenancyOf(first)), await write(tenancyOf(third))]).toEqual([409, 200]);
  });

  it('ends the permits', async () => {
    await api.send('a');
    const { worker, state } = await permit();
    await change();
    await api.send('b');
    expect([await worker.claim(), await state()]).toEqual([[], { state: 'ended' }]);
  });
});

it('lists no lease of the server', async () => {
  const claimed = await api.start('a');
  await permit();
  expect((await api.call('GET', 'leases')).json()).toMatchObject([{ key: claimed.lease.key }]);
});

it('sends a run only while its lease is held', async () => {
  const claimed = await api.start('a');
  const send = async (id: string) =>
    (await api.call('POST', 'runs', { thread: id, id }, fenced(claimed.lease))).status;
  expect(await send('b')).toBe(200);
  await api.report(claimed, { end: { type: 'done' } });
  expect([await send('c'), (await api.call('GET', 'runs/c')).status]).toEqual([409, 404]);
});

describe('a permit', () => {
  it('creates no namespace, and no further permit', async () => {
    expect((await api.call('POST', 'runs-permits', { ttl: 9 })).status).toBe(404);
    await api.send('a');
    expect((await (await permit()).worker.call('POST', 'runs-permits', { ttl: 9 })).status).toBe(403);
  });

  it('claims only in its namespace, also if the token has another', async () => {
    const shared = api.in(`p${tests}-shared`);
    for (const one of [shared, api]) await one.send('a');
    const { worker } = await permit({ grants: [shared.ns] });
    expect(await worker.in(pool().ns).claim()).toMatchObject([{ run: { namespace: api.ns } }]);
    expect([await worker.in(pool().ns).claim(), await worker.in(shared.ns).claim()]).toEqual([[], []]);
    expect((await worker.in(shared.ns).run('a'))['status']).toBe('queued');
  });

  it('starts nothing after its end, and loses its idle runs once none is running', async () => {
    await api.send('first', { thread: 'first' });
    const { worker, end, state } = await permit();
    expect(await state()).toEqual({ state: 'valid', claim_seq: 0, running: 0 });
    const [running] = await worker.claim();
    const idle = await worker.staying('a');
    expect(await state()).toEqual({ state: 'valid', claim_seq: idle.lease.token, running: 1 });

    expect(await end()).toEqual({ has_runs: true });
    await api.send('later', { thread: 'later', agent: 'other' });
    await api.answer('a');
    expect(await worker.claim({ agent: 'other' })).toEqual([]);
    expect(await worker.report(idle, stay(false))).toMatchObject({ held_back: true });
    await worker.report(running!, { end: { type: 'done' } });
    expect(await end()).toEqual({ has_runs: false });
    expect(await worker.report(idle, stay(false))).toMatchObject({ status: 409 });
    expect(await api.claim()).toMatchObject([{ run: { id: 'a', attempts: 1 } }]);
  });
});

it('finds the namespaces with due runs of some or all agents', async () => {
  await api.send('a', { agent: 'chat' });
  await api.in(`p${tests}-b`).send('a');
  await api.in(`p${tests}-later`).send('a', { delay_seconds: 3_600 });
  const due = async (agents?: unknown[]) =>
    (await pool().call('POST', 'runs/work', { agents })).json<{ due: string[] }>().due;
  expect([(await due()).sort(), await due(['chat']), await due([null])]).toEqual([
    [api.ns, `p${tests}-b`],
    [api.ns],
    [`p${tests}-b`],
  ]);
});

describe('a rate limit', () => {
  it('counts a rewind once', async () => {
    const { commit_seq } = (await api.call('PUT', 'objects/mark', {})).json<{ commit_seq: number }>();
    await api.configure({ max_qps: 1 });
    expect((await api.call('POST', 'rewind', { at_seq: commit_seq })).status).toBe(200);
  });

  it.each(['runs', 'runs-summary'])('applies to %s by pattern, and blocks no other token', async (route) => {
    for (const one of [api, api.in(`p${tests}-b`)]) await one.send('a');
    await api.configure({ max_qps: 1 });
    const [tenant, operator] = [
      pool().as('tenant', ['GET'], api.ns),
      pool().as(`operator ${tests}`, ['GET']),
    ];
    await until('the limit', async () => (await tenant.call('GET', route)).status === 429);
    expect((await operator.call('GET', route)).status).toBe(200);
    await until('a refusal', async () => (await operator.call('GET', route)).status === 429);
  });
});

it('gives a pool the place of a token that has all others', async () => {
  // An unused pool loses its place after 30 seconds, so a slow machine would never fill 1,024 places.
  jest.replaceProperty(LIMITS, 'groupPools', 20 as never);
  const greedy = pool().as('greedy', ALL);
  const claim = async (agent: string) =>
    (await greedy.call('POST', 'runs/claim', { owner: 'w', ttl: 9, agent })).status;
  let agents = 0;
  while ((await claim(`job ${agents}`)) !== 429) agents += 1;
  await api.send('a');
  expect([agents >= 10, await pool().claim({ agents: [null, 'chat'] })]).toMatchObject([
    true,
    [{ run: { id: 'a' } }],
  ]);
});

it.each(['acquire', 'renew', 'release'])('lets no client %s the tenancy or a permit', async (action) => {
  const lease = { key: 'agentstate.tenancy/x', owner: 'agentstate' };
  const json = {
    ...lease,
    ...(action !== 'acquire' && { token: 1 }),
    ...(action !== 'release' && { ttl: 60 }),
  };
  const response = await new RunsApi(test, 'own-leases').call('POST', `lease/${action}`, json);
  expect(response.json()).toMatchObject({ status: 400, errors: [{ field: 'key' }] });
});
