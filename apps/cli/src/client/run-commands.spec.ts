import { ScriptedNode } from '../../test/scripted-node';

/**
 * Goal: `runs list` shows where, when and why runs have failed, and `runs retry` acts only after its count was confirmed.
 * Method: run the program against a small HTTP server.
 */
const TRACEBACK = `Traceback (most recent call last):\n${'  File "a.py", line 1, in f\n    f()\n'.repeat(200)}ValueError: retired\nSee the docs.\n`;
const TIME = '2026-11-23T09:00:00.000Z';
const node = new ScriptedNode([]);

const runOf = (id: string, fields: object = {}): object => ({
  id,
  namespace: 't/a',
  thread: id,
  status: 'failed',
  input: null,
  error: 'Error: closed\n    at handle (agent.js:1:1)',
  attempts: 1,
  parent: null,
  successor: null,
  waits_for: [],
  created_seq: 1,
  created_at: TIME,
  updated_at: TIME,
  ...fields,
});

function script(...bodies: readonly object[]): void {
  const replies = bodies.map((body) => ({
    status: 'code' in body && 'status' in body ? Number(body.status) : 200,
    text: JSON.stringify(body),
  }));
  node.reply = replies.reduceRight((next, reply) => ({ ...reply, next }));
}

const retried = (): unknown[] =>
  node.received.filter(({ method }) => method === 'POST').map(({ url }) => url);
const linesOf = (out: string): unknown[] =>
  out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as unknown);

describe('runs list', () => {
  it('shows the namespace, the time and the cause of each failure', async () => {
    script([
      runOf('a', { error: TRACEBACK, created_at: '2026-11-23T08:58:30.000Z' }),
      runOf('b', { namespace: 't/b', successor: 'c' }),
    ]);
    const { out } = await node.run(['runs', 'list', 't/*', '--status', 'failed', '--output', 'table']);
    expect(out.replace(/ +/g, ' ').split('\n')).toEqual([
      'NAMESPACE ID THREAD STATUS ATTEMPT DURATION CHANGED ERROR',
      't/a a a failed 1 1.5 min 2026-11-23T09:00:00Z ValueError: retired',
      't/b b b retried 1 - 2026-11-23T09:00:00Z Error: closed',
      '',
    ]);
  });

  it('reads times as other commands do, and prints the whole error for programs', async () => {
    script([runOf('a', { error: TRACEBACK })]);
    const period = ['--since', '2026-11-23 10:00+01:00', '--until', '2026-11-24T00:00:00Z'];
    const { out } = await node.run(['runs', 'list', 't/*', ...period]);
    expect(decodeURIComponent(node.received[0]!.url!)).toContain(
      `since=${TIME}&until=2026-11-24T00:00:00.000Z`,
    );
    expect(linesOf(out)).toMatchObject([{ namespace: 't/a', status: 'failed', error: TRACEBACK }]);
    expect(await node.run(['runs', 'list', 't/*', '--since', '23.11.2026'])).toMatchObject({ code: 2 });
  });
});

describe('runs show', () => {
  const done = runOf('a', { status: 'done', error: null });
  const at = (seconds: number): string => new Date(Date.parse(TIME) + seconds * 1_000).toISOString();
  const timeline = [
    { type: 'queue', name: null, start: at(0), end: at(2), error: null, reason: 'no_worker' },
    { type: 'attempt', name: '1', start: at(2), end: at(2.25), error: 'Error: 429\n    at handle' },
    { type: 'attempt', name: '2', start: at(90), end: null, error: null, follows_gap: true },
  ];

  it('prints the timeline with the errors of earlier attempts', async () => {
    script(done, timeline);
    const { out } = await node.run(['runs', 'show', 't/a', 'a', '--output', 'table']);
    expect(out.split('\n\n')[1]?.replace(/ +/g, ' ').trim().split('\n')).toEqual([
      'START DURATION TYPE NAME DETAILS',
      '+0 ms 2.0 s queue no free worker',
      '+2.0 s 250 ms attempt 1 error: Error: 429',
      '… items were left out (size limit)',
      '+1.5 min open attempt 2',
    ]);
    script(done, timeline);
    expect(linesOf((await node.run(['runs', 'show', 't/a', 'a'])).out)).toMatchObject([
      { id: 'a', timeline },
    ]);
  });

  it('prints the run of a server without timelines', async () => {
    script(done, { status: 404, code: 'unknown_route' });
    const { code, out, err } = await node.run(['runs', 'show', 't/a', 'a']);
    expect([code, linesOf(out)]).toMatchObject([0, [{ id: 'a' }]]);
    expect(err).toContain('the timeline is not available');
  });
});

