import { agentsOf, type ClaimRuns, type Lease, type ObjectVersion, RUN_IDS } from '#contracts';
import { collectChildren, hasFinishedParent } from './children';
import { alignEvents } from './events';
import { dropFailure } from './failures';
import { withPermit } from './permits';
import { RunningLimit } from './running-limit';
import { withClaim } from './stays';
import type { StoredRun } from './stored-run';
import { hasDiedWorking, Suspects } from './suspects';
import { isQueue, type Threads } from './threads';
import { after } from './transitions';
import { withWorkedTime, workTimer } from './waits';

export const EVENTS_ARE_LOST = 'the stream with its events was closed or replaced, and could not be restored';

export interface Started {
  readonly id: string;
  readonly lease: Lease;
}

/** Starts the first run of each queue that is still free. The leader chose the queues from an earlier state. */
export function claim(threads: Threads, action: ClaimRuns): readonly Started[] {
  const started: Started[] = [];
  const limit = new RunningLimit(threads.commit, action.maxRunning);
  const suspects = new Suspects(threads, action);
  for (const candidate of action.candidates) {
    if (threads.commit.isSpent) break;
    const thread = candidate.id.slice(RUN_IDS.queue.length);
    const run = isFree(threads, thread, candidate)
      ? startFirst(threads, thread, action, limit, suspects)
      : undefined;
    if (run) started.push({ id: run.id, lease: threads.hold(run, action.owner, action.ttlMs) });
  }
  threads.timelines.noteFreePlaces(limit.freePlaces);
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

/** Unless it starts a run or reaches the limit, it changes the queue, so that the leader doesn't choose it indefinitely. */
function startFirst(
  threads: Threads,
  thread: string,
  action: ClaimRuns,
  limit: RunningLimit,
  suspects: Suspects,
): StoredRun | undefined {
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
    else if (isSuspended(run)) return void threads.setQueue(thread, { waits: true });
    else if (!agentsOf(action).includes(run.queueAgent ?? null)) return void threads.setQueue(thread, {});
    else if (suspects.hasKilledTooMany(run)) suspects.fail(run);
    else if (suspects.mustWait(run)) return void suspects.postpone(run);
    else if ((run.status !== 'running' || run.hasErrorRules) && !limit.admit()) return undefined;
    else {
      const started = start(threads, suspects.admit(run), action);
      if (run.needsReplay) threads.setQueue(thread, {});
      if (!started.isFinished) return started;
    }
  } while (!threads.commit.isSpent);
  return undefined;
}

function isSuspended(run: StoredRun): boolean {
  const asks = run.status === 'waiting' && run.questions.length > 0;
  return (asks || run.isPaused) && !run.needsReplay;
}

/** `agentstate import` stores the events of all runs before those runs, so a missing child with open events will follow. */
function hasCurrentChildren(threads: Threads, id: string): boolean {
  const { commit } = threads;
  const run = commit.hasBudget ? threads.run(id) : undefined;
  if (run?.isFinished !== false) return true;
  return collectChildren(threads, run, (key) =>
    commit.stream(RUN_IDS.events + key)?.isClosed === false ? 'unfinished' : 'deleted',
  );
}

function start(threads: Threads, found: StoredRun, action: ClaimRuns): StoredRun {
  const { owner, maxAttempts, retryDelayMs, timeoutMs } = action;
  const { tsMs, seq, hasBudget } = threads.commit;
  const run = withWorkedTime(found, tsMs);
  const hasDied = hasDiedWorking(run);
  const failures = run.count('failures') + (hasDied ? 1 : 0);
  const death = hasDied ? { failures, error: `the worker ${run.text('worker')} died or lost its lease` } : {};
  if (hasDied && run.recentFailures + 1 >= maxAttempts) return threads.finish(after(run, 'fail', death));
  if (hasBudget) dropFailure(threads.commit, run.thread);
  // A leader of 0.3 passes on the listener of a forwarded claim, and ignores it.
  const claimed = hasBudget ? withClaim(run, action, seq) : run;
  return threads.save(
    after(withPermit(claimed, action.permit), 'start', {
      ...death,
      attempts: failures + 1,
      worker: owner,
      ...workTimer(run, tsMs, timeoutMs),
      ...{ start_at: null, retry_at: null },
      restart: run.value('interrupted') === true,
      interrupted: true,
      max_attempts: maxAttempts,
      retry_delay_ms: retryDelayMs,
    }),
  );
}
