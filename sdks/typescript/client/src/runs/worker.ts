// A worker of runs: one waiting claim for its free slots, and watches for stops and for the outcomes of waits.
import { ConfigurationError } from '../errors.js';
import { randomId } from '../ids.js';
import { environment } from '../options.js';
import { isTransient } from '../transport/sender.js';
import { backoffMs, wait } from '../transport/waiting.js';
import { OUTAGE_DELAYS, withClaimGrace } from '../work.js';
import type { WorkerParts } from './attempt.js';
import type { RunHandler } from './context.js';
import { Outbox } from './outbox.js';
import { OutcomeWatch } from './outcome-watch.js';
import type { RunRoutes } from './routes.js';
import { checkedName, checkedSeconds } from './run.js';
import { Slots } from './slots.js';
import { type ServeOptions, Turn } from './turn.js';

const CLAIM_LIMIT = 100;
const DRAIN_SECONDS = 20;
const SUSPEND_AFTER_SECONDS = 60;
const MAX_STAYING = 250;

function suspendAfterSecondsOf({ suspendAfterSeconds }: ServeOptions): number {
  const variable = 'AGENTSTATE_SUSPEND_AFTER_SECONDS';
  const text = environment(variable)?.trim();
  return (
    checkedSeconds('suspendAfterSeconds', suspendAfterSeconds) ??
    checkedSeconds(variable, text ? Number(text) : undefined) ??
    SUSPEND_AFTER_SECONDS
  );
}

export class Worker {
  private readonly turns = new Map<Turn, Promise<void>>();
  private readonly ending = new AbortController();
  /** Aborted when the running effects of a stopped worker have finished. */
  private readonly drained = new AbortController();
  private readonly owner: string;
  private readonly parts: WorkerParts;
  private readonly outcomes: OutcomeWatch;
  private claiming: Promise<void> | undefined;
  private listening: Promise<void> | undefined;
  /** The news during a claim, with the keys of their runs. They can overtake its response. */
  private newsDuringClaim: { readonly key: string; readonly apply: (turn: Turn) => void }[] | undefined;
  private isWatching = false;
  private onRoom = (): void => undefined;

  constructor(
    private readonly routes: RunRoutes,
    private readonly handler: RunHandler,
    private readonly options: ServeOptions,
  ) {
    for (const name of ['concurrency', 'maxAttempts', 'maxStaying'] as const) {
      const value = options[name] ?? 1;
      if (!Number.isInteger(value) || value < 1)
        throw new ConfigurationError(`${name} is ${value}; use a whole number of 1 or more`);
    }
    if (typeof handler !== 'function')
      throw new ConfigurationError('the handler is not a function; pass one');
    if (options.agent !== undefined) checkedName('agent', options.agent);
    checkedSeconds('timeoutSeconds', options.timeoutSeconds, 0.001);
    this.owner = options.owner ?? `worker-${randomId().slice(0, 8)}`;
    this.outcomes = new OutcomeWatch(routes.ns, (key, outcomes) =>
      this.notify(key, (turn) => turn.receive(outcomes)),
    );
    this.parts = {
      outbox: new Outbox(routes, this.drained.signal),
      slots: new Slots(options.concurrency ?? 1, options.maxStaying ?? MAX_STAYING, () => this.onRoom()),
      drainMs: (checkedSeconds('drainSeconds', options.drainSeconds) ?? DRAIN_SECONDS) * 1_000,
      suspendAfterMs: suspendAfterSecondsOf(options) * 1_000,
      claimsEnded: () => (this.ending.signal.aborted ? this.claiming?.catch(() => undefined) : undefined),
      listen: () => void (this.listening ??= this.listen()),
    };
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
    signal?.addEventListener('abort', stop);
    if (signal?.aborted) stop();
    this.claiming = this.repeat(() => this.claim(), this.ending);
    const loops = [this.repeat(() => this.followStops(), this.drained), this.claiming];
    try {
      await Promise.all(loops);
    } finally {
      signal?.removeEventListener('abort', stop);
      stop();
      await Promise.allSettled(loops);
      await Promise.allSettled(this.turns.values());
      await this.listening;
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
    const { ttlSeconds = 15, maxAttempts, retryDelayMs, agent, timeoutSeconds } = this.options;
    const {
      owner,
      outcomes: { listener },
    } = this;
    const limit = Math.min(this.parts.slots.free, CLAIM_LIMIT);
    if (limit === 0 || !this.isWatching) return new Promise((resolve) => (this.onRoom = resolve));
    const claim = { limit, ttlSeconds, owner, listener, maxAttempts, retryDelayMs, agent, timeoutSeconds };
    this.newsDuringClaim = [];
    for (const claimed of await withClaimGrace(this.ending.signal, (signal) =>
      this.routes.claim(claim, signal),
    )) {
      const turn = new Turn(claimed, this.parts, this.handler, this.options);
      if (this.ending.signal.aborted || claimed.isInDoubt) turn.interrupt('shutdown');
      for (const { key, apply } of this.newsDuringClaim) if (key === claimed.key) apply(turn);
      this.turns.set(
        turn,
        turn.take().finally(() => this.turns.delete(turn)),
      );
    }
    this.newsDuringClaim = undefined;
  }

  private notify(key: string, apply: (turn: Turn) => void): void {
    this.newsDuringClaim?.push({ key, apply });
    for (const turn of this.turns.keys()) if (turn.claimed.key === key) apply(turn);
  }

  /** Without this watch, a run continues only after its suspension. The next wait starts the watch again. */
  private async listen(): Promise<void> {
    try {
      await this.repeat(() => this.outcomes.follow(this.drained.signal), this.drained);
    } catch (error) {
      this.listening = undefined;
      this.options.onError?.(error);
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
      this.notify(key, (turn) => turn.interrupt('stopped'));
    }
  }
}
