import { setTimeout as delay } from 'node:timers/promises';

const POLL_MS = 25;

/**
 * Polls until the result is neither `undefined` nor `false`, and returns it. The deadline limits a hang on a busy
 * machine; it is not a performance requirement.
 */
export async function until<Value>(
  event: string,
  check: () => Promise<Value | undefined | false> | Value | undefined | false,
  deadlineMs = 60_000,
): Promise<Value> {
  const deadline = performance.now() + deadlineMs;
  for (;;) {
    const value = await check();
    if (value !== undefined && value !== false) return value;
    if (performance.now() > deadline)
      throw new Error(`timed out after ${deadlineMs} ms waiting for ${event}`);
    await delay(POLL_MS);
  }
}
