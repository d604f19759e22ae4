/** Length of the pause for other writes, as a multiple of the duration of a step. */
const PAUSE_PER_STEP = 3;
/** Upper limit, so that a build ends however slow its steps are. */
const LONGEST_PAUSE_MS = 250;

/** Measurements of one build step. */
export interface BuildStep {
  /** From the proposal until it was applied. */
  readonly tookMs: number;
  /** Number of other entries that were applied during the step. */
  readonly others: number;
}

/**
 * Returns the pause before the next step, in milliseconds. A build on an idle group runs without pauses. During other
 * writes its steps, each of which blocks the event loop for a while, take at most a quarter of the time, unless that
 * would make a pause longer than 250 ms.
 */
export function pauseAfter({ tookMs, others }: BuildStep): number {
  return others > 0 ? Math.min(PAUSE_PER_STEP * tookMs, LONGEST_PAUSE_MS) : 0;
}
