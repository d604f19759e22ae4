import { type ErrorExtras, StateError } from '#contracts';
import { describeGaps, type Gaps, gapsOf, type SnapshotRecord } from '#replication';

type GapFields = Required<Pick<ErrorExtras, 'missing_groups' | 'earlier_groups'>>;

export function gapFields({ missing, earlier }: Gaps): GapFields {
  return {
    missing_groups: missing,
    earlier_groups: earlier.map(({ group, asOfMs }) => ({
      group_id: group,
      as_of: new Date(asOfMs).toISOString(),
    })),
  };
}

/** The snapshot exists, but it is an error: programs take the status 200 for a complete snapshot. */
export function incompleteSnapshot(record: SnapshotRecord): StateError {
  const { snapshotId } = record;
  const gaps = gapsOf(record);
  return new StateError(
    'not_ready',
    `The snapshot ${snapshotId} was stored, but is incomplete: ${describeGaps(gaps)}. Check these groups with agentstate cluster status, and take another snapshot when they work.`,
    { snapshot_id: snapshotId, retry_after: 60, ...gapFields(gaps) },
  );
}
