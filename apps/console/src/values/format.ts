const NUMBER = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });
const CLOCK = new Intl.DateTimeFormat('en', { timeStyle: 'medium', hourCycle: 'h23' });
const DAY = new Intl.DateTimeFormat('en', { month: 'short', day: 'numeric' });

export const number = (value: number): string => NUMBER.format(value);
export const count = (value: number, noun: string): string =>
  `${number(value)} ${noun}${value === 1 ? '' : 's'}`;

/** The name of the only namespace of these runs, or the number of their namespaces. */
export function namespacesOf(runs: readonly { readonly namespace: string }[]): string {
  const names = new Set(runs.map(({ namespace }) => namespace));
  return names.size === 1 ? [...names].join() : count(names.size, 'namespace');
}

export const clock = (ts: string): string => CLOCK.format(new Date(ts));
export const dayAndClock = (ts: string): string => `${DAY.format(new Date(ts))}, ${clock(ts)}`;

export function size(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return `${number(bytes / 1_000 ** power)} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

export function duration(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1_000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min`;
  return seconds < 86_400 ? `${Math.floor(seconds / 3_600)} h` : `${Math.floor(seconds / 86_400)} d`;
}

/** Like {@link duration}, but exact enough to compare the steps of a run. */
export function exactDuration(ms: number): string {
  if (ms < 1_000) return `${Math.max(0, ms)} ms`;
  if (ms < 60_000) return `${number(ms / 1_000)} s`;
  if (ms < 3_600_000) return `${number(ms / 60_000)} min`;
  return ms < 86_400_000 ? `${number(ms / 3_600_000)} h` : `${number(ms / 86_400_000)} d`;
}

/** The trace id of a W3C `traceparent`, which all spans of a trace share. */
export const traceId = (traceparent: string): string => traceparent.split('-')[1] ?? traceparent;
