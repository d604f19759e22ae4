import { LIMITS } from '#contracts';
import { until } from '../../../tools/launcher/until';
import { ALL, type Claimed, RunsApi } from './runs-api';
import { KEY, startTestServer, type TestServer } from './test-server';

/** Goal: each message is taken once, or becomes a run. Method: the requests of a worker, on a real server. */
let test: TestServer;
let api: RunsApi;
let namespaces = 0;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});
beforeEach(() => {
  api = new RunsApi(test, `n${++namespaces}`);
});

const join = (id: string, more: object = {}) => api.send(id, { if_busy: 'join', input: id, ...more });
const idsOf = (items: unknown): string[] => (items as { id: string }[]).map(({ id }) => id);
const take = async (claimed: Claimed, name: string, topic?: string): Promise<string[]> =>
  idsOf((await api.report(claimed, { take: { name, topic } }))['messages']);
const startTaker = async (): Promise<Claimed> => {
  await api.send('taker');
  return (await api.claimWakes())[0]!;
};
const receiveAndSuspend = (claimed: Claimed, more: object = {}) =>
  api.report(claimed, {
    starts: [{ type: 'receive', name: 'reply', ...more }],
    end: { type: 'wait', sleeps: ['reply'], offset: 0 },
  });

describe('a take', () => {
  it('finishes the messages of its agent and topic, and leaves the other runs', async () => {
    const taker = await startTaker();
    await api.as('ada', ALL).send('a', { if_busy: 'join', input: { text: 'no nuts' }, metadata: 7 });
    await api.send('plain');
    await join('other-topic', { topic: 'mail' });
    await join('other-agent', { agent: 'x' });
    await join('delayed', { delay_seconds: 600 });
    await join('b');
    expect((await api.report(taker, { take: { name: 'steer' } }))['messages']).toEqual([
      { id: 'a', input: { text: 'no nuts' }, metadata: 7, by: 'ada' },
      { id: 'b', input: 'b', metadata: null, by: 'worker' },
    ]);
    expect(await take(taker, 'mail', 'mail')).toEqual(['other-topic']);
    expect(await api.run('a')).toMatchObject({ status: 'done', taken_by: 'taker' });
    expect(idsOf(await api.runs('taken_by=taker'))).toEqual(['a', 'b', 'other-topic']);
    expect((await api.call('GET', 'runs/a/events')).text).toContain('"taken_by":"taker"');
    await api.report(taker, { end: { type: 'done' } });
    expect(await api.claim()).toMatchObject([{ run: { id: 'plain' } }]);
  });

  it('returns the same messages to a repeated report, and to a later attempt', async () => {
    const taker = await startTaker();
    await join('a');
    const reports = [{ run: 'taker', token: taker.lease.token, seq: 0, take: { name: 'steer' } }];
    expect(await take(taker, 'steer')).toEqual(['a']);
    await join('b');
    expect((await api.call('POST', 'runs/reports', { reports })).json()).toMatchObject([
      { messages: [{ id: 'a' }] },
    ]);
    await api.report(taker, { end: { type: 'hand_over' } });
    expect(await api.claim()).toEqual([]);
    const [again] = await api.claimWakes();
    expect(again!.results).toMatchObject([{ kind: 'messages', name: 'steer', value: [{ id: 'a' }] }]);
    expect(await take(again!, 'steer')).toEqual(['a']);
    expect(await take(again!, 'steer 2')).toEqual(['b']);
  });

  it('leaves the messages that exceed a result', async () => {
    const taker = await startTaker();
    for (const id of ['a', 'b', 'c']) await join(id, { input: 'x'.repeat(0.4 * LIMITS.bodyBytes) });
    expect([await take(taker, '1'), await take(taker, '2')]).toEqual([['a', 'b'], ['c']]);
  });

  it('gives its messages back if the handler has not read them', async () => {
    const taker = await startTaker();
    await join('read');
    await take(taker, 'first');
    await api.send('plain');
    await join('unread');
    await take(taker, 'second');
    await api.report(taker, { end: { type: 'done', unread: ['second'] } });
    const [next] = await api.claim();
    expect(next).toMatchObject({ run: { id: 'unread', taken_by: null } });
    await api.report(next!, { events: [{ type: 'output', data: 1 }], end: { type: 'done' } });
    expect((await api.events('unread')).shown).toEqual([1, 'end']);
    expect(await api.run('read')).toMatchObject({ taken_by: 'taker' });
  });

  it('is kept by a retry from an earlier step', async () => {
    const taker = await startTaker();
    await join('a');
    await api.report(taker, { results: [{ name: 'plan', value: 1 }], take: { name: 'first' } });
    await take(taker, 'empty');
    await api.report(taker, { end: { type: 'fail', error: 'no' } });
    await api.call('POST', 'runs/taker/retry', { from_step: 'plan' });
    const [successor] = await api.claimWakes();
    expect(successor!.results.filter((result) => 'value' in result)).toMatchObject([
      { name: 'first', value: [{ id: 'a' }] },
    ]);
  });
});

