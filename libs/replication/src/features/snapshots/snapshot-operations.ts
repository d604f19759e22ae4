import type { CommitSeq, GroupId, LogEntry, LogIndex } from '#contracts';
import type { LogSegment } from '../../ports';
import type { SnapshotPart, SnapshotRecord } from './archive';

/** The data on a node's disk. */
export interface NodeManifest {
  readonly clusterId: string;
  readonly segments: readonly LogSegment[];
  readonly groups: readonly HeldGroup[];
  /** The groups whose replica is closed for its repair. They are not in `groups`. */
  readonly closedGroups: readonly GroupId[];
  readonly snapshots: readonly SnapshotRecord[];
  readonly bytes: { readonly wal: number; readonly state: number; readonly snapshots: number };
}

export interface HeldGroup {
  readonly group: GroupId;
  /** The range of its entries in the log; it is empty if the last index is below the first. */
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly commit: LogIndex;
  readonly applied: LogIndex;
  readonly commitSeq: CommitSeq;
}

/** The live objects at one moment, as a stream: each call returns some of them, and none at the end. */
export interface DumpStream {
  /** Returns the JSON of objects as a GET does: at most about `maxBytes`, but at least one object. */
  next(maxBytes: number): readonly Uint8Array[];
  /** Must be called at the end. */
  close(): void;
}

/** The entries of a group that a trim deletes. The state has them on its disk. */
export interface LogCut {
  readonly group: GroupId;
  readonly through: LogIndex;
  /** False if a backup lacks some of them. */
  readonly isSaved: boolean;
}

/** Prefix of a snapshot's id: `snap` for requested ones, `auto` for those of the schedule. */
export type SnapshotPrefix = 'snap' | 'auto';

/** A `base` is taken outside of the schedule, when the log no longer continues the earlier snapshots. */
export type SnapshotKind = SnapshotPrefix | 'base';

/** Operators' requests about snapshots, available on every node. */
export interface SnapshotOperations {
  /**
   * Takes a snapshot of every group as it is now. Resolves once this node has stored its parts; the result also
   * contains the parts of groups that are only on other nodes. It is incomplete (`gapsOf`) if a group has no quorum, or
   * its replica here is stalled or corrupt. Rejects with `no_leader` (no group has one), `overloaded`, `storage_full`,
   * `not_ready` (it failed) or `timeout` (it has stalled, and may still complete). With `needsDigests`, it also waits
   * until the checkpoints of a complete snapshot have been read.
   */
  take(kind?: SnapshotKind, needsDigests?: boolean): Promise<SnapshotRecord>;
  /** Whether this node has begun the snapshot, and has neither completed nor abandoned it. */
  isTaking(snapshotId: string): boolean;
  /**
   * Deletes a snapshot on all nodes, and resolves with the names of those that had it. Rejects with `not_found`, or with
   * `conflict` if it isn't confirmed and nothing could replace the snapshot. If a node doesn't respond, the others delete
   * it, and this rejects with `not_ready`.
   */
  delete(snapshotId: string, isConfirmed: boolean): Promise<readonly string[]>;
  /**
   * Prepares the trimming of this node's log as far as the snapshot contains it, and deletes nothing. Rejects with
   * `not_found`, or with `conflict` if the snapshot belongs to another log. Unless it is forced or the disk is nearly full,
   * it rejects with `not_ready` while the backup lacks these entries, or an earlier snapshot of a lone group needs them.
   */
  planTrim(snapshotId: string, isForced: boolean): Promise<readonly LogCut[]>;
  /** Carries out a plan, and resolves with the deleted segments. */
  trim(cuts: readonly LogCut[]): Promise<readonly LogSegment[]>;
  manifest(): Promise<NodeManifest>;
  /** Whether the other replicas confirm a part of this node, and its file is intact. Reads the whole file. */
  isIntact(snapshotId: string, part: SnapshotPart): Promise<boolean>;
  /**
   * Streams the live objects of a namespace, or of all that this node holds, as of one linearizable point in each
   * group. Resolves with `undefined` if this node holds none. Rejects with `no_leader` or `timeout`.
   */
  dump(ns?: string): Promise<DumpStream | undefined>;
  /**
   * Returns the log index up to which this node has applied a group's log, at least up to everything acknowledged
   * before the call. Rejects with `not_ready` if this node does not hold the group, with `no_leader` or with `timeout`.
   */
  committed(group: GroupId): Promise<LogIndex>;
  /**
   * Returns entries of a group's log after `after`, up to `through`: at least one, then as many as fit into `maxBytes`.
   * Rejects if they are compacted.
   */
  entries(group: GroupId, after: LogIndex, through: LogIndex, maxBytes: number): Promise<readonly LogEntry[]>;
}
