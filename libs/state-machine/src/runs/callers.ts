// The transitions that the callers of runs request. Each checks everything before its first change.
import { utf8Length } from '#codec';
import {
  type AnswerRun,
  type Applied,
  type DiscardOutcomes,
  LIMITS,
  parseExactJson,
  type RetryRun,
  RUN_IDS,
  type SendRun,
  WAKE_TAGS,
} from '#contracts';
import { rejected } from '../rows/rejection';
import { discardOutcomes } from './discards';
import { liveSuccessorOf, markRepeated } from './failures';
import { hasOutcome } from './results';
import { withAnswer } from './stays';
import { type RunChanges, StoredRun, timeText, untilMs } from './stored-run';
import { createSuccessor, hasLostResults, refusalToContinue, successorId } from './successors';
import { isQueue, type Threads } from './threads';
import { woken } from './waits';

/** The run to return, a rejection, or `undefined` if the command must be repeated. */
export type RunOutcome = StoredRun | Applied | undefined;

const quoted = (name: string): string => JSON.stringify(name);

export const missingRun = (id: string): string => `run ${quoted(id)} does not exist, or has expired`;

export function send(threads: Threads, action: SendRun): RunOutcome {
  const settled = withoutNewRun(threads, action);
  if (settled) return settled;
  return interrupt(threads, action) ? createSent(threads, action) : undefined;
}

/**
 * Returns the run that already has the id of a send, or the rejection of that send. Changes nothing. `added` counts the runs
 * that its batch sends to the thread before it.
 */
export function withoutNewRun(threads: Threads, action: SendRun, added = 0): RunOutcome {
  const { id, thread, ifBusy, delayMs } = action;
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
  const refusal = refusalToRepeat(threads, action);
  if (refusal) return refusal;

  const { ids } = threads.queue(thread);
  const isBusy = (one: string): boolean =>
    threads.isUnfinished(one, thread) && !(commit.hasErrorRules && isStoppedWaiting(threads.run(one)));
  const busy = ifBusy === 'reject' ? ids.find(isBusy) : undefined;
  if (busy !== undefined)
    return rejected(
      'thread_busy',
      `thread ${quoted(thread)} has the unfinished run ${quoted(busy)}; wait for it, or stop it`,
    );
  if (ifBusy === 'reject' && added > 0)
    return rejected('thread_busy', `the batch sends an earlier run to thread ${quoted(thread)}`);
  const remaining = ifBusy === 'interrupt' ? openMessagesOf(threads, thread) : ids;
  return !delayMs && remaining.length + added >= LIMITS.threadRuns ? fullThread(thread) : undefined;
}

function refusalToRepeat(threads: Threads, { retryOf, thread }: SendRun): Applied | undefined {
  if (retryOf === undefined) return undefined;
  const earlier = threads.run(retryOf);
  if (!earlier) return rejected('not_found', missingRun(retryOf));
  if (!earlier.isFinished && !(earlier.thread === thread && isStoppedWaiting(earlier)))
    return rejected(
      'conflict',
      `run ${quoted(earlier.id)} is ${earlier.status}; only a finished run can be retried`,
    );
  const successor =
    earlier.hasErrorRules && earlier.isFinished ? liveSuccessorOf(threads.commit, earlier) : undefined;
  if (successor === undefined) return undefined;
  return rejected(
    'conflict',
    `run ${quoted(earlier.id)} is being continued by ${quoted(successor)}; wait for that run, or stop it`,
  );
}

export function openMessagesOf(threads: Threads, thread: string): readonly string[] {
  if (!threads.commit.hasErrorRules) return [];
  return threads.queue(thread).ids.filter((id) => threads.tagsOf(id)?.[WAKE_TAGS.message] === 'open');
}

/** Stops the runs that a send interrupts. Returns `false` if some remain. */
export function interrupt(threads: Threads, { ifBusy, thread }: SendRun): boolean {
  if (ifBusy !== 'interrupt') return true;
  return endAll(threads, thread, (run) => threads.stop(run), new Set(openMessagesOf(threads, thread)));
}

export function createSent(threads: Threads, action: SendRun): StoredRun {
  const { id, thread, key, ifBusy, retryOf, delayMs } = action;
  const { commit } = threads;
  const earlier = retryOf === undefined ? undefined : threads.run(retryOf);
  const fields = {
    thread,
    key,
    retention_seconds: action.retentionSeconds,
    trace: commit.provenance?.trace,
    ...(earlier && { retry_of: earlier.id, once_key: earlier.onceKey }),
    ...(earlier && causeOf(earlier)),
    start_at: delayMs ? timeText(commit.tsMs + delayMs) : undefined,
    ...(ifBusy === 'join' && { message: true, topic: action.topic, by: commit.provenance?.by }),
  };
  if (!earlier || !commit.hasBudget) return threads.create(StoredRun.create(id, fields, action));
  markRepeated(commit, earlier);
  const { agent = earlier.name('agent'), metadataJson = earlier.fields.get('metadata') } = action;
  return threads.create(StoredRun.create(id, fields, { ...action, agent, metadataJson }));
}

/** A run that repeats a firing needs its object, and must not fire that trigger either. */
function causeOf(earlier: StoredRun): RunChanges {
  if (!earlier.hasErrorRules || earlier.firing.id === undefined) return {};
  return {
    trigger: earlier.firing,
    ...('object_id' in earlier.firing && { later_worker: true, wakes: true }),
  };
}

