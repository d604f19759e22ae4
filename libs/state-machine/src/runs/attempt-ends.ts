// The ends of attempts. Each releases the lease of the thread.
import { type AttemptEnd, LIMITS } from '#contracts';
import { announce } from './events';
import { idled, leftIdle, resumed, withEachAnswer } from './stays';
import { type StoredRun, timeText } from './stored-run';
import type { Threads } from './threads';
import { after } from './transitions';
import { afterWait, newQuestions, withWorkedTime } from './waits';

/** The delay of a replay grows, so that workers without room don't pass a run around indefinitely. */
const REPLAY_DELAY_FACTOR = 4;
const LONGEST_REPLAY_DELAY_MS = 86_400_000;

export function endAttempt(threads: Threads, running: StoredRun, end: AttemptEnd): void {
  const { commit } = threads;
  const run = afterAttempt(threads, withWorkedTime(running, commit.tsMs), end);
  threads.release(run.thread);
  if (run.isFinished) return void threads.finish(run);
  threads.save(run);
  announce(commit, run, newQuestions(running, run));
  // A run can wait again without a new event.
  if (run.status === 'waiting') commit.wakeReaders(run.events);
  const waits = run.status === 'waiting' || run.isPaused;
  // A run whose wait is already over must not overtake the runs that have become due during its attempt.
  const isDueAgain = commit.hasBudget && end.type === 'wait' && !waits;
  const notBeforeMs = end.type === 'retry' ? run.time('retry_at') : isDueAgain ? commit.tsMs : 0;
  threads.setQueue(run.thread, { waits, notBeforeMs });
}

function afterAttempt(threads: Threads, held: StoredRun, end: AttemptEnd): StoredRun {
  const { tsMs, hasBudget } = threads.commit;
  if (held.isStopping && end.type !== 'done') return after(held, 'stop');
  if (held.isIdle && (end.type === 'hand_over' || end.type === 'decline'))
    return leftIdle(held, end.delayMs ? tsMs + replayDelayMs(threads, held, end.delayMs) : undefined);
  const run = (held.isIdle ? resumed(held).with({ interrupted: true }) : held).withoutStay();
  switch (end.type) {
    case 'done':
      return after(run, 'done', { error: null }).withJson('output', end.outputJson);
    case 'wait': {
      const hasStayed = held.listener !== undefined || (hasBudget && run.fields.has('last_wait'));
      const suspended = afterWait(run, end, tsMs, { hasStayed });
      return end.wakesOnEachAnswer ? withEachAnswer(suspended, end) : suspended;
    }
    case 'retry':
    case 'fail': {
      const failed = run.with({ failures: run.count('failures') + 1, error: end.error });
      if (end.type === 'fail' || failed.recentFailures >= run.count('max_attempts'))
        return after(failed, 'fail');
      const delayMs = end.delayMs ?? retryDelayMs(threads, failed);
      return after(failed, 'retry', { retry_at: timeText(tsMs + delayMs) });
    }
    case 'hand_over':
      return after(run, 'hand_over');
    case 'decline': {
      const untouched = run.with({ interrupted: run.value('restart') === true });
      return held.stay?.was_asleep ? leftIdle(idled(untouched)) : after(untouched, 'decline');
    }
  }
}

/** Doubles with each failure. */
function retryDelayMs(threads: Threads, run: StoredRun): number {
  const failures = run.recentFailures;
  const fullMs = Math.min(
    run.count('retry_delay_ms') * 2 ** Math.min(failures - 1, 32),
    LIMITS.runRetryDelayMs,
  );
  return withJitter(threads, fullMs, `${run.key} ${failures}`);
}

function replayDelayMs(threads: Threads, run: StoredRun, firstMs: number): number {
  const delays = run.stay?.delays ?? 0;
  const fullMs = Math.min(firstMs * REPLAY_DELAY_FACTOR ** delays, LONGEST_REPLAY_DELAY_MS);
  return withJitter(threads, fullMs, `${run.key} ${delays}`);
}

/** A share of 50 to 100% spreads the next attempts of runs that ended together. */
function withJitter({ commit }: Threads, fullMs: number, seed: string): number {
  return Math.ceil((fullMs * (1 + commit.shareOf(seed))) / 2);
}
