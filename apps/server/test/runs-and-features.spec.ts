import { IMPORT_MEDIA_TYPE, LIMITS } from '#contracts';
import { until } from '../../../tools/launcher/until';
import { ALL, output, RunsApi } from './runs-api';
import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

/**
 * Goal: whatever happens to a namespace, each unfinished run continues or ends with a reason, and an answer has its true
 * author. Method: one example for each other feature, on a real server.
 */
let test: TestServer;
let api: RunsApi;
let namespaces = 0;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});
beforeEach(() => {
  api = new RunsApi(test, `n${++namespaces}`);
});

const PAYMENT = { name: 'pay', value: 1 };
const admin = (): RunsApi => api.as('admin', [...ALL, 'ADMIN'], ['*', 'admin://global']);
const configure = (settings: object) => api.configure(settings);
const startedIds = async (where = api): Promise<string[]> => (await where.claim()).map(({ run }) => run.id);
const fork = async (more = {}): Promise<RunsApi> => {
  expect((await api.call('POST', 'fork', { to: `${api.ns}-fork`, ...more })).status).toBe(201);
  return api.in(`${api.ns}-fork`);
};
const merge = (how = 'fail', who = api) =>
  who.call('POST', 'merge', { from: `${api.ns}-fork`, on_conflict: how });
const erase = (filter: object) => api.erase(filter);

describe('a direct write', () => {
  const forged = {
    body: { status: 'queued', questions: [], answers: [{ id: 'ok', data: 1, value: true, by: 'cfo' }] },
  };

  it('names its own author, and keeps that of an unchanged answer', async () => {
    await api.waiting('a');
    const authors = async (who: string, patch: object): Promise<unknown> =>
      (await api.as(who, ALL).object('PATCH', 'run/a', patch))
        .json<{ body: { answers: { by: string }[] } }>()
        .body.answers.map(({ by }) => by);
    expect(await authors('eve', forged)).toEqual(['eve']);
    expect(await authors('bob', forged)).toEqual(['eve']);
    expect(
      await authors('bob', { body: { answers: [{ id: 'ok', data: 900, value: true, by: 'eve' }] } }),
    ).toEqual(['bob']);
    expect(await startedIds()).toEqual(['a']);
  });

  it('has no author in an import, which also queues the run', async () => {
    await api.waiting('a');
    await api.answer('a');
    const { id, type, body, tags, ts } = (await api.object('GET', 'run/a')).json<Record<string, unknown>>();
    const copy = api.in(`${api.ns}-copy`);
    await copy.raw('import', JSON.stringify({ commits: [{ ts, objects: [{ id, type, body, tags }] }] }), {
      'content-type': IMPORT_MEDIA_TYPE,
    });
    expect(await copy.claim()).toMatchObject([{ run: { answers: [{ by: null }] } }]);
  });

  it('that replaces the events with text fails the run, and frees its thread', async () => {
    const path = `streams/${encodeURIComponent(`runs/events/${(await api.waiting('a')).key}`)}`;
    await api.call('DELETE', path);
    await api.call('PUT', path, 'x', { 'content-type': 'text/plain' });
    await api.raw(path, '{"waiting" x', { 'content-type': 'text/plain' });
    await api.answer('a');
    await api.send('b');
    expect([await startedIds(), (await api.run('a'))['status']]).toEqual([['b'], 'failed']);
  });

  it('that replaces a finished run and its events makes readers start again', async () => {
    const { key } = await api.waiting('a');
    const { type, body, tags } = (await api.object('GET', 'run/a')).json<Record<string, unknown>>();
    await api.finish('a', 'approved');
    await api.call('DELETE', `streams/${encodeURIComponent(`runs/events/${key}`)}`);
    await api.call('PUT', `streams/${encodeURIComponent(`runs/events/${key}`)}`, output('before'));
    await api.object('PUT', 'run/a', { type, body, tags });
    await api.finish('a', 'declined');
    expect((await api.events('a', '?after=3')).status).toBe(410);
  });

  it.each([
    ['PATCH', { body: { runs: [] } }],
    ['PATCH', { body: 'no queue' }],
    ['DELETE', undefined],
  ])('that removes runs from their queue stops them: %s %j', async (method, patch) => {
    const claimed = await api.start('a');
    await api.object(method, 'queue/t', patch);
    expect(await api.run('a')).toMatchObject({
      status: 'stopped',
      error: 'it was removed from the queue of its thread',
    });
    expect(await api.report(claimed, { events: output(1) })).toMatchObject({ code: 'fence_stale' });
    expect(await api.ids()).toEqual(['runs/run/a']);
  });

  it('leaves other objects with such ids alone', async () => {
    await api.object('PUT', 'queue/t', { tags: { state: 'ready' }, body: { runs: [] } });
    await api.object('PUT', 'run/a', forged);
    expect(await api.claim()).toEqual([]);
    expect((await api.object('GET', 'run/a')).json()).toMatchObject(forged);
    expect([(await api.send('b')).status, await api.ids()]).toEqual([409, ['runs/queue/t', 'runs/run/a']]);
  });
});

