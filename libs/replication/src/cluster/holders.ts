import type { GroupId, MemberId } from '#contracts';
import type { Directory } from './directory';
import type { FoundingMember } from './identity';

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
