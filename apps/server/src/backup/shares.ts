import type { GroupId, LogIndex } from '#contracts';
import type { ClusterView } from '#replication';
import type { ServerConfig } from '../config';

type GroupView = ClusterView['groups'][number];

/**
 * Returns the groups that this node uploads: in each region, the first live node with a replica of the group does. Also
 * returns the groups that this node must report, because none of their regions has a target.
 */
export function shareOf(
  view: ClusterView,
  { region, backupTargets }: Pick<ServerConfig, 'region' | 'backupTargets'>,
): { readonly own: readonly GroupId[]; readonly without: readonly GroupId[] } {
  const own: GroupId[] = [];
  const without: GroupId[] = [];
  for (const held of view.groups) {
    const { group, regions, isGivenUp } = held;
    if (isGivenUp) continue;
    const holders = holdersOf(view, held);
    const isAllowed = regions?.includes(region) ?? true;
    const isFirstHere = holders.find((node) => node.region === region)?.member === view.member;
    if (isAllowed && isFirstHere && backupTargets.has(region)) own.push(group);
    if (holders[0]?.member === view.member && !holders.some((node) => backupTargets.has(node.region)))
      without.push(group);
  }
  return { own, without };
}

/** Returns the groups that have a replica in a region, or should have one, whether or not its node is alive. */
export function groupsIn({ nodes, groups }: ClusterView, region: string): readonly GroupId[] {
  const isHere = (member: number): boolean =>
    nodes.some((node) => node.member === member && node.region === region);
  return groups
    .filter(({ regions, isGivenUp }) => !isGivenUp && (regions?.includes(region) ?? true))
    .filter(
      (one) =>
        one.replicas.some(({ member }) => isHere(member)) ||
        (!one.wanted?.forming && wantedOn(one).some(isHere)),
    )
    .map(({ group }) => group);
}

/** Returns the same groups, each with the regions that it is pinned to. */
export function pinsIn(view: ClusterView, region: string): ReadonlyMap<GroupId, readonly string[]> {
  const held = groupsIn(view, region);
  const groups = view.groups.filter(({ group }) => held.includes(group));
  return new Map(groups.map(({ group, regions = [] }) => [group, regions.toSorted()]));
}

/**
 * Returns this node's duty before it deletes its log up to `through`:
 *
 * - `upload`: it uploads the group anyway.
 * - `wait`: the node that uploads the group has the last of these entries, but may still fail before their upload.
 * - `complete`: it uploads those that the target lacks. For example, a new replica has no log from before its copy.
 */
export function dutyToSave(
  view: ClusterView,
  { group, through }: { readonly group: GroupId; readonly through: LogIndex },
  region: string,
): 'none' | 'upload' | 'wait' | 'complete' {
  const held = view.groups.find((one) => one.group === group);
  if (held === undefined || !(held.regions?.includes(region) ?? true)) return 'none';
  const member = holdersOf(view, held).find((node) => node.region === region)?.member;
  if (member === view.member) return 'upload';
  const { floor = 0, applied = 0 } = held.replicas.find((replica) => replica.member === member) ?? {};
  const isStaying = wantedOn(held).includes(view.member);
  return isStaying && floor < through && through <= applied ? 'wait' : 'complete';
}

/** Whether a replica is about to be deleted. A snapshot would lose its part. */
export const hasLeavingReplicas = ({ groups }: ClusterView): boolean =>
  groups.some(
    (one) =>
      one.wanted !== undefined &&
      !one.isGivenUp &&
      // Without a leader, the replica stays for as long as the group has no quorum.
      one.leader !== undefined &&
      one.replicas.some(({ member }) => !wantedOn(one).includes(member)),
  );

const wantedOn = ({ wanted }: GroupView): readonly number[] => [
  ...(wanted?.voters ?? []),
  ...(wanted?.learners ?? []),
];

/** The live nodes with a replica of a group, by their member id. */
const holdersOf = ({ nodes }: ClusterView, { replicas }: GroupView): ClusterView['nodes'] =>
  nodes
    .filter(({ member, alive }) => alive && replicas.some((replica) => replica.member === member))
    .sort((left, right) => left.member - right.member);
