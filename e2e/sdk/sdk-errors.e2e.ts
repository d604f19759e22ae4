import { randomUUID } from 'node:crypto';
import {
  Client,
  ConflictError,
  OnceInterruptedError,
  QuestionTimeoutError,
  RetryLater,
  type Run,
  RunFailed,
  type RunHandler,
  type Runs,
  type ServeOptions,
} from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { servedRun, whileServing } from '../launcher/served-run';

/** Goal: passing errors pass, and no error is lost. Method: a worker in this process, with and without replays at waits. */
const scratch = new Scratch();
let client: Client;
let calls: string[];
let reported: string[];
beforeAll(async () => {
  client = new Client((await scratch.start({ dataDir: await scratch.folder() })).url, { token: null });
});
beforeEach(() => {
  calls = [];
  reported = [];
});
afterAll(() => scratch.clear());

const QUICK = { delaySeconds: 0.01 };
const timesOf = (name: string): number => calls.filter((call) => call === name).length;

/** Returns a function that throws in its first calls. */
const effect =
  (name: string, failures = 0, error: Error = new Error(`${name} got 503`)) =>
  (): string => {
    calls.push(name);
    if (timesOf(name) <= failures) throw error;
    return name;
  };

describe.each([0, 60])('with suspendAfterSeconds %i', (suspendAfterSeconds) => {
  const options: ServeOptions = {
    suspendAfterSeconds,
    version: '1',
    concurrency: 4,
    onError: (error) => reported.push(String(error)),
  };
  const serve = (handler: RunHandler, more: ServeOptions = {}): ReturnType<typeof servedRun> =>
    servedRun(client, handler, { ...options, ...more });

  async function finish(runs: Runs, { id }: Run): Promise<Run> {
    for (;;) {
      const run = await runs.wait(id);
      if (run.status !== 'waiting') return run;
      for (const question of run.questions) await runs.answer(id, question.id, calls.push(question.id));
    }
  }

  /** Lets a run fail, and passes it to the test while the worker still serves. */
  function afterFailure(
    handler: RunHandler,
    test: (runs: Runs, failed: Run) => Promise<void>,
  ): Promise<void> {
    const runs = client.runs(randomUUID());
    return whileServing(runs, handler, options, async () => {
      const failed = await finish(runs, await runs.send('t', null));
      expect(failed.status).toBe('failed');
      await test(runs, failed);
    });
  }

  describe('a retry policy', () => {
    it('calls the function again with its key, before a clean-up, and voids the output of failed tries', async () => {
      const keys = new Set<string>();
      const run = await serve(async ({ once, emit }) => {
        await emit('before');
        const charge = async (key: string): Promise<string> => {
          keys.add(key);
          await emit(`try ${timesOf('charge') + 1}`);
          return effect('charge', 2)();
        };
        const result = await once('charge', charge, { retry: QUICK }).catch(() => 'caught');
        return [result, await once('release', effect('release'))];
      });
      expect(run).toMatchObject({ output: ['charge', 'release'], attempts: 1, shown: ['before', 'try 3'] });
      expect([calls, keys.size]).toEqual([['charge', 'charge', 'charge', 'release'], 1]);
      expect(reported).toHaveLength(2);
    });

    it('fails the run when it gives up, and has all its tries in a successor', () =>
      afterFailure(
        ({ once }) => once('charge', effect('charge', 5), { retry: { ...QUICK, attempts: 3 } }),
        async (runs, failed) => {
          expect([failed.attempts, calls.length]).toEqual([1, 3]);
          expect(await finish(runs, await runs.retry(failed.id))).toMatchObject({ output: 'charge' });
        },
      ));

    it('makes no try after its effect has lost a race', async () => {
      await serve(async ({ once, race, sleep }) => {
        const retry = { delaySeconds: 0.3 };
        await race([once('charge', effect('charge', 1), { retry }), sleep('deadline', 0.01)]);
        await sleep('beyond the delay', 0.6);
      });
      expect(calls).toEqual(['charge']);
    });

    it('applies to an error on which an earlier effect has given up', async () => {
      const open = new Error('the circuit is open');
      const run = await serve(async ({ once }) => {
        await once('a', effect('a', 9, open), { retry: { attempts: 1 } }).catch(() => undefined);
        return once('b', effect('b', 1, open), { retry: QUICK });
      });
      expect(run.output).toBe('b');
    });

    it('gives up if when throws, and loses neither error', async () => {
      const when = (): never => {
        throw new TypeError('no response');
      };
      const run = await serve(({ once }) => once('a', effect('a', 1), { retry: { when } }));
      expect([run.status, run.error]).toEqual(['failed', expect.stringContaining('a got 503')]);
      expect(reported[0]).toBe('TypeError: no response');
    });

    it('repeats in each try a call that fails before a stored fallback', async () => {
      const run = await serve(({ once }) => {
        const order = async (): Promise<unknown> => {
          await once('card', effect('card', 9)).catch(() => once('wallet', effect('wallet')));
          return effect('confirm', 1)();
        };
        return once('order', order, { retry: QUICK });
      });
      expect([run.status, calls]).toEqual(['done', ['card', 'wallet', 'confirm', 'card', 'confirm']]);
    });

    it('does not ship in one try an order that an earlier try has refunded', async () => {
      const run = await serve(({ once }) => {
        const order = async (): Promise<unknown> => {
          if (timesOf('refund') > 0) return once('ship', effect('ship'));
          await once('refund', effect('refund'));
          throw new Error('out of stock');
        };
        return once('order', order, { retry: QUICK });
      });
      expect([run.status, calls]).toEqual(['failed', ['refund']]);
    });

    it.each([
      ['an error that when refuses', { retry: { when: () => false } }, new Error('402'), 1],
      ['RunFailed', { retry: QUICK }, new RunFailed('no'), 1],
      ['repeat: false', { repeat: false }, new Error('503'), 1],
      ['the delay of when', { retry: { delaySeconds: 3_600, when: () => 0.01 } }, new Error('429'), 2],
      ['the delay of RetryLater', { retry: { delaySeconds: 3_600 } }, new RetryLater(0.01), 2],
      ['the policy of the worker', {}, new Error('503'), 2],
    ])('handles %s', async (_, own, error, times) => {
      await serve(({ once }) => once('charge', effect('charge', 1, error), own).catch(() => null), {
        retry: QUICK,
      });
      expect(calls).toHaveLength(times);
    });

    it('also gives up on the error of an inner effect', async () => {
      const retry = { ...QUICK, attempts: 3 };
      const run = await serve(({ once }) =>
        once('outer', () => once('inner', effect('inner', 99)), { retry }),
      );
      expect([run.status, run.attempts, calls.length]).toEqual(['failed', 1, 3]);
    });

    it('passes on the error of an inner effect with repeat: false, which then fails the run', async () => {
      const run = await serve(({ once }) =>
        once('order', () => once('charge', effect('charge', 1), { repeat: false }), { retry: QUICK }),
      );
      expect([run.status, run.attempts, calls.length, reported.length]).toEqual(['failed', 2, 1, 2]);
    });

    it('is not multiplied by that of an enclosing effect', async () => {
      const handler: RunHandler = ({ once }) => once('outer', () => once('inner', effect('inner', 99)));
      const run = await serve(handler, { retry: { ...QUICK, attempts: 3 } });
      expect([run.status, calls.length]).toEqual(['failed', 3]);
    });
  });

  describe('a stored error', () => {
    it('fails the run at once, and only a retry from its step is accepted', () =>
      afterFailure(
        async ({ once }) => {
          await once('reserve', effect('reserve'));
          try {
            return await once('charge', effect('charge', 1));
          } finally {
            await once('release', effect('release'));
          }
        },
        async (runs, { id, attempts }) => {
          const refusal = await runs.retry(id).catch((error: unknown) => error);
          expect(refusal).toBeInstanceOf(ConflictError);
          expect([refusal, attempts]).toMatchObject([{ problem: { from_step: 'charge' } }, 1]);
          const successor = await finish(runs, await runs.retry(id, { fromStep: 'charge' }));
          expect(successor.output).toBe('charge');
          expect(calls).toEqual(['reserve', 'charge', 'release', 'charge', 'release']);
        },
      ));

    it('is discarded with later answers and children, but not with the marks of repeat: false', () =>
      afterFailure(
        async ({ input, once, ask, call }) => {
          if (input === 'child') return once('look', effect('look'));
          await ask('early');
          const result = await once('charge', effect('charge', 1)).catch((error: Error) => error);
          await ask('late');
          await call('research', 'child');
          const mail = await once('mail', effect('mail'), { repeat: false }).catch(
            (error: unknown) => error instanceof OnceInterruptedError && 'not again',
          );
          if (result instanceof Error) throw result;
          return mail;
        },
        async (runs, { id }) => {
          calls = ['charge'];
          const successor = await finish(runs, await runs.retry(id, { fromStep: 'charge' }));
          expect([successor.output, calls.slice(1)]).toEqual(['not again', ['charge', 'late', 'look']]);
        },
      ));

    it('keeps the outcome of a later child that is gone, because it may have had such marks', () =>
      afterFailure(
        async ({ id, firstId, input, once, call }) => {
          if (input === 'child') return once('wire', effect('wire'), { repeat: false });
          await once('quote', effect('quote'));
          const result = await call('pay', 'child');
          if (id === firstId) throw new RunFailed('out of stock');
          return result;
        },
        async (runs, { id, namespace }) => {
          const [child] = await runs.list({ parent: id });
          await client.delete(namespace, `runs/run/${child!.id}`);
          const successor = await finish(runs, await runs.retry(id, { fromStep: 'quote' }));
          expect([successor.output, calls]).toEqual(['wire', ['quote', 'wire', 'quote']]);
        },
      ));

    it('is discarded without the later checkpoints of a framework', () =>
      afterFailure(
        async ({ id, firstId, once }) => {
          await once('charge', effect('charge'));
          await once('state', effect('state'), { checkpoint: true });
          if (id === firstId) throw new RunFailed('out of stock');
        },
        async (runs, { id }) => {
          const { status } = await finish(runs, await runs.retry(id, { fromStep: 'charge' }));
          expect([status, calls]).toEqual(['done', ['charge', 'state', 'charge']]);
        },
      ));

    it('leaves no event that offers the earlier data of a question', () =>
      afterFailure(
        async ({ id, firstId, once, ask }) => {
          await ask('approve', await once('price', () => (id === firstId ? 40 : 900)));
          throw new RunFailed('out of stock');
        },
        async (runs, failed) => {
          const { id } = await runs.wait((await runs.retry(failed.id, { fromStep: 'price' })).id);
          const offers = [];
          for await (const { type, data } of runs.events(id))
            if (type === 'waiting' && offers.push([data.data, data.outcome]) === 2) break;
          expect(offers).toEqual([
            [40, 'unanswered'],
            [900, undefined],
          ]);
        },
      ));

    it('of a child names that child, which then continues from its own step', () =>
      afterFailure(
        async ({ input, once, call }) => {
          if (input !== 'child') return call('order', 'child');
          await once('reserve', effect('reserve'));
          return once('charge', effect('charge', 1)).finally(() => once('release', effect('release')));
        },
        async (runs, { id }) => {
          await expect(runs.retry(id)).rejects.toMatchObject({ problem: { from_step: 'order' } });
          const successor = await finish(runs, await runs.retry(id, { fromStep: 'order' }));
          expect([successor.output, timesOf('reserve')]).toEqual(['charge', 1]);
        },
      ));
  });

  it('starts no effect before those that its version has stored, even one that has failed before', () =>
    afterFailure(
      async ({ id, firstId, attempt, once }) => {
        await once('pay', effect('pay'));
        if (id !== firstId || attempt === 1) return once('ship', effect('ship', 1));
        await once('refund', effect('refund'));
        throw new RunFailed('out of stock');
      },
      async (runs, { id }) => {
        const { status, error } = await finish(runs, await runs.retry(id));
        expect([status, error, calls]).toEqual([
          'failed',
          expect.stringMatching(/ship.*refund/),
          ['pay', 'ship', 'refund'],
        ]);
      },
    ));

  it('fails the attempt with the error of a spawned branch', async () => {
    const run = await serve(
      async ({ spawn, once, ask }) => {
        spawn!(() => once('remind', effect('remind', 99)));
        return ask('never');
      },
      { maxAttempts: 2 },
    );
    expect([run.status, run.error]).toEqual(['failed', expect.stringContaining('remind got 503')]);
  });

  it('ends a spawned branch with its handler', async () => {
    const run = await serve(async ({ spawn, once, sleep, ask }) => {
      spawn!(() => sleep('later', 3_600).then(() => once('remind', effect('remind'))));
      return ask('approve');
    });
    expect([run.output, calls, reported]).toEqual([true, [], []]);
  });

  it('reports the error of a call that nobody reads, once', async () => {
    const run = await serve(async ({ once, sleep }) => {
      void once('audit', effect('audit', 99));
      await once('pay', effect('pay'));
      await sleep('pause', 0.05);
    });
    expect(run.status).toBe('done');
    expect(reported).toHaveLength(1);
  });

  it('returns buffers, and refuses other bytes', async () => {
    const kept = await serve(async ({ once, ask }) => {
      const { file } = await once('read', () => ({ file: Buffer.from([0, 255]) }));
      await ask('approve');
      return file.toString('hex');
    });
    const refused = await serve(({ once }) => once('read', () => ({ file: new Uint8Array(2) })));
    expect([kept.output, refused.error]).toEqual(['00ff', expect.stringContaining('Uint8Array')]);
  });

  it('waits again for a question that is asked after its timeout', async () => {
    const runs = client.runs(randomUUID());
    const handler: RunHandler = ({ ask }) =>
      ask('approve', 40, { timeoutSeconds: 0 }).catch((error: unknown) =>
        error instanceof QuestionTimeoutError ? ask('approve', 40) : undefined,
      );
    await whileServing(runs, handler, options, async () => {
      const { id } = await runs.send('t', null);
      for await (const { type, data } of runs.events(id))
        if (type === 'waiting' && data.id === 'approve.2') await runs.answer(id, data.id, 'yes');
      expect(await runs.get(id)).toMatchObject({ output: 'yes' });
    });
  });

  it('replays the timeout of a question after its repetition was answered', async () => {
    const runs = client.runs(randomUUID());
    const handler: RunHandler = async ({ ask, sleep }) => {
      const late = (): Promise<string> => ask('approve').then(() => 'late');
      const path = await ask('approve', null, { timeoutSeconds: 0.05 }).then(() => 'on time', late);
      await sleep('a replay follows', 0.01);
      return path;
    };
    await whileServing(runs, handler, options, async () => {
      const { id } = await runs.send('t', null);
      for await (const { type, data } of runs.events(id))
        if (type === 'waiting' && data.id === 'approve.2') await runs.answer(id, data.id, true);
      expect(await runs.get(id)).toMatchObject({ output: 'late' });
    });
  });

  it('refuses spawn within an effect', async () => {
    const run = await serve(({ once, spawn }) => once('order', () => spawn(effect('remind'))));
    expect([run.error, calls]).toEqual([expect.stringContaining('spawn is called within'), []]);
  });

  it.each(['hold', 'race'] as const)('reports the error of an effect in an unawaited %s', async (name) => {
    const run = await serve(async ({ hold, race, once, sleep }) => {
      const remind = (): Promise<string> => once('remind', effect('remind', 9));
      void (name === 'hold' ? hold(remind) : race([remind]));
      await sleep('work', 0.2);
    });
    expect([run.status, reported]).toEqual(['done', ['Error: remind got 503']]);
  });
});

it('replays a waiting handler after another one has had the only slot', async () => {
  const runs = client.runs(randomUUID());
  let account: unknown;
  const handler: RunHandler = async ({ input, ask, once }) => {
    account = input;
    await ask('approve');
    return once('charge', () => account);
  };
  await whileServing(runs, handler, {}, async () => {
    const ann = await runs.wait((await runs.send('ann', 'ann')).id);
    await runs.wait((await runs.send('bob', 'bob')).id);
    await runs.answer(ann.id, 'approve', true);
    expect(await runs.wait(ann.id)).toMatchObject({ output: 'ann', attempts: 1 });
  });
});
