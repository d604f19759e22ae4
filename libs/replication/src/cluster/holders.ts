import type { GroupId, MemberId } from '#contracts';
import type { Directory } from './directory';
import type { FoundingMember } from './identity';
import type { NodeContext } from './node-context';

/**
 * Returns the nodes that serve a group to a node without a replica, nearest first, so that data crosses between regions
 * only once, in the group's log. Read replicas can lag, so they are only used in place of distant voters.
 */
export function nearestHolders(
  group: GroupId,
  { directory, founders }: { readonly directory: Directory; readonly founders: readonly FoundingMember[] },
  isDistant: (member: MemberId) => boolean,
): readonly MemberId[] {
  const voters = directory.holdersOf(group, founders);
  if (!voters.some(isDistant)) return voters;
  const learners = directory.groups.get(group)?.learners ?? [];
  return [...[...voters, ...learners].filter((member) => !isDistant(member)), ...voters.filter(isDistant)];
}

/** A node measures only the voters of its own groups. For any other node, the nearest one of the same region stands in. */
export function roundTripToRegionOf(
  member: MemberId,
  { directory, region, roundTripMs }: Pick<NodeContext, 'directory' | 'region' | 'roundTripMs'>,
): number | undefined {
  const other = directory.nodes.get(member)?.region;
  if (other === region) return undefined;
  const measured = [...directory.nodes.values()].flatMap((node) =>
    node.region === other ? (roundTripMs(node.member) ?? []) : [],
  );
  return measured.length === 0 ? undefined : Math.min(...measured);
}
