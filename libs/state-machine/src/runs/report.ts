// The reports of workers: events, results of `once`, the starts of sleeps and children, stays, and the ends of attempts.
import {
  type Applied,
  type CallOutcome,
  type ErrorCode,
  LIMITS,
  needsListener,
  type OnceResult,
  type ReportRuns,
  RUN_IDS,
  RUN_TYPES,
  type RunReport,
  type StayReport,
  type WaitStart,
} from '#contracts';
import { isRepeatedAppend } from '../streams/append-to-stream';
import { endDueWaits } from './alarms';
import { endAttempt } from './attempt-ends';
import { missingRun, refuseTooLarge } from './callers';
import { startChild } from './children';
import { noteMarks } from './discards';
import { announce, appendEvents } from './events';
import { announceMessages, giveBack, takeMessages } from './messages';
import { isPermitted } from './permits';
import { closedSleepMs, hasOutcome, storeClosedSleep, storedTake, storeOnce } from './results';
import { RunningLimit } from './running-limit';
import { afterWork } from './setbacks';
import { afterStay } from './stays';
import type { StoredRun } from './stored-run';
import type { Threads } from './threads';
import { newQuestions, withQuestions, withSleep } from './waits';

/** The producer whose epoch is the fencing token. Its sequence number counts the reports. */
const PRODUCER = 'worker';
const FULL =
  'the namespace is above its quota by more than the allowance of runs; delete data, or ask an operator to raise the quota';

const refused = (code: ErrorCode, detail: string): CallOutcome => ({ kind: 'rejected', code, detail });

export function reportAll(threads: Threads, action: ReportRuns): readonly CallOutcome[] {
  const limit = new RunningLimit(threads.commit, action.maxRunning);
  const outcomes = action.reports.map((one) => report(threads, action, one, limit));
  threads.timelines.noteFreePlaces(limit.freePlaces);
  return outcomes;
}

/** Applies a report completely or not at all. One that has only events doesn't read the body of a running run. */
function report(threads: Threads, action: ReportRuns, one: RunReport, limit: RunningLimit): CallOutcome {
  const { id, token, seq, eventsJson, results, starts = [], take, hasProgressed, stay, end } = one;
  const { commit } = threads;
  const tags = commit.tags(RUN_IDS.run + id, RUN_TYPES.run);
  if (!tags) return refused('not_found', missingRun(id));
  const { thread = '', events = '', status } = tags;
  const isStopping = Object.hasOwn(tags, 'stopping');
  const wakes = stay?.isIdle === false;
  const applied = (isHeldBack: boolean, messagesJson: string | undefined): CallOutcome => ({
    kind: 'done',
    commitSeq: commit.seq,
    results: [
      {
        kind: 'reported',
        isStopping,
        ...(isHeldBack && { isHeldBack }),
        ...(messagesJson && { messagesJson }),
      },
    ],
  });
  if (take && commit.isSpent) return { kind: 'skipped' };
  const producer = { id: PRODUCER, epoch: token, seq };
  const stream = commit.stream(events);
  // Before the fence, because the end of an attempt has released it.
  const isRepeated = stream !== undefined && isRepeatedAppend(commit.state, commit.ns, stream, producer);
  const stale = refused('fence_stale', `run ${JSON.stringify(id)} is not running with token ${token}`);
  if (isRepeated) {
    const messagesJson = take && storedTake(commit, events.slice(RUN_IDS.events.length), take.name);
    return take && !messagesJson ? stale : applied(wakes && Object.hasOwn(tags, 'idle_token'), messagesJson);
  }

  // The tags lack the changes of this commit.
  const mayBeIdle = commit.hasBudget && (status !== 'running' || commit.hasChanged(RUN_IDS.run + id));
  if ((status !== 'running' && !mayBeIdle) || threads.lease(thread)?.token !== token) return stale;
  const hasWork = results.length + starts.length > 0 || take !== undefined;
  if (action.isFull && (eventsJson !== '' || hasWork)) return refused('quota_exceeded', FULL);
  const hasTries = one.tries !== undefined && commit.hasErrorRules;
  const needsBody = mayBeIdle || (end ?? stay) !== undefined || hasTries || hasWork || hasProgressed === true;
  if (needsBody && commit.isSpent) return { kind: 'skipped' };
  const run = needsBody ? threads.run(id) : undefined;
  const hasWorker = run?.thread === thread && (run.status === 'running' || threads.isStaying(run));
  if (needsBody && !hasWorker) return stale;
  const refusal = run && refusalOf(threads, run, one, action.limitBytes);
  if (refusal) return refusal;

  const appended = appendEvents(commit, events, eventsJson, producer);
  if (appended.kind === 'refused')
    return refused(
      'fence_stale',
      `the events of run ${JSON.stringify(id)} were changed or restored: ${appended.detail}`,
    );
  const isHeldBack = wakes && run?.isIdle === true && !(isPermitted(commit, run.permit) && limit.admit());
  if (run)
    changeRun(threads, run, isHeldBack ? { ...one, stay: { isIdle: true, questions: stay.questions } } : one);
  return applied(
    isHeldBack,
    take && takeMessages(threads, threads.run(id) as StoredRun, take, action.limitBytes),
  );
}

function refusalOf(
  threads: Threads,
  run: StoredRun,
  given: RunReport,
  limitBytes: number,
): CallOutcome | undefined {
  if (run.listener === undefined && needsListener(given))
    return refused(
      'invalid_request',
      'stay, close_sleep and each_answer need a claim that has returned a listener',
    );
  const tooLarge = refuseGrowth(run, given, limitBytes);
  if (tooLarge) {
    // The run was measured, and one request can have many such reports for it.
    threads.commit.state.spend(limitBytes);
    return tooLarge.outcome;
  }
  if (!hasTooManySleeps(run, given)) return undefined;
  return refused('invalid_request', `a run can have ${LIMITS.runSleeps} sleeps at a time`);
}

