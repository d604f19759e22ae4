// A worker's turn on a thread, from the claim of its run to the report that ends the attempt.
import type { StoredObject } from '../../objects.js';
import { jsonBytes } from '../../streams/content.js';
import { reasonOf } from '../../transport/waiting.js';
import { Attempt, type WorkerParts } from '../attempt/attempt.js';
import { buffersIn } from '../attempt/calls/bytes.js';
import { type RunHandler, type StepRetry, withRun, type WorkerRunContext } from '../context.js';
import type { Driver, Reason } from '../attempt/driver.js';
import { type AttemptEnd, isRefusedContent } from '../protocol/outbox.js';
import type { ClaimedRun, Outcomes } from '../protocol/routes.js';
import { attempts, noteReturn, noteStart } from '../tenancy.js';

export type Handler = RunHandler<unknown, unknown, WorkerRunContext>;

/** Options of `serve`. */
export interface ServeOptions {
  /** With a single handler, serves the runs of this agent. Default: those without an agent. */
  readonly agent?: string | undefined;
  /** The number of runs that are processed at the same time. One that only waits doesn't count. Default 1. */
  readonly concurrency?: number;
  /**
   * A handler that waits this long without a new call is suspended, and replayed after its wait. With 0, every wait causes
   * a replay, which is useful in tests. Default: `AGENTSTATE_SUSPEND_AFTER_SECONDS`, or 60.
   */
  readonly suspendAfterSeconds?: number | undefined;
  /** The number of waiting handlers that stay in memory. Beyond it, the oldest one leaves, and is replayed later. Default 250. */
  readonly maxStaying?: number | undefined;
  /** Seconds after which another worker continues the runs of a worker that died. Default 15. */
  readonly ttlSeconds?: number;
  /** A run fails after this much time as `running`, or after its own limit if that is lower. Default: none. */
  readonly timeoutSeconds?: number | undefined;
  /** The longest wait for running effects and steps, after a shutdown or the end of their handler. Default 20. */
  readonly drainSeconds?: number;
  /** The number of failed attempts without progress after which a run fails. Default 5. */
  readonly maxAttempts?: number;
  /** Milliseconds before the first retry after an error. The delay doubles with each retry, up to 5 minutes. Default 1,000. */
  readonly retryDelayMs?: number;
  /** The retry policy of the effects that have none of their own. Default: none. */
  readonly retry?: StepRetry | undefined;
  /**
   * Names the deployed code, and turns on two strict rules: a replay starts no new effect before it has reached those that
   * this version has stored, and only a `TimeoutError` keeps a wait open. Default: `AGENTSTATE_WORKER_VERSION`.
   */
  readonly version?: string | undefined;
  /** The name of the worker. Default: a random name. */
  readonly owner?: string;
  /** Stops the worker. After their running effects and steps, it aborts its handlers, and other workers continue. */
  readonly signal?: AbortSignal;
  /**
   * Receives the errors of handlers and requests, with the id of their run and its namespace. An error of the whole worker
   * has its namespace or pattern. Default: logs warnings, and repeats one of the whole worker at most every 30 seconds.
   */
  readonly onError?: (error: unknown, runId?: string, namespace?: string) => void;
}

/** The time that the handler of a stopped run has to save its work. After that, the fence refuses its writes. */
const STOP_GRACE_MS = 3_000;
/** The time for the `finally` blocks of a closed attempt, before its worker may exit. */
const UNWIND_GRACE_MS = 1_000;
/** A staying handler can take a slot during a claim. The claimed run waits this long, and is then left to other workers. */
const SLOT_WAIT_MS = 250;

const INTERRUPTIONS: Partial<Record<AttemptEnd['type'], Reason>> = { wait: 'waits', hand_over: 'shutdown' };

export class Turn {
  private readonly attempt: Attempt;
  private readonly driver: Driver;
  private readonly warnings = new Set<string>();
  private handling: Promise<void> | undefined;

  constructor(
    readonly claimed: ClaimedRun,
    private readonly worker: WorkerParts,
    private readonly handler: Handler,
    private readonly options: ServeOptions,
  ) {
    const warn = (text: string): void => {
      if (!this.warnings.has(text)) this.warn(text);
      this.warnings.add(text);
    };
    this.attempt = new Attempt(claimed, worker, {
      warn,
      report: (problem, error) => this.report(problem, error),
    });
    this.driver = this.attempt.driver;
    claimed.lease.signal.addEventListener('abort', () => {
      // The end of a closed attempt releases the lease, so a renewal can fail before its response arrives.
      if (!this.driver.isClosed) this.interrupt('lost');
    });
  }

  interrupt(reason: Reason): void {
    this.driver.interrupt(reason);
  }

  /** A child that a retry can continue first gets time for its running effect. The response to that result interrupts it. */
  stop({ body }: StoredObject): void {
    const { driver } = this;
    const { kept, status, error } = Object(body) as Readonly<Record<string, unknown>>;
    if (status === 'failed') this.attempt.spans.failRun(String(error));
    if (kept !== true || !driver.scopes.hasRunningEffect) return this.interrupt('stopped');
    void isWithin(STOP_GRACE_MS, driver.closed).then(() => driver.isClosed || this.interrupt('stopped'));
  }

