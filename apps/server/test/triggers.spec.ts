import { createHash } from 'node:crypto';
import { IMPORT_MEDIA_TYPE, LIMITS } from '#contracts';
import { until } from '../../../tools/launcher/until';
import { type Claimed, RunsApi } from './runs-api';
import { KEY, startTestServer, type TestServer } from './test-server';

/**
 * Goal: each matching change and each time of a schedule leads to one run, whatever else happens to the namespace. Method:
 * examples on a real server. A trigger fires in the order of the changes, so the run of a last object shows that it has
 * seen all earlier ones.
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

type Fields = Record<string, unknown>;
const TICKETS = { changes: { prefix: 't-', where: { '$.status': 'open' } } };
const putTrigger = (definition: object, id = 'triage', where = api) =>
  where.call('PUT', `triggers/${id}`, definition);
const trigger = async (id = 'triage', where = api): Promise<Fields> =>
  (await where.call('GET', `triggers/${id}`)).json();
const put = async (id: string, body: object = {}, headers = {}, where = api): Promise<number> =>
  (await where.call('PUT', `objects/${id}`, { body: { status: 'open', ...body } }, headers)).json<{
    commit_seq: number;
  }>().commit_seq;
const firings = async (where = api): Promise<Fields[]> =>
  (await where.runs()).flatMap((run) => (run['trigger'] ? (run['trigger'] as Fields) : []));
const firedFor = async (where = api): Promise<unknown[]> =>
  (await firings(where)).map((firing) => firing['object_id']).sort();
/** Returns the objects of all runs before that of a last change. */
const settled = async (where = api): Promise<unknown[]> => {
  const seq = await put('t-last', {}, {}, where);
  await until('the last firing', async () => (await firings(where)).some((one) => one['commit_seq'] === seq));
  return (await firedFor(where)).filter((id) => id !== 't-last');
};
const waitsFor = (reason: string | null) =>
  until(`the reason ${reason}`, async () => (await trigger())['reason'] === reason);
const fenceOf = ({ lease }: Claimed) => ({ 'if-resource': lease.key, 'if-fence': `${lease.token}` });

describe('a definition', () => {
  it('is returned, listed, not changed by a repetition, and deleted', async () => {
    const definition = { cron: '30 7 * * *', time_zone: 'Europe/Berlin', input: { to: 'ada' } };
    const first = await putTrigger(definition);
    expect(first.json()).toMatchObject({ ...definition, id: 'triage', state: 'active', last_run: null });
    expect(first.json<Fields>()['next_at']).toMatch(/T0[56]:30:00.000Z$/);
    expect((await putTrigger(definition)).text).toBe(first.text);
    expect((await api.call('GET', 'triggers')).text).toBe(`[${first.text}]`);
    expect((await putTrigger({ ...definition, paused: true })).json()).toMatchObject({
      state: 'paused',
      next_at: null,
    });
    expect((await api.call('DELETE', 'triggers/triage')).status).toBe(204);
    expect((await api.call('DELETE', 'triggers/triage')).status).toBe(404);
  });

  it("keeps an operator's pause until a request has paused: false", async () => {
    const stateAfter = async (fields: object): Promise<unknown[]> => {
      const stored = (await putTrigger({ every_seconds: 600, ...fields })).json<Fields>();
      return [stored['state'], stored['keep_paused']];
    };
    expect(await stateAfter({ paused: true })).toEqual(['paused', false]);
    expect(await stateAfter({})).toEqual(['active', false]);
    await stateAfter({ paused: true });
    for (const fields of [{ keep_paused: true }, {}, { paused: true }, { every_seconds: 60 }])
      expect(await stateAfter(fields)).toEqual(['paused', true]);
    expect(await trigger()).toMatchObject({ every_seconds: 60, next_at: null });
    expect(await stateAfter({ paused: false, keep_paused: true })).toEqual(['active', false]);
    expect(await stateAfter({})).toEqual(['active', false]);
  });

  it.each([
    [{}, 'cron'],
    [{ cron: '* * * * *', every_seconds: 5 }, 'cron'],
    [{ cron: '61 * * * *' }, 'cron'],
    [{ cron: '0 0 30 2 *' }, 'cron'],
    [{ cron: '2030-01-01T00:00:00' }, 'cron'],
    [{ cron: '* * * * *', time_zone: 'Mars/Olympus' }, 'time_zone'],
    [{ every_seconds: 5, time_zone: 'UTC' }, 'time_zone'],
    [{ every_seconds: 0.5 }, 'every_seconds'],
    [{ changes: { prefix: null } }, 'changes'],
    [{ changes: { where: { status: 'open' } } }, 'changes'],
    [{ every_seconds: 5, input: 'x'.repeat(LIMITS.triggerBytes) }, 'input'],
  ])('%#: is refused', async (definition, field) => {
    expect((await putTrigger(definition)).json()).toMatchObject({ status: 400, errors: [{ field }] });
  });

  it('needs GET for a filter', async () => {
    const writer = api.as('writer', ['PUT']);
    expect((await putTrigger(TICKETS, 'a', writer)).status).toBe(403);
    expect((await putTrigger({ every_seconds: 600 }, 'b', writer)).json()).toEqual({
      id: 'b',
      state: 'active',
    });
  });

  it('counts towards the limit only while it is active', async () => {
    await Promise.all(
      Array.from({ length: LIMITS.triggerFilters }, (_, at) => putTrigger(TICKETS, `f${at}`)),
    );
    expect((await putTrigger(TICKETS)).status).toBe(409);
    await putTrigger({ ...TICKETS, paused: true }, 'f0');
    expect((await putTrigger(TICKETS)).status).toBe(200);
  });
});

