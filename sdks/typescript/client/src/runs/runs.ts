import { ConfigurationError, MAX_SECONDS, WaitTimeoutError } from '../errors.js';
import { randomId } from '../ids.js';
import { type Fence, fenceHeaders } from '../lease/fence.js';
import { Lease } from '../lease/lease.js';
import type { ClientParts, Namespace } from '../namespace.js';
import { Pages } from '../pages.js';
import type { CallOptions } from '../request-options.js';
import type { ChildOptions, RunHandler, RunHandlers, WorkerRunContext } from './context.js';
import { type PendingRun, type RunJson, runOf, RunRoutes } from './protocol/routes.js';
import {
  checkedDelay,
  checkedName,
  checkedSeconds,
  MAX_TIMER_MS,
  type Run,
  type RunEvent,
  type RunStatus,
  type RunTimelineItem,
  STATUSES,
} from './run.js';
import { Triggers } from './triggers.js';
import type { ServeOptions } from './worker/turn.js';
import { Worker } from './worker/worker.js';

/** Options of `client.runs`. */
export interface RunsOptions {
  /** The runs that this object sends expire this long after their end. Default: seven days. */
  readonly retentionSeconds?: number;
}

/** Options of `send`. */
export interface SendOptions extends ChildOptions {
  /** The run joins the order of its thread after this time. A negative one counts as the default, 0. */
  readonly delaySeconds?: number | undefined;
  /** The id of the run. One that was sent before returns that run. Default: a random id. */
  readonly id?: string | undefined;
  /**
   * If the thread has unfinished runs, `queue` (the default) waits behind them, `reject` throws `ThreadBusyError`, and
   * `interrupt` stops them first, except unstarted messages. `join` sends a message: it waits like `queue`, but an earlier
   * run of the same thread and agent can take it with `receive`.
   */
  readonly ifBusy?: 'queue' | 'reject' | 'interrupt' | 'join' | undefined;
  /** With `ifBusy: 'join'`: only a `receive` with this topic takes the message. Default: one without a topic. */
  readonly topic?: string | undefined;
  /** The run is only stored while this lease of the same namespace is held, such as `run.lease`. */
  readonly lease?: Fence | undefined;
  /** The id of a finished run. The functions of `once` get the same idempotency keys as in that run. */
  readonly retryOf?: string | undefined;
}

/** Options of `list`. */
export interface ListRunsOptions {
  /** The thread of the runs. */
  readonly thread?: string | undefined;
  /** Their status. */
  readonly status?: RunStatus | undefined;
  /** Their agent. */
  readonly agent?: string | undefined;
  /** The id of the run that has called them. */
  readonly parent?: string | undefined;
  /** The id of the run that has taken them as messages. */
  readonly takenBy?: string | undefined;
  /** With `true`, selects the messages that any run has taken. */
  readonly taken?: true | undefined;
  /** The id of the trigger that has sent them. */
  readonly trigger?: string | undefined;
  /** Their last change is at this time or later: a `Date` or an RFC 3339 string. */
  readonly since?: Date | string | undefined;
  /** Their last change is before this time. */
  readonly until?: Date | string | undefined;
  /** Selects this many runs: those that changed last. Default: all. */
  readonly limit?: number | undefined;
}

/** Options of `wait`. */
export interface WaitOptions {
  /** Throws `WaitTimeoutError` after this time. Default: no limit. */
  readonly timeoutSeconds?: number;
  /** Aborts the wait, which throws the signal's reason. */
  readonly signal?: AbortSignal;
}

/** Options of `retry`. */
export interface RetryRunOptions {
  /** Discards the outcome of the call with this name, and all later ones. Repeated effects keep their keys. */
  readonly fromStep?: string | undefined;
}

/** Options of `events`. */
export interface EventsOptions {
  /** Begins after the event with this offset. Default: at the first event. */
  readonly after?: number | undefined;
  /** Aborts the loop, which throws the signal's reason. */
  readonly signal?: AbortSignal;
}

