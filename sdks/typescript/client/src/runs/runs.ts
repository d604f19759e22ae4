import type { CallOrder } from '../call-order.js';
import { ConfigurationError, WaitTimeoutError } from '../errors.js';
import { randomId } from '../ids.js';
import type { Namespace } from '../namespace.js';
import type { RunHandler } from './context.js';
import {
  checkedName,
  type Message,
  queueId,
  RUN,
  type Run,
  type RunEvent,
  type RunStatus,
  STATUSES,
  StoredRun,
} from './format.js';
import { LATEST, Store } from './store.js';
import type { ServeOptions } from './turn.js';
import { Worker } from './worker.js';

/** Options of `client.runs`. */
export interface RunsOptions {
  /** The runs that this object sends expire this long after their end. Default: seven days. */
  readonly retentionSeconds?: number;
}

/** Options of `send`. */
export interface SendOptions {
  /** The id of the run. One that was sent before returns that run. Default: a random id. */
  readonly id?: string | undefined;
  /**
   * If the thread has unfinished runs, `queue` (the default) waits behind them, `reject` throws `ThreadBusyError`, and
   * `interrupt` stops them first.
   */
  readonly ifBusy?: 'queue' | 'reject' | 'interrupt' | undefined;
}

/** Options of `list`. */
export interface ListRunsOptions {
  /** The thread of the runs. */
  readonly thread?: string | undefined;
  /** Their status. */
  readonly status?: RunStatus | undefined;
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

/** Options of `events`. */
export interface EventsOptions {
  /** Begins after the event with this offset. Default: at the first event. */
  readonly after?: number | undefined;
  /** Aborts the loop, which throws the signal's reason. */
  readonly signal?: AbortSignal;
}

/** The longest time to live of an object: 100 years. */
const MAX_RETENTION_SECONDS = 3_155_760_000;
/** Longer timers fire at once. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/**
 * The runs of a namespace: turns of an agent that finish, whatever happens to their workers. Created by
 * `client.runs(ns)`. A call with an unknown id throws `NotFoundError`.
 */
export class Runs<Input = unknown, Output = unknown> {
  private readonly store: Store;
  private readonly retentionSeconds: number;

  /** @internal */
  constructor(
    private readonly ns: Namespace,
    private readonly order: CallOrder,
    { retentionSeconds = 7 * 86_400 }: RunsOptions = {},
  ) {
    if (
      !Number.isInteger(retentionSeconds) ||
      retentionSeconds < 1 ||
      retentionSeconds > MAX_RETENTION_SECONDS
    )
      throw new ConfigurationError(`retentionSeconds is ${retentionSeconds}; use 1 second to 100 years`);
    this.store = new Store(ns);
    this.retentionSeconds = retentionSeconds;
  }

  /** Stores a run, and returns it. Concurrent calls for one thread keep their order. */
  async send(
    thread: string,
    input: Input,
    { id = randomId(), ifBusy = 'queue' }: SendOptions = {},
  ): Promise<Run<Input, Output>> {
    if (!['queue', 'reject', 'interrupt'].includes(ifBusy))
      throw new ConfigurationError(
        `ifBusy is ${JSON.stringify(ifBusy)}; use 'queue', 'reject' or 'interrupt'`,
      );
    const send = (): Promise<StoredRun> => this.store.send(thread, input, id, ifBusy, this.retentionSeconds);
    return (await this.order.run(`\n${this.ns.name}\n${queueId(thread)}`, send)).toRun();
  }

  /** Returns a run. */
  async get(id: string): Promise<Run<Input, Output>> {
    return (await this.store.get(id)).toRun();
  }

  /** Returns the matching runs in the order of sending. */
  async list({ thread, status, limit }: ListRunsOptions = {}): Promise<Run<Input, Output>[]> {
    if (status !== undefined && !STATUSES.includes(status))
      throw new ConfigurationError(
        `unknown status ${JSON.stringify(status)}; use one of ${STATUSES.join(', ')}`,
      );
    const tags = {
      ...(thread !== undefined && { thread: checkedName('thread', thread) }),
      ...(status && { status }),
    };
    const query = { type: RUN, tags, order: limit === undefined ? 'id' : '-commit_seq' } as const;
    const found = await this.ns.query(query, { pageSize: 1_000, limit: limit ?? Infinity, ...LATEST }).all();
    return found.sort((a, b) => a.created_seq - b.created_seq).map((one) => new StoredRun(one).toRun());
  }

  /** Returns a run when it is waiting or finished. */
  async wait(id: string, { timeoutSeconds, signal }: WaitOptions = {}): Promise<Run<Input, Output>> {
    const run = await this.store.get(id);
    const timeout = new AbortController();
    const onTimeout = (): void => {
      const name = JSON.stringify(id);
      timeout.abort(
        new WaitTimeoutError(`run ${name} is not finished after ${timeoutSeconds} s; check its workers`),
      );
    };
    const timer =
      timeoutSeconds === undefined
        ? undefined
        : setTimeout(onTimeout, Math.min(timeoutSeconds * 1_000, MAX_TIMER_MS));
    const isPaused = ({ isFinished, body }: StoredRun): boolean => isFinished || body.status === 'waiting';
    try {
      return (
        await this.store.until(
          run,
          isPaused,
          AbortSignal.any(signal ? [signal, timeout.signal] : [timeout.signal]),
        )
      ).toRun();
    } finally {
      clearTimeout(timer);
    }
  }

  /** Yields the events of a run, live, and ends after `end`. */
  async *events(
    id: string,
    { after = 0, signal }: EventsOptions = {},
  ): AsyncGenerator<RunEvent, void, undefined> {
    if (!Number.isInteger(after) || after < 0)
      throw new ConfigurationError(`after is ${JSON.stringify(after)}; use the offset of an event`);
    const { store } = this;
    // The first attempt creates the stream.
    let run = await store.until(
      await store.get(id),
      (one) => one.isFinished || one.body.attempts > 0,
      signal,
    );
    let offset = 0;
    if (run.body.attempts > 0) {
      const stream = this.ns.stream<Message>(run.events, signal && { signal });
      for await (const message of stream.read({ live: !run.isFinished }))
        if (++offset > after) yield { ...message, offset } as RunEvent;
    }
    if (!run.isFinished) run = await store.until(await store.get(id), (one) => one.isFinished, signal);
    const { status, output, error } = run.toRun();
    if (offset >= after) yield { type: 'end', data: { status, output, error }, offset: offset + 1 };
  }

  /** Answers an open question. A second answer throws `AlreadyAnsweredError`. */
  async answer(id: string, questionId: string, value: unknown): Promise<Run<Input, Output>> {
    return (await this.store.answer(id, questionId, value)).toRun();
  }

  /** Stops an unfinished run. A running one keeps that status until its worker has ended the handler. */
  async stop(id: string): Promise<Run<Input, Output>> {
    return (await this.store.stop(await this.store.get(id))).toRun();
  }

  /** Runs a worker, which calls the handler for each attempt of a run, until `signal` is aborted. */
  async serve(handler: RunHandler<Input, Output>, options: ServeOptions = {}): Promise<void> {
    await new Worker(this.ns, handler as RunHandler, options).serve();
  }
}
