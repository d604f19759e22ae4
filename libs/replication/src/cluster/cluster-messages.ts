import { CodecError, decodeUtf8 } from '#codec';
import type { ErasureFilter, GivenUp, GroupId, LogIndex, MemberId, NodeName } from '#contracts';
import type { ErasureMark } from '#state-machine';
import type { FoundingMember, NodeIdentity } from './identity';
import type { NodeDocument } from './documents';
import type { SnapshotPart } from '../features/snapshots/archive';
import type { NodeStatus } from '../protocol/node-status';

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

/** Requests a node's part of a named snapshot (`PeerKind.snapshotPart`). */
export interface PartRequest {
  readonly snapshotId: string;
  readonly group: GroupId;
}

export interface PartResponse {
  /** `null` if the node does not have it, or not yet. */
  readonly part: SnapshotPart | null;
}

/** Requests that a node erases objects from its named snapshots (`PeerKind.rewriteSnapshots`). */
export interface RewriteRequest {
  readonly group: GroupId;
  /** The group's state has none of the objects from this entry on. */
  readonly index: LogIndex;
  /** The ids of the erasures, and the groups whose parts may have their objects. */
  readonly namespaces: readonly {
    readonly ns: string;
    readonly ids: readonly number[];
    readonly groups: readonly GroupId[];
  }[];
}

export interface RewriteResponse {
  /** Absent until the work is done. */
  readonly givenUp?: readonly GivenUp[] | undefined;
}

/** Requests the filter of an erasure, or with `after` the next marks of its namespace (`PeerKind.erasureFilter`). */
export interface FilterRequest {
  readonly group: GroupId;
  readonly ns: string;
  readonly id: number;
  readonly after?: string;
}

export interface FilterResponse {
  readonly filter: ErasureFilter;
  readonly marks: readonly ErasureMark[];
}

type Body =
  | FormRequest
  | FormResponse
  | JoinRequest
  | JoinResponse
  | NodeStatus
  | TransferRequest
  | KnownNodes
  | StandingRequest
  | StandingResponse
  | PartRequest
  | PartResponse
  | RewriteRequest
  | RewriteResponse
  | FilterRequest
  | FilterResponse;

export function encodeBody(body: Body): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(body));
}

/** Parses a body and checks that these fields have these types; throws {@link CodecError} on anything else. */
export function decodeBody<Body>(
  bytes: Uint8Array,
  fields: Readonly<Record<string, 'string' | 'number' | 'object'>>,
): Body {
  const body = parseJson(bytes) as Record<string, unknown>;
  if (typeof body !== 'object' || body === null)
    throw new CodecError('a peer sent a body that is not a JSON object');
  for (const [field, type] of Object.entries(fields)) {
    if (typeof body[field] !== type || body[field] === null)
      throw new CodecError(`a peer sent a body without a field ${field} of type ${type}`);
  }
  return body as Body;
}

/** Throws {@link CodecError} if the bytes are not JSON. */
export function parseJson(bytes: Uint8Array): unknown {
  const text = decodeUtf8(bytes);
  try {
    return JSON.parse(text);
  } catch {
    throw new CodecError('a body is not JSON');
  }
}
