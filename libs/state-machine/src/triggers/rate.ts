// Counts the runs of a trigger for `max_runs_per_hour`. The runs of one minute count until an hour after the last of them.
// So the limit holds within any hour, and a trigger stores at most 61 counts.
import { LAST_MS } from '../runs/stored-stay';

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;

/** Oldest first. */
export type RecentRuns = readonly (readonly [lastMs: number, count: number])[];

export function isRecentRuns(value: unknown): value is RecentRuns {
  const isCount = (item: unknown): boolean =>
    Array.isArray(item) &&
    item.length === 2 &&
    item.every((part) => Number.isInteger(part) && part > 0 && part < LAST_MS);
  return Array.isArray(value) && value.length <= HOUR_MS / MINUTE_MS + 1 && value.every(isCount);
}

const withinHour = (recent: RecentRuns, nowMs: number): RecentRuns =>
  recent.filter(([lastMs]) => lastMs + HOUR_MS > nowMs);

/** Returns the time from which the limit allows another run. */
export function nextAllowedMs(recent: RecentRuns, limit: number, nowMs: number): number {
  let later = 0;
  for (const [lastMs, count] of [...withinHour(recent, nowMs)].reverse()) {
    later += count;
    if (later >= limit) return lastMs + HOUR_MS;
  }
  return nowMs;
}

export function withRun(recent: RecentRuns, nowMs: number): RecentRuns {
  const kept = withinHour(recent, nowMs);
  const [lastMs = 0, count = 0] = kept.at(-1) ?? [];
  const isSameMinute = Math.floor(lastMs / MINUTE_MS) === Math.floor(nowMs / MINUTE_MS);
  return isSameMinute ? [...kept.slice(0, -1), [nowMs, count + 1]] : [...kept, [nowMs, 1]];
}
