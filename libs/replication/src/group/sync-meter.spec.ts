import { SyncMeter } from './sync-meter';

// Goal: only a disk that stays slow counts as slow. Method: ticks of 100 ms with given syncs.

function medianAfter(ticks: number, tick: (meter: SyncMeter, nowMs: number) => void): number {
  const meter = new SyncMeter(50);
  for (let at = 1; at <= ticks; at++) tick(meter, 100 * at);
  return meter.medianMs;
}

test('one stall of two seconds is not slow, but one of three seconds is', () => {
  const stall = (meter: SyncMeter, nowMs: number): void => meter.tick(nowMs, 0);
  expect([medianAfter(20, stall), medianAfter(30, stall)]).toEqual([0, 600]);
});

test('idle time hides no slow syncs', () => {
  const medianMs = medianAfter(300, (meter, nowMs) => {
    if (nowMs % 1_000 === 0) meter.synced(nowMs - 90, nowMs);
    meter.tick(0, 0);
  });
  expect(medianMs).toBe(90);
});

test('a busy event loop is not a slow disk', () => {
  const medianMs = medianAfter(50, (meter, nowMs) => {
    meter.synced(3 * nowMs - 300, 3 * nowMs);
    meter.tick(0, 200);
  });
  expect(medianMs).toBe(0);
});
