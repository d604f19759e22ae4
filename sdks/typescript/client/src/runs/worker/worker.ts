// A worker of runs: one waiting claim for its free slots, in one namespace or in all namespaces of a pattern.
import { type ApiError, ConfigurationError } from '../../errors.js';
import { randomId } from '../../ids.js';
import { environment } from '../../options.js';
import { withClaimGrace } from '../../work.js';
import type { WorkerParts } from '../attempt/attempt.js';
import type { ChangeSource } from './changes.js';
import { checkedPolicy } from '../attempt/calls/tries.js';
import { NamespaceWatches } from './namespace-watches.js';
import { PoolNews } from './pool-news.js';
import { PoolLimits } from '../protocol/request-limit.js';
import type { ClaimedRun, RunRoutes } from '../protocol/routes.js';
import { checkedName, checkedSeconds } from '../run.js';
import { Slots } from '../slots.js';
import { drain, Tenants } from './tenants.js';
import { type Handler, type ServeOptions, Turn } from './turn.js';
import { WorkerErrors } from './worker-errors.js';

const CLAIM_LIMIT = 100;
const MAX_AGENTS = 64;
const DRAIN_SECONDS = 20;
const SUSPEND_AFTER_SECONDS = 60;
const MAX_STAYING = 250;

function suspendAfterSecondsOf({ suspendAfterSeconds }: ServeOptions): number | undefined {
  const variable = 'AGENTSTATE_SUSPEND_AFTER_SECONDS';
  const text = environment(variable)?.trim();
  return (
    checkedSeconds('suspendAfterSeconds', suspendAfterSeconds) ??
    checkedSeconds(variable, text ? Number(text) : undefined)
  );
}

function versionOf({ version }: ServeOptions): string | undefined {
  const given = version ?? (environment('AGENTSTATE_WORKER_VERSION')?.trim() || undefined);
  return given === undefined ? undefined : checkedName('version', given);
}

/** Returns the handler of each agent. `null` stands for the runs without one. */
function handlersOf(given: unknown, { agent }: ServeOptions): ReadonlyMap<string | null, Handler> {
  const isSingle = typeof given !== 'object' || given === null || Array.isArray(given);
  if (isSingle && typeof given !== 'function')
    throw new ConfigurationError(
      'the handler is not a function; pass one, or an object with one for each agent',
    );
  if (!isSingle && agent !== undefined)
    throw new ConfigurationError('the handlers already name their agents; remove the option agent');
  const handlers = new Map<string | null, unknown>(
    isSingle
      ? [[agent === undefined ? null : checkedName('agent', agent), given]]
      : given instanceof Map
        ? given
        : Object.entries(given),
  );
  if (handlers.size < 1 || handlers.size > MAX_AGENTS)
    throw new ConfigurationError(`there are ${handlers.size} handlers; pass 1 to ${MAX_AGENTS}`);
  for (const [name, handler] of handlers) {
    if (name !== null) checkedName('agent', name);
    if (typeof handler !== 'function')
      throw new ConfigurationError(
        `the handler of agent ${JSON.stringify(name)} is not a function; pass one`,
      );
  }
  return handlers as ReadonlyMap<string | null, Handler>;
}

export class Worker {
  private readonly ending = new AbortController();
  /** Aborted when the running effects of a stopped worker have finished. */
  private readonly drained = new AbortController();
  private readonly listener = randomId();
  private readonly owner: string;
  private readonly routes: RunRoutes;
  private readonly handlers: ReadonlyMap<string | null, Handler>;
  private readonly parts: Omit<WorkerParts, 'outbox'>;
  private readonly tenants: Tenants;
  private readonly errors: WorkerErrors;
  private readonly changes: ChangeSource;
  private claiming: Promise<void> | undefined;
  private onRoom = (): void => undefined;

