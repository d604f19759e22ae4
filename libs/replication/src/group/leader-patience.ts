import { StateError } from '#contracts';
import type { Clock } from '../ports';
import { isMoved } from '../errors';

/** Delay between two attempts, in milliseconds. */
const LOOK_AGAIN_MS = 25;

/**
 * Retries a request while its group has no leader, or has one that has not applied all earlier entries yet. Stops
 * `patienceMs` after the first refusal and rejects with the last error. Both refusals mean that nothing happened, so a
 * retry is safe. Callers don't notice an election.
 */
export async function whileLeaderless<Answer>(
  clock: Pick<Clock, 'monotonicMs' | 'after'>,
  patienceMs: number,
  request: () => Promise<Answer>,
): Promise<Answer> {
  let untilMs: number | undefined;
  for (;;) {
    try {
      return await request();
    } catch (error) {
      if (!isLeaderless(error) && !isMoved(error)) throw error;
      untilMs ??= clock.monotonicMs() + patienceMs;
      if (clock.monotonicMs() + LOOK_AGAIN_MS > untilMs) throw error;
    }
    await new Promise<void>((resolve) => clock.after(LOOK_AGAIN_MS, resolve));
  }
}

/** Whether a request was refused because its group has no leader. */
export function isLeaderless(error: unknown): boolean {
  return error instanceof StateError && error.code === 'no_leader';
}
