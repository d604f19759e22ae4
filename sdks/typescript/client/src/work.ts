import { type BatchSend, isOnObject } from './batch-sends.js';
import { checkFilter } from './conditions.js';
import { ConfigurationError, InvalidRequestError, NotFoundError, PreconditionFailedError } from './errors.js';
import type { Fence } from './lease/fence.js';
import type { Lease, LeaseRecord } from './lease/lease.js';
import { TASK_VERSIONS, TaskVersion } from './lease/task-version.js';
import type { BatchOperation, Filter, MergePatch, StoredObject, Version } from './objects.js';
import type { PageOptions, Pages } from './pages.js';
import type { CallOptions, ReadOptions } from './request-options.js';
import { isTransient } from './transport/sender.js';
import { backoffMs, reasonOf, wait } from './transport/waiting.js';
import { beginningOf } from './unicode.js';
import { HISTORY_VERSIONS, NEVER, resettingOperation, resettingPatch, runsOf } from './work-attempts.js';

/** Options of a claim. */
export interface ClaimOptions extends CallOptions {
  /** The objects to claim. Default: all. */
  readonly filter?: Filter;
  /** The maximum number of objects, up to 100. Default 1. */
  readonly limit?: number;
  /** Objects take turns, so that low ids can't starve the others. Default: the lowest id first. */
  readonly fair?: boolean;
  /** Milliseconds to wait for an object if none is free, rounded up to seconds. Default 0. */
  readonly waitMs?: number;
  /** Seconds until the leases expire unless they are renewed. The client renews them automatically. Default 30. */
  readonly ttlSeconds?: number;
  /** The name of the holder. Default: a random name for each call. */
  readonly owner?: string;
}

/** A claimed object and its lease, whose key is the object's id. */
export interface Claimed<Body = unknown> {
  /** The object. Its `attempts` include this claim. */
  readonly object: StoredObject<Body>;
  /** The lease, renewed until it is released. */
  readonly lease: Lease;
}

/** A claimed object as the server returns it. */
export interface ClaimRecord<Body> {
  readonly object: StoredObject<Body>;
  readonly lease: LeaseRecord;
}

/** The result of a handler: see {@link WorkHandler}. */
export type WorkResult = MergePatch | readonly (BatchOperation | BatchSend)[] | undefined;

/**
 * Processes one task. The result is written only if the lease is still held: a merge patch changes the task, which must
 * then no longer match the filter; a list of batch operations is applied atomically; without a result, the task is
 * deleted. If the handler throws, the task is retried later. If a producer has written the task during the run, a result
 * that changes the task is dropped, and the new version gets a run.
 */
export type WorkHandler<Body, View> = (
  task: StoredObject<Body>,
  context: {
    /** Aborted when the lease is lost: another worker may have the task by now. */
    readonly signal: AbortSignal;
    readonly lease: Lease;
    /** The namespace. Writes through it succeed only while the lease is held. Use it for every write to the task. */
    readonly view: View;
  },
) => Promise<WorkResult | void>;

/** Options of `work`. */
export interface WorkOptions {
  /** The tasks to process. Default: all objects of the namespace. */
  readonly filter?: Filter;
  /** The number of tasks that are processed at the same time. Default 1. */
  readonly concurrency?: number;
  /** The number of consecutive failures after which a task is abandoned. Default 5. */
  readonly maxAttempts?: number;
  /** Milliseconds before the first retry of a task. The delay doubles with each retry, up to 5 minutes. Default 1,000. */
  readonly retryDelayMs?: number;
  /** Seconds after which another worker gets the task of a worker that died. Default 30. */
  readonly ttlSeconds?: number;
  /** The name of the worker, shown as the owner of its leases. Default: a random name. */
  readonly owner?: string;
  /** Ends the work: no more tasks are claimed, and `work` resolves when the running handlers have finished. */
  readonly signal?: AbortSignal;
  /** Receives the errors of handlers and requests. Default: logs those of tasks, with their stack traces. */
  readonly onError?: (error: unknown, task?: StoredObject) => void;
}

/** The requests that a worker needs. */
export interface Workplace<Body, View extends WorkView> {
  claim(options: ClaimOptions): Promise<readonly Claimed<Body>[]>;
  history(id: string, options: ReadOptions & PageOptions): Pages<Version>;
  fencedBy(lease: Fence): View;
}

interface WorkView {
  patch(id: string, patch: Pick<MergePatch, 'not_before' | 'attempts'>): Promise<StoredObject>;
  delete(id: string): Promise<unknown>;
  batch(operations: readonly (BatchOperation | BatchSend)[]): Promise<unknown>;
}

/** Shorter than the idle timeout of most proxies. */
export const CLAIM_WAIT_MS = 50_000;
const CLAIM_GRACE_MS = 500;
const MAX_RETRY_DELAY_MS = 300_000;
export const OUTAGE_DELAYS = { baseDelayMs: 500, maxDelayMs: 10_000 };
/** A handler that writes its task without the lease replaces it in every run, which must not be a tight loop. */
const REPLACED_DELAYS = { baseDelayMs: 2, maxDelayMs: 1_000 };
const TAG_BYTES = 256;

