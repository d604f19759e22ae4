// A worker of runs: one waiting claim for its free slots, and one watch for requests to stop a run.
import { ConfigurationError, RunInterrupted } from '../errors.js';
import { randomId } from '../ids.js';
import { isTransient } from '../transport/sender.js';
import { backoffMs, wait } from '../transport/waiting.js';
import { OUTAGE_DELAYS, withClaimGrace } from '../work.js';
import type { RunHandler } from './context.js';
import { Outbox } from './outbox.js';
import type { RunRoutes } from './routes.js';
import { checkedName, checkedSeconds } from './run.js';
import { causesOf, isErrorOf } from './stored-errors.js';
import { type ServeOptions, Turn } from './turn.js';

const CLAIM_LIMIT = 100;

const IS_GUARDED = Symbol.for('agentstate.ignoresInterruptions');

interface Process {
  [IS_GUARDED]?: true;
  emit?: (event: string, ...values: unknown[]) => boolean;
}

/**
 * An interruption can end a branch of a handler that nothing awaits yet. That must not end the process with all its runs,
 * neither by default nor through a listener of the application. All other events stay as they are.
 */
function ignoreUnhandledInterruptions(): void {
  const { process } = globalThis as { readonly process?: Process };
  const emit = process?.emit;
  if (!emit || process[IS_GUARDED]) return;
  process[IS_GUARDED] = true;
  process.emit = (event, ...values) =>
    (event === 'unhandledRejection' && causesOf(values[0]).some((one) => isErrorOf(one, RunInterrupted))) ||
    emit.call(process, event, ...values);
}

export class Worker {
  private readonly turns = new Map<Turn, Promise<void>>();
  private readonly ending = new AbortController();
  /** Aborted when the running effects of a stopped worker have finished. */
  private readonly drained = new AbortController();
  private readonly owner: string;
  private readonly outbox: Outbox;
  /** The keys of runs. The request to stop one can overtake the response to its claim. */
  private readonly stoppedDuringClaim = new Set<string>();
  private isWatching = false;
  private onRoom = (): void => undefined;

  constructor(
    private readonly routes: RunRoutes,
    private readonly handler: RunHandler,
    private readonly options: ServeOptions,
  ) {
    for (const name of ['concurrency', 'maxAttempts'] as const) {
      const value = options[name] ?? 1;
      if (!Number.isInteger(value) || value < 1)
        throw new ConfigurationError(`${name} is ${value}; use a whole number of 1 or more`);
    }
    if (typeof handler !== 'function')
      throw new ConfigurationError('the handler is not a function; pass one');
    if (options.agent !== undefined) checkedName('agent', options.agent);
    checkedSeconds('timeoutSeconds', options.timeoutSeconds, 0.001);
    checkedSeconds('drainSeconds', options.drainSeconds);
    this.owner = options.owner ?? `worker-${randomId().slice(0, 8)}`;
    this.outbox = new Outbox(routes, this.drained.signal);
  }

  async serve(): Promise<void> {
    const { signal } = this.options;
    const stop = (): void => {
      if (this.ending.signal.aborted) return;
      this.ending.abort();
      this.onRoom();
      void Promise.all(Array.from(this.turns.keys(), (turn) => turn.drain())).then(() =>
        this.drained.abort(),
      );
    };
    ignoreUnhandledInterruptions();
    signal?.addEventListener('abort', stop);
    if (signal?.aborted) stop();
    const loops = [
      this.repeat(() => this.followStops(), this.drained),
      this.repeat(() => this.claim(), this.ending),
    ];
    try {
      await Promise.all(loops);
    } finally {
      signal?.removeEventListener('abort', stop);
      stop();
      await Promise.allSettled(loops);
      await Promise.allSettled(this.turns.values());
    }
  }

  /** Continues after an outage of the server. Any other error ends the worker. */
  private async repeat(work: () => Promise<void>, { signal }: AbortController): Promise<void> {
    // A function, because the compiler assumes that the property doesn't change.
    const isEnding = (): boolean => signal.aborted;
    for (let failures = 0; !isEnding();) {
      try {
        await work();
        failures = 0;
      } catch (error) {
        if (isEnding()) return;
        if (!isTransient(error)) throw error;
        this.options.onError?.(error);
        await wait(backoffMs(++failures, OUTAGE_DELAYS), signal).catch(() => undefined);
      }
    }
  }

  private async claim(): Promise<void> {
    const {
      concurrency = 1,
      ttlSeconds = 15,
      maxAttempts,
      retryDelayMs,
      agent,
      timeoutSeconds,
    } = this.options;
    const limit = Math.min(concurrency - this.turns.size, CLAIM_LIMIT);
    if (limit === 0 || !this.isWatching) return new Promise((resolve) => (this.onRoom = resolve));
    const claim = { limit, ttlSeconds, owner: this.owner, maxAttempts, retryDelayMs, agent, timeoutSeconds };
    this.stoppedDuringClaim.clear();
    for (const claimed of await withClaimGrace(this.ending.signal, (signal) =>
      this.routes.claim(claim, signal),
    )) {
      const turn = new Turn(claimed, this.outbox, this.handler, this.options);
      if (this.ending.signal.aborted || claimed.isInDoubt) turn.interrupt('shutdown');
      if (this.stoppedDuringClaim.has(claimed.key)) turn.interrupt('stopped');
      const onEnd = (): void => {
        this.turns.delete(turn);
        this.onRoom();
      };
      this.turns.set(turn, turn.take().finally(onEnd));
    }
  }

  /** Claims begin after the first event. A claim never returns a run that was stopped before it. */
  private async followStops(): Promise<void> {
    const filter = { type: 'runs.run', tags: { stopping: 'true' } };
    for await (const event of this.routes.ns.watch({
      ...filter,
      bookmarks: true,
      resync: 'continue',
      signal: this.drained.signal,
    })) {
      if (!this.isWatching) this.onRoom();
      this.isWatching = true;
      if (event.type !== 'PUT') continue;
      const { key } = Object(event.object.body) as { readonly key: string };
      if (this.turns.size < (this.options.concurrency ?? 1)) this.stoppedDuringClaim.add(key);
      for (const turn of this.turns.keys()) if (turn.claimed.key === key) turn.interrupt('stopped');
    }
  }
}
