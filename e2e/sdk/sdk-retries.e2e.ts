import { randomUUID } from 'node:crypto';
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

/** Goal: a worker of the SDK replays a successor like another attempt. Each run of a chain gets a new worker. */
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
): Promise<Run & { readonly shown: readonly unknown[] }> {
  const ns = randomUUID();
  const runs = new Client(url, { token: null }).runs(ns);
  const finish = (id: string): Promise<Run> =>
    whileServing(runs, handler, { concurrency: 4, maxAttempts: 2, suspendAfterSeconds }, async () => {
      for (;;) {
        const run = await runs.wait(id);
        if (run.status !== 'waiting') return run;
        for (const question of run.questions) await runs.answer(id, question.id, effects.push('approve'));
      }
    });
  effects = [];
  isDown = true;
  const failed = await finish((await runs.send('t', null)).id);
  expect(failed.status).toBe('failed');
  isDown = false;
  const response = await fetch(`${url}/v1/${ns}/runs/${failed.id}/retry`, { method: 'POST' });
  const successor = await finish(((await response.json()) as Run).id);
  const events: RunEvent[] = [];
  for await (const event of runs.events(successor.id)) events.push(event);
  return { ...successor, shown: validOutput(events).map(({ data }) => data) };
}

describe.each([0, 60])('with suspendAfterSeconds %i', (seconds) => {
  it('continues after effects, answers, sleeps and handled errors', async () => {
    const run = await retried(async ({ once, ask, sleep, emit }) => {
      await emit('hello');
      await ask('approve', await once('decide', effect('decide')));
      await sleep('pause', 0.01);
      await once('card', () => Promise.reject(new Error(`declined ${effects.push('card')}`))).catch(() =>
        once('mail', effect('mail'), { repeat: false }),
      );
      await emit('paid');
      return once('summary', provider);
    }, seconds);
    expect(run).toMatchObject({ status: 'done', output: 'up', shown: ['hello', 'paid'] });
    expect(effects).toEqual(['decide', 'approve', 'card', 'mail']);
  });

  it('continues failed and stopped children, but not one whose failure was handled', async () => {
    const run = await retried(async ({ input, once, call, ask }) => {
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
    }, seconds);
    expect(run).toMatchObject({ status: 'done', output: ['fallback', 'up', 'up'] });
    expect(effects.sort()).toEqual(['failed', 'fallback', 'handled', 'stopped']);
  });
});