/** The server has the same default, so the definition of a trigger omits it. */
const DEFAULT_RETENTION_SECONDS = 7 * 86_400;
const PAGE_RUNS = 1_000;
const REMEMBERED_RUNS = 1_000;
/** A later wait begins with a request of its own, which reports an outage. */
const JUST_SENT_MS = 1_000;

function waitTimeoutError({ id, agent }: PendingRun | RunJson, seconds: number): WaitTimeoutError {
  const workers = agent === null ? 'its workers' : `the workers of agent ${JSON.stringify(agent)}`;
  return new WaitTimeoutError(
    `run ${JSON.stringify(id)} is not finished after ${seconds} s; check ${workers}`,
  );
}

function timeOf(option: string, time: Date | string): string {
  if (typeof time === 'string') return time;
  if (typeof time.toISOString === 'function' && !Number.isNaN(time.getTime())) return time.toISOString();
  throw new ConfigurationError(`${option} is ${String(time)}; use a Date or an RFC 3339 string`);
}

const bySending = (a: RunJson, b: RunJson): number => a.created_seq - b.created_seq;

/** Commit positions of different namespaces can't be compared, so they only order the runs of one millisecond. */
const byCreation = (a: RunJson, b: RunJson): number =>
  Date.parse(a.created_at) - Date.parse(b.created_at) || bySending(a, b);

/**
 * The runs of a namespace: turns of an agent that finish, whatever happens to their workers. Created by
 * `client.runs(ns)`. A call with an unknown id throws `NotFoundError`.
 *
 * With a pattern such as `t/eu/*`, `serve` and `list` cover all matching namespaces, and the other methods throw
 * `ConfigurationError`.
 */
export class Runs<Input = unknown, Output = unknown> {
  /** The triggers of the namespace, which send runs at a time or after a change. */
  readonly triggers: Triggers<Input>;
  private readonly routes: RunRoutes;
  private readonly retentionSeconds: number;
  /** For a wait that follows a send, the response to the send replaces the first request. */
  private readonly lastSent = new Map<string, PendingRun & { readonly sentMs: number }>();

  /** @internal */
  constructor(
    private readonly ns: Namespace,
    private readonly client: ClientParts,
    { retentionSeconds = DEFAULT_RETENTION_SECONDS }: RunsOptions = {},
  ) {
    if (!Number.isInteger(retentionSeconds) || retentionSeconds < 1 || retentionSeconds > MAX_SECONDS)
      throw new ConfigurationError(`retentionSeconds is ${retentionSeconds}; use 1 second to 100 years`);
    this.routes = new RunRoutes(client, ns);
    this.retentionSeconds = retentionSeconds;
    const isDefault = retentionSeconds === DEFAULT_RETENTION_SECONDS;
    this.triggers = new Triggers(client, ns.name, isDefault ? undefined : retentionSeconds);
  }

  /** Stores a run, and returns it. Concurrent calls for one thread keep their order. */
  async send(
    thread: string,
    input: Input,
    {
      id = randomId(),
      ifBusy = 'queue',
      topic,
      lease,
      retryOf,
      agent,
      metadata,
      delaySeconds,
      timeoutSeconds,
    }: SendOptions = {},
  ): Promise<Run<Input, Output>> {
    const { single } = this;
    if (!['queue', 'reject', 'interrupt', 'join'].includes(ifBusy))
      throw new ConfigurationError(
        `ifBusy is ${JSON.stringify(ifBusy)}; use 'queue', 'reject', 'interrupt' or 'join'`,
      );
    if (topic !== undefined && ifBusy !== 'join')
      throw new ConfigurationError("only a message has a topic; add ifBusy: 'join'");
    const names = { id: checkedName('id of a run', id), thread: checkedName('thread', thread) };
    const body = {
      ...names,
      input,
      if_busy: ifBusy,
      topic: topic === undefined ? undefined : checkedName('topic', topic),
      retention_seconds: this.retentionSeconds,
      retry_of: retryOf,
      agent: agent === undefined ? undefined : checkedName('agent', agent),
      metadata,
      delay_seconds: checkedDelay('delaySeconds', delaySeconds),
      timeout_seconds: checkedSeconds('timeoutSeconds', timeoutSeconds, 0.001),
    };
    // If the lease is already known to be lost, no request is sent.
    if (lease instanceof Lease) lease.signal.throwIfAborted();
    const fence = lease ? fenceHeaders(lease) : {};
    const run = await this.client.order.run(`\n${this.ns.name}\nruns\n${thread}`, () =>
      single.send(body, fence),
    );
    if (this.lastSent.size >= REMEMBERED_RUNS) this.lastSent.clear();
    this.lastSent.set(id, { id, agent: run.agent, status: 'queued', sentMs: performance.now() });
    return this.runOf(run);
  }

