// The invariant of runs: each unfinished run is delayed or in the queue of its thread, a queue waits only with its first
// run, no parent waits for a child that is gone, and no child outlives its parent. The
// states between the steps of an SDK of 0.2 meet it.
import { LIMITS, RUN_IDS } from '#contracts';
import { readLabels } from '../rows/head-row';
import { ringAlarm } from './alarms';
import { collectChildren, endFamily, hasFinishedParent } from './children';
import { announceMessages } from './messages';
import { withAnswer } from './stays';
import type { StoredRun } from './stored-run';
import type { Threads } from './threads';
import { after } from './transitions';

/** Merges and direct writes may exceed the limit of a send, but each change of a queue writes all of it again. */
const MOST_QUEUED = 10 * LIMITS.threadRuns;

/** Restores the invariant for one run, whatever has written it. `wasRunning` refers to the version before that write. */
export function restoreRun(threads: Threads, id: string, { wasRunning = false } = {}): void {
  const timed = restoreTimers(threads, id, { wasRunning });
  if (!timed) return;
  const run = !timed.isFinished && hasFinishedParent(threads, timed) ? threads.stop(timed) : timed;
  const { ids } = threads.queue(run.thread);
  if (!run.isFinished && !run.isDelayed && !ids.includes(id)) {
    if (ids.length < MOST_QUEUED) threads.enqueue(run);
    else threads.finish(after(run, 'give_up', { error: `its thread has ${MOST_QUEUED} unfinished runs` }));
  }
  const [first] = threads.queue(run.thread).ids;
  if (first === id || run.isOpenMessage || !threads.isUnfinished(first ?? '', run.thread))
    restoreQueue(threads, run.thread);
}

/** Acts on the timers of a run that are due, and sets its next alarm. Returns the run. */
export function restoreTimers(
  threads: Threads,
  id: string,
  { wasRunning = false } = {},
): StoredRun | undefined {
  const run = threads.run(id);
  if (!run) return undefined;
  const hasWaits = run.needsLaterWorker || run.alarmMs < Infinity || run.isIdle;
  if (hasWaits && !threads.commit.hasChanged(RUN_IDS.run + id)) restoreWaits(threads, run, wasRunning);
  if (run.isFinished && run.alarmMs > threads.commit.tsMs) endFamily(threads, run);
  else ringAlarm(threads, id);
  return threads.run(id);
}

/** Acts on a direct write. An SDK of 0.2 keeps the fields of a stay when it stops, answers or starts a run. */
export function restoreStay(threads: Threads, id: string, { wasRunning = false, wasStopping = false }): void {
  const run = threads.run(id);
  if (!run || !(run.stay ?? run.fields.has('last_wait'))) return;
  const hasListener = threads.hasListener(run);
  const isLeased = threads.lease(run.thread) !== undefined;
  if (run.isFinished) {
    if (hasListener) threads.release(run.thread);
    // The tag `stopping` makes the worker end the handler.
    if (run.stay) threads.save(run.withoutStay().with({}, run.listener !== undefined));
  } else if (run.answers.length > (run.stay?.answers ?? Infinity)) {
    // The last answer has queued the run, and each answer has replaced its tags.
    const current = wasRunning && isLeased ? after(run, 'start') : run;
    threads.save(withAnswer(current).with({}, run.isStopping || wasStopping));
  } else if (run.status === 'running' && isLeased && !hasListener && !run.needsLaterWorker) {
    // A worker of 0.2 marks its waits only with events.
    threads.save(run.withoutStay().without('last_wait'));
  }
}

/** An SDK of 0.2 can answer or stop any run, but doesn't know its alarm or its newer tags. */
export function restoreWaits(threads: Threads, run: StoredRun, wasRunning: boolean): void {
  const head = threads.commit.head(RUN_IDS.run + run.id);
  if (!head) return;
  const { tags } = readLabels(head.labels);
  // That SDK queues a run with its last answer, even if a timer has already woken it.
  const isAnsweredEarly = wasRunning && run.status === 'queued';
  if (isAnsweredEarly && threads.lease(run.thread)) threads.save(after(run, 'start'));
  else if (Object.entries(run.tags).some(([name, value]) => tags[name] !== value)) threads.save(run);
  else if (run.alarmMs < Infinity && run.alarmMs !== head.notBeforeMs) threads.save(run);
}

/**
 * Makes the state of a queue match its first run. A missing child may be later in the same import, so the queue only
 * becomes ready, and the next claim decides.
 */
export function restoreQueue(threads: Threads, thread: string): void {
  const { ids } = threads.queue(thread);
  const found = ids[0] === undefined ? undefined : threads.run(ids[0]);
  const first = found && announceMessages(threads, found, ids);
  if (first?.isFinished === false && !collectChildren(threads, first, () => 'undecided'))
    threads.setQueue(thread, { waits: false });
  else threads.setQueue(thread, first?.isPaused ? { waits: true } : {});
}

/**
 * A fork can have a moment before a repair, or one whose queues were erased later. Returns `false` if the budget was
 * spent before all children were examined.
 */
export function restoreForkedRun(threads: Threads, id: string): boolean {
  const run = threads.run(id);
  if (!run) return true;
  if (!run.isFinished && !collectChildren(threads, run, () => 'deleted')) return false;
  const parent = run.name('parent');
  if (parent !== undefined && !threads.commit.has(RUN_IDS.run + parent)) threads.stop(threads.run(id) ?? run);
  const wasQueued = threads.queue(run.thread).ids.includes(id);
  restoreRun(threads, id);
  if (!wasQueued && threads.queue(run.thread).ids.includes(id)) moveToSendingOrder(threads, run);
  return true;
}

function moveToSendingOrder(threads: Threads, { id, thread }: StoredRun): void {
  const { ids } = threads.queue(thread);
  const createdSeq = (other: string): number => threads.commit.head(RUN_IDS.run + other)?.createdSeq ?? 0;
  const others = ids.filter((other) => other !== id);
  const sentSeq = createdSeq(id);
  let low = 0;
  for (let high = others.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (createdSeq(others[middle] as string) <= sentSeq) low = middle + 1;
    else high = middle;
  }
  threads.setQueue(thread, { ids: [...others.slice(0, low), id, ...others.slice(low)] });
}
