import type { SnapshotRecord } from '#replication';
import { CommandFailure } from '../terminal';
import { snapshotsIn } from './data-folder';

export class SnapshotDeleted extends CommandFailure {}

/**
 * Runs `read` on a snapshot of a node that may be running. An erasure replaces the files of a snapshot with their next
 * revision. If `read` fails and that has happened, it starts again, so that its result lacks the erased data too.
 */
export async function withNewestRevision<Result>(
  dataDir: string,
  record: SnapshotRecord,
  read: (record: SnapshotRecord) => Promise<Result>,
): Promise<Result> {
  try {
    return await read(record);
  } catch (error) {
    const newest = (await snapshotsIn(dataDir)).find(({ snapshotId }) => snapshotId === record.snapshotId);
    if (newest === undefined) throw new SnapshotDeleted(`the node has deleted the snapshot ${record.snapshotId}. Use a newer one.`);
    if (revisionsOf(newest) === revisionsOf(record)) throw error;
    return withNewestRevision(dataDir, newest, read);
  }
}

function revisionsOf({ parts }: SnapshotRecord): string {
  return parts.map(({ group, revision = 0, checkpoint }) => `${group}.${revision}.${checkpoint?.generation}`).join();
}
