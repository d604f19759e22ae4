/** The share of the samples that lie below a floor. The minimum would depend on a single sample. */
const FLOOR_SHARE = 0.1;
const ALLOWED_GROWTH = 1.15;

export interface Trend {
  readonly middleFloor: number;
  readonly lastFloor: number;
  /** The highest `lastFloor` that counts as level. */
  readonly limit: number;
  readonly isLevel: boolean;
}

/**
 * Decides whether the use of a resource levels off. Bursts and cleanups move it up and down, but only a leak raises its
 * floor. So the floor of the last third may exceed that of the middle third by 15% plus `slack`; caches fill in the
 * first third. The samples must be evenly spaced, and each third must contain every kind of burst. `NaN` marks a missing
 * sample, and a third without samples is not level.
 */
export function trendOf(samples: readonly number[], slack: number): Trend {
  const third = Math.floor(samples.length / 3);
  const middleFloor = floorOf(samples.slice(third, 2 * third));
  const lastFloor = floorOf(samples.slice(2 * third));
  const limit = middleFloor * ALLOWED_GROWTH + slack;
  return { middleFloor, lastFloor, limit, isLevel: lastFloor <= limit };
}

function floorOf(samples: readonly number[]): number {
  const sorted = samples.filter(Number.isFinite).sort((left, right) => left - right);
  return sorted[Math.floor(sorted.length * FLOOR_SHARE)] ?? NaN;
}
