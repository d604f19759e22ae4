import { countFirings, type Firing, type FireTriggers, StateError } from '#contracts';
import { isRewinding, nameOfNumber, readNamespace, readTrigger } from '#state-machine';
import { unlessRejected } from '../../errors';
import type { Replica } from '../../group/replica';
import type { Pass } from '../../jobs/pass';
import { submitStep } from '../../jobs/steps';
import type { Clock } from '../../ports';
import { FiringLimit } from './firing-limit';
import { TenantFilters } from './tenant-filters';
import { TenantSchedules } from './tenant-schedules';

/** The pause of a namespace that accepts no commands, and after an error. */
const PAUSE_MS = 500;
/** Above its quota, a namespace pauses for a quarter of the time for which it has been full, up to this limit. */
const LONGEST_QUOTA_PAUSE_MS = 10_000;

/** Fires the triggers of one namespace. It has one command under way at a time. */
export class TenantTriggers {
  readonly schedules: TenantSchedules;
  readonly filters: TenantFilters;
  pausedUntilMs = 0;
  private readonly limit = new FiringLimit();
  /** Set from a refusal by the quota on. Until a command passes, each has one firing, so that all room is used. */
  private fullSinceMs: number | undefined;
  /** Schedules and filters take turns, so that neither starves the other. */
  private prefersSchedules = false;

  constructor(
    private readonly replica: Replica,
    readonly number: number,
    private readonly clock: Pick<Clock, 'monotonicMs'>,
  ) {
    this.schedules = new TenantSchedules(number);
    this.filters = new TenantFilters(number);
  }

  /** There is no work before this time of the log. */
  get dueMs(): number {
    return Math.max(this.pausedUntilMs, Math.min(this.schedules.dueMs, this.filters.dueMs));
  }

  get isEmpty(): boolean {
    return this.filters.isEmpty && this.schedules.dueMs === Infinity;
  }

  /** Finds the next firings, and commits them. Resolves with `false` if the namespace is gone. */
  async step(pass: Pass): Promise<boolean> {
    const { reader, proposals, time } = this.replica;
    const ns = nameOfNumber(reader, this.number);
    const namespace = ns === undefined ? undefined : readNamespace(reader, ns);
    if (ns === undefined || namespace?.number !== this.number) return false;
    const nowMs = time.nowMs();
    if (!proposals.accepts(ns) || isRewinding(reader, ns) || namespace.removalId !== undefined) {
      this.pausedUntilMs = nowMs + PAUSE_MS;
      return true;
    }
    try {
      const limit = this.fullSinceMs === undefined ? this.limit.count : 1;
      const ofSchedules = (): readonly Firing[] => this.schedules.find(reader, nowMs, limit, pass.tolerate);
      const ofFilters = (): readonly Firing[] => this.filters.find(reader, namespace, nowMs, limit);
      const [first, second] = this.prefersSchedules ? [ofSchedules, ofFilters] : [ofFilters, ofSchedules];
      const preferred = first();
      const firings = preferred.length > 0 ? preferred : second();
      this.prefersSchedules = firings[0]?.kind === 'filter';
      if (firings.length > 0) await this.fire(ns, { type: 'fire', firings }, nowMs);
    } catch (error) {
      pass.tolerate(error);
      this.pausedUntilMs = time.nowMs() + PAUSE_MS;
    }
    return true;
  }

  private async fire(ns: string, action: FireTriggers, nowMs: number): Promise<void> {
    try {
      const startMs = this.clock.monotonicMs();
      await this.submit(ns, action, nowMs);
      const count = countFirings(action);
      if (count === 0) return;
      this.fullSinceMs = undefined;
      this.limit.record(count, this.clock.monotonicMs() - startMs);
    } catch (error) {
      if (!(error instanceof StateError) || error.code !== 'quota_exceeded') throw error;
      const isFirstRefusal = this.fullSinceMs === undefined;
      this.fullSinceMs ??= nowMs;
      if (isFirstRefusal) return;
      const pauseMs = Math.floor((nowMs - this.fullSinceMs) / 4);
      this.pausedUntilMs = nowMs + Math.min(Math.max(pauseMs, PAUSE_MS), LONGEST_QUOTA_PAUSE_MS);
      if (this.lacksReason(action)) await this.submit(ns, { ...action, isFull: true }, nowMs);
    }
  }

  private lacksReason({ firings }: FireTriggers): boolean {
    const { reader } = this.replica;
    return firings.some(
      ({ id }) => readTrigger(reader, { ns: this.number, id })?.progress.reason !== 'quota',
    );
  }

  private async submit(ns: string, action: FireTriggers, minTimeMs: number): Promise<void> {
    unlessRejected(
      await submitStep(this.clock, this.replica, { command: { kind: 'runs', ns, action }, minTimeMs }),
    );
  }
}
