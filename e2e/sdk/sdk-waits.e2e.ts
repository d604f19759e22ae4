import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { Client, type RunContext, type RunHandler, type Runs } from '../../sdks/typescript/client/src';
import { SleepEnds } from '../../sdks/typescript/client/src/runs/attempt/calls/sleep-ends';
import { Waits } from '../../sdks/typescript/client/src/runs/attempt/calls/waits';
import { Journal } from '../../sdks/typescript/client/src/runs/attempt/journal';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { servedRun, whileServing } from '../launcher/served-run';

/** Goal: a wait is an ordinary `await`, in memory and across replays. Method: workers in this process, on a real node. */
const scratch = new Scratch();
let client: Client;
let runs: Runs;
let warnings: jest.SpyInstance;
beforeAll(async () => {
  client = new Client((await scratch.start({ dataDir: await scratch.folder() })).url, { token: null });
});
beforeEach(() => {
  runs = client.runs(randomUUID());
  warnings = jest.spyOn(console, 'warn').mockImplementation(() => undefined);
});
afterEach(() => warnings.mockRestore());
afterAll(() => scratch.clear());

const DAY = 86_400;
const isWarned = (text: string) => JSON.stringify(warnings.mock.calls).includes(text);
const endless = () => new Promise<never>(() => undefined);

describe.each([DAY, 0])('with a suspension after %i s', (suspendAfterSeconds) => {
  const finished = (handler: RunHandler) => servedRun(client, handler, { suspendAfterSeconds });

  it('continues after an answer, although an earlier question is open', async () => {
    const run = await finished(async ({ ask, sleep }) => {
      await Promise.race([ask('never the lead'), sleep('patience', 0.05)]);
      return ask('manager');
    });
    expect(run).toMatchObject({ output: true, attempts: 1, questions: [] });
  });

  it('starts an effect beside a new question', async () => {
    const run = await finished(({ ask, once }) =>
      Promise.race([ask('never'), once('export', () => 'exported')]),
    );
    expect(run.output).toBe('exported');
  });

  it('gives allSettled the results of children', async () => {
    const run = await finished(
      async ({ call, input }) => input ?? (await Promise.allSettled([call('a', 1), call('b', 2)])),
    );
    expect(run.output).toMatchObject([{ value: 1 }, { value: 2 }]);
  });

  it('orders only from the winner of a child and a step', async () => {
    const orders: unknown[] = [];
    await finished(async ({ call, once, ask, input }) => {
      if (input) return input;
      const south = once('south', () => until('the order', () => orders.length > 0).then(() => 'south'));
      const shop = await Promise.race([south, call<string>('north', 'north')]);
      await once(`order from ${shop}`, () => orders.push(shop));
      return ask('received');
    });
    expect(orders).toEqual(['north']);
  });

  it('closes the losers of race, and keeps the time of a sleep that is awaited again', async () => {
    const run = await finished(async ({ race, ask, sleep, once, id, namespace }) => {
      const waits = async () => (await client.runs(namespace).get(id)).waitsFor;
      const observe = (name: string, count: number) =>
        once(name, () => until(name, async () => (await waits()).length === count).then(waits));
      const first = await race([sleep('deadline', DAY), () => ask('never'), observe('open', 2)]);
      await observe('closed', 0);
      await ask('ok');
      return [first, await race([sleep('deadline', 2 * DAY), observe('open again', 1)])];
    });
    const [first, second] = run.output as [object[], object[]];
    expect(second).toEqual([first[1]]);
  });

  it('opens a loser again for the next race, and refuses a promise whose waits are unknown', async () => {
    const run = await finished(async ({ race, ask, emit }) => {
      const answer = ask('ok');
      await emit([await race([() => 'fast', answer]), await race([answer])]);
      await race([ask('never').catch(() => 'caught')]);
    });
    expect(run.shown).toEqual([['fast', true]]);
    expect(run.error).toContain('pass a function');
  });

  it('asks for an array if the calls of a race are separate arguments', async () => {
    const run = await finished(({ race, ask }) => race(ask('ok') as never));
    expect(run.error).toContain('race needs one array');
  });

  it('counts the failures after a race that has closed a sleep', async () => {
    const run = await finished(async ({ race, sleep, once }) => {
      await race([once('work', () => 1), sleep('deadline', DAY)]);
      throw new Error('a bug');
    });
    expect(run).toMatchObject({ status: 'failed', attempts: 5 });
  });

  it('counts the failures of a block that races a sleep', async () => {
    const run = await finished(({ race, sleep, hold }) =>
      race([hold(() => delay(10).then(() => Promise.reject(new Error('down')))), sleep('deadline', DAY)]),
    );
    expect(run).toMatchObject({ status: 'failed', attempts: 5 });
  });

  it('counts the failures of a handler that never gets to open its question', async () => {
    const run = await finished(({ ask }) =>
      Promise.all([ask('never'), Promise.reject(new TypeError('a bug'))]),
    );
    expect(run).toMatchObject({ status: 'failed', attempts: 5 });
  });

  it('opens a question before the effect that requests its answer', async () => {
    const run = await finished(async ({ ask, once, id, namespace }) => {
      const callback = ask('never by the test');
      await once('submit', () => client.runs(namespace).answer(id, 'never by the test', 7));
      return callback;
    });
    expect(run).toMatchObject({ output: 7, attempts: 1 });
  });

  it('waits again in a loop with one name, and takes a negative time for now', async () => {
    const run = await finished(async ({ sleep, once, key, namespace }) => {
      for (const seconds of [0.01, -5, 0.01]) await sleep('poll', seconds);
      return once('count', () => client.count(namespace, { prefix: `runs/result/${key}/` }));
    });
    // Three rounds, and the note of the first one.
    expect(run.output).toBe(4);
  });
});

