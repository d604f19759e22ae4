import type { GroupId, MemberId } from '#contracts';
import type { ConfState } from '#raft';
import type { NodeStatus, ReplicaStatus } from '../../protocol/node-status';

/** `member` includes learners, `voter` does not. */
export type FormerPart = 'member' | 'voter';

/**
 * Whether a group continues without a member for good: a majority of its voters have applied a configuration without
 * it, and keep that through a crash. Before that, they may need its vote to find out that its removal was committed: a
 * machine that loses applied entries returns to the previous configuration, in which the removed member counts.
 */
export function isRemovalKept(
  group: GroupId,
  member: MemberId,
  statuses: readonly NodeStatus[],
  part: FormerPart = 'member',
): boolean {
  const held = replicasOf(group, statuses).map(({ from, configuration, configurationKept }) => {
    return { from, configuration, isWithout: !hasPart(configuration, member, part), configurationKept };
  });
  const [newest] = held;
  if (newest === undefined || !newest.isWithout || newest.configuration.votersOutgoing.length > 0)
    return false;
  const { voters } = newest.configuration;
  const agreeing = held.filter(
    ({ from, isWithout, configurationKept }) => isWithout && configurationKept && voters.includes(from),
  );
  return agreeing.length * 2 > voters.length;
}

/**
 * Whether the nodes that respond are enough of a group's voters to elect a leader, in the newest configuration that
 * they have applied.
 */
export function hasQuorum(group: GroupId, statuses: readonly NodeStatus[]): boolean {
  const held = replicasOf(group, statuses);
  const { voters = [], votersOutgoing = [] } = held[0]?.configuration ?? {};
  const isMajority = (half: readonly MemberId[]): boolean =>
    held.filter(({ from }) => half.includes(from)).length * 2 > half.length;
  return isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing));
}

/** The replicas that have a configuration, sorted by applied index, highest first. */
function replicasOf(
  group: GroupId,
  statuses: readonly NodeStatus[],
): readonly (ReplicaStatus & { readonly from: MemberId })[] {
  return statuses
    .flatMap(({ member: from, replicas }) => replicas.map((replica) => ({ ...replica, from })))
    .filter((replica) => replica.group === group && replica.configuration.voters.length > 0)
    .sort((left, right) => right.applied - left.applied);
}

function hasPart(
  { voters, votersOutgoing, learners, learnersNext }: ConfState,
  member: MemberId,
  part: FormerPart,
): boolean {
  if (voters.includes(member) || votersOutgoing.includes(member)) return true;
  return part === 'member' && (learners.includes(member) || learnersNext.includes(member));
}
