import type { CommitSeq, GivenUp, GroupId, LogIndex, MemberId, Term } from '#contracts';
import type { ConfState, Role } from '#raft';
import type { BalanceStatus } from './balance-reports';
import type { DiskStatus } from './disk-reports';
import type { Health } from './health';
import type { RegionStatus } from './region-reports';

export interface EntryId {
  readonly index: LogIndex;
  readonly term: Term;
}

/** A group that a node can't serve completely, because its state or log was corrupt. */
export interface GroupDamage {
  readonly group: GroupId;
  /** The problem and the next step, for operators. */
  readonly what: string;
  /** Whether the state is intact, and only the log was corrupt. */
  readonly hasIntactState: boolean;
  /** Set if the node has deleted the state to make room. */
  readonly isDeleted?: true | undefined;
}

export interface ReplicaStatus {
  readonly group: GroupId;
  readonly role: Role;
  readonly leader: MemberId;
  readonly term: Term;
  readonly commit: LogIndex;
  readonly applied: LogIndex;
  /** The last entry that its log no longer has. Absent from older nodes. */
  readonly floor?: LogIndex;
  /** The last entry that its log has, or had before it was corrupt. Absent from older nodes. */
  readonly last?: EntryId;
  readonly commitSeq: CommitSeq;
  /** The time of the group's log. Nodes of older versions send none. */
  readonly timeMs?: number;
  readonly configuration: ConfState;
  /** Whether the configuration survives a crash. */
  readonly configurationKept: boolean;
  /** No file of the node contains anything that the group had removed by this entry. */
  readonly scrubbedTo: LogIndex;
  /** The same, except that backups may still contain it. Absent from older nodes. */
  readonly clearedTo?: LogIndex;
  /** The entry that opened the last round of erasures that the node has completed. Absent from older nodes. */
  readonly erasedTo?: LogIndex;
  /** Absent from older nodes. */
  readonly health?: Health;
  /** The replica has all writes that are older than this. Absent from older nodes. */
  readonly lagMs?: number;
  /** The highest log index known to match on each member; on the leader only. */
  readonly matches: readonly { readonly member: MemberId; readonly match: LogIndex }[];
}

export interface RoundLoss {
  readonly group: GroupId;
  readonly round: number;
  readonly givenUp: readonly GivenUp[];
}

/** The work of one caller that a node has delayed or refused in the last 30 to 60 seconds. */
export interface HeavyCaller {
  readonly ns: string;
  readonly subject?: string | undefined;
  /** Its estimated processing time. */
  readonly workMs: number;
  readonly delayed: number;
  readonly refused: number;
}

/** A node's own status report (`PeerKind.status`). */
export interface NodeStatus extends Partial<BalanceStatus>, Partial<RegionStatus> {
  readonly member: MemberId;
  /** The region that the node was started with. */
  readonly region: string;
  /** The release that it runs, such as `0.2.0`. Absent from older nodes. */
  readonly programVersion?: string;
  readonly replicas: readonly ReplicaStatus[];
  /** Whether its files may still contain bytes of removed replicas, or records that a crash has torn. */
  readonly forgetting: boolean;
  /** Whether it can't erase data until a newer named snapshot has completed. */
  readonly awaitsSnapshot?: boolean;
  /** The position of the meta group in its oldest named snapshot; 0 while it takes one. Absent if it has none. */
  readonly oldestSnapshotSeq?: number;
  /** The purges that it has completed, by their keys, with the restore points that each cost. Absent from older nodes. */
  readonly scrubbed?: Readonly<Record<string, readonly GivenUp[]>>;
  /** The last rounds of erasures that cost it restore points. */
  readonly rounds?: readonly RoundLoss[];
  /** Absent if there are none. */
  readonly damaged?: readonly GroupDamage[];
  /** Absent if there are none. */
  readonly heavyCallers?: readonly HeavyCaller[];
  /** Whether it is leaving, and load balancers may still send it requests. */
  readonly delaysRemoval?: boolean;
  /** `low` if its disk has no room for writes that grow the data, hangs or is slow. */
  readonly space: 'ok' | 'low';
  /** Absent from older nodes. */
  readonly disk?: DiskStatus;
  /** The upper quartile of the recent syncs of its log. Absent from older nodes. */
  readonly syncMs?: number;
  /** Whether a replica lags, or its disk has recovered only recently. Absent from older nodes. */
  readonly avoidsLeading?: boolean;
  /** The leaders that it has recently failed to reach while other voters reached them. Absent from older nodes. */
  readonly brokenLinks?: readonly MemberId[];
}

/** A node that is unhealthy or stopping hands its groups over, so it must not get any. */
export const acceptsLoad = ({ space, isStopping, avoidsLeading }: NodeStatus): boolean =>
  space === 'ok' && isStopping !== true && avoidsLeading !== true;

/** Sets `avoidsLeading` at both ends of each broken link. Only one end reports it, and only running ends count. */
export function withBrokenLinks(statuses: readonly NodeStatus[]): readonly NodeStatus[] {
  const running = new Set(statuses.map(({ member }) => member));
  const ends = statuses.flatMap(({ member, brokenLinks = [] }) =>
    brokenLinks.flatMap((other) => (running.has(other) ? [member, other] : [])),
  );
  return statuses.map((status) =>
    ends.includes(status.member) ? { ...status, avoidsLeading: true } : status,
  );
}
