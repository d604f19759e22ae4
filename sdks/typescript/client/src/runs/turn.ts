// A worker's turn on a thread, from the claim of its run to the report that ends the attempt.
import { RunFailed } from '../errors.js';
import { jsonBytes } from '../streams/content.js';
import { reasonOf, unlessAborted, wait } from '../transport/waiting.js';
import { textOf } from '../work.js';
import { Attempt, type Reason } from './attempt.js';
import { type RunHandler, withRun } from './context.js';
import { type AttemptEnd, isOverQuota, isRefusedContent, type Outbox } from './outbox.js';
import type { ClaimedRun } from './routes.js';

/** Options of `serve`. */
export interface ServeOptions {
  /** The number of runs that are processed at the same time. Default 1. */
  readonly concurrency?: number;
  /** Seconds after which another worker continues the runs of a worker that died. Default 15. */
  readonly ttlSeconds?: number;
  /** The number of failed attempts after which a run fails. Default 5. */
  readonly maxAttempts?: number;
  /** Milliseconds before the first retry after an error. The delay doubles with each retry, up to 5 minutes. Default 1,000. */
  readonly retryDelayMs?: number;
  /** The name of the worker. Default: a random name. */
  readonly owner?: string;
  /** Stops the worker. That aborts the signals of its handlers, and other workers continue their runs at once. */
  readonly signal?: AbortSignal;
  /** Receives the errors of handlers and requests, with the ids of their runs. Default: logs those of runs. */
  readonly onError?: (error: unknown, runId?: string) => void;
}

/** The time that an interrupted handler has to save its work. After that, the fence refuses its writes. */
const STOP_GRACE_MS = 3_000;
const HANDOVER_GRACE_MS = 1_000;
const ERROR_CHARACTERS = 16_384;

export class Turn {
  private readonly attempt: Attempt;

  constructor(
    readonly claimed: ClaimedRun,
    outbox: Outbox,
    private readonly handler: RunHandler,
    private readonly options: ServeOptions,
  ) {
    this.attempt = new Attempt(claimed, outbox);
    claimed.lease.signal.addEventListener('abort', () => this.interrupt('lost'));
  }

  interrupt(reason: Reason): void {
    this.attempt.interrupt(reason);
  }

  async take(): Promise<void> {
    const { attempt } = this;
    const { lease } = this.claimed;
    try {
      await attempt.load();
      const end: AttemptEnd = attempt.reason ? { type: 'decline' } : await this.handle();
      if (attempt.reason === 'lost') throw reasonOf(lease.signal.aborted ? lease.signal : attempt.signal);
      await attempt.end(end).catch((error: unknown) => {
        if (!isRefusedContent(error)) throw error;
        return attempt.end(this.failure(error));
      });
    } catch (error) {
      // A run whose thread was terminated has already ended.
      if (attempt.reason !== 'stopped') this.report('this worker could not continue it', error);
    }
    // The end has released the lease. After an error, a release would let the next claim repeat it at once.
    lease.letExpire();
  }

  private async handle(): Promise<AttemptEnd> {
    const { attempt } = this;
    const outcome: { output?: unknown; error?: unknown } = {};
    const context = attempt.context();
    const handling = withRun(context, async () => {
      try {
        attempt.throwIfInterrupted();
        const output = (await this.handler(context)) ?? null;
        jsonBytes(output);
        // A handler that catches its interruption may have stopped halfway.
        if (!attempt.reason) outcome.output = output;
      } catch (error) {
        outcome.error = error;
      }
    });
    await unlessAborted(handling, attempt.signal).catch(async () => {
      const ended = new AbortController();
      const graceMs = attempt.reason === 'stopped' ? STOP_GRACE_MS : HANDOVER_GRACE_MS;
      await Promise.race([handling, wait(graceMs, ended.signal)]);
      ended.abort();
    });
    attempt.interrupt('ended');
    if (attempt.reason !== 'ended' && !('output' in outcome)) return { type: 'hand_over' };
    const questions = Array.from(attempt.questions, ([id, data]) => ({ id, data }));
    if ('error' in outcome && questions.length === 0) return this.failure(outcome.error);
    attempt.restart();
    return questions.length > 0 ? { type: 'wait', questions } : { type: 'done', output: outcome.output };
  }

  private failure(error: unknown): AttemptEnd {
    this.report(`attempt ${this.claimed.run.attempts} failed`, error);
    const [message, { stack }] = [textOf(error), Object(error) as { readonly stack?: unknown }];
    const text =
      typeof stack !== 'string' ? message : stack.includes(message) ? stack : `${message}\n${stack}`;
    // A full namespace would refuse the same write again, after its work was repeated.
    const isFull = this.attempt.hasLostResult || isOverQuota(error);
    // By its name, because a program can load this package twice.
    const isFinal = isFull || (error instanceof Error && error.name === RunFailed.name);
    return {
      type: isFinal ? 'fail' : 'retry',
      error: text.slice(0, ERROR_CHARACTERS) || 'an error without a message',
    };
  }

  private report(problem: string, error: unknown): void {
    const { id } = this.claimed.run;
    if (this.options.onError) return this.options.onError(error, id);
    // eslint-disable-next-line no-console -- The only output that every runtime has.
    console.warn('%s', `agentstate: run ${JSON.stringify(id)}: ${problem}:`, error);
  }
}
