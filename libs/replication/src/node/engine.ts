import type {
  ClaimRequest,
  ClientCommand,
  CommandOutcome,
  CommitSeq,
  GivenUp,
  GroupId,
  MemberId,
  NamespacePattern,
  NamespaceTotals,
  ReadOutcome,
  ReadRequest,
  SearchSettings,
} from '#contracts';
import type { GroupDocument, NamespaceSettings, NodeDocument } from '../cluster/documents';
import type { ReplicaStatus } from '../protocol/node-status';
import type { SnapshotOperations } from '../features/snapshots/snapshot-operations';
import type { StreamReader, WatchHandle, WatchRequest, WatchSink } from '#watch';
import type { BalancerReport, GroupLoad } from '../protocol/balance-reports';

/** The freshness that a read requires. */
export type Consistency =
  | { readonly kind: 'linearizable' }
  /** From the local replica at once, or once it has applied `minSeq`. */
  | { readonly kind: 'stale'; readonly minSeq?: CommitSeq };

export interface ReadResponse {
  readonly outcome: ReadOutcome;
  /** Commit position of the replica that served the read. */
  readonly commitSeq: CommitSeq;
}

export interface ReadinessCheck {
  readonly name: string;
  readonly ok: boolean;
  readonly detail: string;
}

/** The cluster as seen from one node: the stored documents, and the reports of the reachable nodes. */
export interface ClusterView {
  readonly clusterId: string;
  readonly member: MemberId;
  readonly nodes: readonly (NodeDocument & { readonly alive: boolean })[];
  readonly groups: readonly GroupView[];
  /** `undefined` while the meta group has no reachable leader. */
  readonly balancer?: BalancerReport | undefined;
}

export interface GroupView {
  readonly group: GroupId;
  /** Regions that may hold it; `undefined` for any. */
  readonly regions: readonly string[] | undefined;
  /** The leader with the newest term; `undefined` if no reachable node leads the group. */
  readonly leader: ReplicaStatus | undefined;
  readonly replicas: readonly (ReplicaStatus & { readonly member: MemberId })[];
  /** The planned members; `undefined` for the meta group, and until the documents have been read. */
  readonly wanted: Pick<GroupDocument, 'replicas' | 'voters' | 'learners' | 'forming'> | undefined;
  /** Number of configured namespaces that the group serves. */
  readonly namespaces: number;
  /** Recent writes, as counted by the leader. */
  readonly load?: GroupLoad | undefined;
}

/** Operators' requests about the cluster, available on every node. */
export interface ClusterOperations {
  /** Returns the cluster as seen from this node. Nodes that don't respond within a second count as not alive. */
  view(): Promise<ClusterView>;
  /**
   * Starts the removal of a node by name: it drops its replicas one safe step at a time, and its member id is never
   * used again. Rejects with `not_found`, `conflict` (the last node) or `no_leader`.
   */
  removeNode(name: string): Promise<NodeDocument>;
  /**
   * Asks a group's leader to transfer leadership to a voter. Resolves once the request is delivered, not once the
   * transfer is done. Rejects with `not_found` or `no_leader`.
   */
  transferLeader(group: GroupId, name: string): Promise<void>;
}

/** A namespace as an operator sees it. */
export interface NamespaceView {
  readonly ns: string;
  readonly settings: NamespaceSettings;
  readonly group: GroupId;
  /** The group that it is moving to. */
  readonly movingTo: GroupId | undefined;
  /** Whether its previous groups may still hold bytes of it. */
  readonly isErasing: boolean;
  /** The number of voters in the group's document, and the number that it should have. */
  readonly replicas: { readonly placed: number; readonly wanted: number };
  /** Restore points that were lost when its bytes had to leave a region. */
  readonly givenUp?: readonly GivenUp[] | undefined;
}

