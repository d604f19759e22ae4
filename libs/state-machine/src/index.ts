export * from './store/state-reader';
export { ApplyBatch } from './apply-batch';
export { type Counters, readApplied } from './rows/counters';
export { firstRowFrom } from './moves/apply-drop-namespace';
export { evaluateRead } from './evaluate-read';
export { isUnfiltered } from './query/count';
export { claimSignals, type FreeObject, FreeObjects, type FreePage } from './leases/free-objects';
export {
  awaitsSnapshots,
  type Erasure,
  type ErasureRound,
  hasErasedNothing,
  hasErasures,
  isRemoving,
  isRoundOpen,
  NOTHING_ERASED,
  readErasureRound,
  readErasures,
  readPendingErasure,
  readRemovalReceipt,
} from './rows/erasure-rows';
export { type PendingErasure, pendingErasures } from './erasure/pending-erasures';
export * from './erasure/snapshot-erasure';
export { NamespacesInSnapshot } from './erasure/namespaces-in-snapshot';
export { hasClosingStep, nextRowErasure } from './erasure/due-erasures';
export { nextRoundMs, receiptDueMs, roundCostMs } from './erasure/round-pace';
export { BEING_REMOVED, isRefusedByRemoval } from './erasure/apply-removal';
export { hasMatchingWrite } from './erasure/logged-writes';
export { wasWritten } from './moves/written-namespace';
export { entryExpires, rowsOfEntry } from './forks/copy';
export { isCompactedVersion } from './forks/unmerged-changes';
export { isReadLocked, isRewinding, waitsForRewinds } from './rewinds/lock';
export { readRewind, type Rewind, rewindingNamespaces } from './rows/rewind-rows';
export { hasIdempotencyRecord } from './batch/idempotency';
export { Table, STATE_FORMAT_VERSION, UnknownStateFormat } from './store/format';
export { nameOfNumber, type NamespaceRow, namespacesAfter, readNamespace } from './rows/namespaces';
export {
  decodeRows,
  exportRows,
  isIndependentPage,
  type PagePlace,
  type PortablePage,
} from './moves/portable-rows';
export { TouchedRows, exportPlaces, readBack } from './moves/touched-rows';
export {
  ownershipWrites,
  readOwnership,
  readOwnerships,
  scanOwnerships,
  writtenOwnerships,
  type Ownership,
  type OwnershipChanges,
} from './rows/ownerships';
export { isCutOff, nextTrimmed, type TimedPosition } from './retention/next-trimmed';
export { firstTimerMs, nextExpiry, nextExpiryMs } from './retention/next-expiry';
export { type ObjectDump, openDump } from './snapshots/open-dump';
export {
  attemptsError,
  notBeforeError,
  parseTime,
  tagsError,
  ttlError,
  typeError,
} from './objects/object-rules';
export { ComparedObject } from './where/compared-object';
export { costOf, meets, parseWhere } from './where/where';
export { parseSingularPath, type SingularPath } from './json/singular-path';
export { type FieldIndex, isSamePath, readFieldIndexes } from './rows/field-indexes';
export { indexSteps } from './fields/index-work';
export { writtenNames } from './listings/written-names';
export { allFieldIndexes } from './fields/all-field-indexes';
export { fieldsOf, hasSameContent, idOfObject, NO_OBJECT } from './history/object-content';
export { parseJsonPatch } from './json/json-patch';
export type { ObjectConditions } from './planner/object-filter';
export { type Digest, formatTime, readProvenance } from './rows/object-row';
export { changeIdStart, ChangeRow } from './rows/change-row';
export { changeKey } from './store/keys';
export { keyString } from './store/key-map';
export { Overlay, type PendingWrite } from './store/overlay';
export { RowCache } from './store/row-cache';
export { addUsage, dryRun, NO_USAGE, type Usage, UsageMeter } from './usage';
export { decodeRecordedRows, encodeRecordedRows, isRecordedRows } from './store/recorded-rows';
export { owesAnyRepair } from './rows/repair-rows';
export { namespaceNamedBy, RowsOfNamespace } from './snapshots/rows-of-namespace';
export { refuseDiscarded } from './rows/restores';
export { draftNumbers, hasDraft, namesWithDrafts } from './rows/fork-rows';
export {
  forgottenName,
  forgottenNamePages,
  forgottenPositions,
  hasForgottenNames,
  mayBeForgotten,
} from './rows/forgotten-names';
export { STEP_BYTES, type Steps } from './store/steps';
export { markRestored, skipPositions } from './snapshots/skip-positions';
export { type ObjectScan, openScan } from './query/object-scan';
export {
  type ChangesPage,
  firstAvailable,
  firstWatchable,
  hasChangeThrough,
  limitedDetail,
  newestChange,
  oldestCommit,
  readChangeParts,
  readChanges,
  readChangesInSteps,
} from './history/read-changes';
export {
  digestOfPiece,
  rowsOfPiece,
  stateDigest,
  type StatePiece,
  StatePieces,
} from './snapshots/state-digest';
export { splitMessages, toMessages } from './streams/json-messages';
export { feedPosition, readFeed } from './streams/read-feed';
export { labelRows, withLabelRows } from './rows/label-rows';
export { matchesWholeThreads, mayMatchRuns } from './runs/filters';
export { missingRun } from './runs/callers';
export { countRuns, hasUnfinishedRuns, NO_RUNS, oldestDueMs, type RunCounts } from './runs/census';
export { NEWEST_RULES, readRules, Rules } from './rows/rules-row';
export {
  abandonedQueues,
  candidateOf,
  countAbandoned,
  countRunning,
  type FreeQueue,
  freeQueuesFrom,
  nextFirstQueue,
  queueSignals,
} from './runs/free-queues';
export { expiringLeases, firstDueThreads, leasedRun, nextTimerMs } from './runs/pending-work';
export { ORDERS } from './runs/runs-commit';
export { hasRunIndex } from './runs/index-backfill';
export { NO_AGENT } from './rows/run-index';
export { isWorkOfRun } from './runs/work-of-run';
export { isRunName, resultsOf, StoredRun } from './runs/stored-run';
export { epochAt } from './streams/epochs';
export { JsonPaths } from './json/json-paths';
export { findValue } from './json/json-spans';
export { intervalMs, missingTrigger } from './triggers/apply-triggers';
export { ChangeMatcher, cursorBehind, matchingChanges } from './triggers/matching-changes';
export {
  activeTriggers,
  countThrottled,
  type IndexedTrigger,
  nextWithTriggers,
  readTrigger,
  type StoredRow,
  signalTriggers,
  type TriggerSignals,
} from './triggers/read-triggers';
export { StoredTrigger } from './triggers/stored-trigger';
