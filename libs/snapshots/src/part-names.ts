import type { GroupId } from '#contracts';
import type { SnapshotPart } from '#replication';
import { MANIFEST_NAME } from './manifest';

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

/** RocksDB builds a checkpoint under a second `.tmp`. */
const PART_NAME = /^[A-Za-z0-9][\w.-]*\.group-\d+(\.\d+|\.checkpoint-\d+(\.draft)?)?(\.tmp)*$/;

/** Whether this is the name of a part, finished or not, or of its draft. */
export const isPartName = (name: string): boolean => PART_NAME.test(name);

/** The same for the parts that are checkpoints. */
export const isFolderName = (name: string): boolean =>
  isPartName(name) && /\.checkpoint-\d+(\.draft)?(\.tmp)*$/.test(name);

/** Whether an archive writes files of this name. It never changes or deletes any other file in its folder. */
export const isArchiveName = (name: string): boolean =>
  isPartName(name) || name === MANIFEST_NAME || name === MANIFEST_NAME + UNFINISHED;
