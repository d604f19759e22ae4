import { StateError } from '#contracts';
import { SimClock } from '#testkit';
import { moved, noLeader } from '../errors';
import { whileLeaderless } from './leader-patience';

const PATIENCE_MS = 3_000;
const STEP_MS = 5;

/**
 * Goal: callers don't notice an election. Method: requests that are refused until a given time, on a simulated clock.
 */

/** Runs a request until it ends; returns the number of attempts, the end time and the outcome. */
async function runUntilEnd(request: (nowMs: number) => Promise<string>): Promise<{
  readonly attempts: number;
  readonly endMs: number;
  readonly outcome: unknown;
}> {
  const clock = new SimClock();
  let attempts = 0;
  let hasEnded = false;
  const outcome = whileLeaderless(clock, PATIENCE_MS, () => {
    attempts += 1;
    return request(clock.monotonicMs());
  })
    .catch((error: unknown) => error)
    .finally(() => (hasEnded = true));
  while (!hasEnded) {
    await new Promise(setImmediate);
    if (!hasEnded) clock.advance(STEP_MS);
  }
  return { attempts, endMs: clock.monotonicMs(), outcome: await outcome };
}

const ledFrom =
  (ms: number) =>
  (nowMs: number): Promise<string> =>
    nowMs < ms ? Promise.reject(noLeader()) : Promise.resolve('done');

test('it also waits until a new leader has applied all earlier entries', async () => {
  const request = (nowMs: number): Promise<string> =>
    nowMs < 4 * STEP_MS ? Promise.reject(moved()) : ledFrom(0)(nowMs);
  const { attempts, outcome } = await runUntilEnd(request);
  expect(outcome).toBe('done');
  expect(attempts).toBeGreaterThan(1);
});

test('it makes one attempt if there is a leader', async () => {
  expect(await runUntilEnd(ledFrom(0))).toMatchObject({ attempts: 1, outcome: 'done' });
});

test('it waits for an election and returns the result after it', async () => {
  const { attempts, endMs, outcome } = await runUntilEnd(ledFrom(PATIENCE_MS / 2));
  expect(outcome).toBe('done');
  expect(endMs).toBeGreaterThanOrEqual(PATIENCE_MS / 2);
  expect(endMs).toBeLessThan(PATIENCE_MS / 2 + 100);
  expect(attempts).toBeGreaterThan(2);
});

test('it rejects with the last error if no leader is elected', async () => {
  const { endMs, outcome } = await runUntilEnd(ledFrom(Infinity));
  expect(outcome).toMatchObject({ code: 'no_leader', extras: { retry_after: 1 } });
  expect(endMs).toBeLessThanOrEqual(PATIENCE_MS);
  expect(endMs).toBeGreaterThan(PATIENCE_MS - 100);
});

test.each(['timeout', 'conflict', 'draining'] as const)('%s is not retried', async (code) => {
  const { attempts, outcome } = await runUntilEnd(() => Promise.reject(new StateError(code, 'as it is')));
  expect({ attempts, outcome }).toMatchObject({ attempts: 1, outcome: { code } });
});