describe('an erasure', () => {
  it('of one run fences it, and frees its thread', async () => {
    const claimed = await api.start('a');
    await api.report(claimed, { results: [PAYMENT] });
    const seq = (await api.send('b')).headers['x-commit-seq'] as string;
    await erase({ prefix: 'runs/run/a' });
    const headers = { 'if-resource': claimed.lease.key, 'if-fence': `${claimed.lease.token}` };
    expect((await api.call('PUT', 'objects/checkpoint', {}, headers)).json()).toMatchObject({
      code: 'fence_stale',
    });
    expect([await startedIds(), await api.ids()]).toEqual([['b'], ['runs/queue/t', 'runs/run/b']]);
    const past = (await api.call('GET', `objects?at_seq=${seq}`)).json<{ id: string }[]>();
    expect(past.map(({ id }) => id)).toEqual(['runs/queue/t', 'runs/run/b']);
  });

  it('of a copy of a run keeps the events of the original', async () => {
    await api.waiting('a');
    const { type, tags } = (await api.object('GET', 'run/a')).json<Record<string, unknown>>();
    await api.call('PUT', 'objects/archive', { type, tags });
    await erase({ prefix: 'archive' });
    await api.finish('a', 'approved');
    expect((await api.events('a')).shown).toEqual(['before', 'waiting', 'approved', 'end']);
  });

  it('of a thread covers its runs', async () => {
    await api.waiting('a');
    await api.send('b', { thread: 'other' });
    for (const id of ['thread', 'kept']) await api.call('PUT', `objects/${id}`, {});
    expect((await api.call('POST', 'erase', { runs_of: 't' })).status).toBe(400);
    await erase({ prefix: 'thread', runs_of: 't' });
    expect(await api.ids()).toEqual(['kept', 'runs/queue/other', 'runs/run/b']);
    expect((await api.call('GET', 'objects/runs%2Frun%2Fa/history')).text).not.toContain('waiting');
    expect((await api.call('GET', 'streams')).json()).toHaveLength(1);
  });
});

it('refuses a send in a full namespace, and lets an accepted run finish within its allowance', async () => {
  await configure({ quota: { objects: 2 } });
  const claimed = await api.start('a');
  expect((await api.send('b')).json()).toMatchObject({ code: 'quota_exceeded' });
  expect((await api.send('a')).status).toBe(200);
  const statuses = [];
  for (let part = 0; part < 5; part++) {
    const results = Array.from({ length: LIMITS.runAllowanceObjects / 4 }, (_, at) => ({
      name: `${part} ${at}`,
    }));
    statuses.push((await api.report(claimed, { results }))['status']);
  }
  expect(statuses).toEqual([200, 200, 200, 200, 507]);
  expect(await api.report(claimed, { end: { type: 'done' } })).toMatchObject({ status: 200 });
  await until('the deletion of the results', async () => (await api.ids()).join() === 'runs/run/a');
});

it('gives the allowance to writes under the lease of a run', async () => {
  await configure({ quota: { objects: 2 } });
  const { lease } = await api.start('a');
  const own = (await api.call('POST', 'lease/acquire', { key: 'own', owner: 'w', ttl: 600 })).json<{
    token: number;
  }>();
  const put = async (key: string, token: number): Promise<number> =>
    (await api.call('PUT', 'objects/checkpoint', {}, { 'if-resource': key, 'if-fence': `${token}` })).status;
  expect([await put('own', own.token), await put(lease.key, lease.token)]).toEqual([507, 200]);
});

it.each(['without a run', 'whose run has not started'])(
  'gives no allowance to a thread %s',
  async (thread) => {
    await configure({ quota: { objects: 2 } });
    await (thread === 'without a run'
      ? Promise.all(['a', 'b'].map((id) => api.call('PUT', `objects/${id}`, {})))
      : api.send('a'));
    const key = 'runs/queue/t';
    const { token } = (await api.call('POST', 'lease/acquire', { key, owner: 'w', ttl: 600 })).json<{
      token: number;
    }>();
    const fence = { 'if-resource': key, 'if-fence': `${token}` };
    expect((await api.call('PUT', 'objects/more', {}, fence)).status).toBe(507);
  },
);