it('joins the later times of a schedule to its unstarted run', async () => {
  await putTrigger({ every_seconds: 1, input: 'tick' });
  await until('a missed time', async () => Number((await firings())[0]?.['missed']) >= 1);
  expect(await api.claim()).toMatchObject([
    { run: { thread: 'triage', input: 'tick', trigger: { id: 'triage' } } },
  ]);
  await until('the next run', async () => (await firings()).length === 2);
  await api.call('DELETE', 'triggers/triage');
});

describe('a filter', () => {
  it('sends one unstarted run for each object, from its creation on', async () => {
    await put('t-old');
    await putTrigger(TICKETS);
    await put('t-closed', { status: 'closed' });
    await put('other');
    await put('t-1');
    const seq = await put('t-1', { edit: 1 });
    expect(await settled()).toEqual(['t-1']);
    expect(await firings()).toContainEqual({ id: 'triage', object_id: 't-1', commit_seq: seq });
    expect(await api.claim()).toEqual([]);
    expect(await api.claimWakes()).toHaveLength(2);
    await put('t-1', { edit: 2 });
    expect(await settled()).toEqual(['t-1', 't-1']);
  });

  it('ignores claims, and the writes of its runs and their children', async () => {
    await putTrigger(TICKETS);
    await put('t-1');
    const [run] = await api.claimWakes({ wait_seconds: 20 });
    await put('t-own', {}, fenceOf(run!));
    const ops = [
      { op: 'put', id: 't-batch', body: { status: 'open' } },
      { op: 'send', thread: 'x', agent: 'x' },
    ];
    await api.call('POST', 'batch', { ops }, fenceOf(run!));
    await api.report(run!, { starts: [{ type: 'child', name: 'help' }] });
    await put('t-child', {}, fenceOf((await api.claimWakes())[0]!));
    expect((await api.call('POST', 'claim', { owner: 'o', ttl: 60, filter: { prefix: 't-1' } })).status).toBe(
      200,
    );
    expect(await settled()).toEqual(['t-1']);
  });

  it('matches runs only if it asks for them, and never its own', async () => {
    await putTrigger({ changes: {}, agent: 'all' }, 'all');
    await putTrigger({ changes: { type: 'runs.run', tags: { status: 'failed' } } }, 'hook');
    await api.report(await api.start('a'), { end: { type: 'fail', error: 'no' } });
    const [hook] = await api.claimWakes({ wait_seconds: 20 });
    await api.report(hook!, { end: { type: 'fail', error: 'no' } });
    await api.call('POST', 'runs/a/retry');
    expect(await settled()).toEqual(['runs/run/a']);
  });

  it('matches no run that another filter on runs has sent', async () => {
    for (const id of ['slack', 'ticket'])
      await putTrigger({ changes: { type: 'runs.run', tags: { status: 'queued' } }, agent: id }, id);
    await api.send('a');
    await until('both hooks', async () => (await firings()).length >= 2);
    await api.report((await api.claimWakes({ agent: 'slack' }))[0]!, {
      starts: [{ type: 'child', name: 'post' }],
    });
    await api.send('b', { thread: 'other' });
    await until(
      'the last hooks',
      async () => (await firedFor()).filter((id) => id === 'runs/run/b').length === 2,
    );
    expect(await firings()).toHaveLength(4);
  });

  it('keeps its rate through a pause', async () => {
    const limited = { ...TICKETS, max_runs_per_hour: 1 };
    await putTrigger(limited);
    await settled();
    await putTrigger({ ...limited, paused: true });
    await putTrigger(limited);
    await put('t-1');
    await waitsFor('rate');
    expect(await firedFor()).toEqual(['t-last']);
  });

  it('gives its firing to a run that repeats one', async () => {
    await putTrigger(TICKETS);
    await put('t-1');
    const [first] = await api.claimWakes({ wait_seconds: 20 });
    await api.report(first!, { end: { type: 'fail', error: 'no' } });
    await api.send('again', { retry_of: first!.run.id });
    expect(await api.claimWakes()).toMatchObject([{ run: { id: 'again', trigger: { object_id: 't-1' } } }]);
  });

  it('gives a run the agent and the keys of the last firing that has joined it', async () => {
    await putTrigger({ ...TICKETS, agent: 'typo' });
    await put('t-1');
    await until('the firing', async () => (await firings()).length === 1);
    await putTrigger({ ...TICKETS, agent: 'right' });
    const seq = await put('t-1', { edit: 1 });
    const [joined] = await api.claimWakes({ agent: 'right', wait_seconds: 20 });
    const key = createHash('sha256').update(`key of firing\n${api.ns}\ntriage\n${seq} t-1`).digest('hex');
    expect(joined).toMatchObject({ run: { trigger: { commit_seq: seq } }, once_key: key.slice(0, 32) });
    expect(await firings()).toHaveLength(1);
  });

  it('waits above its rate, and loses no change', async () => {
    // The metric also counts the triggers of other tests.
    const throttled = async (): Promise<number> => {
      const { text } = await test.send('GET', '/metrics');
      return Number(/^triggers_throttled\{reason="rate"\} (\d+)$/m.exec(text)?.[1]);
    };
    const others = await throttled();
    await putTrigger({ ...TICKETS, max_runs_per_hour: 2 });
    for (const id of ['t-1', 't-2', 't-3']) await put(id);
    await waitsFor('rate');
    expect(await trigger()).toMatchObject({ state: 'throttled' });
    expect(await firedFor()).toEqual(['t-1', 't-2']);
    expect(await throttled()).toBe(others + 1);
    await putTrigger(TICKETS);
    expect(await settled()).toEqual(['t-1', 't-2', 't-3']);
  });

  it('waits for room in a quota', async () => {
    await putTrigger(TICKETS);
    await api.configure({ quota: { objects: 3 } });
    await put('t-1');
    await waitsFor('quota');
    await api.configure({});
    expect(await settled()).toEqual(['t-1']);
    await waitsFor(null);
  });

  it('waits for room in its thread', async () => {
    await putTrigger({ ...TICKETS, thread: 'inbox' });
    for (let first = 0; first <= LIMITS.threadRuns; first += 91) {
      const ops = Array.from({ length: 91 }, (_, at) => ({
        op: 'put',
        id: `t-${first + at}`,
        body: { status: 'open' },
      }));
      await api.call('POST', 'batch', { ops });
    }
    await waitsFor('thread_full');
    await api.report((await api.claimWakes())[0]!, { end: { type: 'done' } });
    await waitsFor(null);
    expect(await api.runs('status=queued')).toHaveLength(LIMITS.threadRuns);
  });
});

