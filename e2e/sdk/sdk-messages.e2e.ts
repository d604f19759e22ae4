import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import {
  Client,
  type Run,
  RunFailed,
  type RunHandler,
  type RunMessage,
  type Runs,
  type ServeOptions,
  type WorkerRunContext,
} from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { RunWorker } from '../launcher/run-workers';
import { whileServing } from '../launcher/served-run';

/** Goal: `receive` is a wait like the others, and each message is taken once or runs once. Method: workers on a real node. */
const scratch = new Scratch();
let url: string;
let ns: string;
let runs: Runs;
let warnings: jest.SpyInstance;
beforeAll(async () => {
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
});
beforeEach(() => {
  ns = randomUUID();
  runs = new Client(url, { token: null, actor: 'ada' }).runs(ns);
  warnings = jest.spyOn(console, 'warn').mockImplementation(() => undefined);
});
afterEach(() => warnings.mockRestore());
afterAll(() => scratch.clear());

type Handler = (run: WorkerRunContext) => Promise<unknown>;

const DAY = 86_400;
const NOW = { timeoutSeconds: 0 };
const inputsOf = (messages: readonly RunMessage[]) => messages.map(({ input }) => input);
const post = (text: string, topic?: string) => runs.send('t', text, { id: text, ifBusy: 'join', topic });
const untilWaitingFor = (name: string) =>
  until(name, async () => (await runs.get('taker')).waitsFor.some((wait) => wait.name === name));

/** Answers the questions of a run until it is finished. */
async function approved(id: string): Promise<Run> {
  for (;;) {
    const run = await runs.wait(id);
    if (run.status !== 'waiting') return run;
    for (const question of run.questions) await runs.answer(id, question.id, true);
  }
}

interface Scenario extends ServeOptions {
  /** The messages that are queued before the worker starts, with their topics. */
  readonly early?: readonly (readonly [text: string, topic?: string])[];
  readonly during?: () => Promise<unknown>;
  readonly fetch?: typeof fetch;
}

/** Serves the run `taker` and the messages that it leaves. Returns it, with the ids of the messages that have become runs. */
async function served(
  handler: Handler,
  { early = [], during, fetch, ...options }: Scenario,
): Promise<Run & { readonly left: readonly string[] }> {
  const left: string[] = [];
  const handle: Handler = async (run) => (run.thread === 't' && run.input ? left.push(run.id) : handler(run));
  await runs.send('t', null, { id: 'taker' });
  for (const [text, topic] of early) await post(text, topic);
  const workerRuns = new Client(url, { token: null, ...(fetch && { fetch }) }).runs(ns);
  return whileServing(workerRuns, handle as RunHandler, options, async () => {
    await during?.();
    const run = await approved('taker');
    for (const { id } of await runs.list({ thread: 't' })) await runs.wait(id);
    return { ...run, left };
  });
}

/** Returns a `fetch` that passes the first request with a take to a function. */
function aroundFirstTake(around: (send: () => Promise<Response>) => Promise<Response>): typeof fetch {
  let hasTaken = false;
  return (resource, init) => {
    const send = () => fetch(resource, init);
    if (hasTaken || typeof init?.body !== 'string' || !init.body.includes('"take":')) return send();
    hasTaken = true;
    return around(send);
  };
}

it.each(['late', 'removed'])('replays a race whose loser is %s', async (loserIs) => {
  const handler: Handler = async (run) => {
    const isReplay = run.attempt > 1;
    const loser = async () => {
      if (isReplay) await delay(300);
      return run.receive(loserIs === 'late' ? 'next' : 'early');
    };
    const winner = async () => {
      if (!isReplay) await until('the wait', async () => (await runs.get('taker')).waitsFor.length > 0);
      return run.once('work', () => 'won');
    };
    const first = await run.race(isReplay && loserIs === 'removed' ? [winner] : [loser, winner]);
    await run.once('note', () => first);
    if (!isReplay) throw new Error('the model is down');
    await post('late');
    return [first, inputsOf(await run.receive('next'))];
  };
  const run = await served(handler, { retryDelay: 0, maxAttempts: 2, onError: () => undefined });
  expect(run.output).toEqual(['won', ['late']]);
});

