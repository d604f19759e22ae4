import type { GroupId, LogIndex } from '#contracts';
import type { LogStore } from '../../ports';

/** Log indexes of the snapshots of a group, oldest first. */
export interface HoldPoints {
  readonly published: readonly LogIndex[];
  /** Indexes of snapshots that are being taken and may still fail. */
  readonly coming: readonly LogIndex[];
}

export interface LogHoldOptions {
  readonly log: LogStore;
  readonly pointsOf: (group: GroupId) => HoldPoints;
  /** Whether the group's replica is stalled or corrupt, so that no snapshot releases its entries. */
  readonly isStuck: (group: GroupId) => boolean;
  /** Maximum size of the log while snapshots need it. */
  readonly logBytes: number;
}

/**
 * Decides how much of the log is kept so that a snapshot can be rolled forward. Normally this is everything after the
 * oldest snapshot that the log still reaches. If the log exceeds its limit, or the disk is nearly full, it is
 * everything after the newest one. Without a snapshot, the log is trimmed as if this did not exist.
 *
 * Invariant: entries after the newest snapshot are held, however large the log is. Above the limit only a newer snapshot
 * releases more ({@link outgrown}); while there is none, {@link isOverdue} reports it. `LogRelease` overrides the hold if
 * that snapshot has no room.
 */
export class LogHold {
  constructor(private readonly options: LogHoldOptions) {}

  /** Returns the index up to which the group's log may be trimmed; `undefined` if no snapshot needs it. */
  trimmableTo(group: GroupId): LogIndex | undefined {
    const { published, coming } = this.reachedIn(group);
    const isTight = this.outgrown > 1 || this.options.log.space() === 'low';
    return (isTight ? published.at(-1) : published[0]) ?? coming[0];
  }

  /** Size of the log relative to its limit. Above 1, a new snapshot is due, which releases part of it. */
  get outgrown(): number {
    const { log, logBytes } = this.options;
    return log.stats().bytes / logBytes;
  }

  /** Whether a snapshot taken now would release more than half of the log of the groups that have one. */
  get wouldRelease(): boolean {
    const { log } = this.options;
    let released = 0;
    let stays = 0;
    for (const group of log.groups()) {
      const newest = this.newestOf(group);
      const state = log.state(group);
      if (newest === undefined || state === undefined || this.options.isStuck(group)) continue;
      released += state.lastIndex - newest;
      stays += newest - state.floorIndex;
    }
    return released > stays;
  }

  /** Size of the entries of groups whose log begins at their newest snapshot, so that only a newer one releases them. */
  get heldBytes(): number {
    const { log } = this.options;
    let bytes = 0;
    for (const group of log.groups()) {
      const state = log.state(group);
      if (state !== undefined && this.newestOf(group) === state.floorIndex) bytes += state.entryBytes;
    }
    return bytes;
  }

  /** Whether the disk is nearly full only because of the entries that the newest snapshot holds. */
  get fillsDisk(): boolean {
    const { log } = this.options;
    if (log.space() !== 'low') return false;
    const { freeBytes, marginBytes } = log.stats();
    return this.heldBytes > Math.max(0, marginBytes - freeBytes);
  }

  /** Whether snapshots hold so much of the log that an operator must act. */
  get isOverdue(): boolean {
    const { log } = this.options;
    if (this.outgrown <= 2 && log.space() !== 'low') return false;
    return log.groups().some((group) => this.newestOf(group) !== undefined);
  }

  private newestOf(group: GroupId): LogIndex | undefined {
    const { published, coming } = this.reachedIn(group);
    return coming.at(-1) ?? published.at(-1);
  }

  private reachedIn(group: GroupId): HoldPoints {
    const floor = this.options.log.state(group)?.floorIndex ?? 0;
    const { published, coming } = this.options.pointsOf(group);
    const reached = (index: LogIndex): boolean => index >= floor;
    return { published: published.filter(reached), coming: coming.filter(reached) };
  }
}
