export * from './ports';
export * from './node/engine';
export type { Consistency, ReadOptions, ReadResponse, RequestOptions } from './protocol/reads';
export type { Caller, Work } from './admission/fair-queue';
export { Turns } from './admission/turns';
export { QUEUE_NAMES, type QueueOptions, WaitingRoom, type WaitObserver } from './admission/waiting-room';
export type { ClusterOperations, ClusterView, GroupView } from './cluster/cluster-operations';
export type { ReadinessCheck } from './cluster/node-part';
export type { AccessDocuments } from './features/access/access-operations';
export type { NamespaceOperations, NamespaceView } from './features/namespaces/namespace-operations';
export { type FoundingMember, type IdentityStore, knownMembers, type NodeIdentity } from './cluster/identity';
export type { JobReport, JobState } from './jobs/job';
export { Jobs } from './jobs/jobs';
export { type Pace, pauseAfter } from './jobs/pace';
export type { Pass } from './jobs/pass';
export type { ScheduledJob } from './jobs/scheduled-job';
export { keyOfGroup } from './jobs/subjects';
export { NO_PEERS } from './node/no-peers';
export { alignHomes } from './restore/align-homes';
export { isPattern, prefixOf } from './group/prefix-map';
export { DEFAULT_GROUP, homeGroupIds, homeOf } from './group/default-group';
export { hasOtherNodes, isSurplus, nodeOf, shardFor, shardName, shardOf } from './cluster/shards';
export type { BalancerMode } from './protocol/balance-reports';
export { cannotBegin, hasEnded } from './cluster/groups-in-use';
export { Node } from './node/node';
export { parseEntryName, withoutSkipped, type EntryName } from './group/entry-name';
export { NODE_TUNING, type NodeObserver, type NodeOptions, type NodeTuning } from './node/node-options';
export type { DerivedData } from './features/erasure/derived-data';
export type { BackupPort } from './features/snapshots/backup-port';
export {
  describeGaps,
  gapsOf,
  groupsOfGaps,
  isComplete,
  type Gaps,
} from './features/snapshots/snapshot-gaps';
export type { ListedNamespace, ListingFailure } from './node/engine';
export type { SnapshotPolicy } from './features/snapshots/node-snapshots';
export { describeHealth, type Health, HEALTH_CAUSES } from './protocol/health';
export {
  type CopyWork,
  describeShortage,
  type DiskStatus,
  type DiskWait,
  type Shortage,
} from './protocol/disk-reports';
export type { ReplicaStatus } from './protocol/node-status';
export {
  Formation,
  KnownUnderAnotherDisk,
  join,
  type ConfiguredNode,
  type FormationOptions,
  type Introductions,
} from './cluster/formation';
export { KINDS_BEFORE_MEMBERSHIP, PeerKind } from './protocol/peer-kinds';
export type { FollowedStream } from './features/changes/watches';
export type { BusTopic, WatchBus } from './features/changes/watch-bus';
export { type AuditLevel, type Quota, QUOTA_RESOURCES } from './cluster/documents';
export type {
  ConflictResolution,
  Forked,
  ForkOperations,
  ForkRequest,
  MergeRequest,
} from './features/forks/fork-operations';
export { Forks } from './features/forks/forks';
export type { DefaultSettings } from './features/forks/inherited-settings';
export { type Difference, PastReads } from './features/forks/past-reads';
export type { QuotaReport } from './features/quotas/fullest-namespaces';
export { nextCronMs } from './features/triggers/cron';
export { zoneNamed } from './features/triggers/zones';
export type { RunMetrics, RunsReport } from './features/runs/run-metrics-part';
export type { TracedCommand, WriteTracer } from './group/write-tracer';
export { RegionChanged } from './cluster/region-change';
export { OUTVOTED_KEY, readConfiguration } from './group/replica-rows';
export { StateDeleted } from './group/damaged-groups';
export { StateCorruption, Unreadable } from './group/state-corruption';
export { UncertainInstall } from './group/uncertain-install';
export { readRaftFrame } from './peers/raft-frame';
export { COMMAND_LEVEL, ENCODED_VECTORS_LEVEL, RUN_ERRORS_LEVEL, SCALING_LEVEL } from './protocol/levels';
export { NO_SETTINGS, type NamespaceSettings, type NodeDocument } from './cluster/documents';
export type {
  CheckpointParts,
  NewCheckpoint,
  PartDraft,
  PartVerdict,
  PartWriter,
  SnapshotArchive,
  SnapshotPart,
  SnapshotRecord,
} from './features/snapshots/archive';
export type {
  DumpStream,
  HeldGroup,
  NodeManifest,
  SnapshotOperations,
  SnapshotPrefix,
} from './features/snapshots/snapshot-operations';
export {
  beginAlone,
  beginLost,
  lostGroups,
  takeOverMeta,
  type LostGroup,
  type RestoredGroup,
  type RestoredSelf,
} from './restore/begin-alone';
export { beginState } from './group/bootstrap';
export {
  groupsInShards,
  groupsOf,
  homeGroupsIn,
  isOnlyNode,
  nodeNamed,
  groupsInRegion,
  presumedUploader,
  snapshotGroupsOf,
} from './restore/meta-queries';
export { OverlaidStore } from './restore/overlaid-store';
export { type RepeatedErasure, repeatErasures, type RequestedErasure } from './restore/repeat-erasures';
export { rollForward, type RolledState, type RollTarget } from './restore/roll-forward';
export type {
  CheckpointDraft,
  CheckpointFile,
  Checkpoints,
  CopyProgress,
  OpenCheckpoint,
  ReserveRoom,
} from './checkpoints';
export { rowPieces } from './row-pieces';
export { isSnapshotRow } from './features/snapshots/edited-rows';
export type { PermitState } from './features/pools/due-work';
export type { PoolClaimed } from './features/pools/pool-claims';
export type { NewsCursor } from './features/pools/run-news';
export type { RunSummary } from './features/pools/run-summary';
