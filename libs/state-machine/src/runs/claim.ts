import { type ClaimRuns, type Lease, type ObjectVersion, RUN_IDS } from '#contracts';
import { collectChildren, hasFinishedParent } from './children';
import { alignEvents } from './events';
import { type StoredRun, timeText } from './stored-run';
import { isQueue, type Threads } from './threads';
import { after } from './transitions';
import { withWorkedTime } from './waits';

export const EVENTS_ARE_LOST = 'the stream with its events was closed or replaced, and could not be restored';

export interface Started {
  readonly id: string;
  readonly lease: Lease;
}

/** Starts the first run of each queue that is still free. The leader chose the queues from an earlier state. */
export function claim(threads: Threads, action: ClaimRuns): readonly Started[] {
  const started: Started[] = [];
  for (const candidate of action.candidates) {
    if (threads.commit.isSpent) break;
    const thread = candidate.id.slice(RUN_IDS.queue.length);
    const run = isFree(threads, thread, candidate) ? startFirst(threads, thread, action) : undefined;
    if (run) started.push({ id: run.id, lease: threads.hold(thread, action.owner, action.ttlMs) });
  }
  return started;
}

function isFree(threads: Threads, thread: string, { id, commitSeq }: ObjectVersion): boolean {
  const { commit } = threads;
  const head = commit.head(id);
  return (
    head?.commitSeq === commitSeq &&
    isQueue(head) &&
    head.notBeforeMs <= commit.tsMs &&
    !threads.lease(thread)
  );
}

/** Unless it starts a run, it changes the queue, so that the leader doesn't choose the same one indefinitely. */
function startFirst(threads: Threads, thread: string, action: ClaimRuns): StoredRun | undefined {
  do {
    const [id] = threads.queue(thread).ids;
    if (id === undefined) return void threads.setQueue(thread, {});
    if (!hasCurrentChildren(threads, id)) return undefined;
    const run = threads.run(id);
    if (run?.thread !== thread) threads.dequeue(thread, id);
    else if (run.isFinished) threads.cleanUp(run);
    else if (run.isStopping || (threads.commit.hasBudget && hasFinishedParent(threads, run)))
      threads.finish(after(run, 'stop'));
    else if (!alignEvents(threads.commit, run))
      threads.finish(after(run, 'give_up', { error: EVENTS_ARE_LOST }));
    else if ((run.status === 'waiting' && run.questions.length > 0) || run.isPaused)
      return void threads.setQueue(thread, { waits: true });
    else if (run.name('agent') !== action.agent) return void threads.setQueue(thread, {});
    else {
      const started = start(threads, run, action);
      if (!started.isFinished) return started;
    }
  } while (!threads.commit.isSpent);
  return undefined;
}

/** `agentstate import` stores the events of all runs before those runs, so a missing child with open events will follow. */
function hasCurrentChildren(threads: Threads, id: string): boolean {
  const { commit } = threads;
  const run = commit.hasBudget ? threads.run(id) : undefined;
  if (run?.isFinished !== false) return true;
  // The key of a child is its id.
  return collectChildren(threads, run, (child) =>
    commit.stream(RUN_IDS.events + child)?.isClosed === false ? 'unfinished' : 'deleted',
  );
}

function start(threads: Threads, found: StoredRun, action: ClaimRuns): StoredRun {
  const { owner, maxAttempts, retryDelayMs, timeoutMs = Infinity } = action;
  const { tsMs } = threads.commit;
  const run = withWorkedTime(found, tsMs);
  const hasDied = run.status === 'running';
  const failures = run.count('failures') + (hasDied ? 1 : 0);
  const death = hasDied ? { failures, error: `the worker ${run.text('worker')} died or lost its lease` } : {};
  if (hasDied && run.recentFailures + 1 >= maxAttempts) return threads.finish(after(run, 'fail', death));
  const leftMs = Math.min(run.count('timeout_ms') || Infinity, timeoutMs) - run.count('worked_ms');
  return threads.save(
    after(run, 'start', {
      ...death,
      attempts: failures + 1,
      worker: owner,
      ...(leftMs < Infinity && {
        running_at: timeText(tsMs),
        timeout_at: timeText(tsMs + Math.max(0, leftMs)),
      }),
      ...{ start_at: null, retry_at: null },
      restart: run.value('interrupted') === true,
      interrupted: true,
      max_attempts: maxAttempts,
      retry_delay_ms: retryDelayMs,
    }),
  );
}
