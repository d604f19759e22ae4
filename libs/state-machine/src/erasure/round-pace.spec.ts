/** Goal: after the burst, rounds follow their cost and run at least daily. Method: each round opens once it is due. */
import type { RoundPace } from '#contracts';
import { nextRoundMs, paceAfterOpening, roundCostMs } from './round-pace';

const HOUR_MS = 3_600_000;
const GIB = 2 ** 30;

function hoursBefore(sizes: readonly number[], roundsPerDay: number): readonly number[] {
  let pace: RoundPace = { spentUntilMs: 0 };
  let nowMs = 1_700_000_000_000;
  return sizes.map((bytes) => {
    const waitMs = Math.max(0, nextRoundMs(pace, roundsPerDay) - nowMs);
    nowMs += waitMs;
    pace = paceAfterOpening(pace, roundCostMs(bytes, roundsPerDay), nowMs);
    return waitMs / HOUR_MS;
  });
}

it.each([
  [1_000, 1],
  [GIB, 4],
  [100 * GIB, 24],
])('runs 24 rounds of %d bytes in a row, then one every %d hours', (bytes, hours) => {
  expect(hoursBefore(Array<number>(26).fill(bytes), 24)).toEqual([
    ...Array<number>(24).fill(0),
    hours,
    hours,
  ]);
});

it('gains no burst and keeps no debt when the size changes', () => {
  const sizes = [...Array<number>(24).fill(0), GIB, GIB, 0, 0];
  expect(hoursBefore(sizes, 24).slice(24)).toEqual([1, 4, 4, 1]);
});

it('runs daily after erasures were disabled', () => {
  expect(hoursBefore([0, 0], 0)).toEqual([0, 24]);
});
