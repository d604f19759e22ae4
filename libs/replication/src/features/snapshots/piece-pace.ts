import type { Clock } from '../../ports';

/** Time for other work between two pieces, as a multiple of the duration of the previous piece. */
const OTHERS_SHARE = 2;
/** A turn of the event loop without other work takes less than this. */
const IDLE_TURN_MS = 0.2;

/**
 * Pauses after a piece of a state that was read between these two times. It waits for one turn of the event loop, and
 * longer while there is other work: a busy node keeps two thirds of its time for clients.
 */
export async function pauseAfterPiece(clock: Clock, startMs: number, endMs: number): Promise<void> {
  const untilMs = endMs + OTHERS_SHARE * (endMs - startMs);
  for (;;) {
    const turnMs = clock.monotonicMs();
    await new Promise<void>((resolve) => clock.soon(resolve));
    const nowMs = clock.monotonicMs();
    if (nowMs >= untilMs || nowMs - turnMs < IDLE_TURN_MS) return;
  }
}
