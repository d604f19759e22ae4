import { setTimeout as delay } from 'node:timers/promises';
import { Client, type RunHandler, type ServeOptions } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { servedRun } from '../launcher/served-run';

/** Goal: ordinary JavaScript keeps the rules of effects in replays. Method: a worker in this process, on a real node. */
const scratch = new Scratch();
let client: Client;
beforeAll(async () => {
  client = new Client((await scratch.start({ dataDir: await scratch.folder() })).url, { token: null });
});
afterAll(() => scratch.clear());

const finished = (handler: RunHandler, options?: ServeOptions) =>
  servedRun(client, handler, { suspendAfterSeconds: 0, ...options });

it.each([
  ['same', ['token 0', 'end']],
  ['other', ['token 0', 'token 1', 'end']],
])('drops the varying output of a replay only on the %s path', async (path, shown) => {
  const run = await finished(async ({ emit, ask, answers }) => {
    await emit(`token ${answers.size}`);
    if (path === 'same' || answers.size === 0) await ask('ok');
    await emit('end');
  });
  expect(run.shown).toEqual(shown);
});

it.each([
  ['directly after the wait', ['a', 'b']],
  ['only in part', ['new', 'a']],
  ['after a test of isReplaying', ['new', 'a', 'b']],
])('keeps new output that equals skipped output %s', async (when, later) => {
  const run = await finished(async (run) => {
    const skips = when.includes('isReplaying') ? run.isReplaying : run.answers.size > 0;
    for (const data of skips ? [] : ['a', 'b']) await run.emit(data);
    await run.ask('ok');
    for (const data of later) await run.emit(data);
  });
  expect(run.shown).toEqual(['a', 'b', ...later]);
});

it('shows the output of a branch once, although its replays are slower than the last wait', async () => {
  // The order in which the steps of two branches reach the context.
  const attempts = [
    ['slow 1', 'slow 2', 'first?'],
    ['first?', 'approved', 'slow 1', 'shipped', 'second?', 'slow 2'],
    ['first?', 'approved', 'shipped', 'second?', 'rated', 'slow 1', 'slow 2'],
  ];
  const handler: RunHandler = async ({ emit, ask, attempt }) => {
    for (const step of attempts[attempt - 1]!) await (step.endsWith('?') ? ask(step) : emit(step));
    if (attempt < attempts.length) throw new TypeError('a bug');
  };
  const run = await finished(handler, { suspendAfterSeconds: 60 });
  expect(run.shown).toEqual(['slow 1', 'slow 2', 'approved', 'shipped', 'rated']);
});

class Declined extends TypeError {
  readonly response = new Response('', { status: 402 });
  isDeclined(): boolean {
    return true;
  }
}
class Ab extends Error {}

it.each<[string, Error, (error: Declined) => unknown, object]>([
  ['its class', new Declined(), (error) => error instanceof Declined && error.isDeclined(), { output: true }],
  ['no other class', new Declined(), (error) => error instanceof Ab, { output: false }],
  [
    'its cause',
    new Error('no', { cause: 7 }),
    (error) => [error.message, error.cause],
    { output: ['no', 7] },
  ],
  [
    'its members',
    new AggregateError([new Error('no')]),
    (error) => (error as unknown as AggregateError).errors.map(String),
    { output: ['Error: no'] },
  ],
  ['the status of its response', new Declined(), (error) => error.response.status, { output: 402 }],
  [
    'no other member of that',
    new Declined(),
    (error) => error.response.url,
    { status: 'failed', attempts: 1 },
  ],
  ['no minified class', new Ab(), (error) => error instanceof Ab, { status: 'failed', attempts: 1 }],
])('replays a handled error with %s', async (_, thrown, examine, expected) => {
  let calls = 0;
  const run = await finished(async ({ once, ask }) => {
    const seen = await once('card', () => Promise.reject((calls++, thrown))).catch(examine);
    await once('wallet', () => 'paid');
    await ask('ok');
    return seen;
  });
  expect([run, calls]).toMatchObject([expected, 1]);
});

it.each([
  ['calls a function again if no effect has followed an error that it needs', {}, 'done', 2],
  ['does not call it again without repeat', { repeat: false }, 'failed', 1],
  ['rebuilds a class of the option errors', { errors: [Ab] }, 'done', 1],
])('%s', async (_, options, status, calls) => {
  const keys: string[] = [];
  const run = await finished(async ({ once, ask }) => {
    const decline = (key: string) => Promise.reject((keys.push(key), new Ab()));
    await ask('ok', await once('card', decline, options).catch((error: unknown) => error instanceof Ab));
  });
  expect(run).toMatchObject({ status, attempts: 1, answers: [{ data: true }] });
  expect(keys).toEqual(Array(calls).fill(keys[0]));
});

