// The timers of a run. Its object has the earliest as `not_before`, so the index of expiries rings it, at the log's time.
import { LIMITS } from '#contracts';
import { continueChildren, endFamily } from './children';
import { NO_MESSAGE } from './messages';
import { storeOutcome } from './results';
import { withSetbacks } from './setbacks';
import { withOutcome } from './stays';
import { type Sleep, type StoredRun, timeText, untilMs } from './stored-run';
import type { Threads } from './threads';
import { withWorkedTime, woken } from './waits';

/** A delayed run whose thread is full tries again after this time. */
const FULL_THREAD_MS = 60_000;

/** Acts on the timers of a run that are due. */
export function ringAlarm(threads: Threads, id: string): void {
  const run = threads.run(id);
  const { tsMs, hasBudget } = threads.commit;
  if (!run || run.alarmMs > tsMs) return;
  if (run.isFinished && hasBudget) threads.windUp(run, { mustProgress: true });
  else if (run.isFinished) endFamily(threads, run);
  else if (run.calledChildren.length > 0) continueChildren(threads, id, { mustProgress: true });
  else if (run.isDelayed) join(threads, run);
  else if (run.stopMs <= tsMs) stopWithoutWorker(threads, run);
  else if (run.status === 'running' && run.time('timeout_at') <= tsMs) timeOut(threads, run);
  else wake(threads, run);
}

/** If a sleep of an unfinished run is due, ends its due sleeps and questions. Leaves its other timers to the alarm. */
export function endDueWaits(threads: Threads, id: string): void {
  const run = threads.run(id);
  if (run?.sleeps.some((sleep) => untilMs(sleep) <= threads.commit.tsMs)) wake(threads, run);
}

function join(threads: Threads, run: StoredRun): void {
  const isFull = threads.queue(run.thread).ids.length >= LIMITS.threadRuns;
  const saved = threads.save(
    run.with({ start_at: isFull ? timeText(threads.commit.tsMs + FULL_THREAD_MS) : null }),
  );
  if (!isFull) threads.enqueue(saved);
}

function stopWithoutWorker(threads: Threads, run: StoredRun): void {
  const lease = threads.lease(run.thread);
  if (lease) threads.save(run.withStay({ stop_ms: lease.expiresAtMs }));
  else threads.terminate(run);
}

function timeOut(threads: Threads, run: StoredRun): void {
  const ended = withWorkedTime(run, Math.min(run.time('timeout_at'), threads.commit.tsMs));
  const error = `the run has timed out after ${ended.count('worked_ms') / 1_000} s of work (timeout_seconds)`;
  threads.terminate(ended, error, run.isStopping ? 'stop' : 'fail');
}

function wake(threads: Threads, run: StoredRun): void {
  const { commit } = threads;
  const isDue = (one: Sleep): boolean => untilMs(one) <= commit.tsMs;
  const over = new Set<Sleep>();
  for (const sleep of run.sleeps.filter(isDue)) {
    // The other sleeps keep the alarm ringing.
    if (over.size > 0 && commit.hasBudget && commit.isSpent) break;
    storeOutcome(
      commit,
      run,
      { type: 'sleep', name: sleep.id },
      run.hasErrorRules && sleep.receives ? NO_MESSAGE : 'null',
    );
    over.add(sleep);
  }
  const late = run.questions.filter(isDue);
  const timedOut = late.map((one) => ({ ...one, timed_out: true as const, order: commit.nextOrder() }));
  const changed = run.with({
    wake_at: null,
    ...(over.size > 0 && { sleeps: run.sleeps.filter((one) => !over.has(one)) }),
    ...(late.length > 0 && {
      questions: run.questions.filter((one) => !isDue(one)),
      unanswered: [...run.unanswered, ...timedOut],
    }),
  });
  const setbacks = late.map(({ id }) => ({ id, type: 'question' }) as const);
  threads.save(woken(withOutcome(withSetbacks(changed, setbacks))));
  threads.setQueue(run.thread, {});
}
