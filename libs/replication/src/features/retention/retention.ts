import type { Command } from '#contracts';
import { nextExpiryMs, oldestCommit } from '#state-machine';
import type { NodeTime } from '../../group/log-time';
import type { Replica } from '../../group/replica';
import { ReplicaJobs, type ReplicaJobsOptions } from '../../group/replica-jobs';
import { submitStep } from '../../jobs/steps';
import type { Clock } from '../../ports';
import { ExpiryAlarm } from './expiry-alarm';
import type { HistoryTrimming } from './history-trimming';
import type { RetentionLimit } from './retention-limits';

export interface RetentionOptions extends ReplicaJobsOptions {
  readonly trimming: Pick<HistoryTrimming, 'check' | 'due'>;
  readonly clock: Omit<Clock, 'soon'>;
  readonly time: Pick<NodeTime, 'nowMs'>;
  /** Time between two ticks. */
  readonly intervalMs: number;
  /** Returns the retention of a group's history; `undefined` while it is uncertain. */
  readonly retentionOf: (replica: Replica) => RetentionLimit | undefined;
}

/** Maximum number of objects or history rows that one command removes, so that applying it never blocks for long. */
const ROWS_PER_COMMAND = 256;
/** A log that is ahead of the clock records its time this often, because the next leader continues from that time. */
const UNRECORDED_MS = 5_000;

/**
 * Removes expired objects and old history from the groups that this node leads. This happens only through the log, so
 * a stalled leader changes nothing.
 */
export class Retention {
  private readonly checks: ReplicaJobs;
  private readonly removals: ReplicaJobs;
  private readonly alarms = new Map<Replica, ExpiryAlarm>();

  constructor(private readonly options: RetentionOptions) {
    this.checks = new ReplicaJobs(options, (replica) => options.trimming.check(replica));
    this.removals = new ReplicaJobs(options, (replica) => this.removeDue(replica));
  }

  tick(): void {
    this.checks.tick();
    this.removals.tick();
    this.closeUnusedAlarms();
  }

  stop(): void {
    this.checks.stop();
    this.removals.stop();
    this.closeUnusedAlarms();
  }

  private async removeDue(replica: Replica): Promise<void> {
    const { clock, trimming } = this.options;
    while (this.leads(replica)) {
      const command = this.due(replica) ?? trimming.due(replica);
      if (command === undefined) return this.alarmOf(replica).setToNextExpiry();
      // A command that is rejected now, for example while a namespace starts to move, may succeed at the next tick.
      if ((await submitStep(clock, replica, { command })).kind === 'rejected') return;
    }
  }

  private due(replica: Replica): Command | undefined {
    const nowMs = replica.time.nowMs();
    const isUnrecorded = nowMs - Math.max(replica.appliedTimeMs, this.options.time.nowMs()) > UNRECORDED_MS;
    if (nextExpiryMs(replica.store, isUnrecorded ? undefined : nowMs) !== undefined)
      return { kind: 'expire', limit: ROWS_PER_COMMAND };
    const limit = this.options.retentionOf(replica);
    const oldest = oldestCommit(replica.store);
    if (limit === undefined || oldest === undefined) return undefined;
    const { retentionMs, retentionCommits } = limit;
    const tooOld = oldest.tsMs < nowMs - retentionMs;
    const tooMany = oldest.commitSeq <= replica.commitSeq - retentionCommits;
    return tooOld || tooMany
      ? { kind: 'compact', retentionMs, retentionCommits, limit: ROWS_PER_COMMAND }
      : undefined;
  }

  private alarmOf(replica: Replica): ExpiryAlarm {
    const onDue = (): void => this.removals.start(replica);
    const alarm = this.alarms.get(replica) ?? new ExpiryAlarm(replica, { ...this.options, onDue });
    this.alarms.set(replica, alarm);
    return alarm;
  }

  private leads(replica: Replica): boolean {
    return this.removals.holds(replica) && replica.isReadyLeader;
  }

  private closeUnusedAlarms(): void {
    for (const [replica, alarm] of this.alarms) {
      if (this.leads(replica)) continue;
      alarm.close();
      this.alarms.delete(replica);
    }
  }
}
