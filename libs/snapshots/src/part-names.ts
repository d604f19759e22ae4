import type { GroupId } from '#contracts';
import type { SnapshotPart } from '#replication';

export const UNFINISHED = '.tmp';

/** Returns the name of a file of rows. */
export const partName = (snapshotId: string, group: GroupId, revision?: number): string =>
  `${snapshotId}.group-${group}${revision === undefined ? '' : `.${revision}`}`;

export const checkpointName = (snapshotId: string, group: GroupId, generation: number): string =>
  `${partName(snapshotId, group)}.checkpoint-${generation}`;

/** Returns the name of a part's file or folder. */
export const storedName = (snapshotId: string, { group, revision, checkpoint }: SnapshotPart): string =>
  checkpoint
    ? checkpointName(snapshotId, group, checkpoint.generation)
    : partName(snapshotId, group, revision);

export const DRAFT = `.draft${UNFINISHED}`;

/** Whether this is the name of a checkpoint, finished or not, or of its draft. */
export const isFolderName = (name: string): boolean => /\.checkpoint-\d+(\.draft)?(\.tmp)*$/.test(name);