describe('messages and firings', () => {
  const dueTrigger = { id: 'daily', due_at: TIME, missed: 2 };
  const waits = [{ type: 'message', name: 'answer', until: null }];
  const taker = runOf('a', { status: 'queued', error: null, trigger: dueTrigger, waits_for: waits });
  const message = runOf('b', { status: 'done', error: null, attempts: 0, topic: 'reply', taken_by: 'a' });

  it('have columns in a list, and the names of the HTTP API in JSON', async () => {
    script([taker, message]);
    const { out } = await node.run(['runs', 'list', 't/a', '--output', 'table']);
    expect(out.replace(/ +/g, ' ').split('\n')).toEqual([
      'ID THREAD STATUS ATTEMPT DURATION CHANGED TRIGGER TOPIC TAKEN BY WORKER WAITS FOR INPUT',
      expect.stringMatching(/^a a queued 1 [\d.]+ \w+ 2026-11-23T09:00:00Z daily message for answer null$/),
      'b b taken 0 0 ms 2026-11-23T09:00:00Z reply a null',
      '',
    ]);
    expect(linesOf((await node.run(['runs', 'list', 't/a'])).out)).toMatchObject([
      { trigger: dueTrigger, topic: null, taken_by: null },
      { trigger: null, topic: 'reply', taken_by: 'a', status: 'done' },
    ]);
  });

  it.each([
    [['--taken-by', 'a'], 'taken_by=a'],
    [['--taken'], 'taken=true'],
    [['--trigger', 'daily'], 'trigger=daily'],
  ])('are selected by %j, but not with a pattern', async (filter, search) => {
    await node.run(['runs', 'list', 't/a', ...filter]);
    const { code, err } = await node.run(['runs', 'list', 't/*', ...filter]);
    expect(node.received).toMatchObject([{ url: expect.stringContaining(search) as string }]);
    expect([code, err]).toEqual([2, `agentstate: ${filter[0]} needs one namespace, not a pattern\n`]);
  });

  it('get a topic only with join', async () => {
    script(message);
    const send = ['runs', 'send', 't/a', 'b', '1', '--topic', 'reply'];
    expect((await node.run(send)).err).toContain('Add --if-busy join');
    await node.run([...send, '--if-busy', 'join']);
    expect(JSON.parse(node.received[0]!.body)).toMatchObject({ if_busy: 'join', topic: 'reply' });
  });

  it('name the run to follow', async () => {
    const end = {
      type: 'end',
      offset: 1,
      data: { status: 'done', output: null, error: null, taken_by: 'a' },
    };
    const headers = { 'content-type': 'text/event-stream' };
    node.reply = { status: 200, headers, text: `data: ${JSON.stringify(end)}\n\n` };
    const { out } = await node.run(['runs', 'follow', 't/a', 'b', '--output', 'table']);
    expect(out).toBe('\n[taken by run a]\n');
  });
});

