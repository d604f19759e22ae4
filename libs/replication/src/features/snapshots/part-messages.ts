import type { GroupId, SnapshotCommand } from '#contracts';
import type { SnapshotPart } from './archive';

/** Requests a node's part of a named snapshot (`PeerKind.snapshotPart`). */
export interface PartRequest {
  readonly snapshotId: string;
  readonly group: GroupId;
}

export interface PartResponse {
  /** `null` if the node does not have it, or not yet. */
  readonly part: SnapshotPart | null;
  /** Set while the node is writing the snapshot, or the part has no digest yet. */
  readonly isComing?: true;
  /** Set if the node has the snapshot, but not the group's state at the entry that names it. */
  readonly isMissing?: true;
  /** Set if the snapshot shares files with the only copy of a group; see `LoneGroups`. */
  readonly isExposed?: true;
}

/** Has a node reserve the room for its parts (`PeerKind.snapshotRoom`). */
export interface RoomNotice {
  readonly snapshotId: string;
  /** Set if another node has no room. The receiver then releases its own. */
  readonly isRefused?: true;
}

/** Reports the end of the naming of a snapshot (`PeerKind.snapshotNamed`). */
export interface NamedNotice extends Omit<SnapshotCommand, 'kind'> {
  /** The groups that have not confirmed the entry. */
  readonly unnamed: readonly GroupId[];
}

/** Has a node delete a snapshot (`PeerKind.snapshotDeletion`). */
export interface DeletionRequest {
  readonly snapshotId: string;
  /** Set if the node only responds, and deletes nothing. */
  readonly isCheck?: true;
}

export interface DeletionResponse {
  /** The groups of the parts that the node has, or is writing. */
  readonly groups: readonly GroupId[];
  /** The groups that it has in another complete snapshot, or whose backup is current. */
  readonly replaceable: readonly GroupId[];
}
