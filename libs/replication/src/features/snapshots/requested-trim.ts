import { type GroupId, type LogIndex, StateError } from '#contracts';
import type { Driver } from '../../group/driver';
import type { Clock, LogSegment, LogStore } from '../../ports';
import type { SnapshotPart, SnapshotRecord } from './archive';
import type { BackupPort } from './backup-port';
import type { NamedSnapshots, SnapshotObserver } from './named-snapshots';
import { isUnproven } from './snapshot-gaps';
import type { LogCut } from './snapshot-operations';

export interface RequestedTrimOptions {
  readonly clusterId: string;
  readonly driver: Pick<Driver, 'get'>;
  readonly log: LogStore;
  readonly clock: Clock;
  readonly snapshots: Pick<NamedSnapshots, 'record' | 'passedOver'>;
  readonly backups: Pick<BackupPort, 'tryToSaveLog'> | undefined;
  readonly observer: Pick<SnapshotObserver, 'changed'>;
}

const PROOF_TIMEOUT_MS = 300_000;
const PROOF_CHECK_MS = 100;
const RETRY_AFTER_SECONDS = 30;

/** Trims the log to a snapshot for an operator. All refusals are in the first of two steps, which deletes nothing. */
export class RequestedTrim {
  constructor(private readonly options: RequestedTrimOptions) {}

  async plan(snapshotId: string, isForced: boolean): Promise<readonly LogCut[]> {
    const { log, snapshots } = this.options;
    const { parts } = await this.usable(snapshotId);
    const planned = await Promise.all(parts.map((part) => this.prepare(part)));
    const cuts = planned.filter((cut) => cut !== undefined);
    if (isForced || log.space() === 'low') return cuts;
    const unsaved = cuts.filter(({ isSaved }) => !isSaved).map(({ group }) => group);
    if (unsaved.length > 0) throw notUploaded(unsaved);
    if (snapshots.passedOver().some((record) => record.snapshotId === snapshotId)) throw onlyLinked();
    return cuts;
  }

  run(cuts: readonly LogCut[]): Promise<readonly LogSegment[]> {
    const { driver, log, observer } = this.options;
    for (const { group, through, isSaved } of cuts) {
      // A repair may have replaced the state by an earlier one since the plan.
      if (through > (driver.get(group)?.releasable ?? 0) || !this.isInLog(group, through)) continue;
      log.compact(group, through);
      if (isSaved) continue;
      observer.changed(
        'a request has trimmed log entries that were not uploaded; the backup lacks the moments from its last upload to the next snapshot',
        { alarm: 'backup_gap', group },
      );
    }
    return log.reclaim();
  }

  /** Resolves with the snapshot once the log may be trimmed for it. */
  private async usable(snapshotId: string): Promise<SnapshotRecord> {
    const { snapshots, clock, clusterId } = this.options;
    const untilMs = clock.monotonicMs() + PROOF_TIMEOUT_MS;
    let record = snapshots.record(snapshotId);
    while (record !== undefined && isUnproven(record)) {
      if (clock.monotonicMs() >= untilMs)
        throw new StateError('not_ready', 'The snapshot is still being verified; try again later.');
      await new Promise<void>((resolve) => clock.after(PROOF_CHECK_MS, resolve));
      record = snapshots.record(snapshotId);
    }
    if (record === undefined) throw new StateError('not_found', 'This node has no snapshot with this id.');
    if (record.clusterId !== clusterId) {
      throw new StateError(
        'conflict',
        'The snapshot was taken before this node was restored, so it belongs to another log.',
      );
    }
    if (record.parts.some(({ isCorrupt }) => isCorrupt))
      throw new StateError(
        'conflict',
        'The snapshot is corrupt, so a restore still needs the log before it.',
      );
    return record;
  }

  /** Flushes the state and uploads the entries. Returns `undefined` if the log has none to delete. */
  private async prepare({ group, index }: SnapshotPart): Promise<LogCut | undefined> {
    const { driver, backups } = this.options;
    const replica = driver.get(group);
    if (replica === undefined) return undefined;
    // Normally the state has applied everything in the snapshot. After a repair it may be behind, and then only applied
    // entries may be removed.
    const through = Math.min(index, replica.releasable) as LogIndex;
    await replica.store.flush();
    if (!this.isInLog(group, through)) return undefined;
    return { group, through, isSaved: (await backups?.tryToSaveLog(group, through)) ?? true };
  }

  private isInLog(group: GroupId, index: LogIndex): boolean {
    const { log } = this.options;
    return index > (log.state(group)?.floorIndex ?? 0) && log.term(group, index) !== undefined;
  }
}

function notUploaded(groups: readonly GroupId[]): StateError {
  return new StateError(
    'not_ready',
    `The log was not trimmed, because the backup lacks entries of group ${groups.join(', ')}. Check the backup target and try again, or add force=true to accept a gap in the backup.`,
    { retry_after: RETRY_AFTER_SECONDS },
  );
}

function onlyLinked(): StateError {
  return new StateError(
    'not_ready',
    'The log was not trimmed, because the snapshot shares its files with the only copy of a group, whose backup is not current. Take a new snapshot and trim to that one, or add force=true.',
    { retry_after: RETRY_AFTER_SECONDS },
  );
}