describe('runs retry', () => {
  it.each([
    ['in a script without --yes', undefined, 2],
    ['if the user declines', { ask: () => Promise.resolve('') }, 1],
  ])('changes nothing %s', async (_, person, code) => {
    script([runOf('a')]);
    expect(await node.run(['runs', 'retry', 't/*'], { person })).toMatchObject({ code });
    expect(retried()).toEqual([]);
  });

  it('asks with the number of roots, and retries each of them once', async () => {
    const children = [runOf('child', { parent: 'a' }), runOf('handled', { parent: 'done' })];
    script(
      [runOf('a'), ...children, runOf('old', { successor: 'x' }), runOf('a', { namespace: 't/b' })],
      runOf('done', { status: 'done' }),
      runOf('next'),
    );
    const questions: string[] = [];
    const person = { ask: (question: string) => Promise.resolve(questions.push(question) ? 'y' : '') };
    const { code, err } = await node.run(['runs', 'retry', 't/*', '--agent', 'chat'], { person });
    expect(questions).toEqual(['This retries 2 runs in 2 namespaces. Continue? [y/N] ']);
    expect(node.received[0]!.url).toMatch(/agent=chat.*status=failed/);
    expect(retried()).toEqual(['/v1/t%2Fa/runs/a/retry', '/v1/t%2Fb/runs/a/retry']);
    expect({ code, lines: err.trim().split('\n') }).toEqual({
      code: 0,
      lines: [
        'skipped 1 run: a child continues with its root',
        'skipped 1 run: a child whose root has not failed',
        'skipped 1 run: already retried',
        'retried 2 of 2 runs',
      ],
    });
  });

  it('applies the limit to the runs without a successor', async () => {
    const changed = (hour: number): object => ({ updated_at: `2026-11-23T${hour}:00:00.000Z` });
    script(
      [runOf('a'), runOf('b', changed(10)), runOf('c', { successor: 'x', ...changed(11) })],
      runOf('next'),
    );
    await node.run(['runs', 'retry', 't/a', '--limit', '1', '--yes']);
    expect(retried()).toEqual(['/v1/t%2Fa/runs/b/retry']);
  });

  it('replaces a refused run by the next older one under a limit', async () => {
    const changed = (hour: number): object => ({ updated_at: `2026-11-23T${hour}:00:00.000Z` });
    script(
      [runOf('a'), runOf('b', changed(10)), runOf('c', changed(11))],
      { status: 409, code: 'conflict' },
      runOf('next'),
    );
    await node.run(['runs', 'retry', 't/a', '--limit', '1', '--yes']);
    expect(retried()).toEqual(['/v1/t%2Fa/runs/c/retry', '/v1/t%2Fa/runs/b/retry']);
  });

  it('passes the step to retry from', async () => {
    script(runOf('a'), runOf('next'));
    await node.run(['runs', 'retry', 't/a', 'a', '--from-step', 'charge', '--yes']);
    expect(JSON.parse(node.received[1]!.body)).toEqual({ from_step: 'charge' });
  });

  it('lets a refused run start over with its idempotency keys', async () => {
    script(runOf('next'));
    await node.run(['runs', 'send', 't/a', 'thread', '1', '--retry-of', 'a']);
    expect(JSON.parse(node.received[0]!.body)).toMatchObject({ retry_of: 'a' });
  });

  it('retries a named child through its root', async () => {
    script(runOf('leaf', { parent: 'mid' }), runOf('mid', { parent: 'top' }), runOf('top'), runOf('next'));
    const { out } = await node.run(['runs', 'retry', 't/a', 'leaf', '--yes', '--output', 'table']);
    expect(out).toBe('t/a top continues as next\n');
  });

  it('reports a refusal, continues with the other runs, and fails', async () => {
    const refusal = { code: 'conflict', detail: 'Its thread has started a later run.' };
    script([runOf('a'), runOf('b')], { status: 409, ...refusal }, runOf('next'));
    const { code, out, err } = await node.run(['runs', 'retry', 't/a', '--yes']);
    expect(code).toBe(1);
    expect(err).toContain('refused t/a a: Its thread has started a later run. (conflict)');
    expect(linesOf(out)).toEqual([
      { namespace: 't/a', id: 'a', successor: null, ...refusal },
      { namespace: 't/a', id: 'b', successor: 'next' },
    ]);
  });

  it.each([
    [['t/*', 'a']],
    [['t/*', '--thread', 'a']],
    [['t/a', 'a', '--agent', 'chat']],
    [['t/a', '--status', 'done']],
  ])('sends no request for %j', async (args) => {
    const { code, err } = await node.run(['runs', 'retry', ...args, '--yes']);
    expect(err).not.toContain('client.runs');
    expect({ code, received: node.received }).toEqual({ code: 2, received: [] });
  });
});
