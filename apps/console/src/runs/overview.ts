// The counts, backlogs and failures of a pattern. They take two requests, however many namespaces match.
import { useEffect, useEffectEvent, useMemo, useRef } from 'react';
import type { Page } from '#client';
import { LIVE, useRead } from '../api/reads';
import {
  type AgentRuns,
  type ListedRun,
  listRuns,
  MOST_ROWS,
  type RunSummary,
  summarizeRuns,
} from '../api/runs';
import { type Cause, causesOf, isOpenFailure } from './failures';

export const REFRESH_MS = 3_000;
/** A page of failures can have 4 MiB. Between these reads, only a change of their number repeats it. */
const FAILURES_MS = 30_000;
/** A backlog of this age needs attention. */
const OLD_MS = 60_000;

/** A summary whose `failed` counts only open failures. */
export interface Overview extends RunSummary {
  readonly causes: readonly Cause[];
  /** Whether older failures were not read. `failed` then assumes that all of those are open. */
  readonly hasOlderFailures: boolean;
}

export interface OverviewRead {
  readonly data: Overview | undefined;
  readonly error: Error | null;
  readonly isLoading: boolean;
}

export const isOld = ({ oldest_due_at: ts }: AgentRuns, nowMs: number): boolean =>
  ts !== null && nowMs - Date.parse(ts) >= OLD_MS;

export function useOverview(pattern: string, pages = 1): OverviewRead {
  const summary = useRead([LIVE, 'runs-summary', pattern], (client) => summarizeRuns(client, pattern), {
    everyMs: REFRESH_MS,
  });
  const failures = useRead(
    [LIVE, 'failures', pattern, pages],
    (client) => listRuns(client, pattern, { status: 'failed', limit: MOST_ROWS }, pages),
    { everyMs: FAILURES_MS },
  );
  const failedAtRead = useRef<number>(undefined);
  const followCount = useEffectEvent(() => {
    const failed = summary.data?.counts.failed;
    if (failed === failedAtRead.current || failures.isFetching) return;
    failedAtRead.current = failed;
    void failures.refetch();
  });
  useEffect(() => followCount(), [summary.data]);
  const causes = useMemo(() => causesOf(failures.data?.items.filter(isOpenFailure) ?? []), [failures.data]);
  const data = useMemo(
    () => summary.data && failures.data && { causes, ...withOpenFailures(summary.data, failures.data) },
    [summary.data, failures.data, causes],
  );
  const error = summary.error ?? failures.error;
  return { data, error, isLoading: !data && !error };
}

function withOpenFailures(
  { counts, agents, more_agents }: RunSummary,
  { items, nextCursor }: Page<ListedRun>,
): Omit<Overview, 'causes'> {
  const hasOlderFailures = nextCursor !== undefined;
  const openAmong = (failed: number, read: readonly ListedRun[]): number =>
    read.filter(isOpenFailure).length + (hasOlderFailures ? Math.max(0, failed - read.length) : 0);
  const keyOf = ({ namespace, agent }: AgentRuns | ListedRun): string => JSON.stringify([namespace, agent]);
  const byAgent = Map.groupBy(items, keyOf);
  return {
    counts: { ...counts, failed: openAmong(counts.failed, items) },
    agents: agents
      .map((row) => ({ ...row, failed: openAmong(row.failed, byAgent.get(keyOf(row)) ?? []) }))
      .filter(
        ({ queued, running, waiting, paused, failed }) => queued + running + waiting + paused + failed > 0,
      ),
    more_agents,
    hasOlderFailures,
  };
}
