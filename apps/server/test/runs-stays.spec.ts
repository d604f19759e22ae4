import { LIMITS } from '#contracts';
import { Directory } from '../../../libs/replication/src/cluster/directory';
import { until } from '../../../tools/launcher/until';
import { type Claimed, output, RunsApi, stay } from './runs-api';
import { startTestServer, type TestServer } from './test-server';

/**
 * Goal: a handler can wait in its worker, and its run continues however it leaves that worker. Method: the requests of
 * workers on a real server, whose clock skips ahead.
 */
let test: TestServer;
let api: RunsApi;
let namespaces = 0;
beforeAll(async () => {
  test = await startTestServer();
});
beforeEach(() => {
  api = new RunsApi(test, `n${++namespaces}`);
});

interface Stored {
  readonly tags: Record<string, string>;
  readonly body: Record<string, unknown>;
  readonly ts: string;
  readonly not_before?: string;
}

const stored = async (id: string): Promise<Stored> => (await api.object('GET', id)).json<Stored>();
const next = async (listener?: string): Promise<Claimed> =>
  (await api.claim({ wait_seconds: 50, limit: 1 }, listener))[0]!;
const skip = (seconds: number): Promise<void> => test.advanceClock(seconds * 1_000);
const untilStatus = (status: string): Promise<unknown> =>
  until(status, async () => (await api.run('a'))['status'] === status);
const heard = async (): Promise<unknown[]> =>
  (await api.call('GET', 'objects'))
    .json<Stored[]>()
    .filter(({ tags }) => tags['listener'] === 'ear')
    .map(({ body }) => body['name'] ?? body['id'])
    .sort();
const sleep = (name: string, seconds = 86_400): object => ({ type: 'sleep', name, seconds });
const close = (name: string): object => ({ type: 'close_sleep', name });

it('keeps the lease of an idle run, and tags its answer for the listener', async () => {
  const claimed = await api.staying('a');
  expect(claimed.listener).toBe('ear');
  expect(await api.run('a')).toMatchObject({ status: 'waiting', waits_for: [{ name: 'ok' }] });
  expect((await api.answer('a')).json()).toMatchObject({ status: 'queued' });
  expect([await heard(), await api.claim()]).toEqual([['a'], []]);
  await api.report(claimed, stay(false, ['ok']));
  expect(await api.run('a')).toMatchObject({ status: 'running', questions: [] });
  await api.report(claimed, { events: output('after'), end: { type: 'done' } });
  expect((await api.events('a')).shown).toEqual(['before', 'waiting', 'after', 'end']);
  expect(await heard()).toEqual([]);
});

it('tags the outcomes of sleeps and children, and counts negative seconds as 0', async () => {
  const claimed = await api.staying('a', []);
  const starts = [sleep('nap', -5), { type: 'child', name: 'kid' }];
  await api.report(claimed, { starts, results: [{ name: 'pay', value: 1 }], ...stay(true) });
  await api.report(await next(), { end: { type: 'done' } });
  await until('both outcomes', async () => (await heard()).join() === 'kid,nap');
  await api.report(claimed, stay(true, [], { questions: [{ id: 'ok', timeout_seconds: -1 }] }));
  await untilStatus('queued');
  expect((await stored('run/a')).body).toMatchObject({ unanswered: [{ timed_out: true }] });
  expect((await api.start('b', { thread: 'u', delay_seconds: -1 })).run.id).toBe('b');
});

it('announces a question once, closes and reopens it, and wakes the readers that wait', async () => {
  const claimed = await api.staying('a', []);
  await api.report(claimed, stay(false, [], { questions: [{ id: 'ok', data: 7 }] }));
  await api.report(claimed, stay(false));
  expect((await api.answer('a')).status).toBe(404);
  // Shorter than the interval at which a reader checks on its own.
  const reader = api.call('GET', 'runs/a?wait_seconds=9');
  await until('the reader', () => test.watchers() === 1);
  await api.report(claimed, stay(true, ['ok'], { offset: 2 }));
  expect((await reader).json()).toMatchObject({ status: 'waiting', questions: [{ data: 7, early: true }] });
  await api.report(claimed, { end: { type: 'done' } });
  expect((await api.events('a')).shown).toEqual(['before', 'waiting', 'end']);
});

