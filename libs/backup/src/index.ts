export {
  FIRST_INDEX,
  basesOf,
  catalogOf,
  endOfLog,
  listGroup,
  storedEntries,
  type Base,
  type StoredCluster,
  type StoredGroup,
  type StoredSegment,
  type StoredSnapshot,
} from './catalog';
export {
  encodeCheckpoint,
  heldAt,
  lastCompleteMs,
  newestHeld,
  readIntactCheckpoints,
  type Checkpoint,
  type Mark,
} from './checkpoint';
export { clustersInOrder, predecessorsOf } from './cluster-order';
export { BackupCorruption } from './errors';
export { checkpointKey, nameDigest, removalKey, revisionAfter, segmentKey, type Revision } from './keys';
export { openTarget, parseLocation, type Location } from './location';
export { keysOf, prune } from './prune';
export { RestorePoints, type RestorePoint, type Run, type TimeRange } from './restore-points';
export { decodeSegment, encodeSegment, entryTime } from './segment';
export { OBJECT_BYTES, downloadPart, uploadPart } from './stored-parts';
export { putVerified, type BackupTarget } from './target';
export { advanceRetentionTime, type RetentionTime } from './retention-time';
