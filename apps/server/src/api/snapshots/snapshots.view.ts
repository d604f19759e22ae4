import { ApiProperty } from '@nestjs/swagger';

/** One group in a snapshot. */
export class SnapshotGroupView {
  @ApiProperty({ type: 'integer', example: 1 })
  group_id!: number;

  @ApiProperty({ type: 'integer', example: 42, description: 'Log index of the snapshot' })
  index!: number;

  @ApiProperty({ type: 'integer', example: 30, description: 'Latest commit position in the snapshot' })
  commit_seq!: number;

  @ApiProperty({ type: 'integer', example: 65_536, description: 'Size of its files, including shared ones' })
  bytes!: number;

  @ApiProperty({
    example: '2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae',
    description:
      'Digest over all key-value rows; identical on every replica. Empty until the node has read a checkpoint, for which POST /admin/snapshot waits unless digests=false',
  })
  digest!: string;
}

/** A named snapshot. */
export class SnapshotView {
  @ApiProperty({ example: 'snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z' })
  snapshot_id!: string;

  @ApiProperty({
    type: 'integer',
    example: 30,
    description: 'Latest commit position in the snapshot; the highest one if there are several groups',
  })
  commit_seq!: number;

  @ApiProperty({ example: '2026-11-23T09:00:00.000Z' })
  created_at!: string;

  @ApiProperty({ type: [SnapshotGroupView] })
  groups!: readonly SnapshotGroupView[];
}

/** A snapshot that this node can be restored from. */
export class HeldSnapshotView extends SnapshotView {
  @ApiProperty({
    type: 'integer',
    example: 65_536,
    description: 'Total size of its files, including shared ones',
  })
  bytes!: number;

  @ApiProperty({
    example: '6f1c0a7de3b94c52a8d07f10c39be245',
    description: 'Cluster that created the snapshot; a restored node belongs to a new cluster',
  })
  cluster_id!: string;

  @ApiProperty({
    example: true,
    description:
      'Whether the log of this node contains all later entries, so that a restore can roll forward from it',
  })
  rolls_forward!: boolean;
}

/** A group that a snapshot has from an earlier moment. */
export class EarlierGroupView {
  @ApiProperty({ type: 'integer', example: 2 })
  group_id!: number;

  @ApiProperty({ example: '2026-11-23T08:00:00.000Z', description: 'Later writes may be absent' })
  as_of!: string;
}

/** A snapshot that was taken while a group was unavailable. */
export class IncompleteSnapshotView extends HeldSnapshotView {
  @ApiProperty({ type: 'integer', isArray: true, example: [3], description: 'Groups that it lacks' })
  missing_groups!: readonly number[];

  @ApiProperty({ type: [EarlierGroupView] })
  earlier_groups!: readonly EarlierGroupView[];
}

export class SnapshotListView {
  @ApiProperty({ type: [HeldSnapshotView], description: 'The complete snapshots, oldest first' })
  snapshots!: readonly HeldSnapshotView[];

  @ApiProperty({ type: [IncompleteSnapshotView], description: 'Oldest first' })
  incomplete_snapshots!: readonly IncompleteSnapshotView[];
}

export class DeletedSnapshotView {
  @ApiProperty({ example: 'snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z' })
  snapshot_id!: string;

  @ApiProperty({ type: [String], example: ['node-1'], description: 'The nodes that had the snapshot' })
  nodes!: readonly string[];
}

/** Result of trimming the log. */
export class TrimmedView {
  @ApiProperty({ type: [String], example: ['0000000000000001.wal'], description: 'Deleted files' })
  trimmed_segments!: readonly string[];

  @ApiProperty({ type: 'integer', example: 67_108_864 })
  freed_bytes!: number;
}

export class SegmentView {
  @ApiProperty({ example: '0000000000000001.wal' })
  name!: string;

  @ApiProperty({ type: 'integer', example: 1, description: 'Sequence number of its first record' })
  first_sequence!: number;

  @ApiProperty({ type: 'integer', example: 67_108_864, description: 'Size of the file' })
  bytes!: number;

  @ApiProperty({ type: 'integer', example: 1_024, description: 'Size of its records' })
  used_bytes!: number;

  @ApiProperty({ type: 'integer', example: 512, description: 'Size of the records that are still needed' })
  needed_bytes!: number;
}

export class HeldGroupView {
  @ApiProperty({ type: 'integer', example: 1 })
  group_id!: number;

  @ApiProperty({ type: 'integer', example: 2, description: 'Index of the first entry in the log' })
  first_index!: number;

  @ApiProperty({ type: 'integer', example: 42 })
  last_index!: number;

  @ApiProperty({ type: 'integer', example: 42 })
  commit_index!: number;

  @ApiProperty({ type: 'integer', example: 42 })
  applied_index!: number;

  @ApiProperty({ type: 'integer', example: 30, description: 'Latest commit position' })
  commit_seq!: number;
}

export class ManifestBytesView {
  @ApiProperty({ type: 'integer', example: 1_024 })
  wal!: number;

  @ApiProperty({ type: 'integer', example: 65_536 })
  state!: number;

  @ApiProperty({ type: 'integer', example: 65_536 })
  snapshots!: number;

  @ApiProperty({ type: 'integer', example: 132_096 })
  total!: number;
}

export class FormatVersionsView {
  @ApiProperty({ type: 'integer', example: 1 })
  wal!: number;

  @ApiProperty({ type: 'integer', example: 1 })
  state!: number;

  @ApiProperty({ type: 'integer', example: 1 })
  snapshot!: number;
}

/** Contents of the node's disk. */
export class ManifestView extends SnapshotListView {
  @ApiProperty({ type: FormatVersionsView })
  format_versions!: FormatVersionsView;

  @ApiProperty({ type: [SegmentView], description: 'Log segments, oldest first' })
  segments!: readonly SegmentView[];

  @ApiProperty({ type: [HeldGroupView], description: 'Log state of each group on this node' })
  indexes!: readonly HeldGroupView[];

  @ApiProperty({ type: ManifestBytesView })
  bytes!: ManifestBytesView;
}
