import {
  agentsOf,
  type ClaimRequest,
  LIMITS,
  matchesPattern,
  type ServedAgents,
  StateError,
  type WorkerSettings,
} from '#contracts';
import {
  type FreeQueue,
  nextFirstQueue,
  NO_AGENT,
  queueSignals,
  readNamespace,
  type WriteSet,
} from '#state-machine';
import { noLeader } from '../../errors';
import type { StateFollower } from '../../group/applied-state';
import type { Replica } from '../../group/replica';
import type { Clock } from '../../ports';
import type { ClaimLimits, TakenObjects } from './claim-desk';
import type { LastTurns } from './last-turns';
import {
  compareOffers,
  type DueRequest,
  keyOfPool,
  type Offer,
  OfferLine,
  type Offers,
  type OffersRequest,
  type Pool,
} from './offer-line';
import { compareAge, type DueQueue, TenantRuns } from './tenant-runs';

/** The namespaces that are examined in one turn of the event loop. */
const STEP_TENANTS = 128;
/** The namespaces in one list of those with due runs. */
const DUE_NAMESPACES = 10_000;
/** A line or a desk without requests is removed after this time. */
const IDLE_MS = 30_000;

const NOTHING_TAKEN: TakenObjects = { objects: [], release: () => undefined };

export interface RunDeskOptions {
  readonly clock: Clock;
  readonly turns: LastTurns;
  readonly maxRunningOf: (ns: string) => number | undefined;
  /** Returns a name that no line of this group has had. */
  readonly newLineId: () => string;
  /** The desk can't continue, for example because a snapshot has replaced the state. */
  readonly onLost: () => void;
}

interface WaitingWorker {
  readonly agents: readonly string[];
  readonly limit: number;
  readonly give: (taken: TakenObjects) => void;
  readonly refuse: (error: Error) => void;
}

export const agentNamesOf = (worker: ServedAgents): readonly string[] =>
  [...new Set(agentsOf(worker).map((agent) => agent ?? NO_AGENT))].sort();

/**
 * Chooses the runs that workers get, while a replica leads its group; see docs/adr/0260-pools.md. It has an entry for each
 * namespace with a free queue, which it finds in the index of runs and then keeps current by following the writes.
 */
export class RunDesk implements StateFollower {
  private readonly tenants = new Map<number, TenantRuns>();
  private readonly waiting = new Map<string, Set<WaitingWorker>>();
  private readonly lines = new Map<string, OfferLine>();
  /** Examined after the current turn, and with each tick. */
  private readonly touched = new Set<TenantRuns>();
  private readonly heldBack = new Set<TenantRuns>();
  private readonly unfollow: () => void;
  private readonly discovered: Promise<void>;
  private isScheduled = false;
  private isClosed = false;
  private usedMs: number;

  constructor(
    private readonly replica: Replica,
    private readonly options: RunDeskOptions,
  ) {
    this.usedMs = options.clock.monotonicMs();
    this.unfollow = replica.follow(this);
    this.discovered = this.discover();
    this.discovered.catch(() => options.onLost());
  }

  /** Resolves with the oldest due queues of the worker's agents, or with none if the wait has ended. */
  async take(
    { ns, limit, waitMs }: ClaimRequest,
    worker: WorkerSettings,
    { signal }: ClaimLimits,
  ): Promise<TakenObjects> {
    await this.discovered;
    if (this.isClosed || signal.aborted) return NOTHING_TAKEN;
    const { clock } = this.options;
    const workers = this.waiting.get(ns) ?? new Set();
    this.waiting.set(ns, workers);
    return new Promise((resolve, reject) => {
      const end = (settle: () => void): void => {
        if (!workers.delete(waiting)) return;
        if (workers.size === 0) this.waiting.delete(ns);
        cancel?.();
        signal.removeEventListener('abort', leave);
        this.usedMs = clock.monotonicMs();
        settle();
      };
      const waiting: WaitingWorker = {
        agents: agentNamesOf(worker),
        limit,
        give: (taken) => end(() => resolve(taken)),
        refuse: (error) => end(() => reject(error)),
      };
      const leave = (): void => waiting.give(NOTHING_TAKEN);
      const cancel = waitMs > 0 ? clock.after(waitMs, leave) : undefined;
      signal.addEventListener('abort', leave);
      workers.add(waiting);
      this.guarded(() => {
        const tenant = this.tenants.get(readNamespace(this.replica.reader, ns)?.number ?? 0);
        if (tenant) this.examine(tenant, { findsAbandoned: true });
      });
      if (waitMs === 0) leave();
    });
  }