describe('with other features', () => {
  it('is paused in a fork, and not changed by a merge', async () => {
    await putTrigger(TICKETS);
    await api.call('POST', 'fork', { to: `${api.ns}-fork` });
    const fork = api.in(`${api.ns}-fork`);
    expect(await trigger('triage', fork)).toMatchObject({ state: 'paused' });
    await put('t-1', {}, {}, fork);
    await putTrigger({ ...TICKETS, input: 'fork' }, 'triage', fork);
    expect(await settled(fork)).toEqual([]);
    await fork.erase({ prefix: 't-last' });
    expect((await api.call('POST', 'merge', { from: fork.ns })).status).toBe(200);
    expect(await trigger()).toMatchObject({ state: 'active', input: null });
    expect(await settled()).toEqual(['t-1']);
  });

  it('is paused by an import and by a direct write', async () => {
    await putTrigger({ every_seconds: 600 });
    const { id, type, body, tags, ts } = (await api.object('GET', 'trigger/triage')).json<Fields>();
    const copy = api.in(`${api.ns}-copy`);
    await copy.raw('import', JSON.stringify({ commits: [{ ts, objects: [{ id, type, body, tags }] }] }), {
      'content-type': IMPORT_MEDIA_TYPE,
    });
    expect(await trigger('triage', copy)).toMatchObject({ state: 'paused', every_seconds: 600 });
    await api.object('PATCH', 'trigger/triage', { body: { definition: { every_seconds: 0 } } });
    expect(await trigger()).toMatchObject({ state: 'paused' });
    await api.object('PATCH', 'trigger/triage', { body: { definition: { cron: {} } } });
    expect((await api.call('GET', 'triggers')).json()).toEqual([]);
    expect((await putTrigger({ every_seconds: 600 })).json()).toMatchObject({ state: 'active' });
  });

  it('is not fired by a rewind, and keeps its earlier backlog', async () => {
    await put('t-restored');
    await putTrigger({ ...TICKETS, max_runs_per_hour: 1 });
    await put('t-1');
    const seq = await put('t-2');
    await put('t-restored', { status: 'closed' });
    await put('t-undone');
    await waitsFor('rate');
    expect((await api.call('POST', 'rewind', { at_seq: seq })).status).toBe(200);
    await putTrigger(TICKETS);
    expect(await settled()).toEqual(['t-1', 't-2']);
  });

  it('loses the firings of an erased object, and is erased with its thread', async () => {
    await putTrigger(TICKETS);
    await putTrigger({ every_seconds: 600, thread: 'ada' }, 'briefing');
    await put('t-1');
    await put('t-2', { user: 'ada' });
    await settled();
    await api.erase({ where: { '$.user': 'ada' } });
    expect(await firedFor()).toEqual(['t-1', 't-last']);
    await api.erase({ prefix: 'runs/', tags: { thread: 'ada' } });
    expect((await api.call('GET', 'triggers')).json()).toMatchObject([{ id: 'triage' }]);
  });

  it('reports a gap in the history, and fires for the objects that are newer', async () => {
    await api.configure({ history_retention_seconds: 1 });
    await putTrigger({ ...TICKETS, max_runs_per_hour: 1 });
    await put('t-1');
    const seq = await put('t-2');
    await put('t-2', { edit: 1 });
    await waitsFor('rate');
    await until(
      'the compaction',
      async () => (await api.call('GET', `objects?at_seq=${seq}`)).status === 410,
    );
    await putTrigger(TICKETS);
    expect(await settled()).toEqual(['t-1', 't-2']);
    expect((await trigger())['gap_at']).not.toBeNull();
  });
});