it('lets a handler stay without its slot, and starts it only once', async () => {
  const starts: string[] = [];
  const handler: RunHandler = ({ id, ask }) => (starts.push(id), ask('ok'));
  await whileServing(runs, handler, { suspendAfterSeconds: DAY }, async () => {
    for (const id of ['a', 'b']) await runs.wait((await runs.send(id, null, { id })).id);
    for (const id of ['a', 'b']) await runs.answer(id, 'ok', id);
    expect([await runs.wait('a'), await runs.wait('b')]).toMatchObject([{ output: 'a' }, { output: 'b' }]);
  });
  expect(starts).toEqual(['a', 'b']);
});

it('fences a suspended handler before it unwinds, and ignores its result', async () => {
  let late: unknown;
  const handler: RunHandler = async ({ ask, once, namespace, lease: { key, token } }) => {
    await ask('ok').catch(() => undefined);
    late = await Promise.allSettled([
      client.put(namespace, { id: 'x' }, { lease: { key, token } }),
      once('pay', () => 1),
    ]);
  };
  const { id } = await runs.send('t', null);
  await whileServing(runs, handler, { suspendAfterSeconds: 0.05 }, () =>
    until('the interruption', () => late !== undefined),
  );
  expect(late).toMatchObject([{ reason: { code: 'fence_stale' } }, { reason: { name: 'RunInterrupted' } }]);
  expect(await runs.get(id)).toMatchObject({ status: 'waiting' });
});

it.each(['its worker stops', 'it is evicted'])('replays a branch beside a question if %s', async (cause) => {
  let starts = 0;
  const handler: RunHandler = async ({ id, ask, emit }) => {
    await emit('before');
    return Promise.race([ask('never'), id === 'a' && ++starts > 1 ? delay(10, 'read') : endless()]);
  };
  const done = () => until('the replay', async () => (await runs.get('a')).status === 'done');
  await whileServing(runs, handler, { maxStaying: 1 }, async () => {
    await runs.wait((await runs.send('a', null, { id: 'a' })).id);
    if (cause === 'it is evicted') await runs.send('b', null).then(done);
  });
  await whileServing(runs, handler, {}, done);
  const types: string[] = [];
  for await (const { type } of runs.events('a')) types.push(type);
  expect([await runs.get('a'), types]).toMatchObject([
    { output: 'read', attempts: 1 },
    ['output', 'waiting', 'end'],
  ]);
});

type Limit = (run: RunContext, timer: () => Promise<never>) => Promise<unknown>;
const limited: Limit = ({ ask }, timer) => Promise.race([ask('ok'), timer()]);

it.each<[string, Limit, Error]>([
  ['a timeout', limited, new Error('too slow')],
  [
    'a timeout with a cleanup',
    (run, timer) => limited(run, timer).finally(() => run.once('unlock', () => 1)),
    new DOMException('too slow', 'TimeoutError'),
  ],
])('keeps a question open if %s fails the attempt', async (_, limit, error) => {
  const onError = jest.fn();
  let first: RunContext | undefined;
  const handler: RunHandler = (run) =>
    limit(run, () =>
      run === (first ??= run) ? runs.wait(run.id).then(() => Promise.reject(error)) : endless(),
    );
  const { id } = await runs.send('t', null);
  await whileServing(runs, handler, { maxAttempts: 1, onError }, async () => {
    await until('the timeout', () => first?.signal.aborted === true);
    expect(await runs.get(id)).toMatchObject({ questions: [{ id: 'ok' }] });
    await runs.answer(id, 'ok', 7);
    expect(await runs.wait(id)).toMatchObject({ output: 7, attempts: 1 });
  });
  expect(onError.mock.calls).toEqual([[error, id, expect.any(String)]]);
});

