/**
 * Goal: lists and summaries find the runs of all namespaces of a pattern, whichever feature has written or removed them.
 * Method: requests to a real server with several groups.
 */
import { until } from '../../../tools/launcher/until';
import { RunsApi } from './runs-api';
import { KEY, startTestServer, type TestServer } from './test-server';

let test: TestServer;
let prefix: string;
let pool: RunsApi;
let tests = 0;
beforeAll(async () => {
  test = await startTestServer({ RAFT_GROUPS: '3' });
});
beforeEach(() => {
  prefix = `l${++tests}-`;
  pool = new RunsApi(test, `${prefix}*`);
});

interface Listed {
  readonly id: string;
  readonly namespace: string;
  readonly updated_at: string;
}

const tenant = (name: string): RunsApi => pool.in(prefix + name);
const summary = async (api = pool, search = '') => (await api.call('GET', `runs-summary${search}`)).json();

async function fail(name: string, id: string, agent?: string): Promise<void> {
  await tenant(name).send(id, { thread: id, agent });
  const [claimed] = await tenant(name).claim({ agent });
  await tenant(name).report(claimed!, { end: { type: 'fail', error: 'no' } });
  await test.advanceClock(2);
}

async function list(search: string, api = pool): Promise<Listed[]> {
  const runs: Listed[] = [];
  for (let cursor: string | undefined = ''; cursor !== undefined;) {
    const response = await api.call('GET', `runs?${search}${cursor && `&cursor=${cursor}`}`);
    expect(response.status).toBe(200);
    runs.push(...response.json<Listed[]>());
    cursor = response.headers['x-next-cursor']?.toString();
  }
  return runs;
}

const ids = async (search: string, api = pool): Promise<string[]> =>
  (await list(search, api)).map(({ id }) => id);

it('lists by status, agent and time, the last change first', async () => {
  await tenant('a').send('open', { agent: 'idle' });
  await fail('b', 'one');
  await fail('c', 'two', 'chat');
  await fail('a', 'three');
  await new RunsApi(test, 'outside').send('foreign');
  expect(await ids('')).toEqual(['three', 'two', 'one', 'open']);
  expect(await ids('status=failed&limit=1')).toEqual(['three', 'two', 'one']);
  const [two] = await list('agent=chat');
  expect(two).toMatchObject({ id: 'two', namespace: `${prefix}c` });
  expect(await ids(`since=${two!.updated_at}`)).toEqual(['three', 'two']);
  expect(await ids(`until=${two!.updated_at}&status=failed`)).toEqual(['one']);
  expect(await ids(`since=${two!.updated_at}&until=2001-01-01T00:00:00Z`)).toEqual([]);
  expect(await ids(`since=${two!.updated_at}`, tenant('a'))).toEqual(['three']);
  expect(await ids(`until=${two!.updated_at}&order=-commit_seq&limit=1`, tenant('a'))).toEqual(['open']);
});

it('shows a token only the namespaces that it may read', async () => {
  pool = new RunsApi(await startTestServer({ CAP_KEY_ACTIVE: KEY }), pool.ns);
  for (const name of ['a', 'b', 'bb', 'cc']) await tenant(name).send(name);
  const narrow = pool.as('narrow', ['GET'], [`${prefix}b`, `${prefix}c*`]);
  expect((await ids('', narrow)).sort()).toEqual(['b', 'cc']);
  expect(await summary(narrow)).toMatchObject({ counts: { queued: 2 } });
});

it('returns each run once, although pages end within a millisecond', async () => {
  const sent = Array.from({ length: 120 }, (_, at) => `r${at}`);
  await Promise.all(sent.map((id, at) => tenant(`${at % 7}`).send(id, { thread: id })));
  expect((await ids('limit=7')).sort()).toEqual(sent.sort());
});

it.each(['thread=t', 'order=id', 'cursor=1.2', 'since=yesterday'])(
  'refuses %s with a pattern',
  async (search) => {
    expect((await pool.call('GET', `runs?${search}`)).status).toBe(400);
  },
);

it('counts runs, and puts the oldest backlog before the most failures', async () => {
  await fail('a', 'one');
  await fail('a', 'two');
  await tenant('b').waiting('asks');
  await tenant('b').send('later', { thread: 'other', delay_seconds: 9_999 });
  const due = (await tenant('c').send('due', { agent: 'chat' })).json<Listed>();
  const none = { queued: 0, running: 0, waiting: 0, paused: 0, failed: 0 };
  expect(await summary(pool, '?limit=2')).toEqual({
    counts: { queued: 1, running: 0, waiting: 1, paused: 1, done: 0, stopped: 0, failed: 2, retried: 0 },
    agents: [
      {
        ...none,
        namespace: `${prefix}c`,
        agent: 'chat',
        queued: 1,
        oldest_due_at: due.updated_at,
        max_running: null,
      },
      { ...none, namespace: `${prefix}a`, agent: null, failed: 2, oldest_due_at: null, max_running: null },
    ],
    more_agents: 1,
  });
  expect(await summary(tenant('b'))).toMatchObject({ counts: { failed: 0, waiting: 1, paused: 1 } });
  await tenant('a').call('POST', 'runs/one/retry');
  expect(await summary(tenant('a'))).toMatchObject({ counts: { failed: 1, retried: 1, queued: 1 } });
});

it('follows forks, moves, deletions, expiry and removals', async () => {
  const expectRuns = (expected: readonly string[]) =>
    until(expected.join(), async () => {
      const names = (await list('')).map(({ namespace, id }) => `${namespace.slice(prefix.length)}/${id}`);
      const counts = Object.values<number>((await summary())['counts'] as Record<string, number>);
      return names.sort().join() === expected.join() && counts.reduce((a, b) => a + b) === expected.length;
    });
  await fail('a', 'failed');
  await tenant('a').send('open');
  expect((await tenant('a').call('POST', 'fork', { to: `${prefix}b` })).status).toBeLessThan(300);
  await expectRuns(['a/failed', 'a/open', 'b/failed', 'b/open']);

  await test.send('PUT', `/admin/namespaces/${prefix}b`, { json: { regions: ['local'] } });
  await until('the move', async () =>
    (await test.send('GET', `/admin/namespaces/${prefix}b`)).text.includes('"active"'),
  );
  await expectRuns(['a/failed', 'a/open', 'b/failed', 'b/open']);
  await tenant('a').object('DELETE', 'run/open');
  expect((await pool.claim()).map(({ run }) => run.namespace)).toEqual([`${prefix}b`]);

  await test.send('POST', `/admin/namespaces/${prefix}b/removal`);
  await expectRuns(['a/failed']);
  await test.advanceClock(8 * 86_400_000);
  await expectRuns([]);
});