describe.each([DAY, 0])('with a suspension after %i s', (suspendAfterSeconds) => {
  const finished = (handler: Handler, scenario: Scenario = {}) =>
    served(handler, { suspendAfterSeconds, version: 'v1', ...scenario });

  it('frees its slot while it waits, and returns the fields of a message', async () => {
    const during = async () => {
      await untilWaitingFor('reply');
      await runs.wait((await runs.send('other', null)).id);
      await runs.send('t', 'yes', { id: 'm', ifBusy: 'join', topic: 'mail', metadata: { from: 'bob' } });
    };
    const run = await finished(
      async ({ thread, receive }) => thread === 't' && receive('reply', { topic: 'mail' }),
      { during },
    );
    expect(run.output).toEqual([{ id: 'm', input: 'yes', metadata: { from: 'bob' }, by: 'ada' }]);
    const message = { id: 'm', status: 'done', topic: 'mail', takenBy: 'taker', trigger: null };
    expect(await runs.list({ takenBy: 'taker' })).toMatchObject([message]);
    expect(await runs.list({ thread: 't', taken: true })).toMatchObject([message]);
    expect(await runs.list({ trigger: 'daily' })).toEqual([]);
  });

  it.each([0, DAY])(
    'lets only the winner of two calls take, with a timeout of %i s',
    async (timeoutSeconds) => {
      const run = await finished(
        async ({ race, receive, ask }) => {
          const won = await race(['a', 'b'].map((topic) => receive('news', { topic, timeoutSeconds })));
          await ask('ok');
          return inputsOf(won);
        },
        {
          early: [
            ['a', 'a'],
            ['b', 'b'],
          ],
        },
      );
      expect([...(run.output as string[]), ...run.left].sort()).toEqual(['a', 'b']);
      expect(run.left).toHaveLength(1);
    },
  );

  it('gives parallel calls with one name different messages', async () => {
    const during = async () => {
      await until('the first take', async () => (await runs.get('a')).takenBy !== null);
      await post('b');
    };
    const run = await finished(
      async ({ receive, ask }) => {
        const both = await Promise.all([receive('news'), receive('news')]);
        await ask('ok');
        return inputsOf(both.flat()).sort();
      },
      { early: [['a']], during },
    );
    expect(run).toMatchObject({ output: ['a', 'b'], attempts: 1, left: [] });
  });

  it('keeps topics apart if a replay calls them in another order', async () => {
    const run = await finished(
      async ({ receive, ask, answers }) => {
        const got: Record<string, unknown> = {};
        for (const topic of answers.size === 0 ? ['a', 'b'] : ['b', 'a'])
          got[topic] = inputsOf(await receive('reply', { topic }));
        await ask('ok');
        return got;
      },
      {
        early: [
          ['a', 'a'],
          ['b', 'b'],
        ],
      },
    );
    expect(run.output).toEqual({ a: ['a'], b: ['b'] });
  });

  it('shares a name with sleeps', async () => {
    const run = await finished(
      async ({ receive, sleep, ask }) => {
        await sleep('poll', 0);
        const [messages] = await Promise.all([receive('poll'), sleep('poll', 0.05)]);
        await ask('ok');
        return inputsOf(messages);
      },
      { early: [['a']] },
    );
    expect(run).toMatchObject({ output: ['a'], attempts: 1 });
  });

  it('opens a loser again, with its first deadline', async () => {
    const deadline = async () => {
      await untilWaitingFor('news');
      return (await runs.get('taker')).waitsFor.find(({ type }) => type === 'message')?.until;
    };
    const run = await finished(async ({ race, receive, once }) => {
      const news = receive('news', { timeoutSeconds: DAY });
      const deadlines = [await race([news, once('1', deadline)]), await race([news, once('2', deadline)])];
      await once('post', () => post('a'));
      return [new Set(deadlines).size, inputsOf(await race([news]))];
    });
    expect(run).toMatchObject({ output: [1, ['a']], attempts: 1 });
  });

  it('gives each try of a step the same messages, and a later call the next ones', async () => {
    const seen: unknown[] = [];
    const run = await finished(
      async ({ once, receive, ask }) => {
        const work = async () => {
          if (seen.push(inputsOf(await receive('news'))) > 1) return;
          await post('b');
          throw new Error('the model is down');
        };
        await once('reply', work, { retry: { delaySeconds: 0.01 } });
        await ask('ok');
        return inputsOf(await receive('news'));
      },
      { early: [['a']] },
    );
    expect([seen, run.output]).toEqual([[['a'], ['a']], ['b']]);
  });

  it('waits again if the announced message is stopped before the take', async () => {
    const fetch = aroundFirstTake((send) => runs.stop('a').then(send));
    const during = () => untilWaitingFor('news (round 2)').then(() => post('b'));
    const run = await finished(({ receive }) => receive('news', { timeoutSeconds: DAY }).then(inputsOf), {
      early: [['a']],
      during,
      fetch,
    });
    expect(run.output).toEqual(['b']);
  });

  it('gets the messages of a take whose response was lost', async () => {
    const fetch = aroundFirstTake(async (send) => {
      await (await send()).text();
      await post('b');
      throw new TypeError('fetch failed');
    });
    const run = await finished(({ receive }) => receive('news').then(inputsOf), { early: [['a']], fetch });
    expect(run).toMatchObject({ output: ['a'], attempts: 1, left: ['b'] });
  });

  it.each(['a function', 'a question'])('wins against %s that ends during its take', async (rival) => {
    let endRival = (): unknown => undefined;
    const ended = new Promise<string>((resolve) => (endRival = () => resolve('rival')));
    const fetch = aroundFirstTake(async (send) => {
      const response = await send();
      if (rival === 'a question') await runs.answer('taker', 'rival', 'rival');
      else endRival();
      // The rival gets time to overtake the response.
      return delay(200, response);
    });
    const handler: Handler = async ({ race, receive, ask, once }) => {
      const other = rival === 'a question' ? ask('rival') : () => ended;
      await once('post', () => post('a'));
      return race([other, async () => inputsOf(await receive('news'))]);
    };
    const during = () => until('the end', async () => (await runs.get('taker')).status === 'done');
    expect(await finished(handler, { fetch, during })).toMatchObject({ output: ['a'], left: [] });
  });

  it('takes nothing for a call that is still open when the handler returns', async () => {
    const run = await finished(
      async ({ receive, once }) => {
        await once('work', () => 1);
        void receive('news', NOW);
      },
      { early: [['a']] },
    );
    expect(run).toMatchObject({ status: 'done', left: ['a'] });
  });

  it('loses and repeats nothing in a loop of races', async () => {
    const texts = Array.from({ length: 40 }, (_, at) => `m${at}`);
    const during = async () => {
      for (const [at, text] of texts.entries()) await delay(at % 7).then(() => post(text));
    };
    const run = await finished(
      async ({ race, receive, sleep, once, ask }) => {
        const got: unknown[] = [];
        for (let round = 0; !got.includes(texts.at(-1)); round++) {
          const rival = round % 2 ? sleep(`tick ${round}`, 0.003) : once(`work ${round}`, () => delay(2));
          got.push(...inputsOf((await race([rival, receive('news')])) ?? []));
        }
        await ask('ok');
        return got;
      },
      { during },
    );
    expect(run).toMatchObject({ output: texts, attempts: 1, left: [] });
  });
});

