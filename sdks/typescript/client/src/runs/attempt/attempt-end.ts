// The report that an error of a handler leads to: another attempt, or the end of the run.
import {
  ChildRunError,
  OnceInterruptedError,
  QuestionTimeoutError,
  RetryLater,
  RunFailed,
} from '../../errors.js';
import { STORE_A_FILE } from './calls/effects.js';
import { type AttemptEnd, isOverQuota } from '../protocol/outbox.js';
import type { Closing } from '../replay/messages.js';
import { causesOf, isErrorOf, traceOf } from '../stored-errors.js';

/** Another attempt would get these errors again. */
const FINAL_ERRORS = [RunFailed, ChildRunError, QuestionTimeoutError, OnceInterruptedError];

/** The reason for which another attempt is in vain, besides the class of the error. */
export type Obstacle =
  /** The error is the refusal of a value that is too large or not JSON. */
  | { readonly type: 'unstorable' }
  /** The retry policy of a step has given up, or the handler has continued after its error. */
  | { readonly type: 'given up' | 'stored'; readonly step: string };

function explanationOf(obstacle: Obstacle): string {
  if (obstacle.type === 'unstorable') return STORE_A_FILE;
  const step = JSON.stringify(obstacle.step);
  return obstacle.type === 'given up'
    ? `The retry policy of step ${step} has given up.`
    : `The handler has continued after the error of step ${step}, so another attempt would get that error again. To call a step again first, give it the option retry.`;
}

export function endAfter(error: unknown, obstacle: Obstacle | undefined): AttemptEnd {
  const causes = causesOf(error);
  // A full namespace would refuse the same write again, after its work was repeated.
  const isFull = causes.some(isOverQuota);
  const later = causes.find((cause) => isErrorOf(cause, RetryLater)) as RetryLater | undefined;
  // A handler can wrap the error of a child or a timeout to request a retry.
  const isFinal =
    causes.some((cause) => isErrorOf(cause, RunFailed)) ||
    FINAL_ERRORS.some((kind) => isErrorOf(error, kind));
  const isExplained = obstacle && !isFull && (!isFinal || obstacle.type === 'unstorable');
  const text = `${traceOf(error) || 'an error without a message'}${isExplained ? `\n${explanationOf(obstacle)}` : ''}`;
  if (obstacle || isFull || (isFinal && later !== causes[0])) return { type: 'fail', error: text };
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
    `the replay ${deviation} where an earlier attempt called ${expected}; make the decision within once, or pass the error's class in its option errors. To discard that earlier call, retry the run from its step`,
  );
}