describe('a waiting claim', () => {
  it.each([
    { path: 'runs/claim', ops: ['GET', 'LEASE'], settings: {} },
    { path: 'claim', ops: ALL, settings: { runs: 'protected' } },
  ])('of $path ends when it loses a permission', async ({ path, ops, settings }) => {
    const grant = (granted: readonly string[]) =>
      admin().call('PUT', `/admin/roles/${api.ns}`, { grants: [{ ns: [api.ns], ops: granted }] });
    await grant(ALL);
    const worker = new RunsApi(
      test,
      api.ns,
      mint(claims({ ns: undefined, ops: undefined, roles: [api.ns] })),
    );
    const engineClaim = jest.spyOn(test.engine, 'claim').mockClear();
    const waiting = worker.call('POST', path, { owner: 'w', ttl: 600, wait_seconds: 30 });
    await until('the wait', () => engineClaim.mock.calls.length === 1);
    await Promise.all([grant(ops), configure(settings)]);
    expect((await waiting).status).toBe(403);
  });
});

it('continues an import whose commits exceed the budget of one entry', async () => {
  await configure({ indexes: ['$.a'] });
  const ids = Array.from({ length: 12 }, (_, at) => `o${at}`);
  for (const id of ids) await api.call('PUT', `objects/${id}`, { body: 'x'.repeat(900_000) });
  const body = JSON.stringify({ commits: ids.map((id) => ({ objects: [{ id, body: 1 }] })) });
  const headers = { 'content-type': IMPORT_MEDIA_TYPE, 'idempotency-key': 'k' };
  const responses = [await api.raw('import', body, headers), await api.raw('import', body, headers)];
  expect(responses.map(({ status, text }) => [status, text])).toEqual(
    Array(2).fill([200, responses[0]!.text]),
  );
  const objects = (await api.call('GET', 'objects')).json<{ body: unknown }[]>();
  expect(objects.map((one) => one.body)).toEqual(ids.map(() => 1));
});

