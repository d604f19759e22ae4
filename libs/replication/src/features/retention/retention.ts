import type { Command } from '#contracts';
import { nextExpiryMs, oldestCommit } from '#state-machine';
import { unlessRejected } from '../../errors';
import type { Driver } from '../../group/driver';
import type { NodeTime } from '../../group/log-time';
import type { Replica } from '../../group/replica';
import type { Jobs } from '../../jobs/jobs';
import type { Pass } from '../../jobs/pass';
import type { ScheduledJob } from '../../jobs/scheduled-job';
import { submitStep } from '../../jobs/steps';
import { ledReplicas } from '../../jobs/subjects';
import type { Clock } from '../../ports';
import { ExpiryAlarm } from './expiry-alarm';
import type { HistoryTrimming } from './history-trimming';
import type { RetentionLimit } from './retention-limits';

export interface RetentionOptions {
  readonly jobs: Jobs;
  readonly driver: Pick<Driver, 'all' | 'get'>;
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
  private readonly job: ScheduledJob<Replica>;
  private readonly alarms = new Map<Replica, ExpiryAlarm>();

  constructor(private readonly options: RetentionOptions) {
    const { jobs, driver, trimming } = options;
    jobs.add({ name: 'history_size', ...ledReplicas(driver), work: (_, replica) => trimming.check(replica) });
    this.job = jobs.add({
      name: 'retention',
      ...ledReplicas(driver),
      work: (pass, replica) => this.removeDue(pass, replica),
      freesSpace: true,
    });
  }

  /** Called with each tick, and after the jobs have stopped. */
  closeUnusedAlarms(): void {
    for (const [replica, alarm] of this.alarms) {
      if (this.job.holds(replica)) continue;
      alarm.close();
      this.alarms.delete(replica);
    }
  }

  private async removeDue(pass: Pass, replica: Replica): Promise<void> {
    const { clock, trimming } = this.options;
    while (!pass.isCancelled) {
      const command = this.due(replica) ?? trimming.due(replica);
      if (command === undefined) return this.alarmOf(replica).setToNextExpiry();
      // A command that is rejected now, for example while a namespace starts to move, may succeed at the next tick.
      unlessRejected(await submitStep(clock, replica, { command }));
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
    const onDue = (): void => this.job.wake(replica);
    const alarm = this.alarms.get(replica) ?? new ExpiryAlarm(replica, { ...this.options, onDue });
    this.alarms.set(replica, alarm);
    return alarm;
  }
}
