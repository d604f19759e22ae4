import { randomUUID } from 'node:crypto';
import { type Claimed, output, RunsApi } from './runs-api';
import { KEY, startTestServer, type TestResponse, type TestServer } from './test-server';

/** Goal: a failed run continues at most once, and only where that repeats nothing. Method: examples on a real server. */
let server: TestServer;
let api: RunsApi;
beforeAll(async () => {
  server = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});
beforeEach(() => {
  api = new RunsApi(server, randomUUID());
});

const FAIL = { end: { type: 'fail', error: 'the provider is down' } };
const PAID = { name: 'pay', value: 'paid' };

const retry = (id: string, caller = api): Promise<TestResponse> => caller.call('POST', `runs/${id}/retry`);
const successorOf = async (id: string, caller = api): Promise<string> =>
  (await retry(id, caller)).json<{ id: string }>().id;
const resultIds = async (): Promise<string[]> =>
  (await api.ids()).filter((id) => id.startsWith('runs/result/'));

async function payAndFail(id: string, more?: object): Promise<Claimed> {
  const claimed = await api.start(id, more);
  await api.report(claimed, { events: output('first'), results: [PAID], ...FAIL });
  return claimed;
}

async function expectConflict(id: string, reason: string, caller = api): Promise<void> {
  const response = await retry(id, caller);
  expect([response.status, response.text]).toEqual([409, expect.stringContaining(reason)]);
}

async function expectToContinue(caller = api): Promise<Claimed> {
  const [claimed] = await caller.claim();
  expect(claimed).toMatchObject({ events: [{ data: 'first' }], first_id: 'a', restart: true });
  expect(claimed?.results).toContainEqual(expect.objectContaining(PAID));
  return claimed!;
}

it('continues a failed run once, before the queued runs of its thread', async () => {
  const first = await payAndFail('a', { input: 1, metadata: { user: 'ann' } });
  await api.send('b');
  const id = await successorOf('a');
  expect(await successorOf('a')).toBe(id);
  expect(await api.run('a')).toMatchObject({ status: 'failed', successor: id, continues: null });
  const claimed = await expectToContinue();
  expect(claimed).toMatchObject({
    key: first.key,
    once_key: first.once_key,
    run: { id, continues: 'a', input: 1, metadata: { user: 'ann' }, attempts: 1, error: null },
  });
  await api.report(claimed, { events: output('second'), end: { type: 'done' } });
  expect((await api.events('a')).shown).toEqual(['first', 'end']);
  expect((await api.events(id)).shown).toEqual(['first', 'second', 'end']);
  expect(await resultIds()).toEqual([]);
  await expectConflict(id, 'only a failed run');
});

it('keeps the author of an answer, and needs only PUT in a protected namespace', async () => {
  await api.waiting('a');
  await api.as('ann', ['ANSWER']).answer('a');
  await api.report((await api.claim())[0]!, FAIL);
  await api.configure({ runs: 'protected' });
  expect((await retry('a', api.as('bob', ['GET', 'ANSWER']))).status).toBe(403);
  const sent = (await retry('a', api.as('bob', ['PUT']))).json<{ id: string }>();
  expect(sent).toEqual({ id: sent.id, thread: 't', status: 'queued' });
  expect(await api.run(sent.id)).toMatchObject({ answers: [{ id: 'ok', data: 1, value: true, by: 'ann' }] });
});

it('refuses after a later run of the thread, even if that is gone', async () => {
  await payAndFail('a');
  await api.report(await api.start('b'), { end: { type: 'done' } });
  await api.object('DELETE', 'run/b');
  await expectConflict('a', 'later run');
});

it('refuses after a worker of 0.2 has started a later run', async () => {
  await payAndFail('a');
  await api.send('b');
  await api.object('PATCH', 'run/b', { body: { status: 'running' }, tags: { status: 'running' } });
  await api.object('DELETE', 'run/b');
  await expectConflict('a', 'later run');
});

it('passes the agent and the metadata to a retry_of, and refuses a retry afterwards', async () => {
  await api.send('a', { agent: 'support', metadata: 7 });
  await api.report((await api.claim({ agent: 'support' }))[0]!, FAIL);
  expect((await api.send('b', { retry_of: 'a' })).json()).toMatchObject({ agent: 'support', metadata: 7 });
  expect((await api.send('c', { retry_of: 'a', agent: 'x' })).json()).toMatchObject({ agent: 'x' });
  await expectConflict('a', 'names it in retry_of');
});

it('refuses without a result', async () => {
  await payAndFail('a');
  await api.object('DELETE', (await resultIds())[0]!.slice('runs/'.length));
  await expectConflict('a', 'are gone');
});

it('refuses a child, and a parent whose child is gone', async () => {
  const parent = await api.start('a');
  await api.report(parent, { starts: [{ type: 'child', name: 'research' }] });
  const [child] = await api.claim();
  await api.report(child!, FAIL);
  await api.report(parent, FAIL);
  await expectConflict(child!.run.id, 'is a child');
  await api.object('DELETE', `run/${child!.run.id}`);
  await expectConflict('a', 'research');
});

it('deletes the results with the failed run', async () => {
  await payAndFail('a');
  await api.object('DELETE', 'run/a');
  expect(await api.ids()).toEqual([]);
});

it('erases the results only with the last run of a chain', async () => {
  await payAndFail('a');
  const id = await successorOf('a');
  await api.erase({ prefix: 'runs/run/a', tags: { status: 'failed' } });
  expect((await api.call('GET', 'runs/a')).status).toBe(404);
  await api.report(await expectToContinue(), FAIL);
  await api.erase({ prefix: `runs/run/${id}` });
  expect(await api.ids()).toEqual([]);
});

