import type {
  ClaimRequest,
  ClientCommand,
  CommandOutcome,
  NamespacePattern,
  NamespaceTotals,
  GroupId,
  StateError,
  ReadRequest,
} from '#contracts';
import type { StreamReader, WatchHandle, WatchRequest, WatchSink } from '#watch';
import type { QueueOptions } from '../admission/waiting-room';
import type { ClusterOperations } from '../cluster/cluster-operations';
import type { ReadinessCheck } from '../cluster/node-part';
import type { DiskAccount } from '../disk/disk-account';
import type { AccessDocuments } from '../features/access/access-operations';
import type { BackupHistories } from '../features/backup-histories/backup-histories-part';
import type { RewindsPart } from '../features/rewinds/rewinds-part';
import type { ForkOperations } from '../features/forks/fork-operations';
import type { FollowedStream } from '../features/changes/watches';
import type { NamespaceOperations } from '../features/namespaces/namespace-operations';
import type { PoolOperations } from '../features/pools/pools-part';
import type { RemovalOperations } from '../features/removals/removals';
import type { Reopenings } from '../features/reopening/reopenings';
import type { SearchOperations } from '../features/search/search-part';
import type { SnapshotOperations } from '../features/snapshots/snapshot-operations';
import type { TestClockOperations } from '../features/test-clock/test-clock-part';
import type { TimeOperations } from '../features/time/time-part';
import type { TriggerOperations } from '../features/triggers/triggers-part';
import type { Jobs } from '../jobs/jobs';
import type { Shortage } from '../protocol/disk-reports';
import type { ReadOptions, ReadResponse, RequestOptions } from '../protocol/reads';

/** Selects namespaces that match any of the patterns, behind the name `after`. */
export interface NamespaceQuery {
  readonly patterns: readonly NamespacePattern[];
  readonly after?: string | undefined;
  readonly limit: number;
}

/** Namespaces with objects, ordered by name. `next` is set if more may follow: the `after` of the next page. */
export interface NamespacePage {
  readonly namespaces: readonly ListedNamespace[];
  readonly next?: string;
  /** The groups whose namespaces the page lacks. */
  readonly failures?: readonly ListingFailure[];
}

export interface ListedNamespace extends NamespaceTotals {
  /** Set if its group is unavailable. The totals are then those of one replica, and may be outdated. */
  readonly isUnreachable?: true;
}

export interface ListingFailure {
  readonly group: GroupId;
  /** The requested names that are known to be in the group. A home group can have others. */
  readonly names: readonly string[];
  readonly error: StateError;
}

/** The address at which a leader accepts clients, and its {@link Engine.instance}. */
export interface LeaderHint {
  readonly url: string;
  readonly instance: string;
}

/** The server's interface to the engine. */
export interface Engine {
  /** The highest level of commands that every node of the cluster supports. */
  readonly commandLevel: number;
  readonly time: TimeOperations;
  readonly testClock?: TestClockOperations | undefined;
  /**
   * Resolves after the command is committed by a quorum, synced to its disks and applied here. Rejects with a
   * `StateError`: `no_leader`, `overloaded`, `storage_full` or `draining` if nothing was written, `timeout` if the
   * outcome is unknown.
   */
  write(command: ClientCommand, options: RequestOptions): Promise<CommandOutcome>;
  /**
   * Leases the first free objects that match the claim's filter; waits for one if there is none. The results contain
   * each object, followed by its lease, and are empty if the wait has ended. `signal` ends it early. Rejects like
   * {@link write}.
   */
  claim(
    request: ClaimRequest,
    options: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<CommandOutcome>;
  /** Rejects with `no_leader`, `timeout`, `overloaded` or `draining`. */
  read(request: ReadRequest, options: ReadOptions): Promise<ReadResponse>;
  /** Lists the namespaces that the region of this node may serve. Rejects like {@link read}. */
  listNamespaces(query: NamespaceQuery, options: ReadOptions): Promise<NamespacePage>;
  /**
   * Rejects with `compacted` or `too_many_watchers`. If this replica is behind the requested start and can't catch up,
   * rejects with `no_leader` or `timeout`. See {@link WatchSink} for the stream.
   */
  watch(request: WatchRequest, sink: WatchSink): Promise<WatchHandle>;
  /**
   * Calls `reader` when a stream has changed, until the returned function is called. A read that starts after this has
   * resolved sees all earlier changes. Rejects like {@link watch}.
   */
  followStream(stream: FollowedStream, reader: StreamReader): Promise<() => void>;
  /**
   * Returns the leader of a namespace's group, from memory. Returns `undefined` if it is this node, is unknown, or
   * advertises no URL.
   */
  leaderHint(ns: string): LeaderHint | undefined;
  /** Distinguishes this member from those of all clusters, so that clients can verify where a URL leads. */
  readonly instance: string;
  /** For queues in front of the engine, so that the node reports their waits with its own. */
  readonly queues: QueueOptions;
  readonly pools: PoolOperations;
  readonly triggers: TriggerOperations;
  readonly search: SearchOperations;
  readonly access: AccessDocuments;
  readonly backupHistories: BackupHistories;
  readonly disk: Pick<DiskAccount, 'keptBytes' | 'refusalOfFile'>;
  readonly jobs: Pick<Jobs, 'add' | 'report'>;
  readonly cluster: ClusterOperations;
  readonly forks: ForkOperations;
  readonly rewinds: RewindsPart['operations'];
  readonly namespaces: NamespaceOperations;
  readonly removals: RemovalOperations;
  readonly reopenings: Pick<Reopenings, 'reopen'>;
  readonly snapshots: SnapshotOperations;
  /** Returns the disks for which the move, the indexes and the erasures of a namespace wait. It asks every node. */
  shortagesOf(ns: string): Promise<readonly Shortage[]>;
  /** Makes the next round of erasures due in the group of a namespace. Resolves with that group, before the round runs. */
  startErasureRound(ns: string): Promise<GroupId>;
  readiness(): readonly ReadinessCheck[];
  /** Hands leadership over to other nodes and continues to serve requests; called shortly before the node stops. */
  handOver(): Promise<void>;
  /** Stops accepting writes, ends watches with `draining`, hands leadership over, flushes and closes. */
  stop(): Promise<void>;
}
