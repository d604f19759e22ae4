// A run waits without a worker for answers, sleeps and children. It continues when a sleep is over, a question has timed
// out, all its questions are answered, or all its children have finished.
import { parseExactJson, type SleepStart, type WaitEnd, type WaitPoint } from '#contracts';
import {
  isQuestionTimeout,
  type Question,
  type QuestionTimeout,
  type RunChanges,
  type StoredRun,
  timeText,
} from './stored-run';
import { after } from './transitions';

/** The delay of a wake while other children are unfinished. It grows until the run starts something new. */
const EARLY_WAKE_MS = 1_000;
const EARLY_WAKE_FACTOR = 4;
const EARLY_WAKE_STEPS = 8;

export function withSleep(run: StoredRun, { name, receives, topic }: SleepStart, dueMs: number): StoredRun {
  const { sleeps } = run;
  if (sleeps.some(({ id }) => id === name)) return run;
  const until = receives && dueMs === Infinity ? undefined : timeText(dueMs);
  return run.with({
    sleeps: [...sleeps, { id: name, until, receives, topic }],
    later_worker: true,
    ...(receives && { wakes: true }),
  });
}

/** Returns a run with the open questions of an attempt. One that was asked before keeps its data and its time. */
export function withQuestions(run: StoredRun, point: WaitPoint, nowMs: number, early?: true): StoredRun {
  const answered = new Set(run.answers.map(({ id }) => id));
  const known = new Map([...run.unanswered, ...run.questions].map((one) => [one.id, one]));
  const questions: Question[] = [];
  const timeouts: QuestionTimeout[] = [];
  for (const { id, dataJson, timeoutMs, ...repetition } of point.questions) {
    if (answered.has(id) || known.get(id)?.timed_out) continue;
    // A worker of 0.4 sends only the id of a discarded question, and expects no event for it.
    if (run.hasErrorRules && known.get(id)?.discarded && repetition.repeats !== undefined) known.delete(id);
    const until = timeoutMs === undefined ? undefined : timeText(nowMs + timeoutMs);
    questions.push(
      reopened(run, known.get(id), nowMs) ?? {
        id,
        data: parseExactJson(dataJson),
        until,
        early,
        ...repetition,
      },
    );
    if (timeoutMs !== undefined && !known.has(id) && run.hasStayRules) timeouts.push({ id, ms: timeoutMs });
    known.delete(id);
  }
  const isLater = point.questions.some(({ timeoutMs, name }) => (timeoutMs ?? name) !== undefined);
  return run.with({
    questions,
    ...((known.size > 0 || run.fields.has('unanswered')) && { unanswered: [...known.values()] }),
    ...(isLater && { later_worker: true }),
    // A successor starts them again.
    ...(timeouts.length > 0 && {
      question_timeouts: [
        ...run.fields.items('question_timeouts', isQuestionTimeout).filter(({ id }) => !answered.has(id)),
        ...timeouts,
      ],
    }),
  });
}

/** A discarded question has lost its timer, and a worker of 0.4 doesn't report its timeout again. */
function reopened(run: StoredRun, question: Question | undefined, nowMs: number): Question | undefined {
  if (!run.hasErrorRules || !question?.discarded || question.until !== undefined) return question;
  const timeout = run.fields
    .items('question_timeouts', isQuestionTimeout)
    .find(({ id }) => id === question.id);
  return timeout ? { ...question, until: timeText(nowMs + timeout.ms) } : question;
}

/** Returns the questions that have no `waiting` event yet. */
export function newQuestions(before: StoredRun, run: StoredRun): readonly Question[] {
  const known = new Map([...before.unanswered, ...before.questions].map((one) => [one.id, one]));
  return run.questions.filter(({ id, discarded }) => {
    const earlier = known.get(id);
    return !earlier || (before.hasErrorRules && earlier.discarded === true && !discarded);
  });
}

/** Marks the events up to a wait, and those of its new questions, as valid. */
export function withLastWait(before: StoredRun, run: StoredRun, { offset, place }: WaitPoint): StoredRun {
  if (offset === undefined) return run;
  return run.with({
    interrupted: false,
    last_wait: { offset: offset + newQuestions(before, run).length, place },
  });
}

/** Returns a run after an attempt that has ended with waits. Some of them may have ended during that attempt. */
export function afterWait(
  running: StoredRun,
  end: WaitEnd,
  nowMs: number,
  { hasStayed = false } = {},
): StoredRun {
  const { sleeps = [], children = [] } = end;
  const asked = withQuestions(running, end, nowMs);
  const { questions } = asked;
  const hasLastWait = asked.needsLaterWorker || hasStayed;
  if (!hasLastWait && questions.length === 0) return after(asked, 'hand_over');
  const asleep = after(asked, questions.length > 0 ? 'wait' : 'pause', {
    interrupted: false,
    ...(asked.needsLaterWorker && { paused: questions.length === 0 }),
  });
  const run = hasLastWait ? withLastWait(running, asleep, end) : asleep;
  const openSleeps = new Set(run.sleeps.map(({ id }) => id));
  const timedOut = new Set(run.unanswered.flatMap(({ id, timed_out: isOver }) => (isOver ? id : [])));
  const openChildren = new Set(run.children);
  const finished = children.filter((name) => !openChildren.has(name)).length;
  const isOver =
    sleeps.some((name) => !openSleeps.has(name)) ||
    end.questions.some(({ id }) => timedOut.has(id)) ||
    (end.questions.length > 0 && questions.length === 0) ||
    (finished > 0 && finished === children.length);
  return isOver ? woken(run) : finished > 0 ? wokenSoon(run, nowMs) : run;
}

/** Returns a run that a worker can claim. Its open questions can still be answered. */
export function woken(run: StoredRun): StoredRun {
  if (!run.isAsleep) return run;
  return after(run, 'wake', { wake_at: null, ...(run.fields.has('paused') && { paused: false }) });
}

/** A branch of the handler may wait for only one child, but a parent must not restart for each of a hundred. */
export function wokenSoon(run: StoredRun, nowMs: number): StoredRun {
  if (!run.isAsleep || run.needsReplay || run.time('wake_at') < Infinity) return run;
  const wakes = run.count('early_wakes');
  const delayMs = EARLY_WAKE_MS * EARLY_WAKE_FACTOR ** Math.min(wakes, EARLY_WAKE_STEPS);
  return run.with({ wake_at: timeText(nowMs + delayMs), early_wakes: wakes + 1 });
}

/** Starts counting the time of work, if the run or its claim has a limit on that. */
export function workTimer(run: StoredRun, nowMs: number, claimLimitMs = Infinity): RunChanges {
  const leftMs = Math.min(run.count('timeout_ms') || Infinity, claimLimitMs) - run.count('worked_ms');
  if (leftMs === Infinity) return {};
  return { running_at: timeText(nowMs), timeout_at: timeText(nowMs + Math.max(0, leftMs)) };
}

/** Adds the time of the attempt that ends, if the run has a limit on that. */
export function withWorkedTime(run: StoredRun, nowMs: number): StoredRun {
  const sinceMs = run.time('running_at');
  if (sinceMs === Infinity) return run;
  const workedMs = run.count('worked_ms') + Math.max(0, nowMs - sinceMs);
  return run.with({ worked_ms: workedMs, running_at: null, timeout_at: null });
}
