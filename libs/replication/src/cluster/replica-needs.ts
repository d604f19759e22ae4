import type { GroupId, MemberId } from '#contracts';
import type { ConfState } from '#raft';
import { hasDiskFault } from '../protocol/health';
import type { NodeStatus, ReplicaStatus } from '../protocol/node-status';

// Both rules judge a member whose replica of a group is outdated or damaged, and whose disk is too small for a copy.

type Held = ReplicaStatus & { readonly member: MemberId };

/** Whether the member is a voter, and the intact replicas of the other voters that respond are no quorum. */
export function needsReplica(group: GroupId, member: MemberId, statuses: readonly NodeStatus[]): boolean {
  const others = intactOthers(group, member, statuses);
  const [newest] = others;
  if (newest === undefined) return false;
  const { voters, votersOutgoing } = newest.configuration;
  return [...voters, ...votersOutgoing].includes(member) && !isQuorum(others, newest.configuration);
}

/**
 * Whether the member's state can be deleted before it has a new one. The leader's log must begin behind that state, and
 * other voters that follow this log must form a quorum. They have then synced every entry that the state has applied,
 * and commit without the member.
 */
export function isStateDispensable(
  group: GroupId,
  member: MemberId,
  statuses: readonly NodeStatus[],
): boolean {
  const others = intactOthers(group, member, statuses);
  const own = statuses
    .find((status) => status.member === member)
    ?.replicas.find((one) => one.group === group);
  const leader = others.find(
    ({ role, term }) => role === 'leader' && others.every((one) => one.term <= term),
  );
  if (own === undefined || leader?.floor === undefined || own.applied >= leader.floor) return false;
  const { floor } = leader;
  const current = others.filter(
    ({ applied, leader: followed }) => followed === leader.member && applied >= floor,
  );
  return isQuorum(current, leader.configuration);
}

/** Returns the replicas that can store and apply entries, the one with the newest state first. */
function intactOthers(group: GroupId, own: MemberId, statuses: readonly NodeStatus[]): readonly Held[] {
  return statuses
    .filter(({ member, damaged = [] }) => member !== own && damaged.every((one) => one.group !== group))
    .flatMap(({ member, replicas }) => replicas.map((replica) => ({ member, ...replica })))
    .filter(({ group: held, health = 'ok' }) => held === group && !hasDiskFault(health))
    .sort((left, right) => right.applied - left.applied);
}

function isQuorum(replicas: readonly Held[], { voters, votersOutgoing }: ConfState): boolean {
  const isMajority = (half: readonly MemberId[]): boolean =>
    replicas.filter(({ member }) => half.includes(member)).length * 2 > half.length;
  return isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing));
}