it('repeats the outcomes of its waits in a replay whose deadlines have passed', async () => {
  const handler: Handler = async ({ receive, ask, once, answers }) => {
    const isOver = answers.size > 0;
    const first = await receive('news', { timeoutSeconds: isOver ? -1 : DAY });
    const second = await receive('news', { timeoutSeconds: isOver ? -1 : 0.01 });
    await once('post', () => post('c'));
    await ask('ok');
    return [inputsOf(first), inputsOf(second)];
  };
  const run = await served(handler, {
    early: [['a']],
    fetch: aroundFirstTake((send) => runs.stop('a').then(send)),
    during: () => untilWaitingFor('news (round 2)').then(() => post('b')),
    suspendAfterSeconds: 0,
  });
  expect(run).toMatchObject({ output: [['b'], []], left: ['c'] });
});

it('replays a handler that has returned during its take', async () => {
  let overtake: ((value: string) => void) | undefined;
  const fetch = aroundFirstTake((send) => (overtake?.('too late'), send()));
  const handler: Handler = ({ receive }) =>
    Promise.race([receive('news').then(inputsOf), new Promise((resolve) => (overtake = resolve))]);
  expect(await served(handler, { early: [['a']], fetch })).toMatchObject({ output: ['a'], attempts: 1 });
});

