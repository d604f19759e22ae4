// The clock of a lone node that tests move forward. An advance repeats three steps until it has skipped its time:
//
// 1. Fire everything that is due, and wait until the connected workers have finished with it.
// 2. Extend every lease by the time until the next timer, so that leases keep counting in real time.
// 3. Skip that time.
//
// Real time continues to pass, so a handler that sleeps three times for a minute finishes within an advance of three minutes.
import { LIMITS, StateError } from '#contracts';
import { nextExpiryMs, nextTimerMs } from '#state-machine';
import type { NodeContext } from '../../cluster/node-context';
import type { NextStage, Proposal, Stage } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import { submitStep } from '../../jobs/steps';
import { ConnectedWorkers } from './connected-workers';
import { LeaseGate } from './lease-gate';

const POLL_MS = 2;
const ROWS_PER_COMMAND = 1_000;
/** Without a worker, later firings only join the runs of earlier ones. After so many stops, schedules therefore cause no more. */
const UNSERVED_STOPS = 100;
const MAX_SKIPPED_MS = LIMITS.ttlSeconds * 1_000;

/** Keeps the skipped time for the next start of the node. */
export interface SkippedTimeStore {
  readonly skippedMs: number;
  save(skippedMs: number): Promise<void>;
}

export interface Advance {
  readonly skipMs: number;
  /** The longest wait for workers at each timer, in real time. */
  readonly waitMs: number;
  /** Ends the advance at the timer that it has reached. */
  readonly signal: AbortSignal;
}

interface Progress extends Advance {
  leftMs: number;
  stops: number;
  /** The work that has outlasted a wait. It delays no later timer. */
  readonly overdue: Set<string>;
}

export class TestClock implements Stage {
  readonly workers: ConnectedWorkers;
  private readonly gate: LeaseGate;
  private lastAdvance: Promise<unknown> = Promise.resolve();

  /** `fireTriggers` fires the due triggers, and returns the time at which the next one is due. */
  constructor(
    private readonly context: Pick<NodeContext, 'clock' | 'logClock' | 'driver' | 'router'>,
    private readonly store: SkippedTimeStore,
    private readonly fireTriggers: () => Promise<number | undefined>,
  ) {
    this.workers = new ConnectedWorkers(context.clock);
    this.gate = new LeaseGate(context.clock);
    context.logClock.skippedMs = store.skippedMs;
  }

  get skippedMs(): number {
    return this.context.logClock.skippedMs;
  }

  nowMs(): number {
    this.followLogs();
    return this.context.logClock.nowMs();
  }

  /** After a crash during an advance, or after a restore, the logs are ahead of the stored time. */
  followLogs(): void {
    const { driver, logClock } = this.context;
    if (!logClock.isSet) return;
    for (const { appliedTimeMs } of driver.all())
      logClock.skippedMs += Math.max(0, appliedTimeMs - logClock.nowMs());
  }

  admit(proposal: Proposal, next: NextStage): ReturnType<Stage['admit']> {
    const outcome = this.gate.admit(proposal, next);
    if (outcome) this.workers.proposed(proposal, outcome);
    return outcome;
  }

  /** Resolves with the work for which it has stopped waiting. Concurrent advances run one after the other. */
  advance(advance: Advance): Promise<readonly string[]> {
    const start = (): Promise<readonly string[]> => this.run(advance);
    const result = this.lastAdvance.then(start, start);
    this.lastAdvance = result;
    return result;
  }

  private async run(advance: Advance): Promise<readonly string[]> {
    this.followLogs();
    if (this.skippedMs + advance.skipMs > MAX_SKIPPED_MS)
      throw new StateError('invalid_request', 'A test clock can skip 100 years in total. Start a new node.');
    const progress: Progress = { ...advance, leftMs: advance.skipMs, stops: 0, overdue: new Set() };
    try {
      while (await this.passTimer(progress)) progress.stops += 1;
    } finally {
      await this.store.save(this.skippedMs);
    }
    return [...progress.overdue];
  }

  /** Finishes the work of the present time, and skips to the next timer. Returns false at the end of the advance. */
  private async passTimer(progress: Progress): Promise<boolean> {
    const { clock, router } = this.context;
    const { workers } = this;
    await this.ringTimers();
    const endMs = clock.monotonicMs() + progress.waitMs;
    const awaited = (): readonly string[] =>
      workers.unfinishedWork(this.replicas()).filter((name) => !progress.overdue.has(name));
    while (!progress.signal.aborted) {
      router.refuseWhenDraining();
      const isLate = clock.monotonicMs() >= endMs;
      if (isLate || awaited().length === 0) {
        const { reportCount } = workers;
        const triggerMs = await this.fireTriggers();
        const hasSkipped = await this.gate.whileClosed(async () => {
          const work = awaited();
          // A handler that has reported in between may have changed an object that a trigger matches.
          if (!isLate && (work.length > 0 || workers.reportCount !== reportCount)) return undefined;
          for (const name of work) progress.overdue.add(name);
          return this.skipToNextTimer(progress, triggerMs);
        });
        if (hasSkipped !== undefined) return hasSkipped;
      }
      await new Promise<void>((resolve) => clock.after(POLL_MS, resolve));
    }
    return false;
  }

  /** Returns false if the advance has no time left. */
  private async skipToNextTimer(progress: Progress, triggerMs = Infinity): Promise<boolean> {
    const { logClock } = this.context;
    if (progress.leftMs === 0) return false;
    const replicas = this.replicas();
    const nowMs = logClock.nowMs();
    const withTriggers = !this.workers.isEmpty || progress.stops < UNSERVED_STOPS;
    const lastMs = Math.min(nowMs + progress.leftMs, withTriggers ? triggerMs : Infinity);
    const nextMs = Math.min(
      lastMs,
      ...replicas.map(({ store }) => nextTimerMs(store, lastMs, { withTriggers })),
    );
    // At least one millisecond, so that an advance ends even if something is always due.
    const skipMs = Math.max(1, nextMs - nowMs);
    await Promise.all(replicas.map((replica) => this.gate.extendLeases(replica, skipMs)));
    logClock.skippedMs += skipMs;
    progress.leftMs -= skipMs;
    return true;
  }

  /** Reads use the time of the last command, so each group gets one even if nothing is due. */
  private async ringTimers(): Promise<void> {
    const { clock, logClock } = this.context;
    const nowMs = logClock.nowMs();
    await Promise.all(
      this.replicas().map(async (replica) => {
        do await submitStep(clock, replica, { command: { kind: 'expire', limit: ROWS_PER_COMMAND } });
        while (nextExpiryMs(replica.store, nowMs) !== undefined);
      }),
    );
  }

  private replicas(): readonly Replica[] {
    return [...this.context.driver.all()].filter(({ isReadyLeader }) => isReadyLeader);
  }
}
