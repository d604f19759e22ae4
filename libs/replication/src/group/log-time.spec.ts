import { LogTime } from './log-time';

// Goal: a log that is ahead of the clock advances by elapsed time, and never faster. Method: a replica's counters.

const FUTURE_MS = 1_000_000;

function logAhead(leads: boolean) {
  let elapsedMs = 0;
  const replica = { applied: 1, appliedTimeMs: FUTURE_MS, term: 1, isLeader: leads, isReadyLeader: leads };
  const clock = { nowMs: () => elapsedMs, elapsedMs: () => elapsedMs, isSet: true, isAwaited: false };
  const time = new LogTime(clock, replica);
  time.nowMs();
  const after = (ms: number): number => ((elapsedMs += ms), time.nowMs());
  return { replica, after };
}

test('slow commits cost a leader no time, and the clock catches up', () => {
  const { replica, after } = logAhead(true);
  Object.assign(replica, { applied: 2, appliedTimeMs: after(500) });
  expect(after(500)).toBe(FUTURE_MS + 990);
  expect(after(200 * FUTURE_MS)).toBe(200 * FUTURE_MS + 1_000);
});

test('a new leader continues from the log, although it has counted more time than its predecessor', () => {
  const { replica, after } = logAhead(false);
  after(60_000);
  Object.assign(replica, { applied: 2, term: 2, isLeader: true, isReadyLeader: true });
  expect(after(0)).toBe(FUTURE_MS);
});
