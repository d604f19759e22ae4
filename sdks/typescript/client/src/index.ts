// The public API of the package: the client, its errors and its types.
export type { BatchSend } from './batch-sends.js';
export { Client } from './client.js';
export {
  AgentStateError,
  AlreadyAnsweredError,
  ApiError,
  AuthenticationError,
  CertificateError,
  CompactedError,
  ConfigurationError,
  ConflictError,
  ConnectionError,
  FenceStaleError,
  IdempotencyKeyReusedError,
  IntegrityError,
  InvalidRequestError,
  LeaseHeldError,
  LeaseLostError,
  type MergeConflict,
  MergeConflictError,
  NamespaceNotEmptyError,
  NotFoundError,
  OnceInterruptedError,
  OutcomeUnknownError,
  PayloadTooLargeError,
  PermissionDeniedError,
  PreconditionFailedError,
  type Problem,
  ProtocolError,
  RateLimitedError,
  RegionNotAllowedError,
  ResyncRequired,
  ChildRunError,
  QuestionTimeoutError,
  RetryLater,
  RunFailed,
  RunInterrupted,
  ServerError,
  StorageFullError,
  ThreadBusyError,
  TimeoutError,
  UnavailableError,
  UnknownRouteError,
  WaitTimeoutError,
} from './errors.js';
export { JsonNumber, parseJson, stringifyJson } from './json.js';
export type { Fence } from './lease/fence.js';
export { Lease, type LeaseRecord } from './lease/lease.js';
export type { LeaseOptions } from './lease/options.js';
export { Mirror, type MirrorListener, type MirrorOptions } from './mirror.js';
export { Namespace, type Watched } from './namespace.js';
export type {
  BatchCondition,
  BatchOperation,
  BatchResult,
  Condition,
  Deleted,
  DeletedVersion,
  Deletion,
  Filter,
  IdRange,
  Json,
  JsonPatchStep,
  MergeBody,
  MergePatch,
  NamespaceTotals,
  Patch,
  Provenance,
  PutObject,
  Query,
  StoredObject,
  Untyped,
  Version,
  Where,
} from './objects.js';
export type { ClientOptions, Endpoint, RetryOptions } from './options.js';
export { type Page, type PageOptions, Pages } from './pages.js';
export type {
  BatchOptions,
  CallOptions,
  GetOptions,
  PrefixOptions,
  ReadOptions,
  WriteOptions,
} from './request-options.js';
export {
  type AskOptions,
  type ChildOptions,
  currentRun,
  type EmitOptions,
  type OnceOptions,
  type ReceiveOptions,
  type RunAdapter,
  type RunContext,
  type RunHandler,
  type RunHandlers,
  type RunTask,
  type StepRetry,
  type WorkerRunContext,
} from './runs/context.js';
export {
  type OutputEvent,
  type Run,
  type RunAnswer,
  type RunEvent,
  type RunMessage,
  type RunQuestion,
  type RunStatus,
  type RunTimelineItem,
  type RunTrigger,
  type RunWait,
  validOutput,
} from './runs/run.js';
export type {
  EventsOptions,
  ListRunsOptions,
  RetryRunOptions,
  RunPool,
  Runs,
  RunsOptions,
  SendOptions,
  WaitOptions,
} from './runs/runs.js';
export type {
  ListTriggersOptions,
  Trigger,
  TriggerDefinition,
  TriggerFilter,
  Triggers,
} from './runs/triggers.js';
export type { ServeOptions } from './runs/worker/turn.js';
export { getFile, putFile, type PutFileOptions } from './streams/files.js';
export type { StreamReader, StreamReadOptions } from './streams/reader.js';
export type {
  CreateStreamOptions,
  ForkStreamOptions,
  Stream,
  StreamExpiry,
  StreamInfo,
  StreamOptions,
} from './streams/stream.js';
export type { Embed, NamespaceOptions, ScorePart, SearchHit, SearchQuery, SearchSettings } from './search.js';
export type {
  Difference,
  DiffOptions,
  Fork,
  ForkOptions,
  Merge,
  MergeOptions,
  Moment,
  Rewind,
  RewindOptions,
  TimedPosition,
  Timeline,
} from './time.js';
export { deriveToken, type TokenLimits } from './tokens.js';
export type { Answer } from './transport/sender.js';
export type { Checkpoint } from './watch/checkpoint.js';
export type {
  BookmarkEvent,
  ChangeEvent,
  DeleteEvent,
  LeaveEvent,
  PutEvent,
  ResyncEvent,
  ResyncReason,
  WatchEvent,
} from './watch/events.js';
export type { WatchOptions } from './watch/options.js';
export type { Claimed, ClaimOptions, WorkHandler, WorkOptions, WorkResult } from './work.js';
export type {
  DiskShortage,
  ErasedNode,
  Erasure,
  ErasureOptions,
  ErasureReceipt,
  RemovalOptions,
} from './erasure.js';
export { mintToken, type TokenClaims } from './minting.js';
export type {
  DeleteSettingsOptions,
  NamespaceSettings,
  Quota,
  SettingsOptions,
  StoredSettings,
} from './namespace-settings.js';
