// A worker of runs: one waiting claim for its free slots, and one watch for requests to stop a run.
import { ConfigurationError } from '../errors.js';
import { randomId } from '../ids.js';
import { isTransient } from '../transport/sender.js';
import { backoffMs, wait } from '../transport/waiting.js';
import { OUTAGE_DELAYS, withClaimGrace } from '../work.js';
import type { RunHandler } from './context.js';
import { Outbox } from './outbox.js';
import type { RunRoutes } from './routes.js';
import { type ServeOptions, Turn } from './turn.js';

const CLAIM_LIMIT = 100;

export class Worker {
  private readonly turns = new Map<Turn, Promise<void>>();
  private readonly ending = new AbortController();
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
    this.owner = options.owner ?? `worker-${randomId().slice(0, 8)}`;
    this.outbox = new Outbox(routes, this.ending.signal);
  }

  async serve(): Promise<void> {
    const { signal } = this.options;
    const stop = (): void => {
      this.ending.abort();
      this.onRoom();
      for (const turn of this.turns.keys()) turn.interrupt('shutdown');
    };
    signal?.addEventListener('abort', stop);
    if (signal?.aborted) stop();
    const loops = [this.repeat(() => this.followStops()), this.repeat(() => this.claim())];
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
  private async repeat(work: () => Promise<void>): Promise<void> {
    const { signal } = this.ending;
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
    const { concurrency = 1, ttlSeconds = 15, maxAttempts, retryDelayMs } = this.options;
    const limit = Math.min(concurrency - this.turns.size, CLAIM_LIMIT);
    if (limit === 0 || !this.isWatching) return new Promise((resolve) => (this.onRoom = resolve));
    const claim = { limit, ttlSeconds, owner: this.owner, maxAttempts, retryDelayMs };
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
      signal: this.ending.signal,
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
