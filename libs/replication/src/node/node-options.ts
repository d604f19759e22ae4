import type { ErrorCode, GroupId, MemberId, Term } from '#contracts';
import type { RaftConfig } from '#raft';
import type { Digest } from '#state-machine';
import type { WatchLimits, WatchObserver } from '#watch';
import type { WaitObserver } from '../admission/waiting-room';
import type { AuditLevel, Quota } from '../cluster/documents';
import type { Introductions } from '../cluster/formation';
import type { IdentityStore, NodeIdentity } from '../cluster/identity';
import type { NodeAddress } from '../cluster/peer-book';
import type { BalancerTuning } from '../features/balance/balancer';
import type { WatchBus } from '../features/changes/watch-bus';
import type { HealthObserver } from '../features/health/health-part';
import type { RemovalDrain } from '../features/membership/removal-drain';
import type { EmptyGroupsTuning } from '../features/membership/empty-groups';
import type { RegionTuning } from '../features/regions/regions-part';
import type { RepairEvents } from '../features/repair/repair-part';
import type { LogTuning } from '../features/retention/log-trimming';
import type { SnapshotArchive } from '../features/snapshots/archive';
import type { DerivedData } from '../features/erasure/derived-data';
import type { BackupPort } from '../features/snapshots/backup-port';
import type { SnapshotPolicy } from '../features/snapshots/node-snapshots';
import type { SnapshotPrefix } from '../features/snapshots/snapshot-operations';
import type { SnapshotEvents } from '../features/snapshots/snapshots-part';
import type { EntryName } from '../group/entry-name';
import type { TimeObserver } from '../features/time/time-part';
import type { ReplicaLimits } from '../group/replica-settings';
import type { WriteTracer } from '../group/write-tracer';
import type { Jobs } from '../jobs/jobs';
import type { SkippedTimeStore } from '../features/test-clock/test-clock';
import type { Clock, LogStore, Network, Random, StateStores } from '../ports';
import type { BalancerMode } from '../protocol/balance-reports';
import type { HeavyCaller } from '../protocol/node-status';

/** The node sets `jobs` before it opens a state, so that it runs and reports their background work. */
type StoresOfNode = StateStores & { jobs?: Jobs | undefined };

export interface NodeOptions {
  readonly identity: NodeIdentity;
  /** The release of the program, such as `0.2.0`. It is only reported to operators. */
  readonly programVersion?: string;
  readonly identities: IdentityStore;
  readonly log: LogStore;
  readonly snapshots: SnapshotArchive;
  readonly snapshotPolicy: SnapshotPolicy;
  /** Returns a unique snapshot id; ids sort by time. */
  readonly newSnapshotId: (prefix: SnapshotPrefix) => string;
  readonly stores: StoresOfNode;
  /** Temporary states, in which named snapshots are rewritten. */
  readonly scratch: StoresOfNode;
  readonly network: Network;
  /** Sends requests to addresses outside of the peer links; absent on a single node. */
  readonly introductions: Introductions | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly digest: Digest;
  /** Entries that no replica can apply and that the operator has configured every node to skip. */
  readonly skippedEntries?: readonly EntryName[];
  readonly backups?: BackupPort | undefined;
  readonly derived?: DerivedData | undefined;
  /** The address of this node for the others; the cluster is updated when it changes. */
  readonly address: NodeAddress;
  /** Peer addresses by node name from this node's configuration. They override the addresses in the documents. */
  readonly addressOverrides: ReadonlyMap<string, { readonly host: string; readonly port: number }>;
  /** Number of voters in the default placement, if this node creates it. */
  readonly defaultReplicas: number;
  /** Applies while this node leads the meta group; `all` if absent. */
  readonly balancer?: BalancerMode;
  readonly tickMs: number;
  readonly raft: Omit<RaftConfig, 'id' | 'random' | 'mayLead'>;
  readonly replicaLimits: ReplicaLimits;
  /** The quota of namespaces without one of their own, while this node leads them. */
  readonly defaultQuota?: Quota | undefined;
  /** The audit level of namespaces without one of their own; a fork never inherits a looser one. `none` if absent. */
  readonly defaultAudit?: AuditLevel;
  readonly watchLimits: WatchLimits;
  readonly watchObserver: WatchObserver;
  /** Largest offset of this node's clock from the time of a majority; beyond it the node doesn't lead. */
  readonly maxClockOffsetMs: number;
  /** Gives a lone node a test clock. */
  readonly testClock?: SkippedTimeStore | undefined;
  readonly historyRetentionMs: number;
  readonly historyRetentionCommits: number;
  /** Maximum size of the history of each namespace without a setting of its own. */
  readonly historyRetentionBytes: number;
  /** Limit for the rewrites of a group's files by erasures. */
  readonly erasureRoundsPerDay: number;
  /** Maximum time that an erasure waits for the open reads of a state that it has replaced. */
  readonly erasureReaderWaitMs: number;
  /** An optional fast transport for watch events between nodes; closed with the node. */
  readonly bus?: WatchBus;
  /** Replaces parts of {@link NODE_TUNING}. Tests lower its limits, so that short runs reach them. */
  readonly tuning?: Partial<NodeTuning>;
  readonly observer: NodeObserver;
  readonly tracer?: WriteTracer | undefined;
  /** The process must end: an invariant is broken, or the disk failed. */
  readonly onFatal: (error: Error) => void;
  readonly removalDrain?: RemovalDrain;
  /** Called at least once after this node was removed from its cluster: it has no more work. */
  readonly onRemoved: () => void;
}

