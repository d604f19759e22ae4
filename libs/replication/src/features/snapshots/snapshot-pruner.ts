import type { GroupId } from '#contracts';
import type { Job } from '../../jobs/job';
import type { Pass } from '../../jobs/pass';
import type { Clock, LogStore } from '../../ports';
import type { SnapshotArchive, SnapshotRecord } from './archive';
import type { SnapshotObserver } from './named-snapshots';
import type { PeerParts } from './peer-parts';
import { isReliable, isVerified } from './snapshot-gaps';
import {
  expendableSnapshots,
  expiredSnapshots,
  kindOf,
  needsSuccessor,
  type SnapshotRetention,
  snapshotsBeyondShare,
  snapshotsToFree,
} from './snapshot-retention';

export interface SnapshotPrunerOptions {
  readonly archive: SnapshotArchive;
  readonly policy: SnapshotRetention;
  readonly log: Pick<LogStore, 'checkSpace' | 'space' | 'stats'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly peerParts: Pick<PeerParts, 'lastThat' | 'lastIndependent'>;
  /** Oldest first. */
  readonly records: () => readonly SnapshotRecord[];
  /** Whether a backup needs the snapshot to complete an upload. */
  readonly isUploading: (record: SnapshotRecord) => boolean;
  readonly isVerifying: (record: SnapshotRecord) => boolean;
  /** Returns the groups whose state was deleted to make room, and whose new copy still doesn't fit. */
  readonly blockedCopies: () => readonly { readonly group: GroupId; readonly missingBytes: number }[];
  readonly observer: Pick<SnapshotObserver, 'changed' | 'warning'>;
}

interface DeletionOptions {
  readonly most?: number;
  readonly suffices?: typeof isReliable;
  readonly pass?: Pass | undefined;
}

/** Measuring the checkpoints reads the links of all their files. */
const MEASURE_EVERY_MS = 5_000;
const KEEPS_REQUESTED: SnapshotRetention = { keep: 0 };

/** Deletes the snapshots that the rules of `snapshot-retention.ts` select, and logs each one. */
export class SnapshotPruner {
  /** Always due, because a checkpoint takes more space as its state changes. */
  readonly job: Job = { name: 'snapshot_pruning', work: (pass) => this.prune(pass), freesSpace: true };
  private nextMeasureMs = 0;
  private readonly reported = new Set<string>();

  constructor(private readonly options: SnapshotPrunerOptions) {}

  /** Whether the newest snapshot alone exceeds the share of the disk. */
  get needsSnapshot(): boolean {
    const { archive, records } = this.options;
    return needsSuccessor(records(), (some) => archive.bytes(some), this.spareBytes);
  }

  private async prune(pass: Pass): Promise<void> {
    const { archive, clock } = this.options;
    if (clock.monotonicMs() >= this.nextMeasureMs) {
      this.nextMeasureMs = clock.monotonicMs() + MEASURE_EVERY_MS;
      archive.forgetSizes();
    }
    await this.deleteExpired(pass);
    await this.deleteBeyondShare(pass);
    await this.deleteBlockingParts(pass);
  }

  async deleteExpired(pass?: Pass): Promise<void> {
    const { records, policy } = this.options;
    const expired = expiredSnapshots(records(), policy, false);
    await this.delete(expired, 'newer ones have reached SNAPSHOT_KEEP', { suffices: isVerified, pass });
  }

  /** Deletes old snapshots if that frees this many bytes, and returns them. An erasure deletes no requested one. */
  makeRoom(bytes: number, work: 'snapshot' | 'erasure'): Promise<readonly SnapshotRecord[]> {
    const { archive, records, policy } = this.options;
    const isErasure = work === 'erasure';
    const expendable = expendableSnapshots(records(), isErasure ? KEEPS_REQUESTED : policy);
    const chosen = snapshotsToFree(expendable, (some) => archive.bytes(some), bytes);
    return this.delete(chosen, `${isErasure ? 'an erasure' : 'a new one'} needs its room`);
  }

