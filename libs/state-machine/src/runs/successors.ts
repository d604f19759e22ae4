// A successor continues a failed run. It has the same key, so it takes over the results and the events without a copy, and
// its worker replays it like another attempt. See docs/adr/0265.
import { RUN_IDS, RUN_TYPES } from '#contracts';
import { withPlan } from './discards';
import { reopenEvents } from './events';
import { dropFailure, LATER_RUN, obstacleOf } from './failures';
import { deleteOutcome, digestOf, storeLastRun } from './results';
import type { RunsCommit } from './runs-commit';
import { isQuestionTimeout, type Question, type RunChanges, type StoredRun, timeText } from './stored-run';

/** The part of `Threads` that is needed here. That class imports this file. */
export interface ThreadQueues {
  readonly commit: RunsCommit;
  run(id: string): StoredRun | undefined;
  save(run: StoredRun): StoredRun;
  queue(thread: string): { readonly ids: readonly string[] };
  setQueue(thread: string, changes: object): void;
  lease(thread: string): object | undefined;
}

/** The fields that describe the attempts and the end of one run. */
const OWN_FIELDS = [
  'error',
  'worker',
  'past_failures',
  'worked_ms',
  'paused',
  'early_wakes',
  'kept',
  'called_children',
  'open_questions',
  'events_end',
  'setbacks',
] as const;

/** It is the same in every copy of the namespace, so a merge can't bring a second successor. */
export const successorId = (commit: RunsCommit, { key, id }: StoredRun): string =>
  digestOf(commit, `${key}\nsuccessor\n${id}`);

/** Returns the reason why a finished run can't get a successor; `undefined` if it can. */
export function refusalToContinue(threads: ThreadQueues, run: StoredRun): string | undefined {
  const { commit } = threads;
  const obstacle = obstacleOf(commit, run);
  if (obstacle !== undefined) return obstacle;
  const [firstId] = threads.queue(run.thread).ids;
  const first = firstId === undefined ? undefined : threads.run(firstId);
  // A worker of 0.2 has the lease before it starts a run.
  if (threads.lease(run.thread) || (first?.isFinished === false && first.count('attempts') > 0))
    return LATER_RUN;
  const id = successorId(commit, run);
  return commit.has(RUN_IDS.run + id) ? `the id ${id} of its successor is already in use` : undefined;
}

/** Whether the tags of a child show that it can't continue. */
export function hasLostResults(commit: RunsCommit, id: string): boolean {
  const { status, kept } = commit.tags(RUN_IDS.run + id, RUN_TYPES.run) ?? { status: 'failed' };
  return (status === 'failed' || status === 'stopped') && kept === undefined;
}

/** Stores the successor of a run, as the first of its thread. Its children continue when its handler calls them again. */
export function createSuccessor(
  threads: ThreadQueues,
  failed: StoredRun,
  family: RunChanges = {},
): StoredRun {
  const { commit } = threads;
  const { thread } = failed;
  const id = successorId(commit, failed);
  const copy = OWN_FIELDS.reduce(
    (run, name) => run.without(name),
    failed.renamed(id).withoutSuspicion(),
  ).with({
    status: 'queued',
    continues: failed.id,
    first_id: failed.firstId,
    attempts: 0,
    failures: 0,
    interrupted: failed.count('attempts') > 0 || failed.value('interrupted') === true,
    restart: false,
    later_worker: true,
    start_at: null,
    wake_at: null,
    retry_at: null,
    running_at: null,
    timeout_at: null,
    ...(failed.fields.has('children') && { children: [] }),
    ...reopenedQuestions(failed, commit.tsMs),
    ...family,
  });
  const successor = failed.discarded ? withPlan(copy, failed.discarded) : copy;
  // Reading the run has paid for only one of the two objects.
  commit.state.spend(failed.fields.toJson().length);
  for (const { type, id: name } of failed.setbacks)
    if (type === 'child') deleteOutcome(commit, failed, type, name);
  // Workers find the run to stop by its key, so the tag `stopping` must not stay.
  threads.save(failed.without('kept').with({ successor: id }, false));
  threads.save(successor);
  storeLastRun(commit, successor);
  dropFailure(commit, thread);
  reopenEvents(commit, successor.events);
  threads.setQueue(thread, { ids: [id, ...threads.queue(thread).ids.filter((one) => one !== id)] });
  return successor;
}

/** Opens the questions that the failure has closed, or whose timeouts may have caused it. They keep their data. */
function reopenedQuestions(failed: StoredRun, nowMs: number): RunChanges {
  const timeouts = new Map(
    failed.fields.items('question_timeouts', isQuestionTimeout).map(({ id, ms }) => [id, ms]),
  );
  const renewed = (question: Question): Question => {
    const ms = timeouts.get(question.id);
    const until = ms === undefined ? question.until : timeText(nowMs + ms);
    return { ...question, until, timed_out: undefined, order: undefined };
  };
  const causes = new Set(failed.setbacks.flatMap(({ type, id }) => (type === 'question' ? id : [])));
  const { unanswered, openQuestions } = failed;
  const others = unanswered.filter(({ id }) => !causes.has(id));
  return {
    questions: [...openQuestions, ...unanswered.filter(({ id }) => causes.has(id))].map(renewed),
    ...(unanswered.length > 0 && { unanswered: others.map((one) => (one.timed_out ? one : renewed(one))) }),
  };
}