/** Receives the events of a node. Calls come from the engine's event loop: they must be cheap and must not throw. */
export interface NodeObserver extends HealthObserver, TimeObserver, SnapshotEvents, RepairEvents {
  readonly waits?: WaitObserver;
  /** Names the callers whose work the node refuses. Called at most every ten seconds. */
  overloaded?(callers: readonly HeavyCaller[]): void;
  leaderChanged(group: GroupId, leader: MemberId, term: Term): void;
  /** A write was refused or abandoned after it reached its leader; `reason` is the error's code. */
  proposalFailed?(group: GroupId, reason: ErrorCode): void;
  /** The log's disk has not responded for several election timeouts, or responds again. */
  diskHung?(isHung: boolean): void;
  /** An error that the node tolerates. */
  warning(what: string, error: Error): void;
}

/** The shortest time, in milliseconds, after which a follower without messages from a leader stands for election. */
export function electionTimeoutMs({ tickMs, raft }: Pick<NodeOptions, 'tickMs' | 'raft'>): number {
  return tickMs * raft.electionTimeoutTicks;
}

/**
 * Maximum time that a request waits for a leader, in milliseconds. Followers stand for election within two election
 * timeouts. Unless their votes are split, one of them leads by then.
 */
export function leaderPatienceMs(options: Pick<NodeOptions, 'tickMs' | 'raft'>): number {
  return 3 * electionTimeoutMs(options);
}

/** Intervals and limits of a node's background work. */
export interface NodeTuning extends BalancerTuning, EmptyGroupsTuning, LogTuning, RegionTuning {
  /** Whether the node keeps the promises that leases of leaders rely on. Only simulated nodes may not. */
  readonly grantsLeases: boolean;
  /** Time between two ticks of the parts. */
  readonly housekeepingMs: number;
  /** Maximum number of objects or rows that one step of building or removing indexes processes. */
  readonly indexRowsPerStep: number;
  /** Maximum time that a stop waits for clients and for a new leader. */
  readonly stopGraceMs: number;
  /** A node that is unreachable for this long loses its replicas to other nodes, if there are any. */
  readonly nodeLostMs: number;
  readonly snapshotChunkBytes: number;
  /** A snapshot transfer is closed if its receiver sends no request for this long. */
  readonly snapshotIdleMs: number;
  readonly snapshotChunkTimeoutMs: number;
  readonly snapshotChunkAttempts: number;
  /** The longest break of a link after which the transfer of a state or a namespace resumes. */
  readonly transferResumeMs: number;
}

export const NODE_TUNING: NodeTuning = {
  housekeepingMs: 500,
  indexRowsPerStep: 128,
  flushEveryChanges: 40_000,
  keepEntries: 20_000,
  trimEveryEntries: 50_000,
  logBytes: 536_870_912,
  stopGraceMs: 4_000,
  nodeLostMs: 120_000,
  emptyGroupMs: 30_000,
  balanceMs: 5_000,
  busyWritesPerSecond: 1_000,
  distantMs: 10,
  grantsLeases: true,
  snapshotChunkBytes: 262_144,
  snapshotIdleMs: 10_000,
  snapshotChunkTimeoutMs: 5_000,
  snapshotChunkAttempts: 5,
  transferResumeMs: 120_000,
};