  receive(outcomes: Outcomes): void {
    this.attempt.receive(outcomes);
  }

  /** Lets the work under way finish, and then closes the attempt. */
  async drain(): Promise<void> {
    if (this.handling) this.driver.send({ type: 'leave' });
    else this.interrupt('shutdown');
    await this.driver.closed;
  }

  async take(): Promise<void> {
    const { attempt, driver, claimed } = this;
    const { lease } = claimed;
    let end: AttemptEnd = { type: 'decline' };
    let reported: AttemptEnd | undefined;
    try {
      const hasSlot = await isWithin(SLOT_WAIT_MS, this.worker.slots.admit(claimed));
      if (hasSlot) await attempt.load();
      if (hasSlot && !driver.isClosed) end = await this.handle();
      if (driver.reason === 'lost') throw reasonOf(lease.signal.aborted ? lease.signal : driver.signal);
      // Before the report, because a write can be refused before the response to that report arrives.
      if (end.type === 'done' || end.type === 'fail') attempts().finished.add(lease);
      reported = await this.reportEnd(end);
    } catch (error) {
      attempts().finished.delete(lease);
      // A run that was terminated or has timed out has already ended.
      if (driver.reason !== 'stopped') this.report('this worker could not continue it', error);
    } finally {
      // The end has released the lease. After an error, a release would let the next claim repeat it at once.
      lease.letExpire();
      attempt.spans.end(driver.reason === 'stopped' ? 'stopped' : (reported?.type ?? 'lost'));
      this.interrupt(INTERRUPTIONS[end.type] ?? 'ended');
      this.worker.slots.release(claimed);
    }
    const isUnwound = await this.unwinds(UNWIND_GRACE_MS);
    this.worker.slots.acquit(claimed);
    if (!isUnwound && end.type === 'wait')
      this.warn(
        'it was suspended while its handler worked; keep slow work within once or hold, or raise suspendAfterSeconds',
      );
  }

  /** Returns the end that the server has accepted. */
  private async reportEnd(end: AttemptEnd): Promise<AttemptEnd> {
    try {
      await this.attempt.report(end);
      return end;
    } catch (error) {
      if (!isRefusedContent(error)) throw error;
      const failure = this.failure(error, true);
      await this.attempt.report(failure);
      return failure;
    }
  }

  private async handle(): Promise<AttemptEnd> {
    const { attempt, driver } = this;
    const context = attempt.context();
    const call = async (): Promise<void> => {
      noteStart(context);
      try {
        driver.throwIfInterrupted();
        attempt.finish({ output: (await this.handler(context)) ?? null });
      } catch (error) {
        attempt.finish({ error });
      } finally {
        noteReturn(context);
      }
    };
    this.handling = attempt.spans.begin(() => withRun(context, call));
    const closing = await driver.closed;
    attempt.unread.reportAll(
      closing ? closing.as !== 'suspension' && closing.as !== 'handover' : driver.reason === 'stopped',
    );
    if (!closing) {
      await this.unwinds(driver.reason === 'stopped' ? STOP_GRACE_MS : UNWIND_GRACE_MS);
      return { type: 'hand_over' };
    }
    const end = attempt.endOf(closing);
    if (end.type === 'error') return this.failure(end.error, false);
    if (closing.as === 'handover' && closing.delayMs !== undefined && 'error' in attempt.outcome)
      this.report('its waits stay open, and it is replayed after this error', attempt.outcome.error);
    try {
      if (end.type === 'done') {
        jsonBytes(end.output);
        buffersIn(end.output);
      }
      return end;
    } catch (error) {
      return this.failure(error, true);
    }
  }

  /** Returns whether the handler and its functions end in time. */
  private unwinds(limitMs: number): Promise<boolean> {
    return isWithin(limitMs, Promise.all([this.handling, this.driver.scopes.ended()]));
  }

  private failure(error: unknown, isRefused: boolean): AttemptEnd {
    this.report(`attempt ${this.claimed.run.attempts} failed`, error);
    this.attempt.spans.fail(error);
    return this.attempt.failure(error, isRefused);
  }

  private report(problem: string, error: unknown): void {
    if (this.options.onError) this.options.onError(error, this.claimed.run.id, this.claimed.namespace);
    else this.warn(`${problem}:`, error);
  }

  private warn(text: string, ...details: readonly unknown[]): void {
    const { run, namespace } = this.claimed;
    const subject = `run ${JSON.stringify(run.id)} in ${JSON.stringify(namespace)}`;
    // eslint-disable-next-line no-console -- The only output that every runtime has.
    console.warn('%s', `agentstate: ${subject}: ${text}`, ...details);
  }
}

function isWithin(limitMs: number, work: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => resolve(false), limitMs);
    void work.then(() => {
      clearTimeout(timer);
      resolve(true);
    });
  });
}