describe('a fork', () => {
  it('at the deletion of a queue has the runs of that queue, in their order', async () => {
    for (const id of ['c', 'a', 'b']) await api.send(id);
    const deleted = await api.object('DELETE', 'queue/t');
    const forked = await fork({ at_seq: Number(deleted.headers['x-commit-seq']) });
    expect((await forked.object('GET', 'queue/t')).json()).toMatchObject({ body: { runs: ['c', 'a', 'b'] } });
    expect(await startedIds(forked)).toEqual(['c']);
  });

  it.each(['ours', 'theirs'])(
    'that is merged with %s keeps the results of the run that wins',
    async (how) => {
      const end = { type: 'wait', questions: [{ id: 'ok' }] };
      await api.report(await api.start('a'), { events: output('paid'), results: [PAYMENT], end });
      const sides = [api, await fork()];
      const [winner, loser] = how === 'ours' ? sides : sides.reverse();
      await winner!.answer('a');
      await loser!.object('DELETE', 'run/a');
      expect((await merge(how)).status).toBe(200);
      expect(await api.claim()).toMatchObject([{ results: [PAYMENT], events: [{ data: 'paid' }, {}] }]);
    },
  );

  it('leaves a message queued if the merge discards the run that took it in the fork', async () => {
    await api.send('taker');
    await api.send('message', { if_busy: 'join' });
    const forked = await fork();
    await api.report((await api.claimWakes())[0]!, { end: { type: 'done' } });
    const [taker] = await forked.claimWakes();
    await forked.report(taker!, { take: { name: 'steer' } });
    await forked.report(taker!, { end: { type: 'done' } });
    expect((await merge('ours')).status).toBe(200);
    const [message] = await api.claim();
    expect(message).toMatchObject({ run: { id: 'message' } });
    await api.report(message!, { events: output('hello'), end: { type: 'done' } });
    const events = (await api.call('GET', 'runs/message/events')).text;
    expect([events.includes('hello'), events.includes('"taken_by":"taker"')]).toEqual([true, false]);
  });

  it('brings back no events of a run that the origin has erased', async () => {
    await api.waiting('a');
    await fork();
    await erase({ prefix: 'runs/' });
    expect([(await merge()).status, (await api.call('GET', 'streams')).json()]).toEqual([200, []]);
  });

  it('refuses the event ids of an earlier fork with its name', async () => {
    await api.waiting('a');
    const first = await fork();
    await first.finish('a', 'approved');
    const { ids } = await first.events('a');
    await admin().call('DELETE', `/v1/${first.ns}`);
    await (await fork()).finish('a', 'declined');
    expect((await first.events('a', `?after=${ids[2]}`)).status).toBe(410);
  });

  it('of the past has the events of that moment, and the same keys', async () => {
    const { key } = await api.waiting('a');
    const seq = Number((await api.send('b')).headers['x-commit-seq']);
    await api.finish('a', 'approved');
    await api.report((await api.claim())[0]!, { events: output('of b'), end: { type: 'done' } });
    const past = await fork({ at_seq: seq });
    const read = past.events('a', '?after=1');
    await past.finish('a', 'declined');
    expect((await read).shown).toEqual(['waiting', 'declined', 'end']);
    expect((await past.object('GET', 'run/a')).json()).toMatchObject({ body: { key } });
    await past.report((await past.claim())[0]!, { end: { type: 'done' } });
    expect((await past.events('b')).shown).toEqual(['end']);
  });

  it.each(['ours', 'theirs'])('that is merged with %s keeps the runs of both sides', async (how) => {
    await api.call('PUT', 'objects/settings', {});
    await (await fork()).send('of-fork');
    await api.send('of-origin');
    expect((await merge(how)).status).toBe(200);
    expect((await api.object('GET', 'queue/t')).json()).toMatchObject({
      body: { runs: ['of-origin', 'of-fork'] },
    });
  });

  it('continues the events of an open reader in a merge, and keeps the author', async () => {
    await api.waiting('a');
    const page = api.events('a');
    await (await fork()).as('ann', ALL).finish('a', 'approved');
    await until('the reader', () => test.watchers() === 1);
    await merge();
    expect((await page).shown).toEqual(['before', 'waiting', 'approved', 'end']);
    expect(await api.run('a')).toMatchObject({ answers: [{ by: 'ann' }] });
  });

  it('never replaces a running run, and makes readers of replaced events start again', async () => {
    await api.waiting('a');
    await (await fork()).finish('a', 'declined');
    await api.answer('a');
    const [claimed] = await api.claim();
    expect((await merge('theirs')).json()).toMatchObject({ status: 409, code: 'conflict' });
    await api.report(claimed!, { events: output('approved'), end: { type: 'done' } });
    const { ids } = await api.events('a');
    await merge('theirs');
    expect([
      (await api.events('a', '?after=3')).status,
      (await api.events('a', `?after=${ids[2]}`)).status,
    ]).toEqual([410, 410]);
    expect((await api.events('a')).shown).toEqual(['before', 'waiting', 'declined', 'end']);
  });
});

it('lets only the routes change protected runs, and only ANSWER answer them', async () => {
  const { key } = await api.waiting('a');
  const open = await fork();
  await open.finish('a', 'self-approved');
  await configure({ runs: 'protected' });
  const put = { id: 'runs/result/x', body: 1 };
  const refused = await Promise.all([
    api.answer('a'),
    api.object('PATCH', 'run/a', { body: { questions: [] } }),
    api.object('DELETE', 'queue/t'),
    api.call('POST', 'batch', { ops: [{ op: 'put', ...put }] }),
    api.raw('import', JSON.stringify({ commits: [{ objects: [put] }] }), {
      'content-type': IMPORT_MEDIA_TYPE,
    }),
    api.call('POST', `streams/${encodeURIComponent(`runs/events/${key}`)}`, { type: 'output' }),
    api.call('POST', 'claim', { owner: 'w', ttl: 9, filter: { type: 'runs.queue' } }),
    api.call('POST', 'delete', { prefix: 'runs/queue/' }),
    api.call('POST', 'erase', { type: 'runs.result' }),
    merge('theirs'),
  ]);
  expect(refused.map(({ status }) => status)).toEqual(refused.map(() => 403));
  await api.call('POST', 'fork', { to: `${api.ns}-heir` });
  expect((await api.in(`${api.ns}-heir`).answer('a')).status).toBe(403);
  const allowed = [
    await api.as('cfo', ['ANSWER']).answer('a'),
    await admin().object('PATCH', 'run/a', { body: { input: 1 } }),
    await api.call('POST', 'claim', { owner: 'w', ttl: 9, filter: { type: 'task' } }),
    await api.call('POST', 'delete', { prefix: 'runs/', tags: { thread: 't' } }),
    await open.call('POST', 'fork', { to: api.ns }),
  ];
  expect(allowed.map(({ status }) => status)).toEqual([200, 200, 204, 200, 403]);
});
