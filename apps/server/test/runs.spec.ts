import { SseParser } from '#testkit';
import { until } from '../../../tools/launcher/until';
import { type Claimed, output, RunsApi } from './runs-api';
import { KEY, startTestServer, type TestServer } from './test-server';

/** Goal: the routes of runs keep docs/reference/runs.md. Method: a real server over HTTP, without an SDK. */
let test: TestServer;
let api: RunsApi;
let namespaces = 0;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});
beforeEach(() => {
  api = new RunsApi(test, `n${++namespaces}`);
});

const position = async (): Promise<number> =>
  Number((await api.call('GET', 'objects')).headers['x-commit-seq']);

it('takes one commit for each transition, and leaves only the finished run', async () => {
  const positions = [await position()];
  const step = async <Result>(request: Promise<Result>): Promise<Result> => {
    const result = await request;
    positions.push(await position());
    return result;
  };
  await step(api.send('a', { input: { n: 1 } }));
  const [first] = await step(api.claim());
  expect(first).toMatchObject({
    run: { input: { n: 1 }, status: 'running' },
    restart: false,
    events: [],
    next: null,
  });
  const end = { type: 'wait', questions: [{ id: 'ok', data: 40 }] };
  await step(
    api.report(first!, {
      events: output('x'),
      results: [{ name: 'pay', value: null }, { name: 'mail' }],
      end,
    }),
  );
  await step(api.answer('a'));
  const [second] = await step(api.claim());
  expect(second).toMatchObject({
    restart: false,
    events: [
      { data: 'x', offset: 1 },
      { type: 'waiting', data: { id: 'ok', data: 40 } },
    ],
  });
  const order: unknown = expect.any(Number);
  expect(second?.results).toEqual(
    expect.arrayContaining([
      { name: 'pay', value: null, order },
      { name: 'mail', order },
    ]),
  );
  await step(
    api.report(second!, { results: [{ name: 'ship', value: 1 }], end: { type: 'done', output: 'ok' } }),
  );
  expect(positions.map((one) => one - positions[0]!)).toEqual([0, 1, 2, 3, 4, 5, 6]);
  expect(await api.run('a')).toMatchObject({
    status: 'done',
    output: 'ok',
    answers: [{ id: 'ok', value: true, by: 'worker' }],
  });
  expect(await api.ids()).toEqual(['runs/run/a']);
  expect((await api.call('GET', 'leases')).json()).toEqual([]);
});

it('keeps numbers as written, and half a character in an event', async () => {
  const body = '{"thread":"t","id":"a","input":[1.0,12345678901234567890]}';
  await api.raw('runs', body, { 'content-type': 'application/json' });
  const [claimed] = await api.claim();
  expect(await api.report(claimed!, { results: [{ name: 'n', value: '\ud83d' }] })).toMatchObject({
    status: 400,
  });
  await api.report(claimed!, { events: output('\ud83d'), end: { type: 'done' } });
  expect((await api.call('GET', 'runs/a')).text).toContain('"input":[1.0,12345678901234567890]');
  expect((await api.events('a')).shown).toEqual(['\ud83d', 'end']);
});

it('refuses an id of another thread, and shows a token without GET no content', async () => {
  await api.send('17', { input: 'secret' });
  expect((await api.send('17', { thread: 'other' })).json()).toMatchObject({ status: 409, code: 'conflict' });
  expect((await api.as('web', ['PUT']).send('17')).json()).toEqual({
    id: '17',
    thread: 't',
    status: 'queued',
  });
  expect((await api.send('18', { if_busy: 'reject' })).json()).toMatchObject({ code: 'thread_busy' });
});

it('fences, deduplicates and refuses each report of a request on its own', async () => {
  for (const id of 'abcd') await api.send(id, { thread: id });
  const reports = (await api.claim()).map(({ run, lease }) => ({
    run: run.id,
    token: lease.token,
    seq: 0,
    events: output(run.id),
    end: { type: 'done' },
  }));
  const [a, b, c, d] = reports;
  const all = [
    a,
    { ...b, token: 1 },
    { ...c, events: output('x'.repeat(2 ** 20)) },
    { ...d, seq: 1 },
    { run: 'a' },
  ];
  const statuses = async (): Promise<number[]> =>
    (await api.call('POST', 'runs/reports', { reports: all }))
      .json<{ status: number }[]>()
      .map(({ status }) => status);
  expect([await statuses(), await statuses()]).toEqual([
    [200, 409, 413, 409, 400],
    [200, 409, 413, 409, 400],
  ]);
  expect((await api.events('a')).shown).toEqual(['a', 'end']);
  expect((await api.call('GET', 'runs?status=running')).json()).toMatchObject([
    { id: 'b' },
    { id: 'c' },
    { id: 'd' },
  ]);
});