/** Claims and processes tasks until the signal is aborted. */
export async function work<Body, View extends WorkView>(
  place: Workplace<Body, View>,
  handler: WorkHandler<Body, View>,
  options: WorkOptions,
): Promise<void> {
  if ('filter' in options) checkFilter(options.filter);
  const { concurrency = 1 } = options;
  if (!(concurrency >= 1)) throw new ConfigurationError(`concurrency is ${concurrency}; use 1 or more`);
  // Each loop has its own signal: runtimes warn of more than ten listeners on one.
  const stops = Array.from({ length: concurrency }, () => new AbortController());
  const stop = (): void => stops.forEach((one) => one.abort(options.signal?.reason));
  options.signal?.addEventListener('abort', stop);
  if (options.signal?.aborted) stop();
  const loops = stops.map(({ signal }) => claimUntil(signal, place, handler, options));
  try {
    await Promise.all(loops);
  } finally {
    options.signal?.removeEventListener('abort', stop);
    // After an error of one loop, the others finish their tasks and end too.
    stop();
    await Promise.allSettled(loops);
  }
}

async function claimUntil<Body, View extends WorkView>(
  signal: AbortSignal,
  place: Workplace<Body, View>,
  handler: WorkHandler<Body, View>,
  options: WorkOptions,
): Promise<void> {
  const { filter, ttlSeconds, owner, onError } = options;
  const claim = {
    waitMs: CLAIM_WAIT_MS,
    ...(filter && { filter }),
    ...(ttlSeconds !== undefined && { ttlSeconds }),
    ...(owner !== undefined && { owner }),
  };
  const pause = (ms: number): Promise<void> => wait(ms, signal).catch(() => undefined);
  // A function, because the compiler assumes that the property doesn't change.
  const isStopped = (): boolean => signal.aborted;
  for (let failures = 0, replaced = 0; !isStopped();) {
    try {
      for (const claimed of await withClaimGrace(signal, (graceful) =>
        place.claim({ signal: graceful, ...claim }),
      )) {
        const run = new Run(place, claimed, options);
        await (isStopped() ? run.giveBack() : run.process(handler));
        replaced = run.isReplaced ? replaced + 1 : 0;
        if (run.isReplaced) await pause(backoffMs(replaced, REPLACED_DELAYS));
      }
      failures = 0;
    } catch (error) {
      if (isStopped()) return;
      // The server is away, or overloaded: the work continues when it is back.
      if (!isTransient(error)) throw error;
      onError?.(error);
      await pause(backoffMs(++failures, OUTAGE_DELAYS));
    }
  }
}

/** A young claim may already have a task. If it were aborted, that would use up an attempt and block it for a TTL. */
export async function withClaimGrace<Claims>(
  signal: AbortSignal,
  claim: (signal: AbortSignal) => Promise<Claims>,
): Promise<Claims> {
  const graceEndMs = performance.now() + CLAIM_GRACE_MS;
  const claiming = new AbortController();
  let timer: ReturnType<typeof setTimeout> | undefined;
  const onAbort = (): void => {
    timer = setTimeout(() => claiming.abort(signal.reason), Math.max(0, graceEndMs - performance.now()));
  };
  signal.addEventListener('abort', onAbort);
  try {
    return await claim(claiming.signal);
  } finally {
    signal.removeEventListener('abort', onAbort);
    clearTimeout(timer);
  }
}

/** One run of a task, from its claim to the release of its lease. */
class Run<Body, View extends WorkView> {
  /** Whether a producer has written the task during the run. */
  isReplaced = false;
  private readonly claimedMs = performance.now();
  private readonly lease: Lease;
  private readonly version: TaskVersion;
  private readonly view: View;
  private task: StoredObject<Body>;

  constructor(
    private readonly place: Workplace<Body, View>,
    { object, lease }: Claimed<Body>,
    private readonly options: WorkOptions,
  ) {
    this.task = object;
    this.lease = lease;
    this.version = new TaskVersion(object.id, object.commit_seq);
    TASK_VERSIONS.set(lease, this.version);
    this.view = place.fencedBy(lease);
  }

  private get attempts(): number {
    return this.task.attempts ?? 1;
  }

  private get maxAttempts(): number {
    return this.options.maxAttempts ?? 5;
  }

  async process(handler: WorkHandler<Body, View>): Promise<void> {
    const { lease, view } = this;
    let hasResult = false;
    try {
      // A version that may be new gets a run, but a handler that writes and then crashes must not run indefinitely.
      const limit = (await this.count()) ? 2 * this.maxAttempts : this.maxAttempts;
      // The workers of all earlier attempts died, or lost their leases, without reporting an error.
      if (this.attempts > limit) throw new Error(`no result after ${this.attempts - 1} attempts`);
      const result = await handler(this.task, { signal: lease.signal, lease, view });
      if (lease.signal.aborted) throw reasonOf(lease.signal);
      hasResult = true;
      await this.finish(result ?? undefined);
    } catch (error) {
      await this.record(
        this.attempts < this.maxAttempts ? { not_before: this.retryTime() } : abandoned(error),
      );
      const isAbandoned = this.attempts >= this.maxAttempts && lease.isHeld && !this.isReplaced;
      const failure = isAbandoned ? 'the task is abandoned' : `attempt ${this.attempts} failed`;
      this.report(hasResult ? 'the result was not written' : failure, error);
    } finally {
      await this.release();
    }
  }

