// Reads of the index of runs. Each covers the matching namespaces of one group; `ns` only leads to that group.
import type { NamespacePattern } from './limits';
import type { RunState, RunStatus } from './run-statuses';

/** The order of runs within a group: the time of the last change, then numbers that make it unique. Missing ones count as 0. */
export type RunPlace = readonly number[];

export interface RunFilter {
  readonly status?: RunStatus | undefined;
  readonly agent?: string | undefined;
  /** The last change is at or after `sinceMs`, and before `untilMs`. */
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
}

export interface RunsRequest extends RunFilter {
  readonly kind: 'runs';
  readonly ns: string;
  readonly patterns: readonly NamespacePattern[];
  readonly before?: RunPlace | undefined;
  readonly limit: number;
}

export interface FoundRun {
  readonly ns: string;
  readonly id: string;
  readonly place: RunPlace;
}

/** The run that changed last is first. `through` is set if more may follow: the `before` of the next page. */
export interface FoundRuns {
  readonly kind: 'runs';
  readonly found: readonly FoundRun[];
  readonly through?: RunPlace;
}

export interface RunCountsRequest {
  readonly kind: 'runCounts';
  readonly ns: string;
  readonly patterns: readonly NamespacePattern[];
  readonly cursor?: string | undefined;
}

export interface RunCount {
  readonly ns: string;
  readonly agent: string | null;
  readonly state: RunState;
  readonly count: number;
  /** The time since which the oldest run of this namespace and agent waits for a worker. */
  readonly dueMs?: number | undefined;
}

export interface RunCountsPage {
  readonly kind: 'runCounts';
  readonly counts: readonly RunCount[];
  readonly nextCursor?: string;
}