describe('a receive', () => {
  it.each([true, false])('ends with a message, and changes none (early: %s)', async (isEarly) => {
    const taker = await startTaker();
    await join('stray', { topic: 'other' });
    if (isEarly) await join('a', { topic: 'mail' });
    await receiveAndSuspend(taker, { topic: 'mail' });
    if (!isEarly) {
      expect(await api.run('taker')).toMatchObject({
        status: 'queued',
        waits_for: [{ type: 'message', name: 'reply', until: null }],
      });
      expect(await api.claimWakes()).toEqual([]);
      await join('a', { topic: 'mail' });
    }
    expect(await api.claimWakes()).toMatchObject([
      { run: { id: 'taker' }, results: [{ kind: 'sleep', value: { messages: true, left_seconds: null } }] },
    ]);
    expect(await api.run('a')).toMatchObject({ status: 'queued', topic: 'mail' });
  });

  it('ends with its timeout, or with a delayed message', async () => {
    await receiveAndSuspend(await startTaker(), { seconds: 0.05 });
    const [timedOut] = await api.claimWakes({ wait_seconds: 20 });
    expect(timedOut!.results).toMatchObject([{ value: { messages: false } }]);
    await api.report(timedOut!, {
      starts: [{ type: 'receive', name: 'again' }],
      end: { type: 'wait', sleeps: ['again'], offset: 0 },
    });
    await join('late', { delay_seconds: 0.05 });
    await until('the end of the wait', async () => (await api.claimWakes()).length === 1);
  });
});

it('keeps unstarted messages through an interruption, and gives none to the stopped run', async () => {
  const taker = await startTaker();
  await join('message');
  await api.send('plain');
  await api.send('urgent', { if_busy: 'interrupt' });
  expect(await take(taker, 'steer')).toEqual([]);
  await api.report(taker, { end: { type: 'hand_over' } });
  expect(idsOf(await api.runs('status=queued'))).toEqual(['message', 'urgent']);
});

it('keeps the tag of a queue within its limit, also for the longest name of an agent', async () => {
  const agent = 'é'.repeat(LIMITS.tagBytes / 2);
  await api.send('taker', { agent });
  await receiveAndSuspend((await api.claimWakes({ agent }))[0]!);
  await join('reply', { agent });
  const { type, body, tags } = (await api.object('GET', 'queue/t')).json<Record<string, unknown>>();
  expect((await api.call('PUT', 'objects/copy', { type, body, tags })).status).toBe(200);
  expect(await api.claim({ agent })).toEqual([]);
  expect(await api.claimWakes({ agent: `${agent.slice(0, -1)}è` })).toEqual([]);
  expect(await api.claimWakes({ agent })).toMatchObject([{ run: { id: 'taker' } }]);
});

it('notes a rewind in the messages that an unsuccessful run has taken since its target', async () => {
  const taker = await startTaker();
  await join('earlier');
  await take(taker, 'first');
  const target = (await api.call('PUT', 'objects/mark', { body: 1 })).json<{ commit_seq: number }>();
  await join('later');
  await take(taker, 'second');
  await api.report(taker, { end: { type: 'fail', error: 'no model' } });
  await api.send('next');
  const next = (await api.claimWakes())[0]!;
  await join('settled');
  await take(next, 'first');
  await api.report(next, { end: { type: 'done' } });
  expect((await api.call('POST', 'rewind', { at_seq: target.commit_seq })).status).toBe(200);
  expect(await api.runs('taken=true')).toMatchObject([
    { id: 'earlier', error: null },
    { id: 'later', status: 'done', taken_by: 'taker', error: 'its namespace was rewound' },
    { id: 'settled', error: null },
  ]);
});

it('refuses a topic without join', async () => {
  expect((await api.send('a', { topic: 'mail' })).status).toBe(400);
});

describe('a batch with a send', () => {
  const send = { op: 'send', thread: 't', id: 'r', input: 1 };
  const put = { op: 'put', id: 'order', body: 1 };
  const batch = (ops: readonly object[], headers = {}) => api.call('POST', 'batch', { ops }, headers);

  it('is one commit, and returns its results in order', async () => {
    const response = await batch([send, put], { 'idempotency-key': 'k' });
    const { commit_seq: seq, results } = response.json<{ commit_seq: number; results: object[] }>();
    expect(results).toMatchObject([
      { id: 'r', status: 'queued', created_seq: seq },
      { id: 'order', commit_seq: seq },
    ]);
    expect((await batch([send, put], { 'idempotency-key': 'k' })).text).toBe(response.text);
    expect(await api.claim()).toMatchObject([{ run: { id: 'r', input: 1 } }]);
  });

  it('sends nothing if a write is refused', async () => {
    const refused = await batch([send, put, { op: 'check', id: 'missing' }]);
    expect(refused.json()).toMatchObject({ code: 'precondition_failed', errors: [{ field: 'ops[2]' }] });
    expect(await api.ids()).toEqual([]);
    expect((await api.call('GET', 'streams?prefix=runs/')).text).not.toContain('events');
  });

  it('writes nothing if a send is refused', async () => {
    const refused = await batch([put, send, { ...send, id: 's', if_busy: 'reject' }]);
    expect(refused.json()).toMatchObject({ code: 'thread_busy' });
    expect((await batch([send, { ...put, id: 'runs/run/x' }])).status).toBe(400);
    expect(await api.ids()).toEqual([]);
  });

  it('counts towards the quota', async () => {
    await api.configure({ quota: { objects: 2 } });
    expect((await batch([send, put])).status).toBe(507);
  });
});
