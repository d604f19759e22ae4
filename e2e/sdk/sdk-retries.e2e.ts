import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import {
  ChildRunError,
  Client,
  type Run,
  type RunEvent,
  RunFailed,
  type RunHandler,
  validOutput,
} from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { whileServing } from '../launcher/served-run';

/** Goal: a worker of the SDK replays a successor like another attempt. One worker serves the whole chain. */
const scratch = new Scratch();
let url: string;
let effects: string[];
let isDown: boolean;
beforeAll(async () => {
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
});
afterAll(() => scratch.clear());

const effect = (name: string) => (): number => effects.push(name);

function provider(): string {
  if (isDown) throw new Error('the provider is down');
  return 'up';
}

/** Lets a run fail during an outage, and returns its successor when that has finished. Approves all questions. */
async function retried(
  handler: RunHandler,
  suspendAfterSeconds: number,
  suffix: string,
): Promise<Run & { readonly shown: readonly unknown[] }> {
  const ns = randomUUID();
  const client = new Client(url, { token: null });
  const runs = client.runs(ns);
  const finish = async ({ id }: Run): Promise<Run> => {
    for (;;) {
      const run = await runs.wait(id);
      if (run.status !== 'waiting') return run;
      for (const question of run.questions) await runs.answer(id, question.id, effects.push('approve'));
    }
  };
  effects = [];
  isDown = true;
  const options = { concurrency: 4, maxAttempts: 2, suspendAfterSeconds };
  const successor = await whileServing(client.runs(ns + suffix), handler, options, async () => {
    const failed = await finish(await runs.send('t', null));
    expect(failed.status).toBe('failed');
    isDown = false;
    const next = await runs.retry(failed.id);
    expect([failed.firstId, next.firstId]).toEqual([failed.id, failed.id]);
    return finish(next);
  });
  const events: RunEvent[] = [];
  for await (const event of runs.events(successor.id)) events.push(event);
  return { ...successor, shown: validOutput(events).map(({ data }) => data) };
}

describe.each([
  [0, ''],
  [60, ''],
  [60, '*'],
])('with suspendAfterSeconds %i and the suffix "%s" of the namespace', (seconds, suffix) => {
  it('continues after effects, answers, sleeps and handled errors', async () => {
    const run = await retried(
      async ({ once, ask, sleep, emit }) => {
        await emit('hello');
        await ask('approve', await once('decide', effect('decide')));
        await sleep('pause', 0.01);
        await once('card', () => Promise.reject(new Error(`declined ${effects.push('card')}`))).catch(() =>
          once('mail', effect('mail'), { repeat: false }),
        );
        await emit('paid');
        return once('summary', provider);
      },
      seconds,
      suffix,
    );
    expect(run).toMatchObject({ status: 'done', output: 'up', shown: ['hello', 'paid'] });
    expect(effects).toEqual(['decide', 'approve', 'card', 'mail']);
  });

  it('repeats the effect whose error has led to a final failure', async () => {
    const run = await retried(
      async ({ once }) => {
        await once('pay', effect('pay'));
        return once('summary', provider).catch(() => Promise.reject(new RunFailed('no summary')));
      },
      seconds,
      suffix,
    );
    expect([run.output, effects]).toEqual(['up', ['pay']]);
  });

  it('keeps the result of an effect that a stopped child was running', async () => {
    const run = await retried(
      async ({ id, namespace, input, once, call }) => {
        if (input === null) return Promise.all([call('paying', 'paying'), call('failing', 'failing')]);
        if (input === 'failing') {
          await until('the payment', () => effects.includes('pay'));
          return provider();
        }
        return once('pay', async () => {
          effects.push('pay');
          const objects = new Client(url, { token: null }).namespace(namespace);
          await until(
            'the stop',
            async () => !isDown || (await objects.get(`runs/run/${id}`)).tags['stopping'],
          );
          // Lets the worker learn of the stop.
          await setTimeout(200);
          return 'paid';
        });
      },
      seconds,
      suffix,
    );
    expect([run.output, effects]).toEqual([['paid', 'up'], ['pay']]);
  });

  it('continues failed and stopped children, but not one whose failure was handled', async () => {
    const run = await retried(
      async ({ input, once, call, ask }) => {
        if (typeof input === 'string') await once('begin', effect(input));
        if (input === 'handled' && isDown) throw new RunFailed('no result');
        if (input === 'stopped' && isDown) await ask('never');
        if (input === 'failed') await until('the sibling has begun', () => effects.includes('stopped'));
        if (input !== null) return once('end', provider);
        const first = await call('handled', 'handled').catch((error: unknown) => {
          if (!(error instanceof ChildRunError)) throw error;
          return once('fallback', effect('fallback')).then(() => 'fallback');
        });
        return [first, ...(await Promise.all([call('failed', 'failed'), call('stopped', 'stopped')]))];
      },
      seconds,
      suffix,
    );
    expect(run).toMatchObject({ status: 'done', output: ['fallback', 'up', 'up'] });
    expect(effects.sort()).toEqual(['failed', 'fallback', 'handled', 'stopped']);
  });
});

it('fails a run although a full namespace refuses its notes', async () => {
  const client = new Client(url, { token: null });
  const runs = client.runs('full');
  // Accepted runs may exceed a quota by 10,000 objects.
  for (let page = 0; page <= 100; page++)
    await client.namespace('full').batch(
      Array.from({ length: 100 }, (_, at) => ({
        op: 'put',
        id: `${page}/${at}`,
        type: 'filler',
        body: {},
      })),
    );
  const handler: RunHandler = async ({ sleep }) => {
    await client.request('PUT', '/admin/namespaces/full', { body: { quota: { objects: 1 } } });
    await sleep('pause', 0.01);
  };
  const { id } = await runs.send('t', null);
  await whileServing(runs, handler, {}, async () => {
    for await (const event of runs.events(id)) if (event.type === 'end') return;
  });
  expect(await runs.get(id)).toMatchObject({
    status: 'failed',
    error: expect.stringContaining('quota') as string,
  });
});
