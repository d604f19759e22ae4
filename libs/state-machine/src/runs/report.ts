// The reports of workers: events, results of `once`, and the ends of attempts.
import { encodeUtf8 } from '#codec';
import {
  type Applied,
  type AttemptEnd,
  type CallOutcome,
  type ErrorCode,
  LIMITS,
  parseExactJson,
  type ReportRuns,
  RUN_IDS,
  RUN_TYPES,
  type RunReport,
} from '#contracts';
import { isRepeatedAppend } from '../streams/append-to-stream';
import { missingRun, refuseTooLarge } from './callers';
import { announce, appendEvents } from './events';
import { resultsOf, type StoredRun } from './stored-run';
import type { Threads } from './threads';
import { after } from './transitions';

/** The producer whose epoch is the fencing token. Its sequence number counts the reports. */
const PRODUCER = 'worker';
const FULL =
  'the namespace is above its quota by more than the allowance of runs; delete data, or ask an operator to raise the quota';

const refused = (code: ErrorCode, detail: string): CallOutcome => ({ kind: 'rejected', code, detail });

/** Applies a report completely or not at all. One that has only events doesn't read the body of its run. */
export function report(threads: Threads, action: ReportRuns, one: RunReport): CallOutcome {
  const { id, token, seq, eventsJson, results, end } = one;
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
  if (action.isFull && (eventsJson !== '' || results.length > 0)) return refused('quota_exceeded', FULL);
  const needsBody = end !== undefined || results.length > 0;
  if (needsBody && commit.isSpent) return { kind: 'skipped' };
  const run = needsBody ? threads.run(id) : undefined;
  if (needsBody && (run?.status !== 'running' || run.thread !== thread)) return stale;
  const ended = run && end && afterAttempt(run, end, action.limitBytes);
  if (ended && 'outcome' in ended) return ended.outcome;

  const appended = appendEvents(commit, events, eventsJson, producer);
  if (appended.kind === 'refused')
    return refused(
      'fence_stale',
      `the events of run ${JSON.stringify(id)} were changed or restored: ${appended.detail}`,
    );
  if (run) for (const result of results) storeResult(threads, run, result);
  if (ended) endAttempt(threads, ended, end.type === 'retry');
  return applied;
}

function storeResult(
  { commit }: Threads,
  run: StoredRun,
  { name, valueJson }: RunReport['results'][number],
): void {
  const digest = commit.state.digest(encodeUtf8(`${run.onceKey}/${name}`)).slice(0, 32);
  const bodyJson = `{"name":${JSON.stringify(name)}${valueJson === undefined ? '' : `,"value":${valueJson}`}}`;
  const tags = { thread: run.thread };
  commit.put({
    op: 'put',
    id: resultsOf(run.key) + digest,
    type: RUN_TYPES.result,
    bodyJson,
    tags,
    parents: [],
  });
}

/** Returns the run after its attempt, or a rejection. */
function afterAttempt(run: StoredRun, end: AttemptEnd, limitBytes: number): StoredRun | Applied {
  if (run.isStopping && end.type !== 'done') return after(run, 'stop');
  switch (end.type) {
    case 'done': {
      const done = after(run, 'done', { error: null }).withJson('output', end.outputJson);
      return (end.outputJson === 'null' ? undefined : refuseTooLarge(done, limitBytes)) ?? done;
    }
    case 'wait': {
      const answered = new Set(run.answers.map(({ id }) => id));
      const open = end.questions.filter(({ id }) => !answered.has(id));
      if (open.length === 0) return after(run, 'hand_over');
      const questions = open.map(({ id, dataJson }) => ({ id, data: parseExactJson(dataJson) }));
      const waiting = after(run, 'wait', { questions, interrupted: false });
      return refuseTooLarge(waiting, limitBytes) ?? waiting;
    }
    case 'retry':
    case 'fail': {
      const failures = run.count('failures') + 1;
      return after(run, failures < run.count('max_attempts') ? end.type : 'fail', {
        failures,
        error: end.error,
      });
    }
    case 'hand_over':
      return after(run, 'hand_over');
    case 'decline':
      return after(run, 'decline', { interrupted: run.value('restart') === true });
  }
}

function endAttempt(threads: Threads, run: StoredRun, isDelayed: boolean): void {
  threads.release(run.thread);
  if (run.isFinished) return void threads.finish(run);
  threads.save(run);
  announce(threads.commit, run, run.questions);
  const notBeforeMs = isDelayed ? threads.commit.tsMs + retryDelayMs(threads, run) : 0;
  threads.setQueue(run.thread, { waits: run.status === 'waiting', notBeforeMs });
}

/** Doubles with each failure. A share of 50 to 100% spreads the retries of runs that failed together. */
function retryDelayMs({ commit }: Threads, run: StoredRun): number {
  const failures = run.count('failures');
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
  endAttempt(threads, afterAttempt(run, { type: 'decline' }, Infinity) as StoredRun, false);
}
