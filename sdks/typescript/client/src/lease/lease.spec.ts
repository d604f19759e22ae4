// Goal: a lease ends in the client no later than on the server, which counts the time in which a machine is suspended.
// Method: move the clocks as a suspension does: the wall clock and the uptime advance, and timers stand still.
import os from 'node:os';
import type { Lease } from './lease.js';

const RECORD = { key: 'k', owner: 'o', token: 1, expires_at: '' };
let uptimeMs: number;
let renewals: number;
let lease: Lease;

beforeEach(async () => {
  jest.useFakeTimers();
  jest.resetModules();
  uptimeMs = 1_000;
  renewals = 0;
  jest.spyOn(os, 'uptime').mockImplementation(() => (uptimeMs + performance.now()) / 1_000);
  const { Lease } = await import('./lease.js');
  const { leaseTimeMs } = await import('./clock.js');
  const renew = () => (renewals++, Promise.resolve(RECORD));
  lease = new Lease(
    RECORD,
    { held: new Set(), renew, release: () => Promise.resolve() },
    3_600,
    leaseTimeMs(),
  );
});
afterEach(async () => {
  await lease.release();
  jest.restoreAllMocks();
  jest.useRealTimers();
});

function suspend(minutes: number): void {
  uptimeMs += minutes * 60_000;
  jest.setSystemTime(Date.now() + minutes * 60_000);
}

test('a lease is lost after a suspension that exceeds its TTL', async () => {
  suspend(61);
  expect(lease.isHeld).toBe(false);
  await jest.advanceTimersByTimeAsync(5_000);
  expect([lease.signal.reason, renewals]).toMatchObject([{ code: 'lease_lost' }, 0]);
});

test('after a shorter suspension, it is renewed in time', async () => {
  suspend(59);
  await jest.advanceTimersByTimeAsync(5_000);
  expect([lease.isHeld, renewals]).toEqual([true, 1]);
});

test.each([2, -2])('a step of the wall clock by %i hours changes nothing', async (hours) => {
  jest.setSystemTime(Date.now() + hours * 3_600_000);
  await jest.advanceTimersByTimeAsync(5_000);
  expect([lease.isHeld, renewals]).toEqual([true, 0]);
});
