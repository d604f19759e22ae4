import type { ChangeBatch, GroupId, MemberId, SnapshotCommand } from '#contracts';
import type { Stage } from '../group/proposals';
import type { Replica } from '../group/replica';
import type { NodeStatus, ReplicaStatus } from '../protocol/node-status';
import type { PeerKind } from '../protocol/peer-kinds';

export interface ReadinessCheck {
  readonly name: string;
  readonly ok: boolean;
  readonly detail: string;
}

/** Handlers for requests of other nodes. An exception reaches the sender as the response. */
export type PeerRequests = Partial<
  Record<PeerKind, (from: MemberId, body: Uint8Array) => Uint8Array | Promise<Uint8Array>>
>;

export interface DirectoryChange {
  readonly meta: Replica;
  /** `undefined` if all documents were read again. */
  readonly changes: readonly ChangeBatch[] | undefined;
  /** Namespaces that these changes have routed to another group. */
  readonly rerouted: ReadonlySet<string>;
}

/**
 * Connects a feature to its node. The node calls its parts in the order of their list (`node/parts.ts`). Calls must be
 * quick: longer work is a job; see `jobs/jobs.ts`.
 */
export interface NodePart {
  /** No two parts handle the same kind. */
  readonly requests?: PeerRequests;
  /** Creates the stage that the proposals of a replica pass on their way into its log. */
  stage?(replica: Replica): Stage;

  /** All replicas are open. The node starts to serve once this resolves. */
  begin?(): Promise<void>;
  /** Called every `housekeepingMs`, also before {@link begin}. The due jobs start right afterwards. */
  tick?(): void;
  /** The cluster has removed this node. It stops once every part agrees; called again with each tick. */
  mayLeave?(): boolean;
  /** The node accepts no more requests. Ends the waits of clients, so that they continue on another node. */
  drain?(): void;
  /** No replica applies entries any more. The log and the stores are closed once this resolves. */
  stop?(): void | Promise<void>;

  /** Called in order, once the changes can be read from the state. */
  applied?(replica: Replica, changes: readonly ChangeBatch[]): void;
  /** Called while the state is exactly as of the entry that names it. */
  snapshotNamed?(replica: Replica, command: SnapshotCommand): void;
  /** A replica has installed its leader's state. {@link applied} is not called for the changes in between. */
  stateReplaced?(replica: Replica): void;
  /** This node no longer holds the group. Resolves once the part has deleted its data of the group. */
  replicaGone?(group: GroupId): void | Promise<void>;
  leaderChanged?(group: GroupId): void;
  /** Namespaces have moved to or from the group, or are about to. */
  ownershipChanged?(replica: Replica): void;
  /** The directory already contains the change. */
  directoryChanged?(change: DirectoryChange): void;
  peerChanged?(member: MemberId, isConnected: boolean): void;

  /** Returns fields of the node's status. `request` is the body of a peer's request for it. */
  status?(request: Uint8Array): Partial<NodeStatus>;
  /** Returns fields of a replica's status. */
  replicaStatus?(replica: Replica): Partial<ReplicaStatus>;
  readiness?(): readonly ReadinessCheck[];
}