it('counts errors and deaths, but neither a handover nor a declined claim', async () => {
  const policy = { max_attempts: 2, retry_delay_ms: 60_000 };
  await api.send('a');
  const seen: unknown[] = [];
  for (const type of ['decline', 'hand_over', 'retry']) {
    const [claimed] = await api.claim(policy);
    seen.push([claimed?.run.attempts, claimed?.restart]);
    await api.report(claimed!, { end: { type, error: 'broken' } });
  }
  expect(await api.claim(policy)).toEqual([]);
  const due = await api.object('GET', 'queue/t');
  const { ts, not_before: notBefore } = due.json<{ ts: string; not_before: string }>();
  expect(Math.ceil((Date.parse(notBefore) - Date.parse(ts)) / 30_001)).toBe(2);
  await api.object('PATCH', 'queue/t', { not_before: null });
  const [last] = await api.claim(policy);
  expect([...seen, [last?.run.attempts, last?.restart]]).toEqual([
    [1, false],
    [1, false],
    [1, true],
    [2, true],
  ]);
  await api.send('next');
  const { key, owner, token } = last!.lease;
  await api.call('POST', 'lease/release', { key, owner, token });
  expect(await api.claim(policy)).toMatchObject([{ run: { id: 'next' } }]);
  expect(await api.run('a')).toMatchObject({
    status: 'failed',
    error: 'the worker w died or lost its lease',
  });
});

it('asks a worker to stop, and terminates a thread without it', async () => {
  const claimed = await api.start('a');
  await api.send('b');
  expect((await api.call('POST', 'runs/a/stop')).json()).toMatchObject({ status: 'running' });
  expect(await api.report(claimed, { events: output('last words') })).toEqual({
    status: 200,
    stopping: true,
  });
  await api.call('POST', 'runs/terminate', { thread: 't' });
  expect(await api.report(claimed, { events: output('late') })).toMatchObject({ code: 'fence_stale' });
  expect((await api.call('GET', 'runs')).json()).toMatchObject([
    { status: 'stopped' },
    { status: 'stopped' },
  ]);
  expect([(await api.events('a')).shown, await api.ids()]).toEqual([
    ['last words', 'end'],
    ['runs/run/a', 'runs/run/b'],
  ]);
});

it('ends more large runs than one command may read', async () => {
  for (let at = 0; at < 10; at++) await api.send(`r${at}`, { input: 'x'.repeat(1e6) });
  await api.send('new', { if_busy: 'interrupt' });
  expect((await api.object('GET', 'queue/t')).json()).toMatchObject({ body: { runs: ['new'] } });
});

it('follows events live, resumes by id or offset, and stops an EventSource', async () => {
  await api.send('a');
  const [live, paused] = [api.events('a'), api.call('GET', 'runs/a?wait_seconds=200')];
  await until('both readers', () => test.watchers() === 2);
  const [claimed] = await api.claim();
  for (const events of [output(1, 2), output(3)]) await api.report(claimed!, { events });
  await api.report(claimed!, { end: { type: 'wait', questions: [{ id: 'ok' }] } });
  expect((await paused).json()).toMatchObject({ status: 'waiting' });
  expect((await api.as('reader', ['GET']).events('a')).status).toBe(403);
  await api.finish('a', 'after');
  const { shown, ids } = await live;
  expect(shown).toEqual([1, 2, 3, 'waiting', 'after', 'end']);
  expect((await api.events('a', '?after=4', { 'last-event-id': ids[0] })).shown).toEqual(shown.slice(1));
  expect((await api.as('reader', ['GET']).events('a', '?after=4')).shown).toEqual(['after', 'end']);
  const statuses = [ids[5], '6', '2.1.5', 'x'].map(
    async (after) => (await api.events('a', `?after=${after}`)).status,
  );
  expect(await Promise.all(statuses)).toEqual([204, 204, 410, 400]);
});