it('fails a replay that takes another branch after an error, before its effect', async () => {
  const taken: string[] = [];
  const original = new Error('declined');
  const run = await finished(async ({ once, ask }) => {
    const branch = await once('card', () => Promise.reject(original)).catch((error: unknown) =>
      error === original ? 'wallet' : 'cancel',
    );
    await once(branch, () => taken.push(branch));
    await ask('ok');
  });
  expect([run.status, taken]).toEqual(['failed', ['wallet']]);
  expect(run.error).toMatch(/once "cancel".*once "wallet"/);
});

it('stores no result of a function whose race has another winner in a stuck replay', async () => {
  const run = await finished(({ once, sleep, attempt }) =>
    once('outer', async () => {
      const deadline = sleep('deadline', 0.01).then(() => 'late');
      const work = attempt === 2 ? new Promise(() => undefined) : Promise.resolve('in time');
      const winner = await Promise.race([work, deadline]);
      if (winner === 'late') return winner;
      await Promise.all([once('ship', () => 1), deadline]);
      if (attempt === 1) throw new TypeError('a bug');
      return winner;
    }),
  );
  expect(run).toMatchObject({ output: 'in time', attempts: 3 });
});

it('fails a once within a function of the same name', async () => {
  const run = await finished(({ once }) => once('pay', () => once('pay', () => 1)));
  expect(run.error).toContain('within its own function');
});

it.each(['asks', 'goes on'])(
  'retries an error that fails the attempt, although a parallel branch %s',
  async (branch) => {
    let calls = 0;
    const pay = (): Promise<number> =>
      ++calls === 1 ? Promise.reject(new Error('down')) : Promise.resolve(calls);
    const run = await finished(async ({ once, ask }) => {
      const paying = once('pay', pay);
      await Promise.allSettled([
        paying,
        branch === 'asks' ? ask('ok') : once('a', () => 1).then(() => once('b', () => 2)),
      ]);
      return paying;
    });
    expect(run).toMatchObject({ output: 2, attempts: 2 });
  },
);

it.each(['once', 'timer', 'sleep'])('gives a race with a %s the same winner in a replay', async (kind) => {
  const run = await finished(
    async ({ once, sleep, ask, emit }) => {
      let release = (): void => undefined;
      const slow = once('slow', () => new Promise<void>((resolve) => (release = resolve))).then(() => 'slow');
      const fast = {
        once: () => once('fast', () => 0),
        timer: () => delay(50),
        sleep: () => sleep('fast', 0.05),
      }[kind]!();
      const winner = await Promise.race([slow, fast.then(() => 'fast')]);

      await once('next', () => release());
      await emit(winner);
      await ask('ok');
    },
    { drainSeconds: 60 },
  );
  expect(run).toMatchObject({ shown: ['fast'], attempts: 1 });
});

it('finishes an answered run whose race has left a sleep open', async () => {
  const run = await finished(
    async ({ ask, sleep }) => {
      const answer = await Promise.race([ask('ok'), sleep('deadline', 86_400)]);
      return delay(400, answer);
    },
    { suspendAfterSeconds: 60 },
  );
  expect(run.output).toBe(true);
});

it('asks no question in the handler of an interruption', async () => {
  const run = await finished(
    async ({ call, ask, parent }) => parent ?? call('child').catch(() => ask('the child has failed')),
  );
  expect(run).toMatchObject({ status: 'done', answers: [] });
});

it.each([
  ['keeps the winner of a timer that only plain work has followed', 'train', ['train']],
  ['lets a deploy rename the step after plain work', 'bus', ['train', 'bus']],
])('%s', async (_, fallback, expected) => {
  const booked: string[] = [];
  const run = await finished(async ({ once, ask, answers }) => {
    const flight = once('search', () => delay(300, 'flight'));
    const winner = await Promise.race([flight, delay(50, answers.size > 0 ? fallback : 'train')]);
    await flight.then(() => delay(50));
    await once('log', () => 1);
    await once(winner, () => booked.push(winner));
    await ask('first');
    await ask('second');
  });
  expect([run.status, run.attempts, booked]).toEqual(['done', 1, expected]);
});

it('does not start over for a function that a wait has interrupted', async () => {
  let starts = 0;
  await finished(async ({ once, ask }) => {
    starts += 1;
    await once('search', () => 1).then(() => delay(50));
    await once('log', () => 1);
    await once('order', () => once('reserve', () => 1).then(() => ask('ok')));
  });
  expect(starts).toBe(2);
});