  /** Resolves with the namespaces whose turn is next, once these differ from the request's version or its wait has ended. */
  async offers({ from, version, waitMs, isIdle, owner, ...pool }: OffersRequest): Promise<Offers> {
    await this.discovered;
    const { clock } = this.options;
    if (version === undefined) this.examineTouched();
    this.refuseWhenClosed();
    const line = this.lineOf(pool, owner);
    line.idleUntilMs.set(from, isIdle ? clock.monotonicMs() + waitMs : 0);
    if (line.version === version)
      await new Promise<void>((resolve) => {
        const end = (): void => {
          cancel();
          line.polls.delete(end);
          resolve();
        };
        const cancel = clock.after(waitMs, end);
        line.polls.add(end);
      });
    this.usedMs = line.usedMs = clock.monotonicMs();
    this.refuseWhenClosed();
    return line.first;
  }

  /** Resolves with the namespaces that have a due run, in the order of their turns. It needs no line. */
  async due({ patterns, agents }: DueRequest): Promise<readonly Offer[]> {
    await this.discovered;
    this.examineTouched(Infinity);
    this.refuseWhenClosed();
    this.usedMs = this.options.clock.monotonicMs();
    return [...this.tenants.values()]
      .flatMap((tenant) => this.offerOf(tenant, { patterns, agents: agents ?? tenant.agents }) ?? [])
      .sort(compareOffers)
      .slice(0, DUE_NAMESPACES);
  }

  /** Ends the waits in a namespace, or in all of them. Their clients must be served elsewhere. */
  end(isEnded: (ns: string) => boolean = () => true): void {
    for (const [ns, workers] of this.waiting)
      if (isEnded(ns)) for (const { give } of workers) give(NOTHING_TAKEN);
    for (const tenant of this.tenants.values())
      if (tenant.name !== undefined && isEnded(tenant.name) !== this.heldBack.has(tenant)) this.touch(tenant);
  }

  close(): void {
    this.isClosed = true;
    this.unfollow();
    this.end();
    for (const { polls } of this.lines.values()) for (const poll of [...polls]) poll();
  }

  /** Called periodically. Returns whether the desk has not been used for a while. */
  removeIdle(): boolean {
    const fromMs = this.options.clock.monotonicMs() - IDLE_MS;
    for (const [key, { polls, usedMs }] of this.lines)
      if (polls.size === 0 && usedMs < fromMs) this.lines.delete(key);
    this.guarded(() => {
      for (const tenant of [...this.heldBack]) this.examine(tenant, { findsAbandoned: true });
    });
    return this.waiting.size + this.lines.size === 0 && this.usedMs < fromMs;
  }

  wrote(writes: WriteSet): void {
    for (const signal of queueSignals(writes)) {
      const tenant = signal.kind === 'added' ? this.tenantOf(signal.ns) : this.tenants.get(signal.ns);
      if (!tenant) continue;
      if (signal.kind === 'added') tenant.add(signal.queue);
      else if (signal.kind === 'removed') tenant.remove(signal.queue);
      else tenant.recount();
      this.touch(tenant);
    }
  }

  lost(): void {
    this.options.onLost();
  }

  /** Reads one row for each namespace and agent with a free queue. */
  private async discover(): Promise<void> {
    let queue: FreeQueue | undefined;
    for (let count = 1; !this.isClosed; count++) {
      queue = nextFirstQueue(this.replica.reader, queue);
      if (!queue) return;
      const tenant = this.tenantOf(queue.ns);
      tenant.add(queue);
      this.examine(tenant);
      if (count % STEP_TENANTS === 0) await new Promise<void>((resolve) => this.options.clock.soon(resolve));
    }
  }

  private tenantOf(number: number): TenantRuns {
    const tenant =
      this.tenants.get(number) ?? new TenantRuns(this.replica, number, this.options.maxRunningOf);
    this.tenants.set(number, tenant);
    return tenant;
  }

  private lineOf({ patterns, agents }: Pool, owner: string | undefined): OfferLine {
    const pool = { patterns, agents };
    const known = this.lines.get(keyOfPool(pool));
    if (known) return known;
    if (this.lines.size >= LIMITS.groupPools && !this.makeRoom(owner))
      throw new StateError(
        'rate_limited',
        `Workers with ${LIMITS.groupPools} different patterns, tokens or sets of agents already serve this group. Let more workers share the same ones.`,
        { retry_after: 1 },
      );
    this.examineTouched(Infinity);
    const offers = [...this.tenants.values()].flatMap((tenant) => this.offerOf(tenant, pool) ?? []);
    const line = new OfferLine(pool, this.options.newLineId(), offers);
    line.owner = owner;
    this.lines.set(keyOfPool(pool), line);
    return line;
  }

