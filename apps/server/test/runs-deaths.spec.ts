import { randomUUID } from 'node:crypto';
import { type Claimed, RunsApi, stay } from './runs-api';
import { KEY, startTestServer, type TestServer } from './test-server';

/** Goal: the death of a worker harms only the run that has caused it. Method: a worker dies by releasing its leases. */
let server: TestServer;
let api: RunsApi;
beforeAll(async () => {
  server = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});
beforeEach(() => {
  api = new RunsApi(server, randomUUID());
});

type Item = Claimed & { readonly suspect?: true };

async function claim(suspects: 0 | 1, more: object = {}): Promise<Item[]> {
  const headers = { 'run-listener': 'ear', 'run-suspects': `${suspects}` };
  const response = await api.call('POST', 'runs/claim', { owner: 'w', ttl: 600, limit: 9, ...more }, headers);
  return response.status === 204 ? [] : response.json<Item[]>();
}

async function die(items: readonly Claimed[]): Promise<void> {
  for (const { lease } of items)
    await api.call('POST', 'lease/release', { key: lease.key, owner: lease.owner, token: lease.token });
}

const sendAll = (...ids: string[]): Promise<unknown> =>
  Promise.all(ids.map((id) => api.send(id, { thread: id })));

it('gives a worker one suspect at a time, after three deaths in a row', async () => {
  await sendAll('a', 'b');
  for (let deaths = 0; deaths < 3; deaths++) {
    const items = await claim(1);
    expect(items.map(({ suspect }) => suspect)).toEqual([undefined, undefined]);
    await die(items);
  }
  expect(await claim(1)).toMatchObject([{ suspect: true }]);
  expect(await claim(0)).toEqual([]);
  expect(await claim(1, { wait_seconds: 20 })).toMatchObject([{ suspect: true }]);
});

it('lets postponed suspects become due one after another', async () => {
  const ids = ['a', 'b', 'c', 'd', 'e', 'f'];
  await sendAll(...ids);
  await die(await claim(1, { max_attempts: 2 }));
  await claim(0, { max_attempts: 2 });
  const queues = await Promise.all(ids.map((id) => api.object('GET', `queue/${id}`)));
  const times = queues.map((queue) => queue.json<{ not_before: string }>().not_before);
  expect(new Set(times).size).toBeGreaterThan(1);
});

it('makes the last attempt after a death alone', async () => {
  await sendAll('a', 'b');
  await die(await claim(1, { max_attempts: 2 }));
  expect(await claim(1, { max_attempts: 2 })).toMatchObject([{ suspect: true }]);
});

it('counts only the deaths since the last progress', async () => {
  await sendAll('a');
  for (let step = 0; step < 6; step++) {
    const items = await claim(1);
    expect(items.map(({ suspect }) => suspect)).toEqual([undefined]);
    await api.report(items[0]!, { results: [{ name: `step ${step}`, value: 1 }], progress: true });
    await die(items);
  }
});

it('treats suspects like other runs for a worker without the header', async () => {
  await sendAll('a', 'b');
  for (let deaths = 0; deaths < 4; deaths++) {
    const items = await api.claim();
    expect(items).toHaveLength(2);
    await die(items);
  }
});

it('fails an idle run that keeps killing its workers, and charges it no attempt before', async () => {
  await sendAll('a');
  const attempts = [];
  for (let items = await claim(1); items.length > 0 && attempts.length < 20; items = await claim(1)) {
    attempts.push(items[0]!.run.attempts);
    await api.report(items[0]!, stay(true, ['ok']));
    await die(items);
  }
  expect(attempts).toEqual([1, 1, 1, 1, 1, 1]);
  const { status, error } = await api.run('a');
  expect([status, error]).toEqual(['failed', expect.stringContaining('has lost 6 workers in a row')]);
});

it('frees the place of a dead worker under max_running', async () => {
  await api.configure({ max_running: 1 });
  await api.send('a', { thread: 'a', agent: 'retired' });
  await api.send('b', { thread: 'b' });
  const items = await claim(1, { agent: 'retired' });
  expect(await claim(1)).toEqual([]);
  await die(items);
  expect(await claim(1, { wait_seconds: 20 })).toMatchObject([{ run: { id: 'b' } }]);
  expect(await claim(1, { agent: 'retired' })).toEqual([]);
});

it('refuses another value of the header', async () => {
  const response = await api.call('POST', 'runs/claim', { owner: 'w', ttl: 9 }, { 'run-suspects': '2' });
  expect([response.status, response.text]).toEqual([400, expect.stringContaining('Run-Suspects')]);
});
