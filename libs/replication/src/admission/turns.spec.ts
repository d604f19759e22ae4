/** Goal: slow work of one caller blocks neither the event loop nor other callers. Method: jobs that advance a simulated clock. */
import { StateError } from '#contracts';
import { SimClock } from '#testkit';
import { Admission } from './admission';
import { Turns } from './turns';

function setUp() {
  const clock = new SimClock();
  let workedMs = 0;
  const monotonicMs = clock.monotonicMs.bind(clock);
  clock.monotonicMs = () => monotonicMs() + workedMs;
  const admission = new Admission(clock, undefined);
  const turns = new Turns('requests', admission);
  const order: string[] = [];
  const run = (
    ns: string,
    { costMs = 1, takesMs = 0, deadlineMs = undefined as number | undefined } = {},
  ) => {
    const job = () => {
      workedMs += takesMs;
      order.push(ns);
    };
    return turns.run({ caller: { ns }, costMs }, job, deadlineMs).then(
      () => 'done',
      (error: StateError) => error.code,
    );
  };
  return { clock, turns, order, run, admission };
}

test('a turn ends after a few milliseconds, and a caller pays for the time that its work really took', () => {
  const { clock, order, run } = setUp();
  for (let at = 0; at < 3; at++) void run('slow', { takesMs: 10 });
  for (let at = 0; at < 7; at++) void run('quick');
  const turns: string[] = [];
  while (clock.runNext()) turns.push(order.splice(0).join(' '));
  expect(turns).toEqual(['slow', 'quick quick quick quick quick', 'quick quick slow', 'slow']);
});

test('only light work runs in the rest after long work', () => {
  const { clock, order, run } = setUp();
  for (let at = 0; at < 2; at++) void run('dense', { costMs: 60 });
  clock.advance(1);
  void run('light', { costMs: 0.05 });
  clock.advance(1);
  expect(order).toEqual(['dense', 'light']);
  clock.advance(30);
  expect(order).toEqual(['dense', 'light', 'dense']);
});

test('light work passes without a timer until it has filled a turn', () => {
  const { clock, turns } = setUp();
  expect(turns.pass(1)).toBe(false);
  expect(Array.from({ length: 100 }, () => turns.pass(0.25)).filter(Boolean)).toHaveLength(20);
  expect(clock.nextDueMs()).toBeUndefined();
});

test('a caller with a long backlog is refused and reported, while others are served', async () => {
  const { clock, run, admission, turns } = setUp();
  const flood = Array.from({ length: 200 }, () => run('flood', { costMs: 100 }));
  const hurried = run('flood', { deadlineMs: 100 });
  clock.advance(2_000);
  const late = [run('flood'), run('flood', { deadlineMs: Infinity }), run('quiet')];
  clock.advance(4_000);
  expect(await Promise.all([hurried, ...late])).toEqual(['overloaded', 'overloaded', 'done', 'done']);
  expect(new Set(await Promise.all(flood))).toEqual(new Set(['done', 'overloaded']));
  expect(admission.heavyCallers.report().map(({ ns }) => ns)).toEqual(['flood']);
  clock.advance(60_000);
  expect(admission.heavyCallers.report()).toEqual([]);

  const stopped = run('flood');
  turns.rejectAll(() => new StateError('draining', 'stopped'));
  expect(await stopped).toBe('draining');
});