  /** Removes the newest line of the owner with the most lines, unless `owner` would then have more than that one. */
  private makeRoom(owner: string | undefined): boolean {
    const counts = new Map<string | undefined, number>();
    for (const line of this.lines.values()) counts.set(line.owner, (counts.get(line.owner) ?? 0) + 1);
    const most = Math.max(...counts.values());
    if (most <= (counts.get(owner) ?? 0) + 1) return false;
    const removed = [...this.lines.values()].findLast((line) => counts.get(line.owner) === most) as OfferLine;
    this.lines.delete(keyOfPool(removed.pool));
    for (const poll of [...removed.polls]) poll();
    return true;
  }

  private touch(tenant: TenantRuns): void {
    this.touched.add(tenant);
    this.schedule();
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.options.clock.soon(() => {
      this.isScheduled = false;
      this.examineTouched();
    });
  }

  private examineTouched(limit = STEP_TENANTS): void {
    this.guarded(() => {
      let left = limit;
      for (const tenant of this.touched) {
        if (left-- === 0) return this.schedule();
        this.examine(tenant);
      }
    });
  }

  /** Runs work that reads the state, and notifies the pools of its changes. An error ends all waits. */
  private guarded(work: () => void): void {
    if (this.isClosed) return;
    if (!this.replica.isLeader || this.replica.isRemoved) return this.options.onLost();
    try {
      work();
    } catch (error) {
      for (const workers of this.waiting.values()) for (const { refuse } of workers) refuse(error as Error);
      return this.options.onLost();
    }
    for (const line of this.lines.values()) line.announce();
  }

  /** Serves the workers that wait in a namespace, and offers the rest of its runs to the pools. */
  private examine(tenant: TenantRuns, { findsAbandoned = false } = {}): void {
    this.touched.delete(tenant);
    this.heldBack.delete(tenant);
    const before = tenant.name;
    tenant.refresh();
    if (findsAbandoned) tenant.findAbandoned();
    const { name } = tenant;
    if (name !== undefined) this.serve(tenant, name);
    for (const line of this.lines.values()) {
      if (before !== undefined && before !== name) line.set(before, undefined);
      if (name !== undefined) line.set(name, this.offerOf(tenant, line.pool));
    }
    if (tenant.isEmpty) this.tenants.delete(tenant.number);
    else if (tenant.isHeldBack) this.heldBack.add(tenant);
  }

  private serve(tenant: TenantRuns, ns: string): void {
    // A worker may have left its turn to a later one with an older run.
    for (let hasServed = true; hasServed;) {
      hasServed = false;
      for (const { agents, limit, give } of this.waiting.get(ns) ?? []) {
        const objects = tenant.take(agents, limit, this.rivalOf(tenant, ns, agents));
        if (objects.length === 0) continue;
        hasServed = tenant.isLimited;
        for (const agent of new Set(objects.map((queue) => queue.agent)))
          this.options.turns.record(ns, agent, this.replica.time.nowMs());
        const release = (): void => {
          tenant.release(objects);
          this.touch(tenant);
        };
        give({ objects, release });
      }
    }
  }

  private offerOf(tenant: TenantRuns, { patterns, agents }: Pool): Offer | undefined {
    const { name: ns } = tenant;
    const oldest = ns !== undefined && matchesPattern(ns, patterns) ? tenant.oldest(agents) : undefined;
    if (ns === undefined || !oldest) return undefined;
    const rival = this.rivalOf(tenant, ns, agents);
    if (rival && compareAge(rival, oldest) < 0) return undefined;
    return { ns, turnMs: this.options.turns.of(ns, agents), dueMs: oldest.dueMs };
  }

  /**
   * Under `max_running`, the workers of different agents compete for the same slots. Returns the oldest run of the other
   * agents that have an idle worker: it goes first. A run without such a worker blocks no other.
   */
  private rivalOf(tenant: TenantRuns, ns: string, agents: readonly string[]): DueQueue | undefined {
    if (!tenant.isLimited) return undefined;
    const nowMs = this.options.clock.monotonicMs();
    const pools = [...this.lines.values()]
      .filter((line) => matchesPattern(ns, line.pool.patterns) && line.hasIdleWorker(nowMs))
      .map(({ pool }) => pool);
    const others = [...pools, ...(this.waiting.get(ns) ?? [])].flatMap((idle) => idle.agents);
    const rival = tenant.oldest(new Set(others.filter((agent) => !agents.includes(agent))));
    // That worker can leave without a write.
    if (rival) this.heldBack.add(tenant);
    return rival;
  }

  private refuseWhenClosed(): void {
    if (this.isClosed) throw noLeader();
  }
}