it('counts only the time of work towards the limit of the claim', async () => {
  const claimed = await api.staying('a', ['ok'], { timeout_seconds: 100 });
  await skip(200);
  await api.report(claimed, stay(false));
  await skip(60);
  await api.report(claimed, stay(true));
  expect(await api.report(claimed, stay(false))).toMatchObject({ status: 200 });
  await skip(60);
  await untilStatus('failed');
});

it('refuses a stay without a listener, with an end, or with too much data', async () => {
  const plain = await api.start('b', { thread: 'u' });
  const claimed = await api.staying('a');
  const questions = [{ id: 'large', data: 'x'.repeat(1_048_400) }];
  expect([
    await api.report(plain, stay(true)),
    await api.report(claimed, { ...stay(true), end: { type: 'done' } }),
    await api.report(claimed, stay(true, [], { questions })),
  ]).toMatchObject([{ status: 400 }, { status: 400 }, { status: 413 }]);
});

it('ignores the listener while a node has the previous release', async () => {
  await api.send('a');
  const level = jest.spyOn(Directory.prototype, 'commandLevel', 'get').mockReturnValue(9);
  const claimed = await next('ear').finally(() => level.mockRestore());
  expect([claimed.run.id, claimed.listener]).toEqual(['a', undefined]);
});

it('keeps the time of a closed sleep, which does not count to the limit', async () => {
  const claimed = await api.staying('a', []);
  await api.report(claimed, { starts: [sleep('z')], ...stay(true) });
  const { waits_for: waits } = await api.run('a');
  await api.report(claimed, { starts: [close('z'), sleep('z', 1), close('z')] });
  expect((await stored('run/a')).not_before).toBeUndefined();
  await api.report(claimed, { starts: [sleep('z', 1)] });
  expect((await api.run('a'))['waits_for']).toEqual(waits);
  const others = Array.from({ length: LIMITS.runSleeps - 1 }, (_, at) => sleep(`s${at}`));
  while (others.length > 0) await api.report(claimed, { starts: others.splice(0, 250) });
  expect(await api.report(claimed, { starts: [sleep('more')] })).toMatchObject({ status: 400 });
  expect(await api.report(claimed, { starts: [close('z'), sleep('more')] })).toMatchObject({ status: 200 });
});

it('retries a run that fails while it sleeps', async () => {
  const claimed = await api.staying('a', []);
  await api.report(claimed, { starts: [sleep('z')], ...stay(true, [], { offset: 1 }) });
  await api.report(claimed, { end: { type: 'retry', error: 'no', delay_seconds: 0 } });
  expect(await next()).toMatchObject({ run: { attempts: 2 }, restart: true });
});

describe('an idle run that has lost its worker', () => {
  it.each(['death', 'hand_over'])('is replayed after a %s, without an attempt', async (how) => {
    const claimed = await api.staying('a');
    const engineClaim = jest.spyOn(test.engine, 'claim').mockClear();
    const waiting = next();
    await until('the wait', () => engineClaim.mock.calls.length === 1);
    await (how === 'death' ? skip(601) : api.report(claimed, { end: { type: how } }));
    const replay = await waiting;
    expect(replay).toMatchObject({
      run: { attempts: 1, status: 'running', questions: [{ id: 'ok' }] },
      restart: false,
      last_wait: { offset: 2 },
      events: [{ data: 'before' }, { type: 'waiting' }],
    });
    expect(await api.report(claimed, stay(false))).toMatchObject({ code: 'fence_stale' });
    expect([replay.listener, await heard()]).toEqual([undefined, []]);
    await api.report(replay, { end: { type: 'wait', questions: [{ id: 'other' }], offset: 2 } });
    expect(await api.claim()).toEqual([]);
    expect((await stored('run/a')).body).toMatchObject({ last_wait: { offset: 3 } });
  });

  it('restarts after output that followed its wait', async () => {
    await api.report(await api.staying('a'), { events: output('late'), end: { type: 'hand_over' } });
    expect(await next()).toMatchObject({ restart: true, events: [{}, {}, { data: 'late' }] });
  });

  it('costs no attempt if a frozen worker takes it back, unless the next worker dies too', async () => {
    await api.report(await api.staying('a'), { end: { type: 'hand_over' } });
    for (const attempts of [1, 1, 2]) {
      expect(await next('ear')).toMatchObject({ run: { attempts } });
      await skip(3_600);
    }
  });

  it('waits again if its replay is declined', async () => {
    await api.report(await api.staying('a'), { end: { type: 'hand_over' } });
    await api.report(await next(), { end: { type: 'decline' } });
    expect(await api.run('a')).toMatchObject({ status: 'waiting' });
    expect(await api.claim()).toMatchObject([{ restart: false }]);
  });

  const leave = { end: { type: 'hand_over', delay_seconds: 100 } };

  it('is delayed for longer each time, until it has an outcome', async () => {
    let claimed = await api.staying('a', ['ok', 'other']);
    for (const [at, seconds] of [100, 400, 1_600, 100].entries()) {
      await api.report(claimed, leave);
      const { ts, not_before: due = '' } = await stored('queue/t');
      const share = (Date.parse(due) - Date.parse(ts)) / 1_000 / seconds;
      expect([share >= 0.5, share <= 1, await api.claim()]).toEqual([true, true, []]);
      await (at === 2 ? api.answer('a') : skip(seconds));
      claimed = await next('ear');
      await api.report(claimed, stay(true, ['ok', 'other']));
    }
  });

  it('is not delayed if its handler may have missed an outcome', async () => {
    const claimed = await api.staying('a', ['ok', 'other']);
    await api.answer('a');
    await api.report(claimed, leave);
    expect(await api.claim()).toHaveLength(1);
  });
});

