import { type GroupId, type MemberId, META_GROUP } from '#contracts';
import type { ConfState } from '#raft';
import type { NodeStatus, ReplicaStatus } from '../protocol/node-status';
import type { Directory } from './directory';
import type { GroupDocument, NodeDocument } from './documents';
import { hasEnded, wasEnded } from './groups-in-use';
import { nodeOf } from './shards';

type Documents = Pick<Directory, 'nodes' | 'groups' | 'namespaces' | 'homeGroups'>;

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

/** Returns the members whose data is in the folder of this one: the first shard's folder contains all other shards. */
export function withShards({ name }: NodeDocument, { nodes }: Documents): readonly NodeDocument[] {
  return [...nodes.values()].filter(
    (one) => one.state !== 'removed' && (one.name === name || nodeOf(one.name) === name),
  );
}

/**
 * Returns the groups of an absent node that have no quorum of intact replicas among the nodes that respond. The node's
 * folder may have the last copy of their writes.
 */
export function groupsThatNeed(
  absent: NodeDocument,
  documents: Documents,
  statuses: readonly NodeStatus[],
): readonly GroupId[] {
  const members = withShards(absent, documents);
  const intact = statuses
    .filter(({ member }) => documents.nodes.get(member)?.state !== 'removed')
    .map((status) => ({
      ...status,
      replicas: status.replicas.filter(({ group }) => !status.damaged?.some((one) => one.group === group)),
    }));
  const mayHold = ({ group, regions, voters }: GroupDocument): boolean => {
    const [newest] = replicasOf(group, statuses);
    // A document is only a plan. It names a successor for a node that is down, even if that has the only replica.
    if (newest === undefined) return regions?.includes(absent.region) ?? true;
    return members.some(
      ({ member }) => voters.includes(member) || hasPart(newest.configuration, member, 'member'),
    );
  };
  const held = [...documents.groups.values()].filter(
    (one) => !one.forming && !wasEnded(one) && !hasEnded(one, documents) && mayHold(one),
  );
  return [META_GROUP, ...held.map(({ group }) => group)].filter((group) => !hasQuorum(group, intact));
}

/** Whether a group can have a quorum among these members, once all of them run and are repaired. */
export function mayRegainQuorum(
  { group, voters: planned }: GroupDocument,
  members: readonly MemberId[],
  statuses: readonly NodeStatus[],
): boolean {
  const mayHold = (member: MemberId): boolean => {
    const status = statuses.find((one) => one.member === member);
    return status === undefined || status.damaged?.some((one) => one.group === group) === true;
  };
  const { voters = planned.filter(mayHold) } = replicasOf(group, statuses)[0]?.configuration ?? {};
  return voters.filter((voter) => members.includes(voter)).length * 2 > voters.length;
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
