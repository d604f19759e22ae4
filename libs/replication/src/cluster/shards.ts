import { META_GROUP, type GroupId, type MemberId, type NodeName } from '#contracts';
import type { GroupDocument, NodeDocument } from './documents';
import { knownMembers, type NodeIdentity } from './identity';

// A node runs one engine for each of its shards, and each is a member of the cluster. Shard 0 has the name of the node,
// the others are called `node-1/1`, `node-1/2` and so on. See docs/adr/0130-groups-and-shards.md.

export const shardName = (node: string, shard: number): NodeName =>
  (shard === 0 ? node : `${node}/${shard}`) as NodeName;

export const nodeOf = (name: string): NodeName => name.split('/')[0] as NodeName;

export const hasOtherNodes = (identity: NodeIdentity): boolean =>
  knownMembers(identity).some(({ name }) => nodeOf(name) !== nodeOf(identity.name));

export const shardOf = (name: string): number => Number(name.split('/')[1] ?? 0);

/** Returns the shard of a node that should hold its replica of a group. */
export const shardFor = (group: GroupId, shards: number): number =>
  group === META_GROUP ? 0 : (group - 1) % shards;

/** Whether a member is a shard that its node no longer runs, or whose node is leaving. */
export function isSurplus(name: string, members: readonly NodeDocument[]): boolean {
  if (shardOf(name) === 0) return false;
  const first = members.find((one) => one.name === nodeOf(name) && one.state === 'active');
  return shardOf(name) >= (first?.shards ?? 1);
}

/**
 * Prepares the planning of a group. Returns one candidate of each node, so that no plan has two replicas on the same
 * machine, and the group with its members replaced by the candidates of their nodes.
 */
export function onePerNode<Group extends Pick<GroupDocument, 'group' | 'voters' | 'learners'>>(
  group: Group,
  members: readonly NodeDocument[],
): { readonly group: Group; readonly candidates: readonly NodeDocument[] } {
  const present = members.filter(({ state }) => state !== 'removed');
  const holders = [...group.voters, ...group.learners];
  const successors = new Map<MemberId, MemberId>();
  const candidates = present
    .filter(({ name, state }) => shardOf(name) === 0 && state === 'active')
    .map((first) => {
      const shards = present.filter(({ name }) => nodeOf(name) === first.name);
      const active = shards.filter(({ state }) => state === 'active');
      const wanted = shardFor(group.group, first.shards ?? 1);
      const candidate =
        active.find(({ name }) => shardOf(name) === wanted) ??
        active.find(({ member }) => holders.includes(member)) ??
        first;
      for (const { member } of shards) successors.set(member, candidate.member);
      return candidate;
    });
  const replaced = (current: readonly MemberId[]): readonly MemberId[] =>
    current.map((member) => successors.get(member) ?? member);
  return {
    group: { ...group, voters: replaced(group.voters), learners: replaced(group.learners) },
    candidates,
  };
}