/** Operators' requests about namespaces, available on every node. */
export interface NamespaceOperations {
  /** Returns the settings of a configured namespace, from memory: every request needs them. */
  settings(ns: string): NamespaceSettings | undefined;
  /** Returns the namespaces with search settings of which this node holds a replica, from memory. */
  searchable(): Iterable<string>;
  /** Lists all configured namespaces, sorted by name. Rejects with `no_leader` or `timeout`. */
  list(): Promise<readonly NamespaceView[]>;
  get(ns: string): Promise<NamespaceView | undefined>;
  /**
   * Replaces the settings of a namespace. Resolves once the namespace is in the requested placement and all live nodes
   * have the settings, or after a timeout with `movingTo` set: the move then continues. Rejects with `invalid_request`,
   * `conflict` (the namespace was just handed over to another placement, or is still being erased in the requested
   * one), `not_ready` (no node in its regions is connected), `no_leader` or `timeout`.
   */
  set(ns: string, settings: NamespaceSettings): Promise<NamespaceView>;
  /** Replaces only the search settings of a namespace. Rejects as {@link set} does. */
  setSearch(ns: string, search: SearchSettings): Promise<NamespaceView>;
  /**
   * Gives the target of a fork the settings of its origin. Settings of an operator and region pins are never replaced.
   * Rejects as {@link set} does, and with `conflict` if too many namespaces have inherited these settings.
   */
  inherit(ns: string, origin: NamespaceView): Promise<NamespaceView>;
  /** Removes the settings of a namespace; resolves with `false` if it has none. Rejects as {@link set} does. */
  remove(ns: string): Promise<boolean>;
  /** Starts to move a namespace to another group of its placement. Rejects as {@link set} does. */
  move(ns: string, to: GroupId): Promise<void>;
}

/** Selects namespaces that match any of the patterns, behind the name `after`. */
export interface NamespaceQuery {
  readonly patterns: readonly NamespacePattern[];
  readonly after?: string | undefined;
  readonly limit: number;
}

/** Namespaces with objects, ordered by name. `next` is set if more may follow: the `after` of the next page. */
export interface NamespacePage {
  readonly namespaces: readonly NamespaceTotals[];
  readonly next?: string;
}

/** A stream that a client waits for. `owner` is the client's token, for the limit of watches. */
export interface FollowedStream {
  readonly ns: string;
  /** `undefined`: all changes of the namespace's objects. */
  readonly stream: string | undefined;
  readonly owner?: string | undefined;
}

/** The address at which a leader accepts clients, and its {@link Engine.instance}. */
export interface LeaderHint {
  readonly url: string;
  readonly instance: string;
}

/** The server's interface to the engine. It uses only plain data, so that the engine can run in another thread. */
export interface Engine {
  /** The highest level of commands that every node of the cluster supports. */
  readonly commandLevel: number;
  /**
   * Resolves after the command is committed by a quorum, synced to its disks and applied here. Rejects with a
   * `StateError`: `no_leader`, `overloaded`, `storage_full` or `draining` if nothing was written, `timeout` if the
   * outcome is unknown.
   */
  write(command: ClientCommand, options: { readonly timeoutMs: number }): Promise<CommandOutcome>;
  /**
   * Leases the first free objects that match the claim's filter; waits for one if there is none. The results contain
   * each object, followed by its lease, and are empty if the wait has ended. `signal` ends it early. Rejects like
   * {@link write}.
   */
  claim(
    request: ClaimRequest,
    options: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<CommandOutcome>;
  /** Rejects with `no_leader`, `timeout` or `draining`. */
  read(
    request: ReadRequest,
    options: { readonly consistency: Consistency; readonly timeoutMs: number },
  ): Promise<ReadResponse>;
  /** Lists the namespaces that the region of this node may serve. Rejects like {@link read}. */
  listNamespaces(query: NamespaceQuery, options: Parameters<Engine['read']>[1]): Promise<NamespacePage>;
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
  readonly access: AccessDocuments;
  readonly cluster: ClusterOperations;
  readonly namespaces: NamespaceOperations;
  readonly snapshots: SnapshotOperations;
  readiness(): readonly ReadinessCheck[];
  /** Hands leadership over to other nodes and continues to serve requests; called shortly before the node stops. */
  handOver(): Promise<void>;
  /** Stops accepting writes, ends watches with `draining`, hands leadership over, flushes and closes. */
  stop(): Promise<void>;
}

/** Small JSON documents that every node keeps in memory to authorize requests. The server defines their content. */
export interface AccessDocuments {
  /** The documents by id, as this node has last applied them. */
  readonly all: ReadonlyMap<string, object>;
  /** Whether this node has caught up with the cluster since its start. */
  readonly hasCaughtUp: boolean;
  /** Resolves once {@link all} contains every earlier write. Rejects with `no_leader` or `timeout`. */
  refreshed(): Promise<void>;
  /** Resolves once {@link all} contains the write. Rejects with `precondition_failed` if `ifNoneMatch` fails. */
  put(
    id: string,
    body: object,
    options?: { readonly ttlSeconds?: number; readonly ifNoneMatch?: true },
  ): Promise<void>;
  delete(id: string): Promise<void>;
  /** Calls the listener after each change, while the log is applied. It must be quick and must not throw. */
  onChange(listener: () => void): void;
}