/** Such a run is `running` only until its worker has ended the handler. For a caller, the stop has freed its thread. */
function isStoppedWaiting(run: StoredRun | undefined): boolean {
  return run?.hasErrorRules === true && run.stopMs < Infinity;
}

function fullThread(thread: string): Applied {
  return rejected(
    'thread_busy',
    `thread ${quoted(thread)} has ${LIMITS.threadRuns} unfinished runs; wait for them, or stop them`,
  );
}

/** Returns the successor of a failed run, and sends it if there is none. */
export function retry(threads: Threads, run: StoredRun, { isFromStep }: RetryRun): RunOutcome {
  const successor = threads.run(successorId(threads.commit, run));
  if (run.isFinished && successor?.key === run.key) return successor;
  const parent = run.name('parent');
  if (parent !== undefined && run.status === 'failed' && run.successor === undefined)
    return refusedRetry(
      run,
      `is a child, and continues only with its parent; retry ${quoted(run.name('root') ?? parent)}`,
    );
  const refusal = refusalToRetry(threads, run);
  if (refusal) return refusal;
  const { discarded, thread } = run;
  if (discarded && !isFromStep)
    return refusedRetry(
      run,
      `has lost outcomes in an unfinished retry; repeat that with from_step ${quoted(discarded.step)}`,
    );
  const lostChild = lostChildOf(threads, run);
  if (lostChild !== undefined) return unsafeRetry(run, lostChild);
  if (threads.queue(thread).ids.length >= LIMITS.threadRuns) return fullThread(thread);
  return createSuccessor(threads, run);
}

/** Returns the failed run. It may be a child, which then repeats those calls when its parent continues it. */
export function discard(threads: Threads, run: StoredRun, action: DiscardOutcomes): RunOutcome {
  return refusalToRetry(threads, run) ?? discardOutcomes(threads, run, action);
}

function refusalToRetry(threads: Threads, run: StoredRun): Applied | undefined {
  const { successor, status } = run;
  if (successor !== undefined)
    return refusedRetry(
      run,
      `was continued by ${quoted(successor)}, which has expired or was deleted; send a new run`,
    );
  if (status !== 'failed') return refusedRetry(run, `is ${status}; only a failed run can be retried`);
  const reason = refusalToContinue(threads, run);
  return reason === undefined ? undefined : unsafeRetry(run, reason);
}

const refusedRetry = ({ id }: StoredRun, reason: string): Applied =>
  rejected('conflict', `run ${quoted(id)} ${reason}`);

function unsafeRetry(run: StoredRun, reason: string): Applied {
  return refusedRetry(
    run,
    `can't continue safely: ${reason}. To start over with the same idempotency keys, send a run with retry_of`,
  );
}

/** Reads only tags. A further obstacle, also of a descendant, becomes the error of that child when it is called. */
function lostChildOf({ commit }: Threads, run: StoredRun): string | undefined {
  const causes = new Set(run.setbacks.map((one) => one.run));
  const planned = new Set(run.discarded?.children.map(({ id }) => id));
  const lost = run.keptChildren.find(
    ({ id: name, run: id }) =>
      !planned.has(name) &&
      (causes.has(id) || !hasOutcome(commit, run, 'child', name)) &&
      hasLostResults(commit, id),
  );
  return lost && `the results of its child ${quoted(lost.id)} are gone`;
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
  const isLate = asked
    ? untilMs(asked) <= threads.commit.tsMs
    : run.unanswered.some((one) => one.id === question && one.timed_out);
  if (isLate) return rejected('conflict', `question ${quoted(question)} of run ${quoted(id)} has timed out`);
  if (!asked || run.isFinished)
    return rejected(
      'not_found',
      `run ${quoted(id)} is ${run.status}, and has no open question ${quoted(question)}`,
    );
  const by = threads.commit.provenance?.by ?? null;
  const order = run.needsLaterWorker ? threads.commit.nextOrder() : undefined;
  const given = { ...asked, until: undefined, value: parseExactJson(valueJson), by, order };
  const changes = {
    questions: questions.filter((one) => one.id !== question),
    answers: [...answers, given],
    // A retry from a step needs the order, but the answers of such a run are returned without it.
    ...(order === undefined &&
      run.hasErrorRules && {
        answer_orders: [...run.answerOrders, { id: question, number: threads.commit.nextOrder() }],
      }),
  };
  const answered = withAnswer(changes.questions.length > 0 ? run.with(changes) : woken(run.with(changes)));
  const refusal = refuseTooLarge(answered, limitBytes);
  if (refusal) return refusal;
  threads.save(answered);
  threads.setQueue(thread, {});
  return answered;
}

/** Ends the runs of a thread, the last one first, so that none of them starts. Returns `false` if some remain. */
export function endAll(
  threads: Threads,
  thread: string,
  end: (run: StoredRun) => unknown,
  spared?: ReadonlySet<string>,
): boolean {
  let hasProgressed = false;
  for (const id of [...threads.queue(thread).ids].reverse()) {
    if (spared?.has(id) || !threads.isUnfinished(id, thread)) continue;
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
  if (utf8Length(fields.toJson()) <= limitBytes) return undefined;
  const detail = `run ${quoted(id)} would exceed ${limitBytes} bytes with its input, questions, answers and output; store large values separately, and pass their ids`;
  return rejected('payload_too_large', detail, { limit_bytes: limitBytes });
}
