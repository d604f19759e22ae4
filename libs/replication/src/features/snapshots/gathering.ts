import type { GroupId, LogIndex, SnapshotCommand } from '#contracts';
import type { SnapshotPart } from './archive';
import type { RowsRoom } from './rows-room';

/** The progress of a snapshot on this node. Each group that the node holds ends with a part, or as missing. */
export class Gathering {
  /** The time at which the writing of its parts has last advanced. */
  progressMs: number;
  /** For each group whose part is written, or waits to be, the log index of that part. */
  readonly taken = new Map<GroupId, LogIndex>();
  readonly parts: SnapshotPart[] = [];
  readonly missing = new Set<GroupId>();
  /** Set until this node has learned whether the groups that it doesn't hold have named the snapshot. */
  awaitsOutcome: boolean;
  isPublishing = false;
  cancelDeadline: () => void = () => undefined;

  constructor(
    readonly command: SnapshotCommand,
    /** It grows if a replica opens during the snapshot, and applies its entry. */
    readonly held: Set<GroupId>,
    readonly room: Promise<RowsRoom>,
    readonly sinceMs: number,
  ) {
    this.progressMs = sinceMs;
    this.awaitsOutcome = held.size < command.groups.length;
  }

  /** Whether a group has neither passed its state, nor counts as missing. */
  awaits(group: GroupId): boolean {
    return !this.taken.has(group) && !this.missing.has(group);
  }

  hasPart(group: GroupId): boolean {
    return this.parts.some((part) => part.group === group);
  }

  giveUp(group: GroupId): void {
    this.taken.delete(group);
    this.missing.add(group);
  }

  get isFinished(): boolean {
    const isDecided = (group: GroupId): boolean => this.hasPart(group) || this.missing.has(group);
    return !this.awaitsOutcome && [...this.held].every(isDecided);
  }

  /** Size of the finished files of rows. */
  get writtenBytes(): number {
    return this.parts.reduce((sum, { bytes, checkpoint }) => sum + (checkpoint ? 0 : bytes), 0);
  }
}
