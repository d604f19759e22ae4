// A worker's turn on a thread, from the claim of its queue to the release of its lease.
import { ConflictError, InvalidRequestError, PayloadTooLargeError } from '../errors.js';
import type { Lease } from '../lease/lease.js';
import type { Namespace } from '../namespace.js';
import type { BatchOperation } from '../objects.js';
import { jsonBytes } from '../streams/content.js';
import { backoffMs, reasonOf, unlessAborted, wait } from '../transport/waiting.js';
import { type Claimed, MAX_RETRY_DELAY_MS, textOf } from '../work.js';
import { Attempt, type Reason } from './attempt.js';
import { type RunHandler, withRun } from './context.js';
import { type Fields, type Queue, queueState, runId, StoredRun } from './format.js';
import { ignoreChanged, Store } from './store.js';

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

const hasNoRoom = (error: unknown): error is Error =>
  error instanceof PayloadTooLargeError || error instanceof InvalidRequestError;

export class Turn {
  readonly runId: string;
  private readonly claimedMs = performance.now();
  private readonly store: Store;
  private readonly queue: Queue;
  private readonly lease: Lease;
  private attempt: Attempt | undefined;
  private reason: Reason | undefined;

  constructor(
    ns: Namespace,
    { object, lease }: Claimed,
    private readonly handler: RunHandler,
    private readonly options: ServeOptions,
  ) {
    this.store = new Store(ns.fencedBy(lease));
    this.queue = object as Queue;
    this.lease = lease;
    this.runId = this.queue.body.runs[0] as string;
    lease.signal.addEventListener('abort', () => this.interrupt('lost'));
  }

  private get maxAttempts(): number {
    return this.options.maxAttempts ?? 5;
  }

  interrupt(reason: Reason): void {
    this.reason ??= reason;
    this.attempt?.interrupt(reason);
  }

  async take(): Promise<void> {
    try {
      if (this.reason !== 'shutdown') await this.advance();
    } catch (error) {
      // After a release, the next claim would repeat the error at once.
      this.lease.letExpire();
      this.report('this worker could not continue it', error);
    }
    // If this fails, the lease expires on its own.
    await this.lease.release().catch(() => undefined);
  }

  private async advance(): Promise<void> {
    const { store, queue } = this;
    const stored = await store.read(runId(this.runId));
    const run = stored && new StoredRun(stored);
    if (run?.body.thread !== queue.body.thread) return store.dequeue(queue.body.thread, this.runId, queue);
    if (run.isFinished) return store.cleanUp(run, queue);
    try {
      await this.continue((this.attempt = new Attempt(store, run, this.lease)));
    } catch (error) {
      // A client may have stopped the run, and closed its stream.
      const latest = error instanceof ConflictError && this.lease.isHeld ? await store.get(this.runId) : run;
      if (!latest.isFinished) throw error;
      await store.cleanUp(latest);
    }
  }

  private async continue(attempt: Attempt): Promise<void> {
    const { store } = this;
    await attempt.open();
    try {
      if (attempt.run.body.status !== 'waiting') await this.run(attempt);
    } catch (error) {
      if (!hasNoRoom(error)) throw error;
      // Otherwise a run without room for its own state would block its thread indefinitely.
      const fields = { status: 'failed', error: error.message, input: null, answers: [] } as const;
      attempt.run = await store.update(attempt.run, (run) => [run.change(fields)]);
    }
    const { run } = attempt;
    const { status, thread } = run.body;
    if (run.isFinished) {
      // An interrupted handler may have stored a result without its response.
      await store.cleanUp(run, this.queue, status === 'done' ? [...attempt.results.keys()] : undefined);
    } else if (status === 'waiting') {
      await attempt.announce();
      const unanswered = { op: 'check', id: run.stored.id, if_match: run.stored.commit_seq } as const;
      await store.ns.batch([unanswered, queueState(thread, 'waiting')]).catch(ignoreChanged);
    }
  }

