import { StateError } from '#contracts';
import { PageTurns } from './page-turns';
import type { Clock } from '../ports';

/** Goal: many slow queries in one namespace block neither the event loop nor other namespaces. */
test('pages are read in turns, alternating between namespaces, and not after their deadline', async () => {
  const turns: (() => void)[] = [];
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs, soon: (task: () => void) => void turns.push(task) } as Clock;
  const pages = new PageTurns(clock);
  const order: string[] = [];
  const read = (ns: string, name: string, deadlineMs = 1_000): Promise<number> =>
    pages.run(ns, deadlineMs, () => {
      order.push(name);
      nowMs += 10;
      return order.length;
    });
  const greedy = [read('a', 'a1'), read('a', 'a2'), read('a', 'a3')];
  const late = read('b', 'late', 10);
  const other = read('b', 'b1');
  const outcomes = Promise.allSettled([...greedy, late, other]);
  const perTurn: number[] = [];
  for (let turn = turns.shift(); turn !== undefined; turn = turns.shift()) {
    const before = order.length;
    turn();
    perTurn.push(order.length - before);
  }
  expect(perTurn).toEqual([1, 1, 1, 1]);
  expect(order).toEqual(['a1', 'a2', 'b1', 'a3']);
  const results = await outcomes;
  expect(results[3]).toMatchObject({ status: 'rejected', reason: { code: 'timeout' } });
  expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(4);

  const many = Array.from({ length: 1_001 }, () => read('a', 'many'));
  await expect(many.pop()).rejects.toMatchObject({ code: 'overloaded' });
  expect(pages.isEmpty).toBe(false);
  pages.rejectAll(() => new StateError('draining', 'stopped'));
  expect((await Promise.allSettled(many)).every(({ status }) => status === 'rejected')).toBe(true);
  expect(pages.isEmpty).toBe(true);
});
