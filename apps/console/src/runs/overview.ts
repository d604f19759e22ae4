// The counts, backlogs and failures of a pattern. They take two requests, however many namespaces match.
import { useEffect, useEffectEvent, useMemo, useRef } from 'react';
import { LIVE, useRead } from '../api/reads';
import { type AgentRuns, listAvailableRuns, MOST_ROWS, summarizeRuns } from '../api/runs';
import { type Cause, causesOf, type OpenSummary, withOpenFailures } from './failures';

export const REFRESH_MS = 3_000;
/** A page of failures can have 4 MiB. Between these reads, only a change of their number repeats it. */
const FAILURES_MS = 30_000;
/** A backlog of this age needs attention. */
const OLD_MS = 60_000;

const NO_FAILURES = { items: [], nextCursor: undefined };

export interface Overview extends OpenSummary {
  readonly causes: readonly Cause[];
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
  const failed = summary.data?.counts.failed;
  const failures = useRead(
    [LIVE, 'failures', pattern, pages],
    (client) => listAvailableRuns(client, pattern, { status: 'failed', limit: MOST_ROWS }, pages),
    { everyMs: FAILURES_MS, enabled: Boolean(failed) },
  );
  const failedAtRead = useRef<number>(undefined);
  const followCount = useEffectEvent(() => {
    if (failed === failedAtRead.current || failures.isFetching) return;
    failedAtRead.current = failed;
    if (failed) void failures.refetch();
  });
  useEffect(() => followCount(), [summary.data]);
  const page = failed === 0 ? NO_FAILURES : failures.data;
  const causes = useMemo(() => causesOf(page?.items ?? []), [page]);
  const data = useMemo(
    () => summary.data && page && { causes, ...withOpenFailures(summary.data, page) },
    [summary.data, page, causes],
  );
  const error = summary.error ?? summary.data?.problem ?? (failed ? failures.error : null);
  return { data, error, isLoading: !data && !error };
}
