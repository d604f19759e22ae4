import { until } from '../../../tools/launcher/until';
import { ALL, type Claimed, output, RunsApi } from './runs-api';
import { KEY, startTestServer, type TestServer } from './test-server';

/** Goal: timers and children keep working with the other features. Method: a real server over HTTP, without an SDK. */
let test: TestServer;
let api: RunsApi;
let namespaces = 0;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});
beforeEach(() => {
  api = new RunsApi(test, `n${++namespaces}`).as('worker', [...ALL, 'ADMIN']);
});

const next = async (from = api): Promise<Claimed> => (await from.claim({ wait_seconds: 50, limit: 1 }))[0]!;
const statuses = async (search = ''): Promise<string[]> =>
  (await api.call('GET', `runs${search}`)).json<{ status: string }[]>().map(({ status }) => status);

async function call(parent: Claimed, names: readonly string[], more: object = {}): Promise<void> {
  const starts = names.map((name) => ({ type: 'child', name, input: `secret of ${name}`, ...more }));
  while (starts.length > 250) await api.report(parent, { starts: starts.splice(0, 250) });
  await api.report(parent, { starts, end: { type: 'wait', children: names, offset: 0 } });
}

it('hides a run from workers of 0.2, also after their SDK has answered it, and keeps its timer', async () => {
  const claimed = await api.start('a');
  const starts = [{ type: 'sleep', name: 'z', seconds: 86_400 }];
  await api.report(claimed, {
    starts,
    end: { type: 'wait', questions: [{ id: 'ok' }], sleeps: ['z'], offset: 0 },
  });
  const stored = (await api.object('GET', 'run/a')).json<{ body: object; not_before: string }>();
  const body = { ...stored.body, status: 'queued', questions: [], answers: [{ id: 'ok', value: 1 }] };
  await api.call('POST', 'batch', {
    ops: [
      { op: 'put', id: 'runs/run/a', type: 'runs.run', tags: { thread: 't', status: 'queued' }, body },
      { op: 'patch', id: 'runs/queue/t', patch: { tags: { state: 'ready' } } },
    ],
  });
  expect((await api.object('GET', 'run/a')).json()).toMatchObject({ not_before: stored.not_before });
  expect((await api.object('GET', 'queue/t')).json()).toMatchObject({
    type: 'runs.queue.2',
    tags: { state: 'ready' },
  });
  expect((await next()).run).toMatchObject({ answers: [{ id: 'ok' }], waits_for: [{ name: 'z' }] });
});

it('gives each run of a thread to the workers of its agent', async () => {
  for (const agent of ['x', undefined, 'y']) await api.send(agent ?? 'none', { agent });
  for (const [agent, others] of [
    ['x', [undefined, 'y']],
    [undefined, ['x', 'y']],
    ['y', ['x', undefined]],
  ] as const) {
    for (const other of others) expect(await api.claim({ agent: other })).toEqual([]);
    const [claimed] = await api.claim({ agent });
    expect(await api.report(claimed!, { end: { type: 'done' } })).toMatchObject({ status: 200 });
  }
});

it('continues a fork of the past whose timer is over, with the events before its sleep', async () => {
  const starts = [{ type: 'sleep', name: 'z', seconds: 1 }];
  const end = { type: 'wait', sleeps: ['z'], offset: 1 };
  await api.report(await api.start('a'), { events: output('before'), starts, end });
  const { commit_seq: seq } = (await api.object('GET', 'run/a')).json<{ commit_seq: number }>();
  await api.report(await next(), { events: output('origin'), end: { type: 'done' } });
  const fork = api.in(`${api.ns}-fork`);
  expect((await api.call('POST', 'fork', { to: fork.ns, at_seq: seq })).status).toBe(201);
  expect(await next(fork)).toMatchObject({ events: [{ data: 'before' }], results: [{ kind: 'sleep' }] });
});

it('keeps only the events up to the last wait, also within an append', async () => {
  const first = await api.start('a');
  const end = { type: 'wait', sleeps: ['z'], offset: 2 };
  const starts = [{ type: 'sleep', name: 'z', seconds: 0 }];
  await api.report(first, { events: output('a') });
  await api.report(first, { events: [...output('b'), ...output('later')], starts, end });
  expect(await next()).toMatchObject({ events: [{ data: 'a' }, { data: 'b' }] });
});

it('adds up the working time of all attempts, but not the waits', async () => {
  await api.waiting('a', { timeout_seconds: 600 });
  await api.answer('a');
  const [claimed] = await api.claim({ timeout_seconds: 0.001 });
  expect((await api.call('GET', 'runs/a?wait_seconds=50')).json()).toMatchObject({ status: 'failed' });
  expect(await api.report(claimed!, { end: { type: 'done' } })).toMatchObject({ code: 'fence_stale' });
  const { worked_ms: ms } = (await api.object('GET', 'run/a')).json<{ body: { worked_ms: number } }>().body;
  expect(ms).toBeGreaterThan(0);
});

