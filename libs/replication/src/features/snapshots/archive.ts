import type { CommitSeq, GroupId, LogIndex, MemberId, NodeName, Term } from '#contracts';
import type { Digest, StatePiece } from '#state-machine';
import type { CheckpointDraft, CopyProgress, OpenCheckpoint, ReserveRoom } from '../../checkpoints';
import type { StateStore } from '../../ports';

/** One group's state in a named snapshot. */
export interface SnapshotPart {
  readonly group: GroupId;
  /** Log index of the entry that names the state; the state is as of right after it. */
  readonly index: LogIndex;
  readonly term: Term;
  /** Commit position of its newest change. */
  readonly commitSeq: CommitSeq;
  /** 0 while it has no digest. */
  readonly rows: number;
  /** Size of its files, including those that it shares. */
  readonly bytes: number;
  /** Digest of all of its rows; the same on every replica. Empty until the rows of a checkpoint have been read. */
  readonly digest: string;
  /** The number of times that it was rewritten without erased data. The log doesn't continue such a part. */
  readonly revision?: number;
  /** Set if the parts of a majority of the replicas differ from this one. It must not be restored. */
  readonly isOutvoted?: true;
  /**
   * Set if the replica could not apply the entry that names the snapshot. The part is then its earlier state, whose last
   * command has this time, and other replicas have other parts.
   */
  readonly asOfMs?: number;
  /** Set if the part is a checkpoint instead of a file of rows. */
  readonly checkpoint?: PartCheckpoint | undefined;
  /** Set if a checkpoint has failed its verification. */
  readonly isCorrupt?: true;
}

interface PartCheckpoint {
  /** The number of times that its tables were copied. With 0 they are those of a state, and contain deleted rows. */
  readonly generation: number;
  /** Set if it shares no file with its state. */
  readonly isDetached?: true;
}

/** A named snapshot on this node, with a part for each group that the node held. */
export interface SnapshotRecord {
  readonly snapshotId: string;
  readonly createdMs: number;
  /** The cluster that its commit positions and log indexes belong to. A restored node is in another one. */
  readonly clusterId: string;
  readonly node: { readonly member: MemberId; readonly name: NodeName; readonly region: string };
  readonly parts: readonly SnapshotPart[];
  /** The groups that should have a part, here or on other nodes, and have none. Absent if there are none. */
  readonly missing?: readonly GroupId[] | undefined;
  /** The groups whose parts the other shards of the node store. Without them, the node's snapshot is incomplete. */
  readonly shardGroups?: readonly GroupId[];
}

/** Writes one part into files of its own, which belong to no published snapshot yet. */
export interface PartWriter {
  /** Size of the file so far. */
  readonly writtenBytes: number;
  /** Writes the next piece; resolves once there is room for another. */
  write(piece: StatePiece): Promise<void>;
  /** Resolves once the whole part is synced. */
  finish(part: Omit<SnapshotPart, 'bytes'>): Promise<SnapshotPart>;
}

/** A checkpoint of a state, which belongs to no published snapshot yet. */
export interface NewCheckpoint {
  readonly bytes: number;
  /** Returns the bytes that {@link detach} would write. */
  bytesToDetach(clusterId: string): number;
  /** Replaces its links to the state by copies, or by links to the group's newest detached checkpoint in this cluster. */
  detach(clusterId: string, onProgress: CopyProgress): Promise<void>;
}

/** A temporary state that begins with the rows of a published checkpoint. */
export interface PartDraft extends Omit<CheckpointDraft, 'saveAs'> {
  /** Writes the selected rows as the next generation of the checkpoint, for {@link SnapshotArchive.replace}. */
  save(
    keeps: (key: Uint8Array) => boolean,
    onProgress: CopyProgress,
  ): Promise<Pick<SnapshotPart, 'bytes' | 'checkpoint'>>;
}

/** The parts of an archive that are checkpoints; see docs/adr/0225-value-files-and-checkpoints.md. */
export interface CheckpointParts {
  /** A smaller state is written as rows. */
  readonly leastStateBytes: number;
  /** Nothing may write to the store until this resolves. */
  create(snapshotId: string, group: GroupId, store: StateStore): Promise<NewCheckpoint>;
  open(snapshotId: string, part: SnapshotPart): Promise<OpenCheckpoint>;
  edit(snapshotId: string, part: SnapshotPart): Promise<PartDraft>;
  /** Returns the size of the files that {@link PartDraft.save} can't share. */
  tableBytes(snapshotId: string, part: SnapshotPart): number;
  /** Overwrites the large values that all states and checkpoints have dropped. No draft may exist. */
  wipe(reserve: ReserveRoom): Promise<void>;
}

/** `gone`: the part was deleted or replaced during the read. */
export type PartVerdict = 'intact' | 'corrupt' | 'gone';

/**
 * The named snapshots on this node's disk. A snapshot only exists once it is published, whatever a crash has left. A
 * call that rejects changes nothing.
 */
export interface SnapshotArchive {
  readonly checkpoints: CheckpointParts;
  /** Oldest first. */
  records(): readonly SnapshotRecord[];
  /** Returns the present description of a part, unless it was deleted or replaced. */
  current(snapshotId: string, part: SnapshotPart): SnapshotPart | undefined;
  /** Starts a part; one at a time for each group of a snapshot. */
  begin(snapshotId: string, group: GroupId, revision?: number): PartWriter;
  /** Publishes a snapshot whose parts are all finished; resolves once that survives a crash. */
  publish(record: SnapshotRecord): Promise<void>;
  /**
   * Passes the pieces of a part in order; they are only valid if it is `intact`. An outvoted part counts as corrupt. For a
   * checkpoint, this records the digest or `isCorrupt`.
   */
  read(
    snapshotId: string,
    part: SnapshotPart,
    digest: Digest,
    onPiece: (bytes: Uint8Array) => Promise<void>,
  ): Promise<PartVerdict>;
  /**
   * Replaces a published part with its finished next revision or generation; a crash leaves one of the two. Resolves once
   * the old files are gone.
   */
  replace(snapshotId: string, part: SnapshotPart, changes: Partial<SnapshotPart>): Promise<void>;
  /** Sets `isOutvoted` in a published part. */
  markOutvoted(snapshotId: string, group: GroupId): Promise<void>;
  /** Deletes a published part, and records its group as missing. */
  giveUp(snapshotId: string, group: GroupId): Promise<void>;
  /** Deletes the unpublished files of a snapshot. */
  discard(snapshotId: string): Promise<void>;
  /** Deletes the parts for which `keep` returns false; resolves once neither their names nor their bytes are left. */
  retain(keep: (record: SnapshotRecord, part: SnapshotPart) => boolean): Promise<void>;
  /** Returns the space that deleting these snapshots would free, by default all. Files that others share don't count. */
  bytes(records?: readonly SnapshotRecord[]): number;
  /** Has {@link bytes} read the links of all files again, because states delete theirs without notice. */
  forgetSizes(): void;
}
