// A worker of runs: one waiting claim for its free slots, and one watch for requests to stop a run.
import { ConfigurationError } from '../errors.js';
import { randomId } from '../ids.js';
import type { Namespace } from '../namespace.js';
import { isTransient } from '../transport/sender.js';
import { backoffMs, wait } from '../transport/waiting.js';
import { CLAIM_WAIT_MS, claimWithGrace, OUTAGE_DELAYS } from '../work.js';
import type { RunHandler } from './context.js';
import { READY, RUN, type RunBody } from './format.js';
import { type ServeOptions, Turn } from './turn.js';

const CLAIM_LIMIT = 100;

export class Worker {
  private readonly turns = new Map<Turn, Promise<void>>();
  private readonly ending = new AbortController();
  private readonly owner: string;
  private isWatching = false;
  private onRoom = (): void => undefined;

  constructor(
    private readonly ns: Namespace,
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
    const { concurrency = 1, ttlSeconds = 15 } = this.options;
    const limit = Math.min(concurrency - this.turns.size, CLAIM_LIMIT);
    if (limit === 0 || !this.isWatching) return new Promise((resolve) => (this.onRoom = resolve));
    const claim = { filter: READY, fair: true, limit, waitMs: CLAIM_WAIT_MS, ttlSeconds, owner: this.owner };
    for (const claimed of await claimWithGrace(this.ns, claim, this.ending.signal)) {
      const turn = new Turn(this.ns, claimed, this.handler, this.options);
      if (this.ending.signal.aborted) turn.interrupt('shutdown');
      const onEnd = (): void => {
        this.turns.delete(turn);
        this.onRoom();
      };
      this.turns.set(turn, turn.take().finally(onEnd));
    }
  }

  /** Claims begin after the first event. An earlier request to stop is in the version that a turn reads. */
  private async followStops(): Promise<void> {
    const filter = { type: RUN, tags: { stopping: 'true' } };
    for await (const event of this.ns.watch({
      ...filter,
      bookmarks: true,
      resync: 'continue',
      signal: this.ending.signal,
    })) {
      if (!this.isWatching) this.onRoom();
      this.isWatching = true;
      if (event.type !== 'PUT') continue;
      for (const turn of this.turns.keys())
        if (turn.runId === (event.object.body as RunBody).id) turn.interrupt('stopped');
    }
  }
}
