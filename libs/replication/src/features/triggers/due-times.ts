import { LIMITS, type ScheduleFiring, type TriggerDefinition } from '#contracts';
import { intervalMs } from '#state-machine';
import { nextCronMs } from './cron';

export type DueTimes = Pick<ScheduleFiring, 'dueMs' | 'missed' | 'nextMs'>;

/** Returns the last time of a schedule from `firstMs` to `nowMs`, the number of earlier ones, and the time after those. */
export function dueTimes(definition: TriggerDefinition, firstMs: number, nowMs: number): DueTimes {
  const { cron, time_zone: zone = 'UTC' } = definition;
  if (cron === undefined) {
    const interval = intervalMs(definition);
    const missed = Math.max(0, Math.floor((nowMs - firstMs) / interval));
    const dueMs = firstMs + missed * interval;
    return { dueMs, missed: Math.min(missed, LIMITS.triggerMissed), nextMs: dueMs + interval };
  }
  const after = (ms: number): number => nextCronMs(cron, zone, ms) ?? Infinity;
  let dueMs = firstMs;
  let nextMs = after(dueMs);
  let missed = 0;
  while (nextMs <= nowMs) {
    missed += 1;
    dueMs = missed < LIMITS.triggerMissed ? nextMs : lastThrough(after, dueMs, nowMs);
    nextMs = after(dueMs);
  }
  return { dueMs, missed, nextMs: nextMs === Infinity ? undefined : nextMs };
}

/** Finds the last time up to `nowMs` by bisection. The one after `fromMs` must be such a time. */
function lastThrough(after: (ms: number) => number, fromMs: number, nowMs: number): number {
  let low = fromMs;
  for (let high = nowMs; high - low > 1;) {
    const middle = Math.floor((low + high) / 2);
    if (after(middle) <= nowMs) low = middle;
    else high = middle;
  }
  return after(low);
}
