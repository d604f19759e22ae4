import { Counter, Gauge } from 'prom-client';
import type { GroupId } from '#contracts';
import type { ServerMetrics } from '../metrics';

export class BackupMetrics {
  readonly failures: Counter;
  private readonly verified: Gauge;

  constructor({ registry }: ServerMetrics) {
    this.failures = new Counter({
      name: 'backup_failures_total',
      help: 'Failed attempts to upload a part of a backup',
      registers: [registry],
    });
    this.verified = new Gauge({
      name: 'backup_verified_timestamp_seconds',
      help: 'Time up to which the backup of a group is complete and verified; 0 if it has none',
      labelNames: ['group'],
      registers: [registry],
    });
  }

  /** Replaces all series, so that a group that another node uploads now has none here. */
  show(times: ReadonlyMap<GroupId, number>): void {
    this.verified.reset();
    for (const [group, timeMs] of times) this.verified.set({ group: String(group) }, timeMs / 1_000);
  }
}
