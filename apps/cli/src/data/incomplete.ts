import type { SnapshotRecord } from '#replication';
import { CommandFailure } from '../terminal';

/** Describes the groups that a snapshot lacks or has from an earlier moment; `undefined` if it is complete. */
export async function gapsText(record: SnapshotRecord): Promise<string | undefined> {
  const { describeGaps, gapsOf, isComplete } = await import('#replication');
  return isComplete(record) ? undefined : describeGaps(gapsOf(record));
}

/** Fails for an incomplete snapshot, so that no script uses one without asking for it. */
export async function expectComplete(record: SnapshotRecord): Promise<void> {
  // The check of the parts refuses this one in any case, with its own advice.
  if (record.parts.some(({ isOutvoted }) => isOutvoted)) return;
  const gaps = await gapsText(record);
  if (gaps === undefined) return;
  const lacksShard = record.shardGroups?.some((group) => record.missing?.includes(group));
  const advice = lacksShard ? ' If you copied the data folder, include its folder shards.' : '';
  throw new CommandFailure(
    `the snapshot ${record.snapshotId} is incomplete: ${gaps}. Use a complete snapshot, or add --allow-incomplete.${advice}`,
  );
}
