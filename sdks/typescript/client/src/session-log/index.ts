// Stores conversations for the adapters of agent frameworks, and lists and searches them. Applications need only
// `listSessions`, `searchSessions` and `labelSession`. See sdks/session-log/FORMAT.md for the stored objects.
export { type CallKeys, CallOrder } from '../call-order.js';
export { checkedPolicy } from '../runs/attempt/calls/tries.js';
export { NamespaceScope, type NamespaceScopeOptions } from '../runs/frameworks/namespace-scope.js';
export { isErrorForWorker } from '../runs/frameworks/tool-errors.js';
export { WorkUnit } from '../runs/frameworks/work-unit.js';
export { backfillLogs, type BackfillLogsOptions } from './backfill.js';
export {
  activeAt,
  listSessions,
  type ListSessionsOptions,
  searchSessions,
  type SessionMatch,
  type SessionSummary,
} from './listing.js';
export {
  type AttachmentSlice,
  type Change,
  type ChunkVersion,
  type HeadBody,
  type SessionLabels,
  SessionLog,
} from './log.js';
export { labelSession, SessionLogs, type SessionLogsOptions, type TransactOptions } from './logs.js';
export { LATEST } from './objects.js';
export { type Message, refuseOddNumber, segment, type SessionStatus, textOf } from './texts.js';
export { UnsettledWrites } from './unsettled-writes.js';
export { endRuns } from './end-runs.js';
export { waitingThreads } from './waiting-threads.js';