it('warns of a suspension for a wait that has lost a race', async () => {
  const handler: RunHandler = ({ sleep, once }) =>
    Promise.race([sleep('deadline', DAY), once('work', () => 1)]).then(endless);
  await runs.send('t', null);
  await whileServing(runs, handler, { suspendAfterSeconds: 0.05 }, () =>
    until('a warning', () => warnings.mock.calls.length > 0),
  );
  expect(isWarned('lost a race')).toBe(true);
});

it('warns of a stored effect that a deploy has renamed', async () => {
  const handler: RunHandler = ({ once, ask, answers }) =>
    once(`refund ${answers.size}`, () => 1).then(() => ask('ok'));
  await servedRun(client, handler, { suspendAfterSeconds: 0 });
  expect(isWarned('refund 0')).toBe(true);
});

it('voids the partial output of a step beside a question, if the step is repeated', async () => {
  const handler: RunHandler = ({ hold, ask, emit, attempt }) => {
    const token = emit(`token ${attempt}`);
    const answer = token.then(() => ask('ok'));
    return hold(async () => {
      await answer;
      if (attempt === 1) throw new Error('the model has failed');
    });
  };
  expect(await servedRun(client, handler, {})).toMatchObject({ shown: ['token 2'] });
});

it('does not wait for the rounds of a sleep that a worker of 0.3 has passed', async () => {
  let hasPassed = false;
  let isUpgraded = false;
  const handler: RunHandler = async ({ sleep, ask }) => {
    for (const seconds of isUpgraded ? [0, DAY, DAY] : [0]) await sleep('poll', seconds);
    await ask('first');
    await sleep('other', 0);
    hasPassed = true;
    await sleep('poll', DAY);
  };
  const { id } = await runs.send('t', null);
  // Such a worker stores only the first round, and no notes.
  const addNote = jest.spyOn(Journal.prototype, 'addNote').mockReturnValue();
  await whileServing(runs, handler, { suspendAfterSeconds: 0 }, () => runs.wait(id));
  addNote.mockRestore();
  isUpgraded = true;
  await runs.answer(id, 'first', true);
  const isAsleep = async () => (await runs.get(id)).waitsFor[0]?.name === 'poll (round 2)';
  await whileServing(runs, handler, { suspendAfterSeconds: 0 }, () => until('the next round', isAsleep));
  expect(hasPassed).toBe(true);
});

describe('the end of a sleep', () => {
  afterEach(() => jest.restoreAllMocks());

  it('is reported before its outcome arrives, and a late outcome lets the handler rest again', async () => {
    const receive = Reflect.get(Waits.prototype, 'receive');
    const withheld: (() => void)[] = [];
    jest.spyOn(Waits.prototype, 'receive').mockImplementation(function (this: Waits, outcomes) {
      if (outcomes.results?.length) withheld.push(() => receive.call(this, outcomes));
      else receive.call(this, outcomes);
    });
    let hasContinued = false;
    const handler: RunHandler = async ({ sleep }) => {
      await sleep('nap', 0.05);
      hasContinued = true;
    };
    const { id } = await runs.send('thread', null);
    await whileServing(runs, handler, { suspendAfterSeconds: DAY }, async () => {
      await until('the outcome', () => withheld.length > 0);
      await until('the wake and the rest', async () => {
        const attempts = (await runs.timeline(id)).filter(({ type }) => type === 'attempt');
        return attempts.length === 2 && attempts.every(({ end }) => end !== null);
      });
      expect(hasContinued).toBe(false);
      for (const deliver of withheld) deliver();
      expect(await runs.wait(id)).toMatchObject({ status: 'done', attempts: 1 });
    });
  });

  it('is not estimated from a second start, which keeps the time of the first', () => {
    const ends = new SleepEnds();
    ends.add('deadline', performance.now(), DAY);
    ends.forget('deadline');
    ends.add('deadline', performance.now(), 1);
    expect(ends.remainingMs).toBe(Infinity);
  });
});
