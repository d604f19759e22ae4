// Reports why a worker gets no work, no stops or no outcomes, and repeats its requests after an outage.
import { ApiError } from '../../errors.js';
import { isTransient } from '../../transport/sender.js';
import { backoffMs, wait } from '../../transport/waiting.js';
import { OUTAGE_DELAYS, textOf } from '../../work.js';
import type { ServeOptions } from './turn.js';

/** The time between two warnings with the same activity and error code. */
const WARNING_INTERVAL_MS = 30_000;

/** Groups that are unavailable for this long have more than an election. */
const LASTING_OUTAGE_MS = 30_000;

const PROBLEMS = {
  claim: "can't claim runs",
  stops: "can't watch for stops, so it may not start or stop runs",
  outcomes: "can't watch for the ends of waits, so handlers continue late",
  news: "can't get the news of its runs, so stops and answers arrive late",
  objects: "can't read the changes of its runs, so stops and answers arrive late",
};

/** A kind of request that a worker repeats. */
export type Activity = keyof typeof PROBLEMS;

/** Unlike an election or a restart, these last until an operator acts. */
const isLasting = (error: unknown): boolean =>
  error instanceof ApiError && (error.status === 429 || error.code === 'not_ready');

/** The errors of a worker that belong to no run. */
export class WorkerErrors {
  private readonly warnedMs = new Map<string, number>();
  /** The time since which every claim has had a warning. */
  private incompleteSinceMs: number | undefined;

  /** `scope` is the worker's namespace or pattern. */
  constructor(
    private readonly scope: string,
    private readonly onError: ServeOptions['onError'],
  ) {}

  /** Calls `work` until the signal is aborted, also after an outage of the server. Throws any other error. */
  async repeat(activity: Activity, work: () => Promise<void>, signal: AbortSignal): Promise<void> {
    // A function, because the compiler assumes that the property doesn't change.
    const isEnding = (): boolean => signal.aborted;
    for (let failures = 0; !isEnding();) {
      try {
        await work();
        failures = 0;
      } catch (error) {
        if (isEnding()) return;
        if (!isTransient(error)) throw error;
        this.failed(activity, error);
        await wait(backoffMs(++failures, OUTAGE_DELAYS), signal).catch(() => undefined);
      }
    }
  }

  /** A request has failed after all its retries. */
  failed(activity: Activity, error: unknown, namespace: string = this.scope): void {
    if (this.onError) this.onError(error, undefined, namespace);
    else if (this.isDue(activity, error)) warn(activity, error, namespace);
  }

  /** An attempt has failed, and the client repeats it. After `not_ready`, another node usually serves the next one. */
  retried(activity: Activity, error: unknown): void {
    const isRateLimited = error instanceof ApiError && error.status === 429;
    if (!this.onError || isRateLimited) this.hindered(activity, error);
  }

  /** The activity continues in spite of a problem that no retry of its request has solved. */
  hindered(activity: Activity, error: unknown): void {
    if (!this.onError) this.failed(activity, error);
    else if (isLasting(error) && this.isDue(activity, error)) this.failed(activity, error);
  }

  /** A claim has succeeded. It has a warning if some groups of the pool are unavailable. */
  claimed(warning: ApiError | undefined): void {
    if (warning === undefined) {
      this.incompleteSinceMs = undefined;
      return;
    }
    const nowMs = performance.now();
    this.incompleteSinceMs ??= nowMs;
    if (!this.onError || nowMs - this.incompleteSinceMs >= LASTING_OUTAGE_MS) this.hindered('claim', warning);
  }

  private isDue(activity: Activity, error: unknown): boolean {
    const cause = `${activity} ${error instanceof ApiError ? error.code : ''}`;
    const nowMs = performance.now();
    if (nowMs - (this.warnedMs.get(cause) ?? -Infinity) < WARNING_INTERVAL_MS) return false;
    this.warnedMs.set(cause, nowMs);
    return true;
  }
}

function warn(activity: Activity, error: unknown, namespace: string): void {
  const worker = `the worker for ${JSON.stringify(namespace)}`;
  // eslint-disable-next-line no-console -- The only output that every runtime has.
  console.warn('%s', `agentstate: ${worker} ${PROBLEMS[activity]}: ${textOf(error)}`);
}
