import { readFileSync } from 'node:fs';
import path from 'node:path';
import { parse } from 'yaml';
import {
  Client,
  type Run,
  type RunEvent,
  RunFailed,
  type RunHandler,
  type Runs,
  type RunStatus,
  type SendOptions,
} from '../../sdks/typescript/client/src';
import { SessionLogs } from '../../sdks/typescript/client/src/session-log';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { RunWorker } from '../launcher/run-workers';
import { whileServing } from '../launcher/served-run';

interface Call {
  readonly thread?: string;
  readonly input?: unknown;
  readonly if_busy?: SendOptions['ifBusy'];
  readonly topic?: string;
  readonly retry_of?: string;
  readonly agent?: string;
  readonly metadata?: unknown;
  readonly delay_seconds?: number;
  readonly after?: number;
  readonly take?: number;
  readonly timeout_seconds?: number;
  readonly question?: string;
  readonly value?: unknown;
  readonly actor?: string;
  readonly result?: object;
  readonly error?: string;
  readonly message?: string;
}
const CASES = parse(readFileSync(path.join(__dirname, '../../sdks/runs/cases.yaml'), 'utf8')) as readonly {
  readonly name: string;
  readonly needs_suspension?: true;
  readonly calls: readonly Call[];
}[];

const scratch = new Scratch();
let url: string;
let client: Client;
beforeAll(async () => {
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
  client = new Client(url, { token: null });
});
afterAll(() => scratch.clear());

async function eventsOf(runs: Runs, id: string, { after, take }: Call = {}): Promise<RunEvent[]> {
  const events: RunEvent[] = [];
  for await (const event of runs.events(id, { after })) if (events.push(event) === take) break;
  return events;
}

const snakeCase = (value: unknown): unknown =>
  value &&
  JSON.parse(
    JSON.stringify(value).replaceAll('"waitsFor"', '"waits_for"').replaceAll('"takenBy"', '"taken_by"'),
  );

/** Answers the questions of a run until it is finished. */
async function approved(runs: Runs, id: string): Promise<Run> {
  for (;;) {
    const run = await runs.wait(id);
    if (run.status !== 'waiting') return run;
    for (const question of run.questions) await runs.answer(id, question.id, true);
  }
}

/** Goal: runs behave as in every other SDK. Method: the shared cases on a real node, with workers of both languages. */
describe.each([
  ['typescript', 0],
  ['typescript', 600],
  ['async', 600],
] as const)('with the %s worker, which suspends after %i s', (language, suspendAfterSeconds) => {
  const ns = `${language}-${suspendAfterSeconds}`;
  let worker: RunWorker;
  beforeAll(() => {
    worker = new RunWorker(language, {
      endpoints: [url],
      ns,
      ttlSeconds: 600,
      maxAttempts: 5,
      suspendAfterSeconds,
    });
  });
  afterAll(() => worker.process.kill('SIGKILL'));

  async function perform(thread: string, call: Call): Promise<unknown> {
    const runs = new Client(url, { token: null, ...(call.actor && { actor: call.actor }) }).runs(ns);
    const [name, first] = Object.entries(call)[0] as [string, string];
    const { agent } = call;
    const when = async (read: () => Promise<unknown>, expected: unknown): Promise<unknown> => {
      let actual: unknown;
      const matches = async (): Promise<boolean> => {
        actual = snakeCase(await read());
        return Promise.resolve()
          .then(() => expect(actual).toMatchObject(expected as never))
          .then(
            () => true,
            () => false,
          );
      };
      return until(JSON.stringify(expected), matches).then(() => actual);
    };
    const calls: Record<string, () => Promise<unknown>> = {
      send: () =>
        runs.send(call.thread ?? thread, call.input, {
          id: first,
          ifBusy: call.if_busy,
          topic: call.topic,
          retryOf: call.retry_of,
          ...{
            agent,
            metadata: call.metadata,
            delaySeconds: call.delay_seconds,
            timeoutSeconds: call.timeout_seconds,
          },
        }),
      wait: () => runs.wait(first, { timeoutSeconds: call.timeout_seconds ?? 120 }),
      events: () => eventsOf(runs, first, call),
      answer: () => runs.answer(first, call.question ?? '', call.value),
      stop: () => runs.stop(first),
      terminate: () => runs.terminate(thread),
      list: () => runs.list({ thread, agent, status: (first as RunStatus | null) ?? undefined }),
      children: () => runs.list({ parent: first }),
      approve: () => approved(runs, first),
      until: () => when(async () => (agent ? (await runs.list({ agent }))[0] : runs.get(first)), call.result),
      objects: () => when(() => client.query(ns, { tags: { thread } }).all(), first),
      replace_worker: async () => expect(await worker.replace('SIGTERM')).toBe(0),
    };
    return calls[name]?.();
  }

  test.each(CASES.filter((one) => suspendAfterSeconds === 0 || !one.needs_suspension))(
    '$name',
    async ({ name, calls }) => {
      for (const call of calls) {
        const { result, error, message = '' } = call;
        const mentions: unknown = expect.stringContaining(message);
        if (error) {
          await expect(perform(name, call)).rejects.toMatchObject({ name: error, message: mentions });
          continue;
        }
        const actual = snakeCase(await perform(name, call));
        if (result) expect({ call, actual }).toMatchObject({ call, actual: result });
        if (message) expect((actual as Run).error).toEqual(mentions);
      }
    },
  );
});