  /**
   * A checkpoint keeps the files of a deleted state, and no complete snapshot can replace it before that state is back. So
   * even the last one loses that part, unless it was requested. A state is only deleted while a quorum of other nodes has it.
   */
  async deleteBlockingParts(pass?: Pass): Promise<void> {
    const { archive, records, blockedCopies, isUploading, observer } = this.options;
    for (const { group, missingBytes } of blockedCopies()) {
      const holding = records()
        .map((record) => ({ ...record, parts: record.parts.filter((part) => part.group === group) }))
        .filter((record) => record.parts.length > 0 && !isUploading(record));
      const blocking = holding.filter((record) => kindOf(record) !== 'snap');
      if (archive.bytes(blocking) < missingBytes) {
        if (archive.bytes(holding) >= missingBytes) this.reportSpared(group, holding);
        continue;
      }
      try {
        for (const { snapshotId } of blocking) {
          await archive.giveUp(snapshotId, group);
          const what = `deleted group ${group} from the snapshot ${snapshotId}: its replica needs the room`;
          observer.changed(what, { snapshotId, group });
        }
      } catch (error) {
        this.failed(error, pass);
      }
    }
  }

  private failed(error: unknown, pass: Pass | undefined): void {
    if (pass) pass.tolerate(error);
    else this.options.observer.warning('old snapshots could not be deleted', error as Error);
  }

  private reportSpared(group: GroupId, holding: readonly SnapshotRecord[]): void {
    for (const { snapshotId } of holding.filter((record) => kindOf(record) === 'snap')) {
      const reason = `the requested snapshot ${snapshotId} keeps the old files of group ${group}`;
      if (this.reported.has(reason)) continue;
      this.reported.add(reason);
      this.options.observer.warning(
        'a replica has no room; enlarge the disk, or replace the node',
        new Error(reason),
      );
    }
  }

  private async deleteBeyondShare(pass: Pass): Promise<void> {
    const { log } = this.options;
    while (this.beyondShare().length > 0) {
      // The last reading may precede a deletion.
      await log.checkSpace();
      const reason =
        log.space() === 'low' ? 'the disk is nearly full' : 'snapshots exceed their share of the disk';
      if ((await this.delete(this.beyondShare(), reason, { most: 1, pass })).length === 0) return;
    }
  }

  private beyondShare(): readonly SnapshotRecord[] {
    const { archive, log, records, policy } = this.options;
    const expendable = expendableSnapshots(records(), log.space() === 'low' ? policy : KEEPS_REQUESTED);
    return snapshotsBeyondShare(expendable, (some) => archive.bytes(some), this.spareBytes);
  }

  private get spareBytes(): number {
    const { freeBytes, marginBytes } = this.options.log.stats();
    return freeBytes - marginBytes;
  }

  /**
   * Deletes up to `most` of these snapshots, and returns them. It keeps the last one that suffices in all shards, and the last
   * one that would outlast a corrupt file of a lone group.
   */
  private async delete(
    chosen: readonly SnapshotRecord[],
    reason: string,
    { most = Infinity, suffices = isReliable, pass }: DeletionOptions = {},
  ): Promise<readonly SnapshotRecord[]> {
    const { archive, log, records, peerParts, isUploading, isVerifying, observer } = this.options;
    if (chosen.length === 0) return [];
    const last = await peerParts.lastThat(suffices, records());
    const independent = await peerParts.lastIndependent(records());
    // If each snapshot were deleted during its verification, the last reliable one would stay and grow indefinitely.
    const isSuccessor = (record: SnapshotRecord): boolean =>
      isVerifying(record) && record.createdMs > (last?.createdMs ?? 0);
    const mayGo = (record: SnapshotRecord): boolean =>
      record.snapshotId !== last?.snapshotId &&
      record.snapshotId !== independent?.snapshotId &&
      !isSuccessor(record) &&
      (log.space() === 'low' || !isUploading(record));
    const unwanted = chosen
      .filter(mayGo)
      .slice(0, most)
      .map(({ snapshotId }) => snapshotId);
    if (unwanted.length === 0) return [];
    const deleted = new Set<SnapshotRecord>();
    try {
      await archive.retain((record) => {
        if (unwanted.includes(record.snapshotId)) deleted.add(record);
        return !deleted.has(record);
      });
    } catch (error) {
      this.failed(error, pass);
      return [];
    }
    for (const { snapshotId } of deleted)
      observer.changed(`deleted the snapshot ${snapshotId}: ${reason}`, { snapshotId });
    return [...deleted];
  }
}