it.each(['before', 'after'])('continues with one of two answers, %s the suspension', async (when) => {
  const claimed = await api.staying('a', ['ok', 'other']);
  const end = { type: 'wait', questions: [{ id: 'ok' }, { id: 'other' }], each_answer: true };
  if (when === 'before') await api.answer('a');
  await api.report(claimed, { end });
  if (when === 'after') await api.answer('a');
  expect([(await api.run('a'))['status'], await heard()]).toEqual(['waiting', []]);
  await api.report(await next('ear'), { end: { ...end, questions: [{ id: 'other' }] } });
  expect(await api.claim()).toEqual([]);
});

describe('a stop of an idle run', () => {
  it.each([
    ['stop', () => api.call('POST', 'runs/a/stop')],
    ['interrupt', () => api.send('b', { if_busy: 'interrupt' })],
  ])('is a request to its worker: %s', async (_, stop) => {
    const claimed = await api.staying('a');
    await stop();
    expect(await api.report(claimed, stay(true, ['ok']))).toEqual({ status: 200, stopping: true });
    expect((await stored('run/a')).tags).toMatchObject({ status: 'running', stopping: 'true' });
    await api.report(claimed, { end: { type: 'hand_over' } });
    expect(await api.run('a')).toMatchObject({ status: 'stopped' });
  });

  it('ends it without any worker when its lease expires', async () => {
    const { key, owner, token } = (await api.staying('a')).lease;
    await api.call('POST', 'runs/a/stop');
    const first = (await stored('run/a')).not_before;
    await api.call('POST', 'lease/renew', { key, owner, token, ttl: 1_200 });
    await skip(601);
    await until('the next alarm', async () => (await stored('run/a')).not_before !== first);
    expect(await api.run('a')).toMatchObject({ status: 'running' });
    await skip(601);
    await untilStatus('stopped');
  });
});

it('finds a free thread behind a thousand staying runs', async () => {
  const parent = await api.staying('a');
  for (let part = 0; part < 4; part++) {
    const starts = Array.from({ length: 250 }, (_, at) => ({ type: 'child', name: `${part}-${at}` }));
    expect(await api.report(parent, { starts })).toMatchObject({ status: 200 });
    for (let claimed; (claimed = await api.claim({ limit: 100 }, 'ear')).length > 0;) {
      const reports = claimed.map(({ run, lease }) => ({
        run: run.id,
        token: lease.token,
        seq: 0,
        ...stay(true, ['ok']),
      }));
      await api.call('POST', 'runs/reports', { reports });
    }
  }
  await api.send('last', { thread: 'z' });
  expect((await api.call('GET', 'runs?status=running')).json()).toEqual([]);
  expect(await api.claim()).toMatchObject([{ run: { id: 'last' } }]);
});
