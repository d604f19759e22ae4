/** Limits the share of the time that work takes. For example, with a factor of 3 it takes a quarter. */
export interface Pace {
  /** The pause as a multiple of the duration of the work before it. */
  readonly factor?: number;
  readonly shortestMs?: number;
  /** An upper limit, so that the work ends however slow its steps are. */
  readonly longestMs?: number;
}

/** For steps through the log, each of which blocks the event loop for a while. */
export const STEP_PACE: Pace = { factor: 3, longestMs: 250 };

export function pauseAfter(
  tookMs: number,
  { factor = 0, shortestMs = 0, longestMs = Infinity }: Pace,
): number {
  return Math.min(Math.max(factor * tookMs, shortestMs), longestMs);
}