  /** Leaves the task to another worker, because this one stops. That is not a failure of the task. */
  async giveBack(): Promise<void> {
    await this.count().catch(() => undefined);
    const attempts = Math.max(0, Math.min(this.attempts, this.maxAttempts) - 1);
    await this.record({ attempts }).finally(() => this.release());
  }

  /** Starts the count again for a new version. Returns whether the version may be newer than its count. */
  private async count(): Promise<boolean> {
    const { task } = this;
    if (this.attempts === 1) return false;
    const history = this.place.history(task.id, { limit: HISTORY_VERSIONS, consistency: 'linearizable' });
    const { attempts, mayBeNew } = runsOf(task, await history.all().catch(() => []));
    if (attempts < this.attempts)
      this.task = (await this.view.patch(task.id, { attempts })) as StoredObject<Body>;
    return mayBeNew;
  }

  private async finish(result: WorkResult): Promise<void> {
    const { view, version } = this;
    const { id } = this.task;
    if (result === undefined) {
      if (!version.isDeleted) await view.delete(id);
    } else if (Array.isArray(result)) {
      const operations = result as readonly (BatchOperation | BatchSend)[];
      await view.batch(
        operations.map((one) => (isOnObject(one) && one.id === id ? resettingOperation(one) : one)),
      );
      if (
        !version.isDeleted &&
        !operations.filter(isOnObject).some((one) => one.id === id && one.op !== 'check')
      )
        await this.resetAttempts();
    } else await view.patch(id, resettingPatch(result as MergePatch));
  }

  /** Records the end of a run without a result. A newer version is left for the next claim. */
  private async record(patch: MergePatch): Promise<void> {
    // A lost task belongs to another worker.
    if (!this.lease.isHeld) return;
    try {
      await this.patchIfRoom(patch).catch((error: unknown) => {
        if (!(error instanceof PreconditionFailedError)) throw error;
        this.isReplaced = true;
        return this.resetAttempts();
      });
    } catch (error) {
      if (error instanceof NotFoundError) return;
      // After a release, the next claim would return the task at once.
      this.lease.letExpire();
      this.report('the failure was not recorded', error);
    }
  }

  private async patchIfRoom(patch: MergePatch): Promise<void> {
    try {
      await this.view.patch(this.task.id, patch);
    } catch (error) {
      if (!(error instanceof InvalidRequestError) || patch.tags === undefined) throw error;
      // The task has no room for more tags.
      this.report('the task is abandoned without tags', error);
      await this.view.patch(this.task.id, { not_before: NEVER });
    }
  }

  /** If this fails, the lease expires on its own. */
  private release(): Promise<void> {
    return this.lease.release().catch((error: unknown) => this.options.onError?.(error, this.task));
  }

  /** Applies to any version, because it changes nothing else. */
  private async resetAttempts(): Promise<void> {
    const { key, token } = this.lease;
    try {
      await this.place.fencedBy({ key, token }).patch(this.task.id, { attempts: 0 });
    } catch (error) {
      if (!(error instanceof NotFoundError)) throw error;
    }
  }

  /** The server's clock decides when a task is due, so this doesn't use the clock of the worker. */
  private retryTime(): string {
    const { retryDelayMs: baseDelayMs = 1_000 } = this.options;
    const delayMs = backoffMs(Math.min(this.attempts, 32), { baseDelayMs, maxDelayMs: MAX_RETRY_DELAY_MS });
    return new Date(Date.parse(this.task.ts) + performance.now() - this.claimedMs + delayMs).toISOString();
  }

  /** Without `onError`, logs a problem with the stack trace of its error. */
  private report(problem: string, error: unknown): void {
    const { task, options } = this;
    if (options.onError) return options.onError(error, task);
    const isOutdated = this.isReplaced && error instanceof PreconditionFailedError;
    const reason = isOutdated ? 'a newer version of the task runs next' : error;
    // eslint-disable-next-line no-console -- The only output that every runtime has.
    console.warn('%s', `agentstate: task ${JSON.stringify(task.id)}: ${problem}:`, reason);
  }
}

function abandoned(error: unknown): MergePatch {
  return { tags: { work: 'failed', error: beginningOf(textOf(error), TAG_BYTES) }, not_before: NEVER };
}

/** A program can throw any value, also one that has no text. */
export function textOf(error: unknown): string {
  try {
    if (typeof error !== 'object' || error === null) return String(error);
    const { message, name } = error as { readonly message?: unknown; readonly name?: unknown };
    const text = [message, name].find((one): one is string => typeof one === 'string' && one !== '');
    return text ?? JSON.stringify(error);
  } catch {
    return 'an error without a text';
  }
}
