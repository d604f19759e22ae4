// Separates the failures that need an operator from those that are only records, and groups them.
import type { ListedRun } from '../api/runs';
import { causeOf, patternOfCause } from '../values/cause';

export interface Cause {
  readonly pattern: string;
  /** The cause of the latest run. */
  readonly example: string;
  /** The latest first. */
  readonly runs: readonly ListedRun[];
}

/** The error of a child either fails its root too, or its parent handles it. So only roots count. */
export const isOpenFailure = ({ status, successor, parent }: ListedRun): boolean =>
  status === 'failed' && !successor && parent === null;

/** The most frequent cause is first. */
export function causesOf(runs: readonly ListedRun[]): Cause[] {
  const causes = new Map<string, Cause & { readonly runs: ListedRun[] }>();
  for (const run of runs) {
    const example = causeOf(run.error ?? '') || 'No error message';
    const pattern = patternOfCause(example);
    const cause = causes.get(pattern) ?? { pattern, example, runs: [] };
    causes.set(pattern, cause);
    cause.runs.push(run);
  }
  return [...causes.values()].sort((a, b) => b.runs.length - a.runs.length);
}
