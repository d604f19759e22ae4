// The report that an error of a handler leads to: another attempt, or the end of the run.
import { ChildRunError, QuestionTimeoutError, RetryLater, RunFailed } from '../errors.js';
import { STORE_A_FILE } from './effects.js';
import { type AttemptEnd, isOverQuota } from './outbox.js';
import type { Closing } from './replay/messages.js';
import { causesOf, isErrorOf, traceOf } from './stored-errors.js';

/** Another attempt would get these errors again. */
const FINAL_ERRORS = [RunFailed, ChildRunError, QuestionTimeoutError];

/** `isUnstorable`: the error is the refusal of a value that is too large or not JSON. */
export function endAfter(error: unknown, isUnstorable: boolean): AttemptEnd {
  const causes = causesOf(error);
  // A full namespace would refuse the same write again, after its work was repeated.
  const isFull = causes.some(isOverQuota);
  const text = `${traceOf(error) || 'an error without a message'}${isUnstorable && !isFull ? `\n${STORE_A_FILE}` : ''}`;
  const later = causes.find((cause) => isErrorOf(cause, RetryLater)) as RetryLater | undefined;
  // A handler can wrap the error of a child or a timeout to request a retry.
  const isFinal =
    causes.some((cause) => isErrorOf(cause, RunFailed)) ||
    FINAL_ERRORS.some((kind) => isErrorOf(error, kind));
  if (isUnstorable || isFull || (isFinal && later !== causes[0])) return { type: 'fail', error: text };
  return { type: 'retry', error: text, delay_seconds: later?.seconds };
}

/** JavaScript has no class for timeouts. Any error may be one, unless it requests something or the runtime reports a bug. */
export function isPossibleTimeout(error: unknown, end: AttemptEnd): boolean {
  const isBug = [TypeError, ReferenceError, RangeError, SyntaxError].some((kind) => isErrorOf(error, kind));
  return !isBug && end.type === 'retry' && end.delay_seconds === undefined;
}

/** The name that `AbortSignal.timeout` and most libraries use. */
export const isTimeoutError = (error: unknown): boolean =>
  (Object(error) as Partial<Error>).name === 'TimeoutError' || isErrorOf(error, { name: 'TimeoutError' });

/** A stuck replay is retried, because its machine or a request may only have been slow. */
export function replayError(closing: Closing & { readonly as: 'divergence' | 'stuck' }): Error {
  const { expected, actual } = closing;
  if (closing.as === 'stuck')
    return new Error(
      `the replay is stuck: ${actual} waits for ${expected}, as in an earlier attempt; keep the parallel steps and the timeouts of unfinished runs`,
    );
  const deviation = actual === undefined ? 'has returned' : `calls ${actual}`;
  return new RunFailed(
    `the replay ${deviation} where an earlier attempt called ${expected}; make the decision within once, or pass the error's class in its option errors`,
  );
}
