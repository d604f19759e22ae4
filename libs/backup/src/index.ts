export {
  FIRST_INDEX,
  basesOf,
  catalogOf,
  endOfLog,
  lastIndexOf,
  listGroup,
  removedBefore,
  type Base,
  type StoredGroup,
  type StoredHistory,
  type StoredSegment,
  type StoredSnapshot,
} from './catalog';
export {
  encodeCheckpoint,
  heldAt,
  lastCompleteMs,
  listCheckpoints,
  newestHeld,
  newestMark,
  type Checkpoint,
  type Mark,
} from './checkpoint';
export { BackupCorruption, unlessCorrupt } from './errors';
export {
  hasEndedBefore,
  historiesInOrder,
  pinnedGroupsLeftBehind,
  predecessorsOf,
  readHistory,
  type History,
} from './histories';
export { markHistory, markedHistories } from './history-markers';
export {
  FIRST_HISTORY,
  checkpointKey,
  claimKey,
  claimsPrefix,
  compareHistories,
  historyAfter,
  historyMarkerKey,
  keyAfterEntry,
  logPrefix,
  nameDigest,
  newProcessId,
  parseKey,
  purgeKeys,
  revisionAfter,
  rootOf,
  segmentKey,
  type Claim,
  type HistoryName,
  type Revision,
} from './keys';
export { laterErasures, type LaterErasures, type RestoredMoment } from './later-erasures';
export { openTarget, parseLocation, type Location } from './location';
export { keysOf, prune } from './prune';
export {
  RestorePoints,
  recordedBeginMs,
  type RestorePoint,
  type Run,
  type TimeRange,
} from './restore-points';
export { decodeSegment, encodeSegment, entryTime, isCommand } from './segment';
export { readSegment, storedEntries } from './stored-log';
export { OBJECT_BYTES, downloadPart, uploadPart } from './stored-parts';
export { putVerified, withOperations, type BackupTarget, type ObjectInfo } from './target';
export { advanceRetentionTime, type RetentionTime } from './retention-time';
