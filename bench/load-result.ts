import { type LatencySummary, median } from './percentiles';

export interface LoadResult {
  readonly perSecond: number;
  readonly latency: LatencySummary;
}

/** Formats the medians of several runs. */
export function row(name: string, results: readonly LoadResult[]): string {
  const of = (pick: (result: LoadResult) => number, digits: number): string =>
    median(results.map(pick)).toFixed(digits);
  const rate = of((result) => result.perSecond, 0).padStart(7);
  const times = (['p50', 'p95', 'p99'] as const).map(
    (at) => `${at} ${of(({ latency }) => latency[at], 1)} ms`,
  );
  return `${name.padEnd(20)}${rate}/s  ${times.join('  ')}`;
}