it('wakes a parent for its first child, and then later for each further one', async () => {
  const names = ['a', 'b', 'c'];
  await call(await api.start('parent'), names, { agent: 'child' });
  const children = await api.claim({ agent: 'child' });
  await api.report(children[0]!, { end: { type: 'done', output: 1 } });
  const woken = await next();
  expect(woken.results).toMatchObject([{ kind: 'child', value: { status: 'done', output: 1 } }]);
  await call(
    woken,
    names.filter((name) => name !== (woken.results[0] as { name: string }).name),
    { agent: 'child' },
  );
  await api.report(children[1]!, { end: { type: 'done' } });
  const { ts, not_before: at } = (await api.object('GET', 'run/parent')).json<{
    ts: string;
    not_before: string;
  }>();
  expect(Date.parse(at) - Date.parse(ts)).toBe(4_000);
  await api.report(children[2]!, { end: { type: 'done' } });
  expect((await api.claim())[0]!.results).toHaveLength(3);
  expect(await statuses('?parent=parent')).toEqual(['done', 'done', 'done']);
});

it('refuses children beyond the limit of descendants, and stops all others with their parent', async () => {
  const names = Array.from({ length: 1_001 }, (_, at) => `${at}`);
  await call(await api.start('parent'), names, { agent: 'child', input: 'x'.repeat(100) });
  expect((await next()).results).toMatchObject([{ name: '1000', value: { id: null, status: 'failed' } }]);
  await api.call('POST', 'runs/terminate', { thread: 't' });
  await until('the children to stop', async () => (await statuses('?status=queued')).length === 0);
});

it('notifies a parent that its child was deleted, and stops the children of a deleted parent', async () => {
  await call(await api.start('parent'), ['a']);
  const child = await next();
  await call(child, ['b'], { agent: 'grandchild' });
  await api.object('DELETE', `run/${child.run.id}`);
  expect(await statuses('?agent=grandchild')).toEqual(['stopped']);
  expect((await next()).results).toMatchObject([{ value: { status: 'stopped', error: 'it was deleted' } }]);
});

it('wakes a merged parent whose children have finished on different sides', async () => {
  await call(await api.start('parent'), ['a', 'b'], { agent: 'child' });
  const fork = api.in(`${api.ns}-fork`);
  await api.call('POST', 'fork', { to: fork.ns });
  const children = (await api.call('GET', 'runs?parent=parent')).json<{ id: string }[]>();
  for (const [at, side] of [api, fork].entries()) await side.call('POST', `runs/${children[at]!.id}/stop`);
  expect((await api.call('POST', 'merge', { from: fork.ns, on_conflict: 'theirs' })).status).toBe(200);
  expect((await api.claim())[0]!.results).toHaveLength(2);
});

it('erases the descendants of a thread, with their history', async () => {
  await call(await api.start('parent'), ['a']);
  await call(await next(), ['b']);
  const grandchild = await next();
  await api.report(grandchild, { results: [{ name: 'x', value: 'secret' }] });
  const seq = (await api.send('other', { thread: 'u' })).json<{ created_seq: number }>().created_seq;
  await api.report(grandchild, { end: { type: 'done' } });
  const erased = await api.call('POST', 'erase', { prefix: 'runs/', tags: { thread: 't' } });
  const path = `erasures/${erased.json<{ id: string }>().id}`;
  await until(
    'the erasure',
    async () => (await api.call('GET', path)).json<{ state: string }>().state !== 'removing',
  );
  expect(await api.ids()).toEqual(['runs/queue/u', 'runs/run/other']);
  const past = (await api.call('GET', `objects?at_seq=${seq}`)).json<{ type: string }[]>();
  expect(past.filter(({ type }) => !type.includes('queue'))).toMatchObject([{ id: 'runs/run/other' }]);
});

it('starts a run whose time limit a client has made too large for a date', async () => {
  await api.send('a');
  await api.object('PATCH', 'run/a', { body: { timeout_ms: Number.MAX_SAFE_INTEGER } });
  expect(await api.claim()).toHaveLength(1);
});

it('passes a stop on only within the limit of depth, whatever a client has written', async () => {
  await call(await api.start('parent'), ['a'], { agent: 'child' });
  const [child] = (await api.call('GET', 'runs?parent=parent')).json<{ id: string }[]>();
  await api.object('PATCH', `run/${child!.id}`, { body: { depth: 0 } });
  await api.call('POST', 'runs/parent/stop');
  expect(await statuses('?parent=parent')).toEqual(['queued']);
});
