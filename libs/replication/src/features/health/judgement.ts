import { type MemberId, NO_MEMBER } from '#contracts';
import type { Judgement, Replica } from '../../group/replica';
import { SLOW_SYNC_MS, type SyncMeter } from '../../group/sync-meter';
import { appliesNothing, hasDiskFault } from '../../protocol/health';
import type { ReplicaStatus } from '../../protocol/node-status';

// Times are counted in periods. A period is an election timeout: one second by default.

/** A replica with less lag is fresh. One with more requests the status of its peers. */
export const FRESH_PERIODS = 2;
/** A replica with this lag is stale. An election with one split vote adds at most four periods to the usual one. */
export const STALE_PERIODS = 6;
/** A node gets no leadership for this long after a fault, so that a fault that comes and goes moves no leaders. */
export const RESTING_PERIODS = 30;
/** A slow disk takes this many times as long as those of a quorum. */
const SLOW_FACTOR = 4;

/** Another voter of the group that responds to this node. */
export interface Peer extends Pick<ReplicaStatus, 'leader' | 'health'> {
  readonly member: MemberId;
  /** Whether it follows a leader without lag, or leads, in a configuration that includes this member. */
  readonly isFresh: boolean;
  /** `undefined` for a node of an earlier release. */
  readonly syncMs: number | undefined;
}

export interface Evidence {
  readonly replica: Pick<Replica, 'leader' | 'isLeader' | 'configuration' | 'health' | 'judgement'>;
  readonly syncs: Pick<SyncMeter, 'medianMs' | 'upperQuartileMs'>;
  readonly lagPeriods: number;
  /** Whether the link to the leader is open. A request for its status also fails if either node is only busy. */
  readonly reachesLeader: boolean;
  readonly peers: readonly Peer[];
}

/**
 * Judges a replica by comparing it with its peers. It is only slow or behind if the others form a quorum that is not. So
 * a load or a fault that affects all nodes moves no leader, and takes no node out of service.
 */
export function judge(evidence: Evidence): Judgement {
  const { replica, peers } = evidence;
  const verdict = isSlow(evidence) ? 'disk_slow' : causeOfLag(evidence);
  const isStopped = appliesNothing(replica.health) || replica.health === 'disk_hung';
  // If all disks are full or hang, the clients of this replica would find no better one.
  const hasBetterPeer = peers.some(
    ({ isFresh, health = 'ok' }) => isFresh && !appliesNothing(health) && !hasDiskFault(health),
  );
  return { verdict, isCurrent: verdict === undefined && !(isStopped && hasBetterPeer) };
}

/** Compares the own median with the peers' upper quartiles: disks that slow down together never differ that way. */
function isSlow({ replica, syncs, peers }: Evidence): boolean {
  const ownMs = replica.judgement.verdict === 'disk_slow' ? syncs.upperQuartileMs : syncs.medianMs;
  const faster = peers.filter(({ syncMs = Infinity }) => syncMs * SLOW_FACTOR <= ownMs);
  return ownMs >= SLOW_SYNC_MS && isQuorum(faster, replica);
}

function causeOfLag({ replica, lagPeriods, reachesLeader, peers }: Evidence): Judgement['verdict'] {
  if (lagPeriods < (replica.judgement.verdict === 'behind' ? FRESH_PERIODS : STALE_PERIODS)) return undefined;
  const fresh = peers.filter(({ isFresh }) => isFresh);
  if (replica.leader === NO_MEMBER) return fresh.length > 0 ? 'cut_off' : 'no_leader';
  if (!replica.isLeader && !reachesLeader) return 'cut_off';
  return isQuorum(fresh, replica) ? 'behind' : undefined;
}

function isQuorum(peers: readonly Peer[], { configuration }: Evidence['replica']): boolean {
  return peers.length > configuration.voters.length / 2;
}
