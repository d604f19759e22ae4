/**
 * Goal: the window keeps a log short and busy, whatever the speed of the machine and the distance of the quorum. Method: a flood
 * through a model of a log, in which one processor applies commands in order after a round trip.
 */
import { SimClock } from '#testkit';
import { Admission } from './admission';
import { CommitWindow } from './commit-window';

async function flood({
  slowness,
  roundTripMs,
}: {
  slowness: number;
  roundTripMs: (nowMs: number) => number;
}) {
  const clock = new SimClock();
  const window = new CommitWindow('log', new Admission(clock, undefined));
  const [FROM_MS, TO_MS] = [6_000, 9_000];
  let freeAtMs = 0;
  let busyMs = 0;
  let longestQueueMs = 0;
  const commit = () => {
    const nowMs = clock.monotonicMs();
    const committedMs = nowMs + roundTripMs(nowMs);
    if (nowMs >= FROM_MS) {
      longestQueueMs = Math.max(longestQueueMs, freeAtMs - committedMs);
      busyMs += 2 * slowness;
    }
    freeAtMs = Math.max(freeAtMs, committedMs) + 2 * slowness;
    return new Promise<void>((resolve) => clock.after(freeAtMs - nowMs, resolve));
  };
  const send = (): void => void window.admit({ caller: { ns: 'a' }, costMs: 2, commit }, Infinity).then(send);
  for (let at = 0; at < 600; at++) send();
  while (clock.monotonicMs() < TO_MS && clock.runNext())
    for (let hop = 0; hop < 6; hop++) await Promise.resolve();
  return { longestQueueMs, use: busyMs / (TO_MS - FROM_MS) };
}

test.each([
  ['a near quorum', 1, () => 1],
  ['a machine that is five times slower than estimated', 5, () => 1],
  ['a fast machine with a distant quorum', 0.3, () => 160],
  ['a quorum that becomes distant', 1, (nowMs: number) => (nowMs < 1_000 ? 1 : 160)],
])('with %s', async (_, slowness, roundTripMs) => {
  const { longestQueueMs, use } = await flood({ slowness, roundTripMs });
  expect(longestQueueMs).toBeLessThan(80);
  expect(use).toBeGreaterThan(0.95);
});
