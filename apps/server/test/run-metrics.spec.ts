import { until } from '../../../tools/launcher/until';
import { RunsApi, stay } from './runs-api';
import { startTestServer } from './test-server';

const HOUR_SECONDS = 3_600;

/** Goal: the metrics count each run by its state, and only a run that lacks a worker is due. Method: a clock that skips hours. */
it('reports the backlog and the outcomes of runs', async () => {
  const test = await startTestServer();
  const api = new RunsApi(test, 'a');
  const skipHours = (hours: number): Promise<void> => test.advanceClock(hours * HOUR_SECONDS * 1_000);
  /** The age is in hours. A scrape can have the results of an earlier scan. */
  const expectMetrics = async (expected: Record<string, number>): Promise<void> => {
    const found: Record<string, number> = {};
    await until('the metrics', async () => {
      const { text } = await test.send('GET', '/metrics', { port: test.server.adminPort });
      for (const [, status, value] of text.matchAll(/^runs_\w+(?:\{status="(\w+)"\})? (.*)$/gm))
        found[status ?? 'age'] = Math.floor(Number(value) / (status ? 1 : HOUR_SECONDS));
      return Object.entries(expected).every(([name, value]) => found[name] === value);
    }).catch(() => expect(found).toMatchObject(expected));
  };

  await api.waiting('asks');
  await api.send('behind');
  await api.report(await api.start('sleeps', { thread: 's' }), {
    starts: [{ type: 'sleep', name: 'nap', seconds: 99 * HOUR_SECONDS }],
    end: { type: 'wait', sleeps: ['nap'], offset: 0 },
  });
  const retry = { type: 'retry', error: 'busy', delay_seconds: 3 * HOUR_SECONDS };
  await api.report(await api.start('retries', { thread: 'r' }), { end: retry });
  await api.report(await api.start('done', { thread: 'd' }), { end: { type: 'done' } });
  await api.report(await api.start('fails', { thread: 'f' }), { end: { type: 'fail', error: 'no' } });
  await api.object('PATCH', 'run/done', { tags: { seen: 'true' } });
  const long = { ttl: 24 * HOUR_SECONDS };
  await api.in('c').staying('asks', ['ok'], long);
  const other = api.in('d');
  const starts = [{ type: 'sleep', name: 'nap', seconds: 99 * HOUR_SECONDS }];
  await other.report(await other.staying('sleeps', [], long), { starts, ...stay(true) });
  // More than a page, in a namespace whose counts are kept.
  const large = api.in('b');
  const delayed = { delay_seconds: 99 * HOUR_SECONDS };
  await Promise.all(Array.from({ length: 201 }, (_, n) => large.send(`d${n}`, delayed)));
  await skipHours(2);
  await expectMetrics({ queued: 2, waiting: 2, paused: 203, age: 0, done: 1, failed: 1, stopped: 0 });

  await large.call('POST', 'runs/d0/stop');
  await skipHours(2);
  await expectMetrics({ paused: 202, stopped: 1, age: 1 });

  await api.claim({ ttl: 2 * HOUR_SECONDS });
  await skipHours(1);
  await expectMetrics({ queued: 1, running: 1, age: 0 });
  await skipHours(2);
  await expectMetrics({ running: 1, age: 3 });
});