  constructor(
    routes: RunRoutes,
    handlers: unknown,
    private readonly options: ServeOptions,
  ) {
    for (const name of ['concurrency', 'maxAttempts', 'maxStaying'] as const) {
      const value = options[name] ?? 1;
      if (!Number.isInteger(value) || value < 1)
        throw new ConfigurationError(`${name} is ${value}; use a whole number of 1 or more`);
    }
    this.handlers = handlersOf(handlers, options);
    checkedSeconds('timeoutSeconds', options.timeoutSeconds, 0.001);
    this.owner = options.owner ?? `worker-${randomId().slice(0, 8)}`;
    const limits = routes.isPool ? new PoolLimits() : undefined;
    this.routes = limits ? routes.limitedBy(limits) : routes;
    this.tenants = new Tenants(this.routes, this.drained.signal);
    this.errors = new WorkerErrors(routes.ns.name, options.onError);
    const { listener, tenants, errors } = this;
    const shared = { listener, tenants, errors, drained: this.drained.signal };
    this.changes = limits
      ? new PoolNews(routes, shared, limits)
      : new NamespaceWatches(routes.ns, shared, () => this.onRoom());
    const suspendAfterSeconds = suspendAfterSecondsOf(options);
    this.parts = {
      slots: new Slots(options.concurrency ?? 1, options.maxStaying ?? MAX_STAYING, () => this.onRoom()),
      pattern: routes.isPool ? routes.ns.name : undefined,
      drainMs: (checkedSeconds('drainSeconds', options.drainSeconds) ?? DRAIN_SECONDS) * 1_000,
      suspendAfterMs: (suspendAfterSeconds ?? SUSPEND_AFTER_SECONDS) * 1_000,
      replaysDisplaced: suspendAfterSeconds === undefined,
      version: versionOf(options),
      retry: checkedPolicy(options.retry),
      claimsEnded: () => (this.ending.signal.aborted ? this.claiming?.catch(() => undefined) : undefined),
      listen: () => this.changes.listen(),
    };
  }

  async serve(): Promise<void> {
    const { signal } = this.options;
    const stop = (): void => {
      if (this.ending.signal.aborted) return;
      this.ending.abort();
      this.parts.slots.endClaim([]);
      this.onRoom();
      void Promise.all(this.tenants.all.map(drain)).then(() => this.drained.abort());
    };
    signal?.addEventListener('abort', stop);
    if (signal?.aborted) stop();
    this.claiming = this.errors.repeat('claim', () => this.claim(), this.ending.signal);
    const loops = [this.changes.follow(), this.claiming];
    try {
      await Promise.all(loops);
    } finally {
      signal?.removeEventListener('abort', stop);
      stop();
      await Promise.allSettled(loops);
      await Promise.allSettled(this.tenants.all.flatMap(({ turns }) => [...turns.values()]));
    }
  }

  private async claim(): Promise<void> {
    const { ttlSeconds = 15, maxAttempts, retryDelayMs, timeoutSeconds } = this.options;
    const { owner, listener, changes } = this;
    const { slots } = this.parts;
    const limit = Math.min(slots.free, CLAIM_LIMIT);
    if (limit === 0 && this.routes.isPool) slots.reserveForClaim();
    if (limit === 0 || !changes.isReady) return new Promise((resolve) => (this.onRoom = resolve));
    const agents = [...this.handlers.keys()];
    const claim = { limit, ttlSeconds, owner, listener, maxAttempts, retryDelayMs, agents, timeoutSeconds };
    const onRetry = (error: unknown): void => this.errors.retried('claim', error);
    const onResponse = (warning: ApiError | undefined): void => this.errors.claimed(warning);
    let turns: readonly Turn[] = [];
    const mayWait = slots.beginClaim();
    changes.beginClaim();
    try {
      const claimed = await withClaimGrace(this.ending.signal, (signal) =>
        this.routes.claim(
          { ...claim, mayWait, takesSuspect: slots.takesSuspect },
          { signal, onRetry, onResponse },
        ),
      );
      turns = claimed.map((run) => this.start(run));
    } finally {
      changes.endClaim(turns);
      slots.endClaim(turns.map(({ claimed }) => claimed));
    }
  }

  private start(claimed: ClaimedRun): Turn {
    const handler = this.handlers.get(claimed.run.agent) as Handler;
    return this.tenants.start(claimed.namespace, (outbox) => {
      const turn = new Turn(claimed, { outbox, ...this.parts }, handler, this.options);
      if (this.ending.signal.aborted || claimed.isInDoubt) turn.interrupt('shutdown');
      return turn;
    });
  }
}
