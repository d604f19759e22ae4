import { uptime } from 'node:os';

/** Some systems report their uptime in whole seconds. */
const SHORTEST_MS = 2_000;

/**
 * Returns a function that returns the total time for which the machine has been suspended. On Linux, the monotonic clock
 * stops during that time, while the wall clock and the uptime continue. A step of the wall clock doesn't change the uptime.
 */
export function suspensionMeter(
  wallMs: () => number,
  monotonicMs: () => number,
  uptimeMs = (): number => uptime() * 1_000,
): () => number {
  const read = () => ({ wallMs: wallMs() - monotonicMs(), uptimeMs: uptimeMs() - monotonicMs() });
  let before: ReturnType<typeof read> | undefined;
  let totalMs = 0;
  return () => {
    before ??= read();
    // Reading the uptime is too slow for every write.
    if (Math.abs(wallMs() - monotonicMs() - before.wallMs) < SHORTEST_MS) return totalMs;
    const after = read();
    const suspendedMs = Math.min(after.wallMs - before.wallMs, after.uptimeMs - before.uptimeMs);
    if (suspendedMs >= SHORTEST_MS) totalMs += suspendedMs;
    before = after;
    return totalMs;
  };
}
