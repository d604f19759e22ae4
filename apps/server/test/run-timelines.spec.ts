import { randomUUID } from 'node:crypto';
import { until } from '../../../tools/launcher/until';
import { RunsApi, stay } from './runs-api';
import { KEY, startTestServer, type TestServer } from './test-server';

/** Goal: a timeline explains where the time of a run has gone. Method: a clock that skips hours, which the tests count. */
const HOUR_SECONDS = 3_600;
const HOUR_MS = HOUR_SECONDS * 1_000;
const LONG_LEASE = { ttl: 24 * HOUR_SECONDS };

interface Item {
  readonly type: string;
  readonly name: string | null;
  readonly start: string;
  readonly end: string | null;
  readonly error: string | null;
  readonly reason?: string | null;
  readonly run?: string;
  readonly messages?: readonly string[];
  readonly coarse?: true;
}

let server: TestServer;
let api: RunsApi;
beforeAll(async () => {
  server = await startTestServer();
});
beforeEach(() => {
  api = new RunsApi(server, randomUUID());
});

const skipHours = (hours: number): Promise<void> => server.advanceClock(hours * HOUR_MS);
const itemsOf = async (id: string, from = api): Promise<Item[]> =>
  (await from.call('GET', `runs/${id}/timeline`)).json();

/** Each item with its hours. Short times in the queue are left out, because they can be empty. */
async function linesOf(id: string, from = api): Promise<string[]> {
  return (await itemsOf(id, from)).flatMap(({ type, name, reason, start, end, error, coarse }) => {
    const hours = end === null ? 'open' : Math.round((Date.parse(end) - Date.parse(start)) / HOUR_MS);
    if (type === 'queue' && hours === 0) return [];
    return [coarse && 'coarse', type, reason ?? name, `${hours}`, error].filter(Boolean).join(' ');
  });
}

const untilLast = (id: string, line: string): Promise<unknown> =>
  until(line, async () => (await linesOf(id)).at(-1) === line);

it('has the queue, each attempt, try and wait, and the errors', async () => {
  await api.send('a');
  await skipHours(2);
  expect(await linesOf('a')).toEqual(['queue no_worker open']);
  const [first] = await api.claim(LONG_LEASE);
  expect(first).toMatchObject({ timeline: true });
  await api.report(first!, { end: { type: 'retry', error: '429', delay_seconds: HOUR_SECONDS } });
  expect((await linesOf('a')).at(-1)).toBe('backoff open');
  await skipHours(4);
  await untilLast('a', 'queue no_worker open');

  const [second] = await api.claim(LONG_LEASE);
  await skipHours(5);
  await api.report(second!, {
    tries: [
      { name: 'search', ms: 9 * HOUR_MS, ago_ms: 4 * HOUR_MS, error: 'busy' },
      { name: 'search', ms: 2 * HOUR_MS, ago_ms: HOUR_MS },
    ],
    results: [{ name: 'search', value: 1 }],
    starts: [{ type: 'sleep', name: 'nap', seconds: HOUR_SECONDS }],
    end: { type: 'wait', sleeps: ['nap'], offset: 0 },
  });
  expect((await linesOf('a')).at(-1)).toBe('sleep nap open');
  await skipHours(1);
  const [third] = await api.claim({ wait_seconds: 20 });
  await api.report(third!, { end: { type: 'done' } });
  expect(await linesOf('a')).toEqual([
    'queue no_worker 2',
    'attempt 1 0 429',
    'backoff 1',
    'queue no_worker 3',
    'attempt 2 5',
    'effect search 1 busy',
    'effect search 2',
    'sleep nap 1',
    'attempt 2 0',
  ]);
});

it('separates a delay, a busy thread and a missing worker', async () => {
  await api.send('first');
  const [first] = await api.claim(LONG_LEASE);
  await api.send('a', { delay_seconds: HOUR_SECONDS });
  expect(await linesOf('a')).toEqual(['queue delay open']);
  await skipHours(1);
  await untilLast('a', 'queue thread_busy open');
  await skipHours(2);
  await api.report(first!, { end: { type: 'done' } });
  await skipHours(3);
  await api.call('POST', 'runs/a/stop');
  expect(await linesOf('a')).toEqual(['queue delay 1', 'queue thread_busy 2', 'queue no_worker 3']);
});

it('blames max_running only for the time in which it was reached', async () => {
  await api.configure({ max_running: 1 });
  await api.send('first', { thread: 'other' });
  await api.send('a');
  await skipHours(1);
  const [first] = await api.claim(LONG_LEASE);
  await skipHours(2);
  expect(await linesOf('a')).toEqual(['queue no_worker 1', 'queue limit open']);
  await api.report(first!, { end: { type: 'done' } });
  await skipHours(3);
  await api.claim();
  expect(await linesOf('a')).toEqual([
    'queue no_worker 1',
    'queue limit 2',
    'queue no_worker 3',
    'attempt 1 open',
  ]);
});

it('names a limit that was set after the last claim', async () => {
  await api.start('first', { thread: 'other' });
  await api.send('a');
  await api.configure({ max_running: 1 });
  expect(await linesOf('a')).toEqual(['queue limit open']);
});

it('ends an attempt with the lease of its dead worker', async () => {
  await api.send('a');
  await api.claim({ ttl: HOUR_SECONDS });
  await skipHours(3);
  await untilLast('a', 'queue no_worker open');
  await api.claim();
  expect(await linesOf('a')).toEqual([
    'attempt 1 1 the worker died or lost its lease',
    'queue no_worker 2',
    'attempt 2 open',
  ]);
});

