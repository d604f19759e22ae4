// Goal: a backlog of firings delays other requests little, and is not slowed by a distant quorum. Method: a model of the time
// that a command takes.
import { LIMITS } from '#contracts';
import { FiringLimit } from './firing-limit';

/** Returns the sizes of the commands for an endless backlog, once the limit has settled. */
function settledCounts(limit: FiringLimit, roundTripMs: number, firingMs: number): number[] {
  const counts = Array.from({ length: 100 }, () => {
    const { count } = limit;
    limit.record(count, roundTripMs + count * firingMs);
    return count;
  });
  return counts.slice(50);
}

test.each([1, 160])('a fast machine reaches the highest limit with a round trip of %i ms', (roundTripMs) => {
  expect(new Set(settledCounts(new FiringLimit(), roundTripMs, 1))).toEqual(new Set([LIMITS.triggerFirings]));
});

test('the limit falls when the machine becomes slow', () => {
  const limit = new FiringLimit();
  settledCounts(limit, 1, 1);
  expect(Math.max(...settledCounts(limit, 1, 10))).toBe(5);
});

test('the limit recovers when the quorum becomes distant', () => {
  const limit = new FiringLimit();
  settledCounts(limit, 1, 1);
  expect(Math.min(...settledCounts(limit, 160, 1))).toBe(LIMITS.triggerFirings);
});

test('single firings raise no limit for a later burst', () => {
  const limit = new FiringLimit();
  for (let at = 0; at < 100; at++) limit.record(1, 1);
  expect(limit.count).toBe(2);
});