/** Returns the rejection of an output or of questions that would make their run too large. */
function refuseGrowth(run: StoredRun, { stay, end }: RunReport, limitBytes: number): Applied | undefined {
  if (end?.type === 'done' && end.outputJson !== 'null')
    return refuseTooLarge(run.withoutStay().withJson('output', end.outputJson), limitBytes);
  const point = end?.type === 'wait' ? end : stay;
  if (!point || run.isStopping || point.questions.length === 0) return undefined;
  const asked = withQuestions(run, point, 0);
  const isAccepted = run.listener !== undefined && newQuestions(run, asked).length === 0;
  return isAccepted ? undefined : refuseTooLarge(asked, limitBytes);
}

function hasTooManySleeps(run: StoredRun, { starts = [] }: RunReport): boolean {
  const started = starts.filter(({ type }) => type === 'sleep').length;
  if (started === 0 || run.sleeps.length + started <= LIMITS.runSleeps) return false;
  if (run.listener === undefined) return true;
  const open = new Set(run.sleeps.map(({ id }) => id));
  for (const { type, name } of starts) {
    if (type === 'sleep') open.add(name);
    else if (type === 'close_sleep') open.delete(name);
  }
  return open.size > LIMITS.runSleeps;
}

function changeRun(threads: Threads, before: StoredRun, given: RunReport): void {
  const { eventsJson, results, starts = [], hasProgressed, stay, end } = given;
  const latest = (): StoredRun => threads.run(before.id) as StoredRun;
  if (hasProgressed && before.recentFailures > 0)
    threads.save(before.with({ past_failures: before.count('failures') }));
  if (hasProgressed && before.hasErrorRules && before.fields.has('deaths'))
    threads.save(latest().withoutSuspicion());
  if (before.isIdle && eventsJson !== '' && before.value('interrupted') !== true)
    threads.save(latest().with({ interrupted: true }));
  if (before.setbacks.length > 0) settleSetbacks(threads, latest(), given);
  storeResults(threads, latest(), results);
  threads.timelines.noteEffects(given);
  noteMarks(threads, latest(), results);
  for (const start of starts) {
    if (start.type === 'close_sleep') closeSleep(threads, latest(), start.name);
    else startWait(threads, latest(), start);
  }
  if (starts.some((start) => start.type === 'sleep' && start.receives))
    announceMessages(threads, latest(), threads.queue(before.thread).ids);
  if (starts.length > 0) threads.setQueue(before.thread, {});
  if (stay && !before.isStopping) storeStay(threads, latest(), stay);
  if (end?.type === 'done' && end.unread) giveBack(threads, latest(), end.unread);
  if (end) endAttempt(threads, latest(), end);
}

function settleSetbacks(threads: Threads, run: StoredRun, given: RunReport): void {
  const { commit } = threads;
  const { results, starts = [], stay, end } = given;
  const known = new Set(
    [...run.children, ...run.keptChildren.map(({ id }) => id)].map((id) => `child ${id}`),
  );
  for (const { id } of run.sleeps) known.add(`sleep ${id}`);
  for (const { id } of [...run.answers, ...run.unanswered, ...run.questions]) known.add(`question ${id}`);
  const questions = (end?.type === 'wait' ? end : stay)?.questions ?? [];
  const hasNewWait =
    questions.some(({ id }) => !known.has(`question ${id}`)) ||
    starts.some(
      ({ type, name }) =>
        type !== 'close_sleep' && !known.has(`${type} ${name}`) && !hasOutcome(commit, run, type, name),
    );
  const settled = afterWork(run, results, hasNewWait);
  if (settled !== run) threads.save(settled);
}

function storeResults(threads: Threads, run: StoredRun, results: readonly OnceResult[]): void {
  for (const result of results) storeOnce(threads.commit, run, result);
  // A worker of 0.2 can't replay errors, but it needs no notes.
  const isError = ({ call, valueJson }: OnceResult): boolean =>
    call !== undefined && (valueJson !== undefined || run.listener === undefined);
  if (run.needsLaterWorker || !results.some(isError)) return;
  threads.save(run.with({ later_worker: true }));
  threads.setQueue(run.thread, {});
}

function startWait(threads: Threads, run: StoredRun, start: WaitStart): void {
  const { commit } = threads;
  if (hasOutcome(commit, run, start.type, start.name)) return;
  if (start.type === 'child') return startChild(threads, run, start);
  const dueMs = closedSleepMs(commit, run, start.name) ?? commit.tsMs + (start.delayMs ?? Infinity);
  threads.save(withSleep(run, start, dueMs));
}

function closeSleep(threads: Threads, run: StoredRun, name: string): void {
  const sleep = run.sleeps.find(({ id }) => id === name);
  if (!sleep) return;
  storeClosedSleep(threads.commit, run, sleep);
  threads.save(run.with({ sleeps: run.sleeps.filter(({ id }) => id !== name) }));
}

function storeStay(threads: Threads, before: StoredRun, stay: StayReport): void {
  const { commit } = threads;
  const run = threads.save(afterStay(before, stay, commit.tsMs));
  announce(commit, run, newQuestions(before, run));
  // A run can wait again without a new event.
  if (run.status === 'waiting') commit.wakeReaders(run.events);
  threads.setQueue(run.thread, { waits: false });
  // A worker wakes its handler at the end of a sleep, whose outcome then needs no commit of its own.
  const hasWoken = before.isIdle && !stay.isIdle;
  if (hasWoken && commit.hasErrorRules) endDueWaits(threads, run.id);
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