/** Goal: the parts of the stored format work together with the server. Method: workers in this process. */
describe('a worker', () => {
  async function serving(
    runs: Runs,
    handler: RunHandler,
    test: () => Promise<unknown>,
    concurrency = 1,
  ): Promise<void> {
    await whileServing(runs, handler, { concurrency }, test);
  }
  const streamsOf = async (ns: string): Promise<unknown> =>
    (await client.request('GET', `/v1/${ns}/streams`)).json;
  const isEmpty = (ns: string) => async () =>
    (await client.count(ns)) === 0 && JSON.stringify(await streamsOf(ns)) === '[]';

  it('survives a stop that refuses an emit without await', async () => {
    const [ns, runs] = ['unawaited', client.runs('unawaited')];
    const worker = new RunWorker('typescript', { endpoints: [url], ns, ttlSeconds: 1, maxAttempts: 5 });
    const { id } = await runs.send('t', [{ unawaited: 'late' }, { emit: 'a' }, { sleep: 600_000 }]);
    await eventsOf(runs, id, { take: 1 });
    await runs.stop(id);
    await until('the end', async () => worker.process.exitCode ?? (await runs.get(id)).status === 'stopped');
    worker.process.kill('SIGKILL');
    expect(worker.process.exitCode).toBeNull();
  });

  it('fails a run at once if a quota refuses its write', async () => {
    await client.request('PUT', '/admin/namespaces/full', { body: { quota: { objects: 2 } } });
    const runs = client.runs('full');
    const { id } = await runs.send('t', null);
    await serving(
      runs,
      () => client.put('full', { id: 'unfenced' }),
      () => runs.wait(id),
    );
    expect(await runs.get(id)).toMatchObject({ status: 'failed', attempts: 1 });
  });

  it('lets threads take turns, and keeps the order of concurrent calls', async () => {
    const runs = client.runs('turns');
    const order: unknown[] = [];
    const sent = await Promise.all(
      ['a1', 'a2', 'a3', 'b1', 'b2', 'c1'].map((id) => runs.send(id[0] ?? '', null, { id })),
    );
    const handler: RunHandler = ({ id, emit }) => {
      for (const number of [1, 2, 3]) void emit(number);
      return Promise.resolve(order.push(id));
    };
    await serving(runs, handler, () => Promise.all(sent.map(({ id }) => runs.wait(id))));
    expect(order).toEqual(['a1', 'b1', 'c1', 'a2', 'b2', 'a3']);
    expect(await eventsOf(runs, 'a3')).toMatchObject([
      { data: 1 },
      { data: 2 },
      { data: 3 },
      { type: 'end' },
    ]);
  });

  it('leaves nothing of a run that has expired, or whose thread was erased', async () => {
    const handler: RunHandler = async ({ once, ask, input }) => [
      await once('a', () => 1),
      input && (await ask('ok')),
    ];
    const expiring = client.runs('expiring', { retentionSeconds: 1 });
    await expiring.send('t', false);
    await serving(expiring, handler, () => until('the run to expire', isEmpty('expiring')));
    const erased = client.runs('erased');
    const { id } = await erased.send('t', true);
    await serving(erased, handler, () => erased.wait(id));
    await client.erase('erased', { prefix: 'runs/', tags: { thread: 't' } });
    await until('the erasure', isEmpty('erased'));
  });

  it('completes the writes of a process that died after it had changed the status', async () => {
    const runs = client.runs('repair');
    const handler: RunHandler = ({ input, ask }) => (input ? ask('ok') : Promise.resolve());
    const { id } = await runs.send('t', true);
    const next = await runs.send('t', false);
    const change = (body: { readonly status: string; readonly [field: string]: unknown }) =>
      client.batch('repair', [
        { op: 'patch', id: `runs/run/${id}`, patch: { body, tags: { status: body.status } } },
        { op: 'patch', id: 'runs/queue/t', patch: { tags: { state: 'ready' } } },
      ]);
    await change({ status: 'waiting', attempts: 0, questions: [{ id: 'ok', data: 1 }] });
    await serving(runs, handler, async () => {
      await until(
        'the queue to wait',
        async () => (await client.count('repair', { tags: { state: 'waiting' } })) === 1,
      );
      await change({ status: 'stopped', attempts: 1 });
      expect(await runs.wait(next.id)).toMatchObject({ status: 'done' });
    });
    expect(await eventsOf(runs, id)).toMatchObject([
      { type: 'waiting', data: { id: 'ok' } },
      { type: 'end' },
    ]);
    expect(await streamsOf('repair')).not.toContainEqual(expect.objectContaining({ closed: false }));
  });

  it('stops a run whose handler ignores its signal, and refuses its later writes', async () => {
    const runs = client.runs('deaf');
    let late = (): Promise<unknown> => Promise.resolve();
    const handler: RunHandler = async ({ emit, lease: { key, token } }) => {
      late = () => client.put('deaf', { id: 'late' }, { lease: { key, token } });
      await emit('a');
      await new Promise(() => undefined);
    };
    const { id } = await runs.send('t', null);
    await serving(runs, handler, async () => {
      await eventsOf(runs, id, { take: 1 });
      await runs.stop(id);
      expect(await runs.wait(id)).toMatchObject({ status: 'stopped' });
    });
    await expect(late()).rejects.toMatchObject({ code: 'fence_stale' });
  });

  it('fences the sessions of its namespace', async () => {
    const runs = client.runs('sessions');
    const logs = new SessionLogs(client, 'sessions', { framework: 'test' });
    const handler: RunHandler = async ({ attempt, lease }) => {
      if (attempt === 1) await lease.release();
      await logs.transact('s/', (log) => log.commit({ text: `[${attempt}]` }));
    };
    const { id } = await runs.send('t', null);
    await serving(runs, handler, () => runs.wait(id));
    expect(await logs.transact('s/', (log) => log.read(), { load: true })).toEqual(['[2]']);
  });

  it('serves the command line', async () => {
    const runs = client.runs('cli');
    const command = (name: string, ...args: string[]) =>
      agentstate(['runs', name, 'cli', ...args, '--endpoint', url]);
    await serving(
      runs,
      ({ ask, emit }) => emit('Hello').then(() => ask('ok')),
      async () => {
        expect(JSON.parse((await command('send', 't', '{"a":1}', '--id', 'm')).out)).toMatchObject({
          input: { a: 1 },
        });
        await runs.wait('m');
        expect((await command('list', '--status', 'waiting', '--output', 'table')).out).toMatch(
          /^m +t +waiting +1 .* question ok /m,
        );
        expect(await command('answer', 'm', 'ok', '7', '--actor', 'ann')).toMatchObject({ code: 0 });
        expect((await command('answer', 'm', 'ok', '8')).err).toContain('already answered by "ann"');
        expect((await command('follow', 'm', '--output', 'table')).out).toBe(
          'Hello\n[waiting for ok: null]\n\n[done]\n',
        );
        expect(JSON.parse((await command('show', 'm')).out)).toMatchObject({
          output: 7,
          answers: [{ by: 'ann' }],
        });
        expect(await command('stop', '')).toMatchObject({ code: 2 });

        const options = ['--agent', 'a', '--metadata', '{"b":2}', '--timeout-seconds', '1.5'];
        expect(
          (
            await command(
              'send',
              'u',
              '1',
              '--id',
              'n',
              ...options,
              '--delay-seconds',
              '900',
              '--output',
              'table',
            )
          ).out,
        ).toMatch(/^waits_for +delay until 2/m);
        expect((await client.get('cli', 'runs/run/n')).body).toMatchObject({
          agent: 'a',
          metadata: { b: 2 },
          timeout_ms: 1_500,
        });
        await runs.send('v', 1, { id: 'o', agent: 'b' });
        expect((await command('list', '--agent', 'b', '--output', 'table')).out).toMatch(
          /^ID.*\no .* worker of agent b +1\n$/,
        );
        expect(await command('list', '--parent', 'm')).toMatchObject({ code: 0, out: '' });
      },
    );
  });

  it('shares requests between runs, and keeps the order of output that it does not wait for', async () => {
    const runs = client.runs('stream');
    const tokens = Array.from({ length: 200 }, (_, at) => at);
    const sent = await Promise.all(['a', 'b', 'c'].map((thread) => runs.send(thread, null)));
    const handler: RunHandler = async ({ emit, once }) => {
      for (const token of tokens) await emit(token, { wait: false });
      return once('last', () => 'stored');
    };
    const before = (await client.namespace('stream').timeline()).newest.commit_seq;
    await serving(runs, handler, () => Promise.all(sent.map(({ id }) => runs.wait(id))), 3);
    for (const { id } of sent)
      expect((await eventsOf(runs, id)).map(({ data }) => data)).toEqual([
        ...tokens,
        { status: 'done', output: 'stored', error: null },
      ]);
    expect((await client.namespace('stream').timeline()).newest.commit_seq - before).toBeLessThan(
      tokens.length,
    );
  });

  it('refuses only the event that is too large, and never ends as done behind a gap', async () => {
    const runs = client.runs('refused');
    const deep = JSON.parse('['.repeat(300) + ']'.repeat(300)) as unknown;
    const handler: RunHandler = async ({ emit, input }) => {
      const values = ['a', 'x'.repeat(2 ** 20), 'b', deep, 'c'];
      const results = await Promise.allSettled(
        values.map((value) => emit(value, { wait: input === 'awaited' })),
      );
      return results.map(({ status }) => status === 'fulfilled');
    };
    for (const id of ['awaited', 'buffered']) await runs.send(id, id, { id });
    await serving(runs, handler, () => Promise.all([runs.wait('awaited'), runs.wait('buffered')]), 2);
    expect((await eventsOf(runs, 'awaited')).map(({ data }) => data)).toMatchObject([
      'a',
      'b',
      'c',
      { output: [true, false, true, false, true] },
    ]);
    expect(await eventsOf(runs, 'buffered')).toMatchObject([{ data: 'a' }, { type: 'end' }]);
    expect(await runs.get('buffered')).toMatchObject({ status: 'failed', attempts: 1 });
  });

  it('calls a child that a Python worker serves', async () => {
    const options = { endpoints: [url], ns: 'mixed', ttlSeconds: 600, maxAttempts: 5, agent: 'python' };
    const [runs, worker] = [client.runs('mixed'), new RunWorker('async', options)];
    const { id } = await runs.send('t', null);
    const handler: RunHandler = ({ call }) => call('expert', [{ context: 1 }], { agent: 'python' });
    await serving(runs, handler, () => runs.wait(id)).finally(() => worker.process.kill('SIGKILL'));
    expect(await runs.get(id)).toMatchObject({ output: [['python', null, true]] });
  });

  it('gives the retry of a run the same idempotency keys', async () => {
    const runs = client.runs('retried');
    const keys: string[] = [];
    const handler: RunHandler = async ({ once }) => {
      await once('pay', (key) => keys.push(key));
      throw new RunFailed('declined');
    };
    await serving(runs, handler, async () => {
      for (const options of [{ id: 'a' }, { id: 'b', retryOf: 'a' }, { id: 'c' }])
        await runs.wait((await runs.send('t', null, options)).id);
    });
    expect(keys.map((key) => key === keys[0])).toEqual([true, true, false]);
  });
});

it('asks for an upgrade of a server without runs', async () => {
  const problem = { status: 404, code: 'unknown_route', detail: 'No route has this path.' };
  const fetch = (): Promise<Response> => Promise.resolve(Response.json(problem, { status: 404 }));
  await expect(new Client(url, { token: null, fetch }).runs('old').send('t', null)).rejects.toThrow(
    'upgrade the server',
  );
});
