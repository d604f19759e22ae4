import type { GroupId, MemberId, NodeName } from '#contracts';
import type { PeerAddress } from '../ports';
import type { EntryId } from '../protocol/node-status';

/** An initial member of a cluster, as agreed by all initial members. */
export interface FoundingMember extends PeerAddress {
  readonly incarnation: string;
  /** The highest level of commands that the member supported when the cluster was formed. */
  readonly commandLevel?: number | undefined;
}

/**
 * This node's identity, stored beside its data. A node that lost its disk is a new node: it has no vote under its old
 * id, and the others have recorded its old incarnation.
 */
export interface NodeIdentity {
  readonly clusterId: string;
  readonly member: MemberId;
  readonly name: NodeName;
  readonly incarnation: string;
  /** The initial members. A node that joined later stores the addresses here that it connects to first. */
  readonly founders: readonly FoundingMember[];
  /** Whether this node is an initial member, and so creates the first groups itself. */
  readonly founder: boolean;
  /** Whether the log contains the first groups. From then on, a log without any group means that the log was lost. */
  readonly begun: boolean;
  /** Number of groups that the cluster was formed with; 1 if absent. It never changes. */
  readonly homeGroups?: number | undefined;
  /** The present members, once they differ from `founders`. A node needs them to repair its copy of the meta group. */
  readonly members?: readonly FoundingMember[] | undefined;
  /** The groups that have not caught up since the log was corrupt, each with the last entry that it had. */
  readonly lostEntries?: readonly (EntryId & { readonly group: GroupId })[] | undefined;
}

/** The members of the cluster, for a node that has not read its documents. */
export const knownMembers = ({ members, founders }: NodeIdentity): readonly FoundingMember[] =>
  members ?? founders;

export interface IdentityStore {
  load(): Promise<NodeIdentity | undefined>;
  /** Resolves once the identity survives a crash; a crash before that leaves the old one intact. */
  save(identity: NodeIdentity): Promise<void>;
}
