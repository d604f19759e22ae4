// The reports of workers: events, results of `once`, the starts of sleeps and children, and the ends of attempts.
import { encodeUtf8 } from '#codec';
import {
  type Applied,
  type AttemptEnd,
  type CallOutcome,
  type ErrorCode,
  LIMITS,
  type ReportRuns,
  RUN_IDS,
  RUN_TYPES,
  type RunReport,
} from '#contracts';
import { isRepeatedAppend } from '../streams/append-to-stream';
import { missingRun, refuseTooLarge } from './callers';
import { startChild } from './children';
import { announce, appendEvents } from './events';
import { hasOutcome, storeOnce } from './results';
import { type StoredRun, timeText } from './stored-run';
import type { Threads } from './threads';
import { after } from './transitions';
import { afterWait, newQuestions, withQuestions, withSleep, withWorkedTime } from './waits';

/** The producer whose epoch is the fencing token. Its sequence number counts the reports. */
const PRODUCER = 'worker';
const FULL =
  'the namespace is above its quota by more than the allowance of runs; delete data, or ask an operator to raise the quota';

const refused = (code: ErrorCode, detail: string): CallOutcome => ({ kind: 'rejected', code, detail });

/** Applies a report completely or not at all. One that has only events doesn't read the body of its run. */
export function report(threads: Threads, action: ReportRuns, one: RunReport): CallOutcome {
  const { id, token, seq, eventsJson, results, starts = [], hasProgressed, end } = one;
  const { commit } = threads;
  const tags = commit.tags(RUN_IDS.run + id, RUN_TYPES.run);
  if (!tags) return refused('not_found', missingRun(id));
  const { thread = '', events = '', status } = tags;
  const isStopping = Object.hasOwn(tags, 'stopping');
  const applied: CallOutcome = {
    kind: 'done',
    commitSeq: commit.seq,
    results: [{ kind: 'reported', isStopping }],
  };
  const producer = { id: PRODUCER, epoch: token, seq };
  const stream = commit.stream(events);
  // Before the fence, because the end of an attempt has released it.
  if (stream && isRepeatedAppend(commit.state, commit.ns, stream, producer)) return applied;

  const stale = refused('fence_stale', `run ${JSON.stringify(id)} is not running with token ${token}`);
  if (status !== 'running' || threads.lease(thread)?.token !== token) return stale;
  const hasWork = results.length + starts.length > 0;
  if (action.isFull && (eventsJson !== '' || hasWork)) return refused('quota_exceeded', FULL);
  const needsBody = end !== undefined || hasWork || hasProgressed === true;
  if (needsBody && commit.isSpent) return { kind: 'skipped' };
  const run = needsBody ? threads.run(id) : undefined;
  if (needsBody && (run?.status !== 'running' || run.thread !== thread)) return stale;
  const refusal = run && end && refuseEnd(run, end, action.limitBytes);
  if (refusal) {
    // The run was measured, and one request can have many such reports for it.
    commit.state.spend(action.limitBytes);
    return refusal.outcome;
  }
  const sleeps = starts.filter(({ type }) => type === 'sleep').length;
  if (run && sleeps > 0 && run.sleeps.length + sleeps > LIMITS.runSleeps)
    return refused('invalid_request', `a run can have ${LIMITS.runSleeps} sleeps at a time`);

  const appended = appendEvents(commit, events, eventsJson, producer);
  if (appended.kind === 'refused')
    return refused(
      'fence_stale',
      `the events of run ${JSON.stringify(id)} were changed or restored: ${appended.detail}`,
    );
  if (!run) return applied;
  const isForgiven = hasProgressed && run.recentFailures > 0;
  storeWork(
    threads,
    isForgiven ? threads.save(run.with({ past_failures: run.count('failures') })) : run,
    one,
  );
  if (end) endAttempt(threads, threads.run(id) as StoredRun, end);
  return applied;
}

