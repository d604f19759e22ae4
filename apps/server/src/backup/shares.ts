import type { GroupId } from '#contracts';
import type { ClusterView } from '#replication';
import type { ServerConfig } from '../config';

type GroupView = ClusterView['groups'][number];

/**
 * Returns the groups that this node uploads: in each region, the first live node with a replica of the group does. Also
 * returns the groups that this node must report, because none of their regions has a target.
 */
export function shareOf(
  { nodes, groups, member: self }: ClusterView,
  { region, backupTargets }: Pick<ServerConfig, 'region' | 'backupTargets'>,
): { readonly own: readonly GroupId[]; readonly without: readonly GroupId[] } {
  const own: GroupId[] = [];
  const without: GroupId[] = [];
  for (const { group, replicas, regions } of groups) {
    const holders = nodes
      .filter(({ member, alive }) => alive && replicas.some((replica) => replica.member === member))
      .sort((left, right) => left.member - right.member);
    const isAllowed = regions?.includes(region) ?? true;
    const isFirstHere = holders.find((node) => node.region === region)?.member === self;
    if (isAllowed && isFirstHere && backupTargets.has(region)) own.push(group);
    if (holders[0]?.member === self && !holders.some((node) => backupTargets.has(node.region)))
      without.push(group);
  }
  return { own, without };
}

/** Returns the groups that have a replica in a region, or should have one, whether or not its node is alive. */
export function groupsIn({ nodes, groups }: ClusterView, region: string): readonly GroupId[] {
  const isHere = (member: number): boolean =>
    nodes.some((node) => node.member === member && node.region === region);
  return groups
    .filter(({ regions }) => regions?.includes(region) ?? true)
    .filter(
      (one) =>
        one.replicas.some(({ member }) => isHere(member)) ||
        (!one.wanted?.forming && wantedOn(one).some(isHere)),
    )
    .map(({ group }) => group);
}

/** Whether this node hands a group over. The next holder gets the state, but not the log before it. */
export function isLeaving({ groups, member }: ClusterView, group: GroupId, region: string): boolean {
  const view = groups.find((one) => one.group === group);
  return view !== undefined && (view.regions?.includes(region) ?? true) && !wantedOn(view).includes(member);
}

/** Whether a replica is about to be deleted. A snapshot would lose its part. */
export const hasLeavingReplicas = ({ groups }: ClusterView): boolean =>
  groups.some(
    (one) => one.wanted !== undefined && one.replicas.some(({ member }) => !wantedOn(one).includes(member)),
  );

const wantedOn = ({ wanted }: GroupView): readonly number[] => [
  ...(wanted?.voters ?? []),
  ...(wanted?.learners ?? []),
];