  /** Returns a run. */
  async get(id: string): Promise<Run<Input, Output>> {
    return this.runOf(await this.single.get(id));
  }

  /** Returns the periods of a run in the order of their starts: its time in the queue, and its attempts, effects and waits. */
  async timeline(id: string): Promise<RunTimelineItem[]> {
    return this.single.timeline(id);
  }

  /** Returns the matching runs in the order of sending. With a pattern, `thread`, `parent`, `takenBy`, `taken` and `trigger` are refused. */
  async list({
    thread,
    status,
    agent,
    parent,
    takenBy,
    taken,
    trigger,
    since,
    until,
    limit,
  }: ListRunsOptions = {}): Promise<Run<Input, Output>[]> {
    const { isPool } = this.routes;
    if (isPool && (thread !== undefined || parent !== undefined))
      throw this.patternError('a thread or a parent');
    if (isPool && (takenBy !== undefined || taken !== undefined || trigger !== undefined))
      throw this.patternError('takenBy, taken or trigger');
    if (taken !== undefined && taken !== true)
      throw new ConfigurationError(`taken is ${JSON.stringify(taken)}; use true, or omit it`);
    if (status !== undefined && !STATUSES.includes(status))
      throw new ConfigurationError(
        `unknown status ${JSON.stringify(status)}; use one of ${STATUSES.join(', ')}`,
      );
    const search = {
      ...(thread !== undefined && { thread: checkedName('thread', thread) }),
      ...(agent !== undefined && { agent: checkedName('agent', agent) }),
      ...(parent !== undefined && { parent: checkedName('id of a run', parent) }),
      ...(takenBy !== undefined && { taken_by: checkedName('id of a run', takenBy) }),
      ...(taken && { taken: 'true' }),
      ...(trigger !== undefined && { trigger: checkedName('id of a trigger', trigger) }),
      ...(status && { status }),
      ...(since !== undefined && { since: timeOf('since', since) }),
      ...(until !== undefined && { until: timeOf('until', until) }),
      ...(limit !== undefined && { order: '-commit_seq' }),
    };
    const pages = new Pages(
      (size, cursor) => this.routes.list({ ...search, limit: `${size}`, ...(cursor && { cursor }) }),
      { pageSize: PAGE_RUNS, limit: limit ?? Infinity },
    );
    // A run that changes between two pages can be in both.
    const found = new Map((await pages.all()).map((run) => [`${run.namespace}\n${run.id}`, run]));
    return [...found.values()].sort(isPool ? byCreation : bySending).map((run) => this.runOf(run));
  }