/** Stores the results, and starts the sleeps and children. */
function storeWork(threads: Threads, before: StoredRun, { results, starts = [] }: RunReport): void {
  for (const result of results) storeOnce(threads.commit, before, result);
  if (results.some(({ call }) => call !== undefined) && !before.needsLaterWorker) {
    threads.save(before.with({ later_worker: true }));
    threads.setQueue(before.thread, {});
  }
  for (const start of starts) {
    const run = threads.run(before.id) as StoredRun;
    if (hasOutcome(threads.commit, run, start.type, start.name)) continue;
    if (start.type === 'sleep') threads.save(withSleep(run, start, threads.commit.tsMs));
    else startChild(threads, run, start);
  }
  if (starts.length > 0) threads.setQueue(before.thread, {});
}

/** Returns the rejection of an end that would make its run too large. */
function refuseEnd(run: StoredRun, end: AttemptEnd, limitBytes: number): Applied | undefined {
  if (end.type === 'done' && end.outputJson !== 'null')
    return refuseTooLarge(run.withJson('output', end.outputJson), limitBytes);
  if (end.type !== 'wait' || run.isStopping || end.questions.length === 0) return undefined;
  return refuseTooLarge(withQuestions(run, end, 0), limitBytes);
}

function endAttempt(threads: Threads, running: StoredRun, end: AttemptEnd): void {
  const { commit } = threads;
  const run = afterAttempt(threads, withWorkedTime(running, commit.tsMs), end);
  threads.release(run.thread);
  if (run.isFinished) return void threads.finish(run);
  threads.save(run);
  announce(commit, run, newQuestions(running, run));
  // A run can wait again without a new event.
  if (run.status === 'waiting') commit.wakeReaders(run.events);
  const notBeforeMs = end.type === 'retry' ? run.time('retry_at') : 0;
  threads.setQueue(run.thread, { waits: run.status === 'waiting' || run.isPaused, notBeforeMs });
}

function afterAttempt(threads: Threads, run: StoredRun, end: AttemptEnd): StoredRun {
  if (run.isStopping && end.type !== 'done') return after(run, 'stop');
  switch (end.type) {
    case 'done':
      return after(run, 'done', { error: null }).withJson('output', end.outputJson);
    case 'wait':
      return afterWait(run, end, threads.commit.tsMs);
    case 'retry':
    case 'fail': {
      const failed = run.with({ failures: run.count('failures') + 1, error: end.error });
      if (end.type === 'fail' || failed.recentFailures >= run.count('max_attempts'))
        return after(failed, 'fail');
      const delayMs = end.delayMs ?? retryDelayMs(threads, failed);
      return after(failed, 'retry', { retry_at: timeText(threads.commit.tsMs + delayMs) });
    }
    case 'hand_over':
      return after(run, 'hand_over');
    case 'decline':
      return after(run, 'decline', { interrupted: run.value('restart') === true });
  }
}

/** Doubles with each failure. A share of 50 to 100% spreads the retries of runs that failed together. */
function retryDelayMs({ commit }: Threads, run: StoredRun): number {
  const failures = run.recentFailures;
  const fullMs = Math.min(
    run.count('retry_delay_ms') * 2 ** Math.min(failures - 1, 32),
    LIMITS.runRetryDelayMs,
  );
  const random =
    parseInt(commit.state.digest(encodeUtf8(`${run.key} ${failures}`)).slice(0, 4), 16) / 0x1_0000;
  return Math.ceil((fullMs * (1 + random)) / 2);
}

/** Returns a run whose claim has not reached its worker. No report counts, so a worker that did get it is fenced. */
export function withdraw(threads: Threads, id: string, token: number): void {
  const run = threads.run(id);
  if (run?.status !== 'running' || threads.lease(run.thread)?.token !== token) return;
  const stream = threads.commit.stream(run.events);
  const first = { id: PRODUCER, epoch: token, seq: 0 };
  if (stream && isRepeatedAppend(threads.commit.state, threads.commit.ns, stream, first)) return;
  endAttempt(threads, run, { type: 'decline' });
}
