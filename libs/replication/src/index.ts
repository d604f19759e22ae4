export * from './ports';
export * from './requests/engine';
export type { FoundingMember, IdentityStore, NodeIdentity } from './cluster/identity';
export { NO_PEERS } from './node/no-peers';
export { DEFAULT_GROUP, homeGroupIds, homeOf } from './cluster/default-group';
export { SCALING_LEVEL, isSurplus, nodeOf, shardFor, shardName, shardOf } from './cluster/shards';
export type { BalancerMode } from './balance/reports';
export { cannotBegin, hasEnded } from './cluster/groups-in-use';
export { Node } from './node/node';
export { parseEntryName, withoutSkipped, type EntryName } from './replica/entry-name';
export type { NodeObserver, NodeOptions, NodeTuning } from './node/node-options';
export type { BackupPort } from './backup/backup-port';
export type { SnapshotPolicy } from './backup/node-snapshots';
export type { ReplicaStatus } from './node/node-status';
export {
  Formation,
  KnownUnderAnotherDisk,
  join,
  type ConfiguredNode,
  type FormationOptions,
  type Introductions,
} from './cluster/formation';
export { KINDS_BEFORE_MEMBERSHIP, PeerKind } from './peers/peer-kinds';
export type { BusTopic, WatchBus } from './watch-source/watch-bus';
export type { AuditLevel } from './cluster/documents';
export { exceededResource, type Quota, QUOTA_RESOURCES, quotaExceeded } from './quotas/quota';
export type { QuotaReport } from './quotas/quotas';
export type { TracedCommand, WriteTracer } from './requests/write-tracer';
export { RegionChanged } from './namespaces/region-change';
export { StateCorruption } from './replica/state-corruption';
export { UncertainInstall } from './replica/uncertain-install';
export { readRaftFrame } from './peers/raft-frame';
export { COMMAND_LEVEL, NO_SETTINGS, type NamespaceSettings, type NodeDocument } from './cluster/documents';
export type { PartWriter, SnapshotArchive, SnapshotPart, SnapshotRecord } from './backup/archive';
export type { DumpStream, HeldGroup, NodeManifest, SnapshotOperations } from './backup/snapshot-operations';
export {
  beginAlone,
  beginLost,
  lostGroups,
  takeOverMeta,
  type LostGroup,
  type RestoredGroup,
  type RestoredSelf,
} from './backup/begin-alone';
export { beginState } from './replica/bootstrap';
export { groupsInShards, groupsOf, homeGroupsIn, isOnlyNode, nodeNamed } from './backup/meta-queries';
export { OverlaidStore } from './backup/overlaid-store';
export { rollForward, type RolledState, type RollTarget } from './backup/roll-forward';
