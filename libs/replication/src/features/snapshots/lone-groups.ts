import type { GroupId } from '#contracts';
import type { Driver } from '../../group/driver';
import type { Clock } from '../../ports';
import type { SnapshotPart, SnapshotRecord } from './archive';
import type { BackupPort } from './backup-port';

export interface LoneGroupsOptions {
  readonly clusterId: string;
  readonly driver: Pick<Driver, 'get'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly backups: Pick<BackupPort, 'isCurrent'> | undefined;
}

/** The time that the backups get after a start to report that they are current. Otherwise each start would copy the states. */
const FIRST_REPORT_MS = 180_000;

/**
 * A group is lone while this node has its only copy: it has one voter, and no current backup. A checkpoint that shares the
 * files of such a state is exposed, because one corrupt file destroys both.
 *
 * Invariant: while the newest snapshot is exposed, the node keeps the last one that is not, with the log after it, and takes
 * another. If the copy has no room, it releases that log, as `LogRelease` does.
 */
export class LoneGroups {
  private readonly sinceMs: number;
  /** The groups whose backup has been current since the start. */
  private readonly reported = new Set<GroupId>();

  constructor(private readonly options: LoneGroupsOptions) {
    this.sinceMs = options.clock.monotonicMs();
  }

  has(group: GroupId): boolean {
    const { driver, backups } = this.options;
    const replica = driver.get(group);
    // A learner may have no data yet.
    if (replica === undefined || replica.configuration.voters.length > 1) return false;
    if (backups?.isCurrent(group) !== true) return true;
    this.reported.add(group);
    return false;
  }

  isExposed(record: SnapshotRecord): boolean {
    return this.exposedParts(record).length > 0;
  }

  /** Whether the snapshot is exposed, and no backup may be about to report that it is current. */
  needsSuccessor(record: SnapshotRecord): boolean {
    const { clock, backups } = this.options;
    const isStarting = backups !== undefined && clock.monotonicMs() < this.sinceMs + FIRST_REPORT_MS;
    return this.exposedParts(record).some(({ group }) => !isStarting || this.reported.has(group));
  }

  private exposedParts({ clusterId, parts }: SnapshotRecord): readonly SnapshotPart[] {
    if (clusterId !== this.options.clusterId) return [];
    return parts.filter(({ group, checkpoint }) => checkpoint && !checkpoint.isDetached && this.has(group));
  }
}
