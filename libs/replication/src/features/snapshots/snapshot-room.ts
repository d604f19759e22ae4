import type { GroupId } from '#contracts';
import type { DiskAccount, Reservation, RoomRequest } from '../../disk/disk-account';
import { isNoRoom, missingBytesOf } from '../../disk/no-room';
import type { Clock } from '../../ports';
import { RowsRoom } from './rows-room';
import { kindOf } from './snapshot-retention';

export interface SnapshotRoomOptions {
  readonly disk: Pick<DiskAccount, 'reserve'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** Returns the expected size of this node's files of rows. */
  readonly rowBytes: () => number;
  /** Returns the most that detaching its checkpoints can write. */
  readonly mostCopyBytes: () => number;
  /** Whether backups are configured, current or not. */
  readonly hasBackup: boolean;
  readonly observer: { warning(what: string, error: Error): void };
  readonly wouldFreeDisk: () => boolean;
  /** Deletes old snapshots if that frees this many bytes. Resolves with whether it has. */
  readonly makeRoom: (bytes: number) => Promise<boolean>;
}

interface Prepared {
  readonly snapshotId: string;
  readonly room: Promise<RowsRoom>;
  readonly untilMs: number;
}

/** The room for a snapshot that no group names is released after this time. */
const PREPARED_MS = 20_000;

/** Reserves the room for this node's parts of snapshots, before they are written. */
export class SnapshotRoom {
  /** Whether the node needs a snapshot that had no room. A refused request of an operator doesn't count. */
  isLacking = false;
  /** Whether a checkpoint of the last snapshot has kept its hard links, because its copy had no room. */
  hasSkippedCopy = false;
  private prepared: Prepared | undefined;
  /** The copies for the last snapshot. Their size is only known once the groups have named it. */
  private copies = { snapshotId: '', bytes: 0, hadNoRoom: false };
  /** Whether the last snapshot frees a nearly full disk. */
  private mayUseMargin = false;

  constructor(private readonly options: SnapshotRoomOptions) {}

  /** Keeps the room for a snapshot that is about to be named, until {@link claim}. Rejects with `noRoom`. */
  async prepare(snapshotId: string): Promise<void> {
    // The repetitions of a request that has failed must not add up.
    const room = this.release().then(() => this.reserve(snapshotId));
    this.prepared = { snapshotId, room, untilMs: this.options.clock.monotonicMs() + PREPARED_MS };
    await room;
  }

  /** Releases the room of a snapshot that will not be named. */
  async cancel(snapshotId: string): Promise<void> {
    if (this.prepared?.snapshotId === snapshotId) await this.release();
  }

  /** Returns the prepared room of a snapshot, or reserves it now. The caller releases it. */
  claim(snapshotId: string): Promise<RowsRoom> {
    const { prepared } = this;
    if (prepared?.snapshotId !== snapshotId) return this.reserve(snapshotId);
    this.prepared = undefined;
    return prepared.room;
  }

  /** Reserves the room for detaching a checkpoint. The caller releases it. `undefined`: it keeps its hard links instead. */
  reserveCopy(snapshotId: string, group: GroupId, bytes: number): Promise<Reservation | undefined> {
    if (this.maySkipCopies(snapshotId)) return this.reserveOrSkip(snapshotId, group, bytes);
    if (this.copies.snapshotId !== snapshotId) this.copies = { snapshotId, bytes: 0, hadNoRoom: false };
    this.copies.bytes += bytes;
    // With backups, `wouldFreeDisk` has not counted the copies.
    const mayUseMargin = this.mayUseMargin && !this.options.hasBackup;
    return this.reserveFor(snapshotId, { group, bytes, mayUseMargin });
  }

  /** Notes the error with which a snapshot has failed. */
  noteFailure(snapshotId: string, error: unknown): void {
    if (!isNoRoom(error)) return;
    if (this.copies.snapshotId === snapshotId) this.copies.hadNoRoom = true;
    if (kindOf({ snapshotId }) !== 'snap') this.isLacking = true;
  }

  tick(): void {
    if (this.prepared && this.options.clock.monotonicMs() >= this.prepared.untilMs) void this.release();
  }

  private async release(): Promise<void> {
    const { prepared } = this;
    this.prepared = undefined;
    (await prepared?.room.catch(() => undefined))?.release();
  }

  private async reserve(snapshotId: string): Promise<RowsRoom> {
    const { rowBytes, mostCopyBytes, wouldFreeDisk } = this.options;
    const bytes = rowBytes();
    this.mayUseMargin = wouldFreeDisk();
    // The schedule repeats a refused snapshot often, and must not create checkpoints each time.
    const expectsRefusal = this.copies.hadNoRoom && !this.maySkipCopies(snapshotId);
    const copyBytes = expectsRefusal ? Math.min(this.copies.bytes, mostCopyBytes()) : 0;
    if (copyBytes > 0) (await this.reserveFor(snapshotId, { bytes: bytes + copyBytes })).release();
    const room = await this.reserveFor(snapshotId, { bytes });
    this.isLacking = false;
    this.hasSkippedCopy = false;
    return new RowsRoom(room, bytes, (moreBytes) => this.reserveFor(snapshotId, { bytes: moreBytes }));
  }

  /** A backup needs a snapshot to become current. On a disk without room for a copy of the state, it would never get one. */
  private maySkipCopies(snapshotId: string): boolean {
    return this.options.hasBackup && kindOf({ snapshotId }) !== 'snap';
  }

  private async reserveOrSkip(
    snapshotId: string,
    group: GroupId,
    bytes: number,
  ): Promise<Reservation | undefined> {
    try {
      return await this.reserveOrMakeRoom(snapshotId, { work: 'snapshot', group, bytes });
    } catch (error) {
      if (!isNoRoom(error)) throw error;
      this.hasSkippedCopy = true;
      const what = `group ${group} has no current backup, and the snapshot ${snapshotId} only links to its files`;
      this.options.observer.warning(what, error);
      return undefined;
    }
  }

  private async reserveFor(snapshotId: string, size: Omit<RoomRequest, 'work'>): Promise<Reservation> {
    try {
      return await this.reserveOrMakeRoom(snapshotId, {
        work: 'snapshot',
        mayUseMargin: this.mayUseMargin,
        ...size,
      });
    } catch (error) {
      this.noteFailure(snapshotId, error);
      throw error;
    }
  }

  private reserveOrMakeRoom(snapshotId: string, request: RoomRequest): Promise<Reservation> {
    const { disk, makeRoom } = this.options;
    return disk.reserve(request).catch(async (error: unknown) => {
      const missingBytes = missingBytesOf(error);
      // Otherwise old snapshots would stop the schedule for good. A request deletes none.
      const mayMakeRoom = missingBytes !== undefined && kindOf({ snapshotId }) !== 'snap';
      if (mayMakeRoom && (await makeRoom(missingBytes))) return disk.reserve(request);
      throw error;
    });
  }
}
