import type { DiskAccount, Reservation } from '../../disk/disk-account';
import { isNoRoom, missingBytesOf } from '../../disk/no-room';
import type { Clock } from '../../ports';
import { kindOf } from './snapshot-retention';

export interface SnapshotRoomOptions {
  readonly disk: Pick<DiskAccount, 'reserve'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** Returns the expected size of this node's parts. */
  readonly sizeBytes: () => number;
  readonly wouldFreeDisk: () => boolean;
  /** Deletes old snapshots if that frees this many bytes. Resolves with whether it has. */
  readonly makeRoom: (bytes: number) => Promise<boolean>;
}

interface Prepared {
  readonly snapshotId: string;
  readonly room: Promise<Reservation>;
  readonly untilMs: number;
}

/** The room for a snapshot that no group names is released after this time. */
const PREPARED_MS = 20_000;

/** Reserves the room for this node's parts of snapshots, before they are written. */
export class SnapshotRoom {
  /** Whether the node needs a snapshot that had no room. A refused request of an operator doesn't count. */
  isLacking = false;
  private prepared: Prepared | undefined;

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
  claim(snapshotId: string): Promise<Reservation> {
    const { prepared } = this;
    if (prepared?.snapshotId !== snapshotId) return this.reserve(snapshotId);
    this.prepared = undefined;
    return prepared.room;
  }

  /** Notes the error with which a snapshot has failed. */
  noteFailure(snapshotId: string, error: unknown): void {
    if (isNoRoom(error) && kindOf({ snapshotId }) !== 'snap') this.isLacking = true;
  }

  tick(): void {
    if (this.prepared && this.options.clock.monotonicMs() >= this.prepared.untilMs) void this.release();
  }

  private async release(): Promise<void> {
    const { prepared } = this;
    this.prepared = undefined;
    (await prepared?.room.catch(() => undefined))?.release();
  }

  private async reserve(snapshotId: string): Promise<Reservation> {
    const { disk, sizeBytes, wouldFreeDisk, makeRoom } = this.options;
    const request = { work: 'snapshot', bytes: sizeBytes(), mayUseMargin: wouldFreeDisk() } as const;
    try {
      const room = await disk.reserve(request).catch(async (error: unknown) => {
        const missingBytes = missingBytesOf(error);
        // Otherwise old snapshots would stop the schedule for good. A request deletes none.
        const mayMakeRoom = missingBytes !== undefined && kindOf({ snapshotId }) !== 'snap';
        if (mayMakeRoom && (await makeRoom(missingBytes))) return disk.reserve(request);
        throw error;
      });
      this.isLacking = false;
      return room;
    } catch (error) {
      this.noteFailure(snapshotId, error);
      throw error;
    }
  }
}