  private async run(attempt: Attempt): Promise<void> {
    attempt.run = await this.store.update(attempt.run, (run) => this.start(run));
    if (attempt.run.body.status !== 'running') return;
    const fields = await this.handle(attempt);
    if (attempt.reason === 'lost')
      throw reasonOf(this.lease.signal.aborted ? this.lease.signal : attempt.signal);
    const end = (last: Fields): Promise<StoredRun> =>
      this.store.update(attempt.run, (run) => this.end(run, last));
    attempt.run = await end(fields).catch((error: unknown) => {
      if (!hasNoRoom(error)) throw error;
      return end(this.failure(attempt.run, error));
    });
  }

  private start(run: StoredRun): readonly BatchOperation[] {
    if (run.isFinished) return [];
    if (run.isStopping) return [run.change({ status: 'stopped' })];
    const hasDied = run.body.status === 'running';
    const failures = run.body.failures + (hasDied ? 1 : 0);
    const fields = hasDied && { failures, error: `the worker ${run.body.worker} died or lost its lease` };
    if (hasDied && failures >= this.maxAttempts) return [run.change({ ...fields, status: 'failed' })];
    const worker = this.lease.owner;
    return [run.change({ status: 'running', attempts: failures + 1, worker, interrupted: true, ...fields })];
  }

  /** Runs the handler, and returns the new fields of the run. */
  private async handle(attempt: Attempt): Promise<Fields> {
    if (this.reason) attempt.interrupt(this.reason);
    const outcome: { output?: unknown; error?: unknown } = {};
    const context = attempt.context();
    const handling = withRun(context, async () => {
      try {
        attempt.throwIfInterrupted();
        const output = (await this.handler(context)) ?? null;
        jsonBytes(output);
        await attempt.lastEmit?.catch(() => undefined);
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
    if (attempt.reason !== 'ended' && !('output' in outcome)) return { status: 'queued' };
    const questions = Array.from(attempt.questions, ([id, data]) => ({ id, data }));
    if ('error' in outcome && questions.length === 0) return this.failure(attempt.run, outcome.error);
    await attempt.restart();
    if (questions.length > 0) return { status: 'waiting', questions, interrupted: false };
    return { status: 'done', output: outcome.output, error: null };
  }

  private failure(run: StoredRun, error: unknown): Fields {
    const failures = run.body.failures + 1;
    this.report(`attempt ${failures} failed`, error);
    const [message, { stack }] = [textOf(error), Object(error) as { readonly stack?: unknown }];
    const text =
      typeof stack !== 'string' ? message : stack.includes(message) ? stack : `${message}\n${stack}`;
    return {
      status: failures < this.maxAttempts ? 'queued' : 'failed',
      failures,
      error: text.slice(0, ERROR_CHARACTERS),
    };
  }

  private end(run: StoredRun, fields: Fields): readonly BatchOperation[] {
    if (run.isStopping && fields.status !== 'done') return [run.change({ status: 'stopped' })];
    if (fields.status !== 'queued' || fields.failures === undefined) return [run.change(fields)];
    const { retryDelayMs: baseDelayMs = 1_000 } = this.options;
    const delayMs = backoffMs(Math.min(fields.failures, 32), { baseDelayMs, maxDelayMs: MAX_RETRY_DELAY_MS });
    // The server's clock decides when a queue is due, so this doesn't use the clock of the worker.
    const due = new Date(Date.parse(this.queue.ts) + performance.now() - this.claimedMs + delayMs);
    return [run.change(fields), queueState(run.body.thread, 'ready', due.toISOString())];
  }

  private report(problem: string, error: unknown): void {
    if (this.options.onError) return this.options.onError(error, this.runId);
    // eslint-disable-next-line no-console -- The only output that every runtime has.
    console.warn('%s', `agentstate: run ${JSON.stringify(this.runId)}: ${problem}:`, error);
  }
}
