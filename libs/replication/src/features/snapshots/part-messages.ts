import type { GroupId } from '#contracts';
import type { SnapshotPart } from './archive';

/** Requests a node's part of a named snapshot (`PeerKind.snapshotPart`). */
export interface PartRequest {
  readonly snapshotId: string;
  readonly group: GroupId;
}

export interface PartResponse {
  /** `null` if the node does not have it, or not yet. */
  readonly part: SnapshotPart | null;
  /** Set while the node is writing the snapshot. */
  readonly isComing?: true;
}