  /** Returns a run when it is waiting or finished. */
  async wait(id: string, { timeoutSeconds, signal }: WaitOptions = {}): Promise<Run<Input, Output>> {
    const { single } = this;
    const sent = this.lastSent.get(id);
    this.lastSent.delete(id);
    const isJustSent = sent !== undefined && performance.now() - sent.sentMs < JUST_SENT_MS;
    // Even without time to wait, a finished run is returned.
    const run = isJustSent && (timeoutSeconds ?? Infinity) >= 1 ? sent : await single.get(id);
    // Node warns if the signal itself gets more than ten listeners.
    if (timeoutSeconds === undefined)
      return this.runOf(await single.paused(run, signal && AbortSignal.any([signal])));
    const timeout = new AbortController();
    const timer = setTimeout(
      () => timeout.abort(waitTimeoutError(run, timeoutSeconds)),
      Math.min(timeoutSeconds * 1_000, MAX_TIMER_MS),
    );
    try {
      const ending = signal ? AbortSignal.any([signal, timeout.signal]) : timeout.signal;
      return this.runOf(await single.paused(run, ending));
    } finally {
      clearTimeout(timer);
    }
  }

  /** Yields the events of a run, live, and ends after `end`. Throws `CompactedError` if `after` may belong to discarded events. */
  async *events(
    id: string,
    { after = 0, signal }: EventsOptions = {},
  ): AsyncGenerator<RunEvent, void, undefined> {
    if (!Number.isInteger(after) || after < 0)
      throw new ConfigurationError(`after is ${JSON.stringify(after)}; use the offset of an event`);
    yield* this.single.events(id, after, signal ?? new AbortController().signal);
  }

  /** Answers an open question. A second answer throws `AlreadyAnsweredError`. */
  async answer(id: string, questionId: string, value: unknown): Promise<Run<Input, Output>> {
    return this.runOf(await this.single.answer(id, questionId, value));
  }

  /** Stops an unfinished run. A running one keeps that status until its worker has ended the handler. */
  async stop(id: string): Promise<Run<Input, Output>> {
    return this.runOf(await this.single.stop(id));
  }

  /**
   * Returns the run that continues a failed one after its stored results, and sends it if there is none yet. Throws
   * `ConflictError` if the run has another status, or if continuing could repeat an effect or would get a stored error again.
   */
  async retry(id: string, { fromStep }: RetryRunOptions = {}): Promise<Run<Input, Output>> {
    const step = fromStep === undefined ? undefined : checkedName('name of a step', fromStep);
    return this.runOf(await this.single.retry(id, step));
  }

  /**
   * Stops all runs of a thread at once. The server refuses further writes of their worker, so a handler can't save its
   * work. Call it before you delete or erase the thread.
   */
  async terminate(thread: string, options?: Pick<CallOptions, 'signal'>): Promise<void> {
    await this.single.terminate(checkedName('thread', thread), options?.signal);
  }

  /**
   * Runs a worker, which calls the handler for each attempt of a run, until `signal` is aborted. Given a handler for each
   * agent, such as `{ chat, research }`, it serves them all with one `concurrency`. With a pattern, namespaces take turns.
   */
  async serve(
    handler:
      | RunHandler<Input, Output, WorkerRunContext<Input>>
      | RunHandlers<Input, Output, WorkerRunContext<Input>>,
    options: ServeOptions = {},
  ): Promise<void> {
    await new Worker(this.routes, handler, options).serve();
  }

  /** The routes for a call that needs one namespace. */
  private get single(): RunRoutes {
    if (this.routes.isPool) throw this.patternError('this call');
    return this.routes;
  }

  private patternError(subject: string): ConfigurationError {
    return new ConfigurationError(
      `${subject} needs one namespace, but ${JSON.stringify(this.ns.name)} is a pattern; use client.runs(run.namespace)`,
    );
  }

  private runOf(json: RunJson): Run<Input, Output> {
    return runOf(json, this.ns.name);
  }
}

/** The runs of all namespaces of a pattern. Created by `client.runs('t/eu/*')`. Only `serve` and `list` work. */
export interface RunPool<Input = unknown, Output = unknown> extends Runs<Input, Output> {
  /** Returns the matching runs in the order of their creation. Pass a run's `namespace` to `client.runs` to act on it. */
  list(options?: ListRunsOptions): Promise<(Run<Input, Output> & Required<Pick<Run, 'namespace'>>)[]>;
}