it('keeps its messages in a retry from an earlier step', async () => {
  const handler: Handler = async ({ once, receive, id }) => {
    await once('plan', () => 1);
    const inner = await once('inner', () => receive('news', { topic: 'a' }));
    const messages = [...inner, ...(await receive('news', NOW))];
    if (id === 'taker') throw new RunFailed('a bug');
    return inputsOf(messages);
  };
  await served(handler, { early: [['a', 'a'], ['b']] });
  const { id } = await runs.retry('taker', { fromStep: 'plan' });
  const run = await whileServing(runs, handler as RunHandler, {}, () => runs.wait(id));
  expect(run.output).toEqual(['a', 'b']);
});

it('is served again by a pool after its suspension', async () => {
  const handler: Handler = async ({ receive, canReceive, topic, trigger }) => [
    inputsOf(await receive('news')),
    { canReceive, topic, trigger },
  ];
  await runs.send('t', null, { id: 'taker', ifBusy: 'join', topic: 'own' });
  const pool = new Client(url, { token: null }).runs(`${ns.slice(0, -1)}*`);
  const run = await whileServing(pool, handler as RunHandler, { suspendAfterSeconds: 0 }, async () => {
    await untilWaitingFor('news');
    await post('a');
    return runs.wait('taker');
  });
  expect(run.output).toEqual([['a'], { canReceive: true, topic: 'own', trigger: null }]);
  await expect(pool.list({ taken: true })).rejects.toThrow('needs one namespace');
});

it('shows the firing of a trigger in its run and in the context', async () => {
  await runs.triggers.put('tickets', { changes: { prefix: 'ticket/' }, thread: 't' });
  await runs.triggers.put('ticks', { everySeconds: 1 });
  const { commit_seq: commitSeq } = await new Client(url, { token: null }).put(ns, { id: 'ticket/1' });
  const firstRunOf = (trigger: string) =>
    until(trigger, async () => (await runs.list({ trigger, status: 'done' }))[0]);
  const [change, time] = await whileServing(
    runs,
    ({ trigger }) => Promise.resolve(trigger),
    {},
    () => Promise.all([firstRunOf('tickets'), firstRunOf('ticks')]),
  );
  await runs.triggers.delete('ticks');
  expect(change.trigger).toEqual({ id: 'tickets', objectId: 'ticket/1', commitSeq });
  expect(time.trigger).toEqual({
    id: 'ticks',
    dueAt: expect.any(String) as unknown,
    missed: expect.any(Number) as unknown,
  });
  expect([change.output, time.output]).toEqual([change.trigger, time.trigger]);
});

