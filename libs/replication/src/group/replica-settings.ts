import type { GroupId, LogEntry, MemberId } from '#contracts';
import type { RaftConfig } from '#raft';
import type { Clock, Random } from '../ports';
import type { LeaseOptions } from './leader-lease';
import type { NodeTime } from './log-time';
import type { WriteTracer } from './write-tracer';

/** Limits on what one replica holds in memory for its clients; above them it rejects with `overloaded`. */
export interface ReplicaLimits {
  readonly maxPendingProposals: number;
  readonly maxPendingReads: number;
  /** Rows kept in memory for point reads, in bytes. */
  readonly rowCacheBytes: number;
  /** Work between two pauses of applying. The simulator lowers it, so that its small entries pause too. */
  readonly stepBytes?: number | undefined;
}

/** The options that all replicas of a node share. */
export interface ReplicaSettings {
  readonly homeGroups: number;
  readonly random: Random;
  readonly raft: Omit<RaftConfig, 'id' | 'random' | 'mayLead'>;
  /** Whether a member's clock is close enough to those of the voters for it to lead them. */
  readonly mayLead: (member: MemberId, voters: readonly MemberId[]) => boolean;
  readonly limits: ReplicaLimits;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly time: NodeTime;
  readonly lease: LeaseOptions;
  /** Whether the settings of a namespace allow reads under the leader's lease. */
  readonly acceptsLease: (ns: string) => boolean;
  /** Returns the highest level of commands that every node supports. */
  readonly commandLevel: () => number;
  readonly tracer?: WriteTracer | undefined;
  readonly digest: (bytes: Uint8Array) => string;
  /** Whether the operator has configured this entry to be skipped; if so, this also reports it. */
  readonly isSkipped: (group: GroupId, entry: LogEntry) => boolean;
}
