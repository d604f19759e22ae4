// The transitions that the callers of runs request. Each checks everything before its first change.
import { utf8Length } from '#codec';
import { type AnswerRun, type Applied, LIMITS, parseExactJson, RUN_IDS, type SendRun } from '#contracts';
import { rejected } from '../rows/rejection';
import { createEvents } from './events';
import { jsonOfFields, StoredRun } from './stored-run';
import { isQueue, type Threads } from './threads';
import { after, allows } from './transitions';

/** The run to return, a rejection, or `undefined` if the command must be repeated. */
export type RunOutcome = StoredRun | Applied | undefined;

const quoted = (name: string): string => JSON.stringify(name);

export const missingRun = (id: string): string => `run ${quoted(id)} does not exist, or has expired`;

export function send(threads: Threads, action: SendRun): RunOutcome {
  const { id, thread, key, ifBusy, retryOf } = action;
  const { commit } = threads;
  if (commit.head(RUN_IDS.run + id)) {
    const sent = threads.run(id);
    if (sent?.thread === thread) return sent;
    return rejected(
      'conflict',
      `the id ${quoted(id)} is used by a run of another thread; add the thread to the id`,
    );
  }
  const queueHead = commit.head(RUN_IDS.queue + thread);
  if (queueHead && !isQueue(queueHead))
    return rejected(
      'conflict',
      `the object ${quoted(RUN_IDS.queue + thread)} is not a queue; use another thread`,
    );
  const earlier = retryOf === undefined ? undefined : threads.run(retryOf);
  if (retryOf !== undefined && !earlier) return rejected('not_found', missingRun(retryOf));
  if (earlier?.isFinished === false)
    return rejected(
      'conflict',
      `run ${quoted(earlier.id)} is ${earlier.status}; only a finished run can be retried`,
    );

  const { ids } = threads.queue(thread);
  const busy = ifBusy === 'reject' ? ids.find((one) => threads.isUnfinished(one, thread)) : undefined;
  if (busy !== undefined)
    return rejected(
      'thread_busy',
      `thread ${quoted(thread)} has the unfinished run ${quoted(busy)}; wait for it, or stop it`,
    );
  if (ifBusy !== 'interrupt' && ids.length >= LIMITS.threadRuns)
    return rejected(
      'thread_busy',
      `thread ${quoted(thread)} has ${LIMITS.threadRuns} unfinished runs; wait for them, or stop them`,
    );
  if (ifBusy === 'interrupt' && !endAll(threads, thread, (run) => stop(threads, run))) return undefined;

  const retry = earlier && { retry_of: earlier.id, once_key: earlier.onceKey };
  const fields = { thread, key, retention_seconds: action.retentionSeconds, ...retry };
  const run = threads.save(StoredRun.create(id, fields, action.inputJson));
  createEvents(commit, run.events);
  threads.setQueue(thread, { ids: [...threads.queue(thread).ids.filter((one) => one !== id), id] });
  return run;
}

export function answer(
  threads: Threads,
  run: StoredRun,
  { question, valueJson, limitBytes }: AnswerRun,
): RunOutcome {
  const { answers, questions, id, thread } = run;
  const first = answers.find((one) => one.id === question);
  if (first) {
    const by = typeof first.by === 'string' ? first.by : null;
    const author = by === null ? 'a client without a name' : quoted(by);
    return rejected(
      'already_answered',
      `question ${quoted(question)} of run ${quoted(id)} was already answered by ${author}`,
      { by },
    );
  }
  const asked = questions.find((one) => one.id === question);
  if (!asked || !allows(run, 'answer'))
    return rejected(
      'not_found',
      `run ${quoted(id)} is ${run.status}, and has no open question ${quoted(question)}`,
    );
  const given = { ...asked, value: parseExactJson(valueJson), by: threads.commit.provenance?.by ?? null };
  const changes = { questions: questions.filter((one) => one.id !== question), answers: [...answers, given] };
  const answered = changes.questions.length > 0 ? run.with(changes) : after(run, 'answer', changes);
  const refusal = refuseTooLarge(answered, limitBytes);
  if (refusal) return refusal;
  threads.save(answered);
  threads.setQueue(thread, {});
  return answered;
}

/** A run with a worker only gets a request, so that its handler can save its work. */
export function stop(threads: Threads, run: StoredRun): StoredRun {
  if (run.isFinished) return run;
  if (!allows(run, 'request_stop') || !threads.lease(run.thread)) return threads.finish(after(run, 'stop'));
  return run.isStopping ? run : threads.save(after(run, 'request_stop'));
}

/** Ends the runs of a thread, the last one first, so that none of them starts. Returns `false` if some remain. */
export function endAll(threads: Threads, thread: string, end: (run: StoredRun) => unknown): boolean {
  let hasProgressed = false;
  for (const id of [...threads.queue(thread).ids].reverse()) {
    if (!threads.isUnfinished(id, thread)) continue;
    if (hasProgressed && threads.commit.isSpent) return false;
    const run = threads.run(id);
    if (run?.isFinished !== false) continue;
    end(run);
    hasProgressed ||= threads.run(id) !== run;
  }
  return true;
}

/** The fields of the server are never refused, so a run can always start and end. */
export function refuseTooLarge({ id, fields }: StoredRun, limitBytes: number): Applied | undefined {
  if (utf8Length(jsonOfFields(fields)) <= limitBytes) return undefined;
  const detail = `run ${quoted(id)} would exceed ${limitBytes} bytes with its input, questions, answers and output; store large values separately, and pass their ids`;
  return rejected('payload_too_large', detail, { limit_bytes: limitBytes });
}
