// The errors of a tool that a framework must not show to its model.
import { RetryLater, RunFailed } from '../../errors.js';
import { causesOf, isErrorOf } from '../stored-errors.js';

/** For adapters: whether an error is or wraps a `RetryLater` or a `RunFailed`. */
export const isErrorForWorker = (error: unknown): boolean =>
  causesOf(error).some((cause) => isErrorOf(cause, RetryLater) || isErrorOf(cause, RunFailed));
