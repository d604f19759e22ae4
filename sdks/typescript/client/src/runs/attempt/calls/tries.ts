// The tries of one call of `once` under a retry policy. For the replay machine, they are one function with sleeps inside. So
// the handler sees no error of them, a delay is an ordinary wait, and a worker of 0.4 just calls the function again.
import {
  ChildRunError,
  ConfigurationError,
  MAX_SECONDS,
  OnceInterruptedError,
  QuestionTimeoutError,
  RetryLater,
  RunFailed,
  RunInterrupted,
} from '../../../errors.js';
import { beginningOf } from '../../../unicode.js';
import type { StepRetry } from '../../context.js';
import type { StoredTries } from '../../protocol/routes.js';
import { checkedSeconds, REPEATED_NAME_BYTES } from '../../run.js';
import { causesOf, isErrorOf } from '../../stored-errors.js';
import { placeOf } from '../journal.js';
import type { AttemptParts } from '../parts.js';

const ATTEMPTS = 5;
/** A result lists the sleeps of its tries. */
const MAX_ATTEMPTS = 1_000;
const DELAY_SECONDS = 1;
const MAX_DELAY_SECONDS = 60;
/** A delay is up to this share longer, so that the runs of one outage don't return together. */
const JITTER = 0.25;
const OPTIONS = ['attempts', 'delaySeconds', 'maxDelaySeconds', 'when'];
/** Another call would get these errors again, or must not start. */
const NEVER_RETRIED = [RunFailed, ChildRunError, QuestionTimeoutError, OnceInterruptedError, RunInterrupted];

/** Throws a `ConfigurationError` unless the policy is valid. */
export function checkedPolicy(policy: StepRetry | undefined): StepRetry | undefined {
  const given: unknown = policy;
  if (policy === undefined) return undefined;
  if (typeof given !== 'object' || given === null || Object.keys(given).some((key) => !OPTIONS.includes(key)))
    throw new ConfigurationError(`retry must be an object with some of the options ${OPTIONS.join(', ')}`);
  const { attempts = ATTEMPTS, when } = policy;
  if (!Number.isInteger(attempts) || attempts < 1 || attempts > MAX_ATTEMPTS)
    throw new ConfigurationError(
      `retry.attempts is ${attempts}; use a whole number from 1 to ${MAX_ATTEMPTS}`,
    );
  if (when !== undefined && typeof when !== 'function')
    throw new ConfigurationError('retry.when is not a function; pass one that takes the error');
  checkedSeconds('retry.delaySeconds', policy.delaySeconds);
  checkedSeconds('retry.maxDelaySeconds', policy.maxDelaySeconds);
  return policy;
}

export const isNeverRetried = (error: unknown): boolean =>
  causesOf(error).some((cause) => NEVER_RETRIED.some((kind) => isErrorOf(cause, kind)));

export class Tries {
  private stored: StoredTries | undefined;

  /** `call` is the number of the call. */
  constructor(
    private readonly parts: AttemptParts,
    private readonly name: string,
    private readonly call: string,
  ) {
    this.stored = parts.journal.results.get(placeOf('error', name, 'tries'))?.replay?.tries;
  }

  /** Distinguishes the calls inside the next try from those of the earlier ones. */
  get path(): string {
    return this.stored ? `t${this.stored.failed}.` : '';
  }

  /** The places that the failed tries of this call have reached. */
  get reached(): readonly string[] {
    const { stored } = this;
    if (stored?.call !== this.call) return [];
    return this.own ? stored.nested : [...stored.nested, placeOf('sleep', this.sleepName(stored))];
  }

  /** The sleep before the next try. */
  get backoff(): { readonly name: string; readonly seconds: number } | undefined {
    const { own } = this;
    return own && { name: this.sleepName(own), seconds: own.seconds };
  }

  /** Records a failed try, if the policy grants another one. Throws if its function `when` is faulty. */
  retries(policy: StepRetry, error: unknown, nested: ReadonlySet<string>): boolean {
    const { claimed, journal } = this.parts;
    const failed = (this.stored?.failed ?? 0) + 1;
    const before = this.own?.before ?? failed - 1;
    const seconds =
      failed - before < (policy.attempts ?? ATTEMPTS) ? delayOf(policy, error, failed - before) : undefined;
    if (seconds === undefined) return false;
    this.stored = { failed, before, seconds, run: claimed.run.id, call: this.call, nested: [...nested] };
    journal.setRecord(this.name, 'tries', { tries: this.stored });
    return true;
  }

  /** A later call with the same name has all its tries again, and so has the call in a successor. */
  private get own(): StoredTries | undefined {
    const { stored } = this;
    return stored?.run === this.parts.claimed.run.id && stored.call === this.call ? stored : undefined;
  }

  private sleepName({ failed }: StoredTries): string {
    return `${beginningOf(this.name, REPEATED_NAME_BYTES)} (retry ${failed})`;
  }
}

/** Returns the seconds before the next try; `undefined` if the error is not worth one. */
function delayOf(policy: StepRetry, error: unknown, failures: number): number | undefined {
  const { delaySeconds = DELAY_SECONDS, maxDelaySeconds = Math.max(delaySeconds, MAX_DELAY_SECONDS) } =
    policy;
  const later = causesOf(error).find((cause) => isErrorOf(cause, RetryLater)) as RetryLater | undefined;
  const decision: unknown = later?.seconds ?? (policy.when ? (policy.when(error) ?? false) : true);
  if (decision === false) return undefined;
  // NaN is the number of a missing header.
  if (decision === true || Number.isNaN(decision))
    return Math.min(delaySeconds * 2 ** (failures - 1) * (1 + Math.random() * JITTER), maxDelaySeconds);
  if (typeof decision === 'number') return Math.min(Math.max(0, decision), MAX_SECONDS);
  throw new ConfigurationError(
    `it has returned a value of the type ${typeof decision}; return true, false or seconds`,
  );
}
