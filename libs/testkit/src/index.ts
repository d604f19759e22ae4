export { TestAuthority, describeTls, type IssuedCertificate } from './test-authority';
export { propertyRuns } from './property-runs';
export { SimClock } from './sim-clock';
export { SimJobs } from './sim-jobs';
export { SseParser, type SseEvent } from './sse';
export { checkWatchStream, stateAt, type WatchStream } from './watch-rules';
export { MemoryChangeSource } from './memory-change-source';
export { RecordingSink } from './recording-sink';
export { SILENT_WATCH_OBSERVER } from './silent-observer';
export { MemoryStateStore, MemoryStateStores } from './memory-state-store';
export {
  diskError,
  SimDisk,
  type SimDiskOptions,
  type SimOperation,
  type SimOperationKind,
  type SimRandom,
} from './sim-disk';
export { LogModel, logStateText, randomLogCall, seededRandom, type LogCall } from './log-model';
export * from './budget';
export * from './linearizability';
export {
  STATE_IDS,
  STATE_NAMESPACES,
  STATE_TYPES,
  stateHistory,
  indexedHistory,
  stateQuery,
  type TimedCommand,
} from './state-commands';
export { type ModelCommit, type ModelEvent, type ModelObject, StateModel } from './state-model';
export { applyNext, encodeLog, replay, sha256, type StateLog } from './state-replay';
export { compareApplied, compareState } from './state-checks';
export { describeStateMachine, type StateMachineHost } from './state-machine-rules';
export { describeStateStore, type StateStoreHost } from './state-store-rules';
export {
  type DataDrivenArgument,
  type DataDrivenCase,
  type DataDrivenCommand,
  dataDrivenFiles,
  parseCommand,
  parseDataDriven,
  runDataDriven,
  runDataDrivenFile,
  sharedFolder,
} from './datadriven';
export { fuzz, fuzzDeadlineMs, type FuzzReport, type FuzzTarget } from './fuzz/fuzz';
export { DecidedHistory } from './simulator/decided-history';
export { type AskedWrite, faultOfDone, faultOfRefusal, objectInput } from './simulator/decided-writes';
export { FirstResponse } from './simulator/first-response';
export { leaseInput, leaseOutput, leaseReadOutput, passedOutput } from './simulator/lease-outputs';
export { SeededStream } from './simulator/random';
export { SIMULATED_BUGS, type SimulatedBug } from './simulator/planted-bugs';
