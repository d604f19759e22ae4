// Separates the failures that need an operator from those that are only records, and groups them.
import type { Page } from '#client';
import type { AgentRuns, ListedRun, RunSummary } from '../api/runs';
import { causeOf, patternOfCause } from '../values/cause';

export interface Cause {
  readonly pattern: string;
  /** The cause of the latest run. */
  readonly example: string;
  /** The latest first. */
  readonly runs: readonly ListedRun[];
}

/** A summary whose `failed` counts only open failures. */
export interface OpenSummary extends RunSummary {
  /** Whether some failures were not read. `failed` then assumes that none of those is a child. */
  readonly hasOlderFailures: boolean;
}

/** The error of a child either fails its root too, or its parent handles it. So only roots count. */
const isOpenFailure = ({ status, successor, parent }: ListedRun): boolean =>
  status === 'failed' && !successor && parent === null;

/** Groups the open failures. The most frequent cause is first. */
export function causesOf(runs: readonly ListedRun[]): Cause[] {
  const causes = new Map<string, Cause & { readonly runs: ListedRun[] }>();
  for (const run of runs.filter(isOpenFailure)) {
    const example = causeOf(run.error ?? '') || 'No error message';
    const pattern = patternOfCause(example);
    const cause = causes.get(pattern) ?? { pattern, example, runs: [] };
    causes.set(pattern, cause);
    cause.runs.push(run);
  }
  return [...causes.values()].sort((a, b) => b.runs.length - a.runs.length);
}

/** The summary counts failed children, and the list also has the runs that were retried. */
export function withOpenFailures(
  { counts, agents, more_agents }: RunSummary,
  page: Page<ListedRun>,
): OpenSummary {
  const counted = page.items.filter(({ successor }) => !successor);
  const hasOlderFailures = page.nextCursor !== undefined && counted.length < counts.failed;
  const openAmong = (failed: number, read: readonly ListedRun[] = []): number =>
    read.filter(isOpenFailure).length + (hasOlderFailures ? Math.max(0, failed - read.length) : 0);
  const keyOf = ({ namespace, agent }: AgentRuns | ListedRun): string => JSON.stringify([namespace, agent]);
  const byAgent = Map.groupBy(counted, keyOf);
  return {
    counts: { ...counts, failed: openAmong(counts.failed, counted) },
    agents: agents
      .map((row) => ({ ...row, failed: openAmong(row.failed, byAgent.get(keyOf(row))) }))
      .filter(
        ({ queued, running, waiting, paused, failed }) => queued + running + waiting + paused + failed > 0,
      ),
    more_agents,
    hasOlderFailures,
  };
}
