import { IMPORT_MEDIA_TYPE } from '#contracts';
import { until } from '../../../tools/launcher/until';
import { ALL, type Claimed, RunsApi, stay } from './runs-api';
import { KEY, startTestServer, type TestServer } from './test-server';

/**
 * Goal: the other features, and SDKs of 0.2, respect the lease of an idle run or fence it. Method: one example for each,
 * on a real server.
 */
let test: TestServer;
let api: RunsApi;
let namespaces = 0;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});
beforeEach(() => {
  api = new RunsApi(test, `n${++namespaces}`).as('worker', [...ALL, 'ADMIN'], ['*', 'admin://global']);
});

const stored = async () =>
  (await api.object('GET', 'run/a')).json<{ id: string; type: string; tags: object; body: object }>();

async function canWrite({ lease }: Pick<Claimed, 'lease'>): Promise<boolean> {
  const fence = { 'if-resource': lease.key, 'if-fence': `${lease.token}` };
  return (await api.call('PUT', 'objects/checkpoint', {}, fence)).status === 200;
}

async function fork(): Promise<RunsApi> {
  await api.call('POST', 'fork', { to: `${api.ns}-fork` });
  return api.in(`${api.ns}-fork`);
}

const merge = () => api.call('POST', 'merge', { from: `${api.ns}-fork` });

/** Changes the run as an SDK of 0.2 does, which keeps only the tags of that release. */
async function writeDirectly(body: { readonly status: string } & Record<string, unknown>): Promise<void> {
  const tags = { status: body.status, listener: null, idle_token: null, stopping: null };
  expect((await api.object('PATCH', 'run/a', { body, tags })).status).toBe(200);
}

it.each([
  ['a termination', () => api.call('POST', 'runs/terminate', { thread: 't' })],
  ['a deletion', () => api.object('DELETE', 'run/a')],
  ['an erasure', () => api.call('POST', 'erase', { prefix: 'runs/run/a' })],
  ['an edit of the queue', () => api.object('PATCH', 'queue/t', { body: { runs: [] } })],
  ['a stop by an SDK of 0.2', () => writeDirectly({ status: 'stopped', questions: [] })],
  ['a merge', async () => (await fork()).finish('a', 'approved').then(merge)],
])('fences an idle run, and frees its thread, after %s', async (_, end) => {
  const claimed = await api.staying('a');
  await end();
  await until('the end', async () => (await api.run('a'))['status'] !== 'waiting');
  expect(await canWrite(claimed)).toBe(false);
  expect((await api.start('b')).run.id).toBe('b');
});

it('replays the copy of an idle run without an attempt', async () => {
  await api.staying('a');
  const { id, type, tags, body } = await stored();
  const imported = api.in(`${api.ns}-copy`);
  const commits = [{ objects: [{ id, type, tags, body }] }];
  await imported.raw('import', JSON.stringify({ commits }), { 'content-type': IMPORT_MEDIA_TYPE });
  for (const copy of [await fork(), imported])
    expect(await copy.claim()).toMatchObject([{ run: { attempts: 1, error: null }, restart: false }]);
});

it('keeps the worker in the merge of a fork that has not changed its run', async () => {
  const claimed = await api.staying('a');
  await (await fork()).call('PUT', 'objects/other', {});
  await api.answer('a');
  expect((await merge()).status).toBe(200);
  expect(await api.report(claimed, stay(false))).toMatchObject({ status: 200 });
});

it('gives the allowance to writes under the lease of an idle run', async () => {
  await api.call('PUT', `/admin/namespaces/${api.ns}`, { quota: { objects: 2 } });
  const claimed = await api.staying('a');
  expect([(await api.send('b')).status, await canWrite(claimed)]).toEqual([507, true]);
});

describe('an SDK of 0.2', () => {
  const answers = [{ id: 'ok', value: 1 }];
  const answer = () => writeDirectly({ status: 'queued', questions: [], answers });
  const filter = { type: 'runs.queue', tags: { state: 'ready' } };
  const claimQueue = () => api.call('POST', 'claim', { owner: 'old', ttl: 600, filter });

  it.each([
    [true, 'queued'],
    [false, 'running'],
  ])('answers a staying handler (idle: %s)', async (isIdle, status) => {
    const claimed = await api.staying('a');
    await api.report(claimed, stay(isIdle, ['ok']));
    await answer();
    expect(await stored()).toMatchObject({ tags: { listener: 'ear', status }, body: { answers } });
    expect(await api.report(claimed, { end: { type: 'done' } })).toMatchObject({ status: 200 });
  });

  it('notifies the worker of its stop', async () => {
    await api.staying('a');
    await writeDirectly({ status: 'stopped', questions: [] });
    expect(await stored()).toMatchObject({ tags: { status: 'stopped', stopping: 'true' } });
  });

  it('cancels no stop with its answer', async () => {
    await api.staying('a');
    await api.call('POST', 'runs/a/stop');
    await answer();
    expect(await stored()).toMatchObject({ tags: { status: 'running', stopping: 'true' } });
  });

  it.each([
    { type: 'wait', questions: [{ id: 'ok' }, { id: 'other' }], each_answer: true },
    { type: 'hand_over', delay_seconds: 9_000 },
  ])('continues a run with one of two answers after $type', async (end) => {
    await api.report(await api.staying('a', ['ok', 'other']), { end });
    expect(await api.claim()).toEqual([]);
    await writeDirectly({ status: 'waiting', questions: [{ id: 'other' }], answers });
    expect(await api.claim()).toHaveLength(1);
  });

  it('serves a run with notes whose worker has died, once it is answered', async () => {
    const claimed = await api.staying('a');
    await api.report(claimed, { results: [{ name: 'agentstate.notes', call: 'notes.0', replay: {} }] });
    const { key, owner, token } = claimed.lease;
    await api.call('POST', 'lease/release', { key, owner, token });
    expect((await claimQueue()).status).toBe(204);
    await api.answer('a');
    const [taken] = (await claimQueue()).json<Pick<Claimed, 'lease'>[]>();
    await writeDirectly({ status: 'running', interrupted: true });
    expect(await canWrite(taken!)).toBe(true);
    expect(JSON.stringify(await stored())).not.toMatch(/listener|stay|last_wait/);
  });
});