it('shows the waits of a handler that stays in its worker', async () => {
  const claimed = await api.staying('a', ['ok'], LONG_LEASE);
  await skipHours(2);
  await api.answer('a');
  await api.report(claimed, stay(false));
  await api.report(claimed, {
    tries: [{ name: 'pay', ms: 0, ago_ms: 0, error: '429' }],
    starts: [{ type: 'sleep', name: 'pay (retry 1)', seconds: HOUR_SECONDS }],
  });
  expect(await linesOf('a')).toEqual([
    'attempt 1 0',
    'question ok 2',
    'attempt 1 open',
    'effect pay 0 429',
    'backoff pay open',
  ]);
});

it('links to children and taken messages', async () => {
  await api.send('a');
  const [parent] = await api.claimWakes();
  await api.report(parent!, {
    starts: [
      { type: 'child', name: 'research' },
      { type: 'receive', name: 'steer' },
    ],
  });
  const [child] = await api.claim();
  await api.report(child!, { end: { type: 'fail', error: 'no sources' } });
  await api.send('hint', { if_busy: 'join' });
  await api.report(parent!, { take: { name: 'steer' } });
  const items = await itemsOf('a');
  expect(items.find(({ type }) => type === 'child')).toMatchObject({
    run: child!.run.id,
    error: 'no sources',
  });
  expect(items.filter(({ type }) => type === 'receive')).toMatchObject([
    { name: 'steer', messages: ['hint'] },
  ]);
});

it('shows the results of a worker without tries, and a repeated report once', async () => {
  const { lease } = await api.start('a');
  const results = [
    { name: 'begun' },
    { name: 'pay', value: null },
    { name: 'mail', call: '1', value: { message: 'refused' } },
    { name: 'agentstate.notes', call: 'notes.0', replay: { notes: [] } },
  ];
  const reports = [{ run: 'a', token: lease.token, seq: 0, results }];
  await api.call('POST', 'runs/reports', { reports });
  await api.call('POST', 'runs/reports', { reports });
  expect(await linesOf('a')).toEqual(['attempt 1 open', 'effect pay 0', 'effect mail 0 refused']);
});

it('refuses malformed tries, and cuts long errors', async () => {
  const claimed = await api.start('a');
  const valid = { name: 'pay', ms: 1, ago_ms: 0 };
  for (const tries of [[{ ...valid, ms: -1 }], [{ ...valid, ago_ms: 0.5 }], Array(4_097).fill(valid)])
    expect(await api.report(claimed, { tries })).toMatchObject({ status: 400 });
  const most = Number.MAX_SAFE_INTEGER;
  await api.report(claimed, {
    tries: [{ name: 'pay', ms: most, ago_ms: most, error: `x${'😀'.repeat(999)}` }],
  });
  expect(await linesOf('a')).toEqual(['attempt 1 open', `effect pay 0 x${'😀'.repeat(249)}`]);
});

it('gives a successor a timeline of its own', async () => {
  await api.report(await api.start('a'), { end: { type: 'fail', error: 'no' } });
  const { id } = (await api.call('POST', 'runs/a/retry')).json<{ id: string }>();
  expect([await linesOf('a'), await linesOf(id)]).toEqual([['attempt 1 0 no'], ['queue no_worker open']]);
});

it('is coarse in a fork, and after a direct write', async () => {
  await api.waiting('a');
  await skipHours(1);
  const fork = api.in(randomUUID());
  await api.call('POST', 'fork', { to: fork.ns });
  await fork.finish('a', 'after');
  expect(await linesOf('a', fork)).toEqual(['coarse attempt 1 0', 'question ok 1', 'attempt 1 0']);

  await api.send('b', { thread: 'direct' });
  await skipHours(2);
  await api.object('PATCH', 'run/b', { body: { status: 'failed', attempts: 2, error: 'gone' } });
  expect(await linesOf('b')).toEqual(['coarse attempt 2 2 gone']);
});

it('feeds the metrics of the first 50 agents', async () => {
  await api.send('a', { agent: 'chat' });
  await skipHours(1);
  const [claimed] = await api.claim({ agent: 'chat', ...LONG_LEASE });
  await skipHours(2);
  await api.report(claimed!, { end: { type: 'fail', error: 'no' } });
  for (let number = 0; number < 52; number++) {
    await api.send(`${number}`, { agent: `agent-${number}` });
    await api.call('POST', `runs/${number}/stop`);
  }
  const { text } = await server.send('GET', '/metrics', { port: server.server.adminPort });
  const valueOf = (series: string): number => parseFloat(text.split(`\n${series} `)[1] ?? '');
  expect(valueOf('run_queue_seconds_sum{agent="chat"}') / HOUR_SECONDS).toBeCloseTo(1, 1);
  expect(valueOf('run_duration_seconds_sum{agent="chat",status="failed"}') / HOUR_SECONDS).toBeCloseTo(3, 1);
  expect(valueOf('run_duration_seconds_count{agent="other",status="stopped"}')).toBe(3);
});

it('needs the permission to read its run, and ends with that run', async () => {
  api = new RunsApi(await startTestServer({ CAP_KEY_ACTIVE: KEY }), 'a');
  await api.send('a');
  expect((await api.as('sender', ['PUT']).call('GET', 'runs/a/timeline')).status).toBe(403);
  expect((await api.as('reader', ['GET']).call('GET', 'runs/a/timeline')).status).toBe(200);
  await api.object('DELETE', 'run/a');
  expect((await api.call('GET', 'runs/a/timeline')).status).toBe(404);
});
