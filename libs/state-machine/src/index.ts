export * from './state-reader';
export { ApplyBatch } from './apply-batch';
export { type Counters, readApplied } from './counters';
export { firstRowFrom } from './apply-drop-namespace';
export { evaluateRead, isUnfiltered } from './evaluate-read';
export { claimSignals, type FreeObject, FreeObjects, type FreePage } from './claims/free-objects';
export {
  awaitsSnapshots,
  dueErasure,
  type Erasure,
  type ErasureRound,
  hasErasedNothing,
  isRoundOpen,
  nextErasingNamespace,
  NOTHING_ERASED,
  readErasureRound,
  readErasures,
} from './erasure/erasure-rows';
export { type PendingErasure, pendingErasures } from './pending-erasures';
export * from './snapshot-erasure';
export { wasWritten } from './written-namespace';
export { isCompactedVersion } from './forks/unmerged-changes';
export { hasIdempotencyRecord } from './idempotency';
export { STATE_FORMAT_VERSION, UnknownStateFormat } from './format';
export { type NamespaceRow, namespacesAfter, readNamespace } from './namespaces';
export { exportRows, type PagePlace, type PortablePage } from './portable-rows';
export { TouchedRows, exportPlaces, readBack } from './touched-rows';
export { readOwnerships, type Ownership } from './ownerships';
export { nextExpiryMs } from './next-expiry';
export { type ObjectDump, openDump } from './open-dump';
export { attemptsError, notBeforeError, parseTime, tagsError, ttlError, typeError } from './object-rules';
export { ComparedObject } from './compared-object';
export { costOf, meets, parseWhere } from './query/where';
export { parseSingularPath, type SingularPath } from './query/singular-path';
export { type FieldIndex, isSamePath } from './fields/field-indexes';
export { allFieldIndexes } from './fields/all-field-indexes';
export { fieldsOf, hasSameContent, idOfObject, NO_OBJECT } from './past/object-content';
export { parseJsonPatch } from './patch/json-patch';
export type { ObjectConditions } from './object-filter';
export { type Digest, formatTime, readProvenance } from './object-row';
export { Overlay, keyString, type PendingWrite, RowCache } from './overlay';
export { addUsage, dryRun, NO_USAGE, type Usage, UsageMeter } from './usage';
export { decodeRecordedRows, encodeRecordedRows, isRecordedRows } from './recorded-rows';
export { RowsOfNamespace } from './rows-of-namespace';
export { refuseDiscarded } from './restores';
export { STEP_BYTES, type Steps } from './steps';
export { markRestored, skipPositions } from './skip-positions';
export { type ObjectScan, openScan } from './object-scan';
export {
  type ChangesPage,
  firstAvailable,
  firstWatchable,
  limitedDetail,
  newestChange,
  oldestCommit,
  readChangeParts,
  readChanges,
  readChangesInSteps,
} from './read-changes';
export { digestOfPiece, rowsOfPiece, stateDigest, type StatePiece, StatePieces } from './state-digest';
export { toMessages } from './streams/json-messages';
export { feedPosition, readFeed } from './streams/read-feed';
export { labelRows, withLabelRows } from './label-rows';
export { JsonPaths } from './json-paths';
export { findValue } from './json-spans';