it('refuses after a rewind', async () => {
  await payAndFail('a');
  const seq = (await api.run('a'))['created_seq'];
  expect((await api.call('POST', 'rewind', { at_seq: seq })).status).toBe(200);
  await expectConflict('a', 'rewound');
});

it('continues in a fork, and merges the successor although the fork has lost the failed run', async () => {
  await payAndFail('a');
  const fork = api.in(`${api.ns}-fork`);
  await api.call('POST', 'fork', { to: fork.ns });
  await successorOf('a', fork);
  await fork.object('DELETE', 'run/a');
  expect((await api.call('POST', 'merge', { from: fork.ns })).status).toBe(200);
  const claimed = await expectToContinue();
  expect(await api.report(claimed, { events: output('second') })).toMatchObject({ status: 200 });
});

it('refuses to merge an unfinished successor into a thread that has started a later run', async () => {
  await payAndFail('a');
  const fork = api.in(`${api.ns}-fork`);
  await api.call('POST', 'fork', { to: fork.ns });
  const id = await successorOf('a', fork);
  await api.send('later');
  const [later] = await api.claim();
  await api.report(later!, { end: { type: 'done' } });
  const merge = () => api.call('POST', 'merge', { from: fork.ns, on_conflict: 'theirs' });
  expect((await merge()).json()).toMatchObject({
    status: 409,
    detail: expect.stringContaining(id) as string,
  });
  await fork.call('POST', `runs/${id}/stop`, {});
  expect((await merge()).status).toBe(200);
  expect(await api.claim()).toEqual([]);
});

it('counts a successor towards the quota, but not its repetition', async () => {
  await payAndFail('a');
  await api.configure({ quota: { objects: 3 } });
  expect((await retry('a')).status).toBe(507);
  await api.configure({ quota: { objects: 5 } });
  const id = await successorOf('a');
  await api.configure({ quota: { objects: 3 } });
  expect(await successorOf('a')).toBe(id);
});

it('refuses retry_of while a successor is unfinished', async () => {
  await payAndFail('a');
  const id = await successorOf('a');
  const refused = await api.send('b', { retry_of: 'a' });
  expect([refused.status, refused.text]).toEqual([409, expect.stringContaining(id)]);
  await api.call('POST', `runs/${id}/stop`);
  expect((await api.send('b', { retry_of: 'a' })).json()).toMatchObject({ retry_of: 'a' });
});

it('lets a thread take a run as soon as its waiting run was stopped', async () => {
  await api.staying('a');
  expect((await api.send('b', { if_busy: 'reject' })).status).toBe(409);
  await api.call('POST', 'runs/a/stop');
  const sent = await api.send('b', { if_busy: 'reject', retry_of: 'a' });
  expect(sent.json()).toMatchObject({ status: 'queued' });
});

describe('from a step', () => {
  const retryFrom = (step: unknown): Promise<TestResponse> =>
    api.call('POST', 'runs/a/retry', { from_step: step });

  async function results(): Promise<object[]> {
    const response = await api.call('GET', 'objects?prefix=runs/result/&limit=1000');
    return response.json<{ body: object }[]>().map(({ body }) => body);
  }

  it('discards more results than one commit can, and keeps the earlier ones', async () => {
    const claimed = await api.start('a');
    const steps = Array.from({ length: 600 }, (_, at) => ({ name: `step ${at}`, value: at }));
    await api.report(claimed, { results: [PAID, ...steps], ...FAIL });
    const { id } = (await retryFrom('step 0')).json<{ id: string }>();
    expect((await retryFrom('step 0')).json()).toMatchObject({ id });
    expect((await retryFrom('pay')).status).toBe(409);
    const bodies = await results();
    expect(bodies.filter((body) => 'value' in body)).toMatchObject([PAID]);
    expect(bodies.filter((body) => 'discarded' in body)).toHaveLength(600);
  });

  it('refuses an unknown or invalid step, and changes nothing', async () => {
    await payAndFail('a');
    expect([(await retryFrom('ship')).status, (await retryFrom(7)).status]).toEqual([409, 400]);
    await retry('a');
    await expectToContinue();
  });

  it('refuses a question whose answer has no position, instead of discarding all results', async () => {
    await api.waiting('a');
    await api.answer('a');
    await api.object('PATCH', 'run/a', { body: { answer_orders: null } });
    await api.report((await api.claim())[0]!, { results: [PAID], ...FAIL });
    expect((await retryFrom('ok')).status).toBe(409);
    expect(await results()).toMatchObject([PAID]);
  });

  it('restarts the timeout of a discarded question that a worker of 0.4 reports by its id', async () => {
    const ask = (question: object): object => ({
      end: { type: 'wait', questions: [{ id: 'ok', ...question }] },
    });
    await api.report(await api.start('a'), { results: [PAID], ...ask({ data: 1, timeout_seconds: 600 }) });
    await api.answer('a');
    await api.report((await api.claim())[0]!, FAIL);
    await retryFrom('pay');
    const [successor] = await api.claim();
    await api.report(successor!, ask({}));
    expect(await api.run(successor!.run.id)).toMatchObject({
      waits_for: [{ type: 'question', until: expect.any(String) as unknown }],
    });
  });

  it('discards nothing if the retry is refused', async () => {
    await payAndFail('a');
    await api.report(await api.start('b'), { end: { type: 'done' } });
    expect((await retryFrom('pay')).status).toBe(409);
    expect(await results()).toMatchObject([PAID]);
  });
});
