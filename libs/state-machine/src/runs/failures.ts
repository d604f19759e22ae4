// A run that can continue keeps its results, and its thread has an object that permits this. See docs/adr/0265.
import { encodeUtf8 } from '#codec';
import { RUN_IDS, RUN_TYPES, type Tags } from '#contracts';
import { HeadRow, readLabels } from '../rows/head-row';
import { headKey } from '../store/keys';
import type { StateReader } from '../store/state-reader';
import type { RunsCommit } from './runs-commit';
import { isUnfinished, resultsOf, type StoredRun } from './stored-run';

/** A commit can end many runs, so it counts only this many results of each. */
const COUNTED_RESULTS = 1_000;
/** A client can replace the object. */
const FAILURE_BYTES = 16_384;

/** The body of `runs/failure/{thread}`. */
interface Failure {
  readonly key?: unknown;
  readonly results?: unknown;
  /** A `retry_of` has named the run. */
  readonly repeated?: true;
}

function failureOf(commit: RunsCommit, thread: string): Failure {
  return Object(JSON.parse(commit.body(RUN_IDS.failure + thread, FAILURE_BYTES) ?? 'null')) as Failure;
}

function store(commit: RunsCommit, { thread, retentionSeconds }: StoredRun, failure: Failure): void {
  const id = RUN_IDS.failure + thread;
  commit.put(id, () => ({
    op: 'put',
    id,
    type: RUN_TYPES.failure,
    bodyJson: JSON.stringify(failure),
    tags: { thread },
    parents: [],
    ttlSeconds: retentionSeconds,
  }));
}

export function storeFailure(commit: RunsCommit, run: StoredRun): void {
  store(commit, run, { key: run.key, results: commit.count(resultsOf(run.key), COUNTED_RESULTS) });
}

export function markRepeated(commit: RunsCommit, run: StoredRun): void {
  if (failureOf(commit, run.thread).key === run.key) store(commit, run, { key: run.key, repeated: true });
}

/** From now on, no earlier run of the thread can continue. With a key, this applies only to the run that has it. */
export function dropFailure(commit: RunsCommit, thread: string, key?: string): void {
  if (key === undefined || failureOf(commit, thread).key === key) commit.delete(RUN_IDS.failure + thread);
}

export const LATER_RUN = 'its thread has started a later run';

/** Returns the reason why a successor of a finished run could repeat its work; `undefined` if there is none. */
export function obstacleOf(commit: RunsCommit, run: StoredRun): string | undefined {
  if (!run.isKept) return 'its results were deleted when it ended, as in versions before 0.4';
  const { key, results, repeated } = failureOf(commit, run.thread);
  if (key !== run.key) return `${LATER_RUN}, or its namespace was rewound, merged or partly imported`;
  if (repeated) return 'another run names it in retry_of';
  const hasResults = commit.count(resultsOf(run.key), COUNTED_RESULTS) >= Number(results);
  return hasResults && commit.stream(run.events) ? undefined : 'some of its results or events are gone';
}

/** The result that names the last run of a chain. The runs of a chain share their key. */
export const lastRunOf = (key: string): string => `${resultsOf(key)}successor`;

/** Returns the id of the last run of a chain, if that is unfinished. */
export function liveSuccessorOf(commit: RunsCommit, { key }: StoredRun): string | undefined {
  const id = commit.tags(lastRunOf(key), RUN_TYPES.result)?.['successor'];
  const tags = id === undefined ? undefined : commit.tags(RUN_IDS.run + id, RUN_TYPES.run);
  return isUnfinished(tags?.['status']) ? id : undefined;
}

/** Whether a successor uses the results and events of a run that is gone. */
export function hasLiveSuccessor(rows: StateReader, ns: number, events: string): boolean {
  const tagsOf = (id: string): Tags => {
    const bytes = encodeUtf8(id);
    const row = rows.get(headKey(ns, bytes, 0, bytes.length));
    return row ? readLabels(new HeadRow(row).labels).tags : {};
  };
  const { successor } = tagsOf(lastRunOf(events.slice(RUN_IDS.events.length)));
  return successor !== undefined && tagsOf(RUN_IDS.run + successor)['events'] === events;
}
