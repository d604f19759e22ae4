import type { GroupId, LogIndex } from '#contracts';
import type { LogHold } from './log-hold';
import type { SnapshotObserver } from './named-snapshots';

export interface LogReleaseOptions {
  readonly hold: LogHold;
  /** Returns the index up to which this node has applied a group's log. */
  readonly applied: (group: GroupId) => LogIndex | undefined;
  readonly observer: Pick<SnapshotObserver, 'changed'>;
}

/**
 * Decides how far the log is trimmed while a new snapshot has no room. The log that the newest snapshot holds would fill
 * the disk, so it is released.
 */
export class LogRelease {
  /** For each group, the last reported index of a snapshot that can't be rolled forward any more. */
  private readonly reported = new Map<GroupId, LogIndex>();

  constructor(private readonly options: LogReleaseOptions) {}

  trimmableTo(group: GroupId): LogIndex | undefined {
    const { hold, applied, observer } = this.options;
    const held = hold.trimmableTo(group);
    const through = applied(group);
    const mayKeep = held !== undefined && hold.outgrown <= 1 && !hold.fillsDisk;
    if (mayKeep || through === undefined) return held;
    if (held !== undefined && held < through && this.reported.get(group) !== held) {
      this.reported.set(group, held);
      observer.changed(
        "trimming the log past the newest snapshot, because another one has no room; it can't be rolled forward",
        { group },
      );
    }
    return through;
  }
}
