import { type GroupId, type MemberId, META_GROUP } from '#contracts';
import type { Handover } from '../../cluster/cluster-operations';
import type { GroupLoad } from '../../protocol/balance-reports';
import { acceptsLoad, type NodeStatus, type ReplicaStatus } from '../../protocol/node-status';

/** An idle group weighs 1, and so do this many writes per second. */
const WRITES_PER_WEIGHT = 100;
/** A transfer must lower the higher of two loads by this share, so that small fluctuations cause none. */
const MIN_GAIN = 0.2;
const KEEPS_UP_ENTRIES = 256;

/** Returns the loads of the groups that a node leads. */
export function ledLoads({ replicas, loads }: NodeStatus): readonly GroupLoad[] {
  return replicas
    .filter(({ group, role }) => group !== META_GROUP && role === 'leader')
    .map(({ group }) => loads?.find((one) => one.group === group) ?? { group, perSecond: 0, busiest: [] });
}

export const ledWrites = (status: NodeStatus): number =>
  ledLoads(status).reduce((sum, { perSecond }) => sum + perSecond, 0);

/**
 * Returns one step towards an even load: a node hands a group over to one that has an up-to-date replica of it, and then
 * still has clearly less load than the first had. The leaders of `fixed` groups stay. Returns `undefined` if no such step
 * is left.
 *
 * Writes wait during a transfer, which takes longer under overload. So only the busy groups count and move then.
 */
export function nextHandover(
  statuses: readonly NodeStatus[],
  fixed: readonly GroupId[] = [],
  mayLead: (group: GroupId, region: string) => boolean = () => true,
): Handover | undefined {
  const idleWeight = statuses.some(({ heavyCallers }) => heavyCallers !== undefined) ? 0 : 1;
  const weightOf = ({ perSecond }: GroupLoad): number =>
    idleWeight + Math.floor(perSecond / WRITES_PER_WEIGHT);
  const idlestFirst = statuses
    .map((status) => ({ ...status, weight: ledLoads(status).reduce((sum, load) => sum + weightOf(load), 0) }))
    .sort((left, right) => left.weight - right.weight || left.member - right.member);
  for (const from of [...idlestFirst].sort((left, right) => right.weight - left.weight)) {
    for (const load of ledLoads(from)) {
      const replica = from.replicas.find(({ group }) => group === load.group);
      if (replica === undefined || weightOf(load) === 0 || fixed.includes(load.group)) continue;
      const to = idlestFirst.find(
        (node) => acceptsLoad(node) && keepsUp(replica, node.member) && mayLead(load.group, node.region),
      );
      if (to !== undefined && to.weight + weightOf(load) <= from.weight * (1 - MIN_GAIN))
        return { group: load.group, from: from.member, to: to.member };
    }
  }
  return undefined;
}

function keepsUp({ configuration, matches, commit }: ReplicaStatus, member: MemberId): boolean {
  const match = matches.find((one) => one.member === member)?.match ?? 0;
  return configuration.voters.includes(member) && match + KEEPS_UP_ENTRIES >= commit;
}