it('gives the event of a question its outcome, once that is final', async () => {
  const questions = [
    { id: 'ok', data: { outcome: 'mine' } },
    { id: 'late', timeout_seconds: 0.001 },
    { id: 'dropped' },
    { id: 'open' },
  ];
  await api.report(await api.start('a'), { end: { type: 'wait', questions } });
  await api.answer('a');
  await until('the timeout', async () => ((await api.run('a'))['questions'] as unknown[]).length === 2);
  const [second] = await api.claim();
  await api.report(second!, { end: { type: 'wait', questions: [{ id: 'open' }] } });
  const read = async (): Promise<unknown[]> => {
    const { text } = await api.call('GET', 'runs/a/events');
    const events = new SseParser().push(Buffer.from(text));
    return events.slice(0, 4).map(({ data }) => (JSON.parse(data) as { data: unknown }).data);
  };
  await until('no reader', () => test.watchers() === 0);
  const whileWaiting = read();
  await until('the reader', () => test.watchers() === 1);
  await api.call('POST', 'runs/a/stop');
  const final = [
    { id: 'ok', data: { outcome: 'mine' }, outcome: 'answered' },
    { id: 'late', data: null, outcome: 'unanswered' },
  ];
  const others = ['dropped', 'open'].map((id) => ({ id, data: null }));
  expect(await whileWaiting).toEqual([...final, ...others]);
  expect(await read()).toEqual([...final, ...others.map((one) => ({ ...one, outcome: 'unanswered' }))]);
});

it('pages the journal of a long run', async () => {
  const first = await api.start('a');
  for (const text of 'ab') await api.report(first, { events: output(text.repeat(700_000)) });
  const results = Array.from({ length: 1_001 }, (_, value) => ({ name: `n${value}`, value }));
  await api.report(first, { results, end: { type: 'hand_over' } });
  const pages = await api.claim();
  for (let next; (next = pages.at(-1)?.next);)
    pages.push((await api.call('GET', `runs/a/journal?cursor=${encodeURIComponent(next)}`)).json());
  expect(pages.map((page) => [page.events.length, page.results.length])).toEqual([
    [1, 0],
    [1, 1_000],
    [0, 1],
  ]);
});

it('packs consecutive output for a worker that prefers it', async () => {
  const headers = { prefer: 'wait=1, output=packed' };
  const first = await api.start('a');
  const restart = { type: 'restart', data: { offset: 1 } };
  for (const events of [output('a'), output('é\n'), [restart]]) await api.report(first, { events });
  const direct = '[{"type":"output",\n"data":"b"}, "c"]';
  const path = `streams/${encodeURIComponent(`runs/events/${first.key}`)}`;
  await api.raw(path, direct, { 'content-type': 'application/json' });
  await api.report(first, { events: output('d'), end: { type: 'hand_over' } });

  const [claimed] = (await api.call('POST', 'runs/claim', { owner: 'w', ttl: 600 }, headers)).json<
    Claimed[]
  >();
  expect(claimed?.events).toEqual([
    { lines: '{"type":"output","data":"a"}\n{"type":"output","data":"é\\n"}' },
    { ...restart, offset: 3 },
    { type: 'output', data: 'b', offset: 4 },
    { type: 'output', data: 'c', offset: 5 },
    { lines: '{"type":"output","data":"d"}' },
  ]);
  const journal = await api.call('GET', 'runs/a/journal', undefined, headers);
  expect(journal.json<Claimed>().events).toEqual(claimed?.events);
});

it('packs no output of a successor into the journal of its failed run', async () => {
  await api.report(await api.start('a'), { events: output('a'), end: { type: 'fail', error: 'declined' } });
  await api.call('POST', 'runs/a/retry');
  await api.report((await api.claim())[0] as Claimed, { events: output('b') });
  const journal = await api.call('GET', 'runs/a/journal', undefined, { prefer: 'output=packed' });
  expect(journal.json<Claimed>().events).toEqual([{ lines: '{"type":"output","data":"a"}' }]);
});

it('gives a retry the keys of its run, and hides it from workers of 0.2', async () => {
  const first = await api.start('a');
  expect((await api.send('b', { retry_of: 'a' })).status).toBe(409);
  await api.report(first, { end: { type: 'fail', error: 'declined' } });
  await api.send('b', { retry_of: 'a' });
  const filter = { type: 'runs.queue', tags: { state: 'ready' } };
  expect((await api.call('POST', 'claim', { owner: 'old', ttl: 9, filter })).status).toBe(204);
  expect(await api.claim()).toMatchObject([{ run: { retry_of: 'a' }, once_key: first.key }]);
});