it('refuses to receive if the claim does not allow it, and a topic without join', async () => {
  const olderServer: typeof fetch = async (resource, init) => {
    const response = await fetch(resource, init);
    if (response.status !== 200 || !response.url.endsWith('/claim')) return response;
    return new Response((await response.text()).replace('"can_receive":true,', ''), response);
  };
  const run = await served(
    async ({ receive, canReceive }) => [
      canReceive,
      await receive('news').catch(({ code }: { code: string }) => code),
    ],
    { early: [['a']], fetch: olderServer },
  );
  expect(run).toMatchObject({ output: [false, 'not_ready'], left: ['a'] });
  await expect(runs.send('t', 1, { topic: 'a' })).rejects.toThrow("add ifBusy: 'join'");
});

it('sends one small report for each round of a long loop, and none in its replay', async () => {
  const rounds = 1_000;
  const takes: number[] = [];
  const counting: typeof fetch = (resource, init) => {
    if (typeof init?.body === 'string' && init.body.includes('"take":')) takes.push(init.body.length);
    return fetch(resource, init);
  };
  let starts = 0;
  const run = await served(
    async ({ receive, once, ask }) => {
      const got: unknown[] = [];
      starts += 1;
      for (let round = 0; round < rounds; round++) {
        if (round % 250 === 0) await once(`post ${round}`, () => post(`m${round}`));
        got.push(...inputsOf(await receive('news', NOW)).map((text) => [round, text]));
      }
      await ask('ok');
      return got;
    },
    { fetch: counting, suspendAfterSeconds: 0 },
  );
  expect(run.output).toEqual([0, 250, 500, 750].map((round) => [round, `m${round}`]));
  expect([starts, takes.length]).toEqual([2, rounds]);
  expect(Math.max(...takes)).toBeLessThan(500);
});

it('takes each message once, or leaves it as a run, while its workers are killed', async () => {
  const worker = new RunWorker('typescript', { endpoints: [url], ns, ttlSeconds: 1, maxAttempts: 50 });
  const rounds = 12;
  const sent: string[] = [];
  try {
    await runs.send('t', [{ loop: [rounds, [{ receive: 'news' }, { once: 'step $' }]] }], { id: 'taker' });
    const sending = async () => {
      while (!['done', 'failed'].includes((await runs.get('taker')).status)) {
        const id = `m${sent.length}`;
        await runs.send('t', [{ emit: id }], { id, ifBusy: 'join' });
        await delay(sent.push(id) % 5 === 0 ? 200 : 5);
      }
    };
    await worker.replaceDuring(sending(), 'SIGKILL', [2, 3, 3]);
    const [results] = (await runs.get('taker')).output as [[[{ emit: string }][], number][]];
    const taken = results.flatMap(([inputs]) => inputs.map(([{ emit }]) => emit));
    const messages = await Promise.all(sent.map((id) => runs.wait(id)));
    expect(results.at(-1)?.[1]).toBeGreaterThan(1);
    expect(taken).toEqual(messages.flatMap(({ id, takenBy }) => (takenBy ? id : [])));
    expect(messages.filter(({ takenBy, attempts }) => !takenBy && attempts === 0)).toEqual([]);
  } finally {
    worker.process.kill('SIGKILL');
  }
});

it('queues the messages again if the handler has made further calls during their take', async () => {
  let overtake: (() => void) | undefined;
  const fetch = aroundFirstTake((send) => (overtake?.(), send()));
  const handler: Handler = async ({ receive, sleep }) => {
    await Promise.race([receive('news'), new Promise<void>((resolve) => (overtake = resolve))]);
    sleep('forgotten', DAY).catch(() => undefined);
    return 'too late';
  };
  expect(await served(handler, { early: [['a']], fetch })).toMatchObject({ output: 'too late', left: ['a'] });
});

it.each([600, 0])(
  'gives a call with another timeout a deadline of its own (suspension after %d s)',
  async (seconds) => {
    const handler: Handler = async ({ receive, sleep, race, ask }) => {
      await race([receive('news'), sleep('nap', 0.05)]);
      const first = await receive('news', { timeoutSeconds: 0.05 });
      await ask('ok');
      return inputsOf(first);
    };
    expect(await served(handler, { suspendAfterSeconds: seconds })).toMatchObject({
      status: 'done',
      output: [],
    });
  },
);
