// A worker's turn on a thread, from the claim of its run to the report that ends the attempt.
import { withTraceparent } from '../sharing/trace.js';
import { jsonBytes } from '../streams/content.js';
import { reasonOf, unlessAborted, wait } from '../transport/waiting.js';
import type { Activity, Reason } from './activity.js';
import { Attempt, type Outcome } from './attempt.js';
import { type RunHandler, withRun } from './context.js';
import { type AttemptEnd, isRefusedContent, type Outbox } from './outbox.js';
import type { ClaimedRun } from './routes.js';

/** Options of `serve`. */
export interface ServeOptions {
  /** Serves the runs of this agent. Default: those without an agent. */
  readonly agent?: string | undefined;
  /** The number of runs that are processed at the same time. Default 1. */
  readonly concurrency?: number;
  /** Seconds after which another worker continues the runs of a worker that died. Default 15. */
  readonly ttlSeconds?: number;
  /** A run fails after this much time as `running`, or after its own limit if that is lower. Default: none. */
  readonly timeoutSeconds?: number | undefined;
  /** The longest wait for running effects and steps, after a shutdown, a question or an error. Default 20. */
  readonly drainSeconds?: number;
  /** The number of failed attempts without progress after which a run fails. Default 5. */
  readonly maxAttempts?: number;
  /** Milliseconds before the first retry after an error. The delay doubles with each retry, up to 5 minutes. Default 1,000. */
  readonly retryDelayMs?: number;
  /** The name of the worker. Default: a random name. */
  readonly owner?: string;
  /** Stops the worker. After their running effects and steps, it aborts its handlers, and other workers continue. */
  readonly signal?: AbortSignal;
  /** Receives the errors of handlers and requests, with the ids of their runs. Default: logs those of runs. */
  readonly onError?: (error: unknown, runId?: string) => void;
}

/** The time that an interrupted handler has to save its work. After that, the fence refuses its writes. */
const STOP_GRACE_MS = 3_000;
const HANDOVER_GRACE_MS = 1_000;
const DRAIN_SECONDS = 20;
/** Longer timers fire at once. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

export class Turn {
  private readonly attempt: Attempt;
  private readonly activity: Activity;
  private readonly drainMs: number;

  constructor(
    readonly claimed: ClaimedRun,
    outbox: Outbox,
    private readonly handler: RunHandler,
    private readonly options: ServeOptions,
  ) {
    this.attempt = new Attempt(claimed, outbox, (text) => this.warn(text));
    this.activity = this.attempt.activity;
    this.drainMs = Math.min((options.drainSeconds ?? DRAIN_SECONDS) * 1_000, MAX_TIMER_MS);
    claimed.lease.signal.addEventListener('abort', () => this.interrupt('lost'));
  }

  interrupt(reason: Reason): void {
    this.activity.interrupt(reason);
  }

  /** Lets the work under way finish, and then interrupts the handler. */
  async drain(): Promise<void> {
    const { activity } = this;
    activity.end('shutdown');
    await unlessAborted(activity.settled(this.drainMs), activity.signal).catch(() => undefined);
    activity.interrupt('shutdown');
  }

  async take(): Promise<void> {
    const { attempt, activity } = this;
    const { lease } = this.claimed;
    try {
      await attempt.load();
      const end: AttemptEnd = activity.ending ? { type: 'decline' } : await this.handle();
      if (activity.reason === 'lost') throw reasonOf(lease.signal.aborted ? lease.signal : activity.signal);
      await attempt.report(end).catch((error: unknown) => {
        if (!isRefusedContent(error)) throw error;
        return attempt.report(this.failure(error, true));
      });
    } catch (error) {
      // A run that was terminated or has timed out has already ended.
      if (activity.reason !== 'stopped') this.report('this worker could not continue it', error);
    }
    // The end has released the lease. After an error, a release would let the next claim repeat it at once.
    lease.letExpire();
  }

  private async handle(): Promise<AttemptEnd> {
    const { attempt, activity } = this;
    const context = attempt.context();
    let outcome: Outcome | undefined;
    const call = async (): Promise<void> => {
      let result: Outcome;
      try {
        activity.throwIfInterrupted();
        result = { output: (await this.handler(context)) ?? null };
      } catch (error) {
        result = { error };
      }
      if (!activity.reason) outcome = result;
      activity.end('ended');
    };
    const handling = withTraceparent(this.claimed.trace, () => withRun(context, call));
    const ended = handling.then(() => activity.settled(this.drainMs));
    await unlessAborted(ended, activity.signal).catch(async () => {
      const over = new AbortController();
      const graceMs = activity.reason === 'stopped' ? STOP_GRACE_MS : HANDOVER_GRACE_MS;
      await Promise.race([handling.then(() => activity.settled(graceMs)), wait(graceMs, over.signal)]);
      over.abort();
    });
    activity.interrupt('ended');
    const end = attempt.endOf(outcome);
    if (end.type === 'error') return this.failure(end.error, false);
    try {
      if (end.type === 'done') jsonBytes(end.output);
      return end;
    } catch (error) {
      return this.failure(error, true);
    }
  }

  private failure(error: unknown, isRefused: boolean): AttemptEnd {
    this.report(`attempt ${this.claimed.run.attempts} failed`, error);
    return this.attempt.failure(error, isRefused);
  }

  private report(problem: string, error: unknown): void {
    if (this.options.onError) this.options.onError(error, this.claimed.run.id);
    else this.warn(`${problem}:`, error);
  }

  private warn(text: string, ...details: readonly unknown[]): void {
    // eslint-disable-next-line no-console -- The only output that every runtime has.
    console.warn('%s', `agentstate: run ${JSON.stringify(this.claimed.run.id)}: ${text}`, ...details);
  }
}
