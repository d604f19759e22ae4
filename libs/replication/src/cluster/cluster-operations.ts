import type { GroupId, MemberId } from '#contracts';
import type { BalancerReport, GroupLoad } from '../protocol/balance-reports';
import type { GroupDamage, HeavyCaller, NodeStatus, ReplicaStatus } from '../protocol/node-status';
import type { GroupDocument, NodeDocument } from './documents';

/** The cluster as seen from one node: the stored documents, and the reports of the reachable nodes. */
export interface ClusterView {
  readonly clusterId: string;
  readonly member: MemberId;
  readonly nodes: readonly (NodeDocument &
    Pick<NodeStatus, 'programVersion' | 'disk'> & { readonly alive: boolean })[];
  readonly groups: readonly GroupView[];
  readonly heavyCallers: readonly (HeavyCaller & { readonly member: MemberId })[];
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
  /** Whether the group was given up with a lost node, or in a restore. */
  readonly isGivenUp: boolean;
  /** Number of configured namespaces that the group serves. */
  readonly namespaces: number;
  /** Recent writes, as counted by the leader. */
  readonly load?: GroupLoad | undefined;
  readonly damage?: readonly (GroupDamage & { readonly member: MemberId })[];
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
   * Removes a node or shard whose data is lost, at once. Groups that need it for a quorum stay unavailable. Rejects with
   * `not_found`, `conflict` (it is running) or `no_leader`.
   */
  giveUpNode(name: string): Promise<NodeDocument>;
  /**
   * Asks a group's leader to transfer leadership to a voter. Resolves once the request is delivered, not once the
   * transfer is done. Rejects with `not_found` or `no_leader`.
   */
  transferLeader(group: GroupId, name: string): Promise<void>;
}

/** A transfer of a group's leadership. */
export interface Handover {
  readonly group: GroupId;
  readonly from: MemberId;
  readonly to: MemberId;
}
