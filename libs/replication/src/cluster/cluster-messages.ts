import type { GroupId, MemberId, NodeName } from '#contracts';
import type { NodeDocument } from './documents';
import type { FoundingMember, NodeIdentity } from './identity';

/**
 * Messages between nodes about the cluster itself. They are rare and small, so they are JSON. The receiver checks the
 * fields, because a node of another version may have sent them.
 */

/** An initial member requests the identity of another one (`PeerKind.form`). */
export interface FormRequest {
  readonly name: NodeName;
  readonly incarnation: string;
  /** The initial members as configured, sorted by name. All of them must have the same list. */
  readonly nodes: readonly string[];
}

export interface FormResponse {
  readonly name: NodeName;
  readonly incarnation: string;
  /** As in the node's document; nodes of older versions send none. */
  readonly commandLevel?: number;
  /** The number of home groups that the node is configured with; nodes of older versions send none. */
  readonly homeGroups?: number;
  readonly nodes: readonly string[];
  /** Present if the responding node already belongs to a cluster. */
  readonly formed?: Pick<NodeIdentity, 'clusterId' | 'founders' | 'homeGroups'>;
}

/** A node requests membership (`PeerKind.join`). */
export interface JoinRequest {
  readonly name: NodeName;
  readonly incarnation: string;
  readonly region: string;
  readonly host: string;
  readonly port: number;
  readonly httpUrl: string;
  readonly shards?: number | undefined;
  /** As in the node's document; nodes of the previous version send none. */
  readonly commandLevel?: number;
}

export interface JoinResponse {
  readonly clusterId: string;
  readonly member: MemberId;
  /** Members to connect to until the joining node has read all documents of the meta group. */
  readonly peers: readonly FoundingMember[];
  readonly homeGroups?: number;
}

/** Requests a leadership transfer from the leader of a group (`PeerKind.transfer`). */
export interface TransferRequest {
  readonly group: GroupId;
  readonly to: MemberId;
}

/** Requests that a voter takes a group over from a leader that the sender doesn't reach (`PeerKind.takeOver`). */
export interface TakeOverRequest {
  readonly group: GroupId;
  readonly leader: MemberId;
  /** The voters that the sender reaches. */
  readonly reached: readonly MemberId[];
}

/** The response to `PeerKind.nodes`: the documents of all nodes, from the responding node's copy. */
export interface KnownNodes {
  readonly nodes: readonly NodeDocument[];
}

/** Requests the state that the cluster has recorded for a node (`PeerKind.standing`). */
export interface StandingRequest {
  readonly member: MemberId;
  readonly incarnation: string;
}

export interface StandingResponse {
  /** Also `unknown` if the incarnation is another one. */
  readonly state: NodeDocument['state'] | 'unknown';
}
