// The calls behind the error of a handler. They determine whether another attempt, or a successor, would get it again.
import { RetryLater } from '../../errors.js';
import type { Cause } from '../protocol/routes.js';
import { causesOf, isErrorOf } from '../stored-errors.js';
import type { Obstacle } from './attempt-end.js';
import type { FailedCall } from './calls/effect-errors.js';
import { placeOf } from './journal.js';

export interface Verdict {
  readonly obstacle: Obstacle | undefined;
  /** The calls whose errors are stored. It is empty if a replay would call one of the failed functions again. */
  readonly causes: readonly Cause[];
}

const encloses = (outer: FailedCall, inner: FailedCall): boolean =>
  outer.nested.includes(placeOf('once', inner.name));

/** `effects` are the calls of `once` behind the error, and `waits` all failed waits by their errors. */
export function verdictOn(
  error: unknown,
  effects: readonly FailedCall[],
  waits: ReadonlyMap<unknown, Cause>,
): Verdict {
  const kept = effects.filter(({ isKept }) => isKept);
  const failedWaits = causesOf(error).flatMap((cause) => waits.get(cause) ?? []);
  // A function that has only passed on a stored error gets it again, and one inside a stored error is not reached.
  const repeated = effects.filter(
    (call) =>
      !call.isKept &&
      !waits.has(call.error) &&
      !kept.some((other) => encloses(call, other) || encloses(other, call)),
  );
  const causes =
    repeated.length > 0 ? [] : [...kept.map(({ name }) => ({ kind: 'once', name }) as const), ...failedWaits];
  const requestsRetry = isErrorOf(error, RetryLater) && !effects.some((call) => call.error === error);
  const givenUp = repeated.filter(({ isGivenUp }) => isGivenUp);
  const isExhausted = (call: FailedCall): boolean =>
    givenUp.some((other) => other === call || encloses(other, call));
  const [first] = [...givenUp, ...kept];
  const isInVain = first && failedWaits.length === 0 && !requestsRetry && repeated.every(isExhausted);
  return {
    causes,
    obstacle: isInVain ? { type: first.isGivenUp ? 'given up' : 'stored', step: first.name } : undefined,
  };
}
