import type { MemberId } from '#contracts';
import type { GroupDocument, NodeDocument } from './documents';
import { shardOf } from './shards';

/** Maximum number of voters in the meta group; all other nodes follow it as learners. */
export const META_VOTERS = 5;

/**
 * Chooses the voters of a group: its current voters if they are still allowed, then nodes in the regions with the
 * fewest voters. Ties go to the node that votes in the fewest of the `siblings`, the other groups of the placement, and
 * then to the lowest member id. So all nodes with the same documents get the same result.
 */
export function planVoters(
  group: Pick<GroupDocument, 'regions' | 'replicas' | 'voters'>,
  nodes: Iterable<NodeDocument>,
  siblings: readonly Pick<GroupDocument, 'voters'>[] = [],
): readonly MemberId[] {
  const allowed = allowedNodes(group, nodes);
  const votes = ({ member }: NodeDocument): number =>
    siblings.filter(({ voters }) => voters.includes(member)).length;
  const chosen = allowed.filter(({ member }) => group.voters.includes(member)).slice(0, group.replicas);
  while (chosen.length < group.replicas) {
    const rest = allowed.filter((node) => !chosen.includes(node));
    const heldIn = (region: string): number => chosen.filter((node) => node.region === region).length;
    const [next] = rest.sort(
      (left, right) =>
        heldIn(left.region) - heldIn(right.region) ||
        votes(left) - votes(right) ||
        left.member - right.member,
    );
    if (next === undefined) break;
    chosen.push(next);
  }
  return chosen.map(({ member }) => member).sort((left, right) => left - right);
}

/** Chooses the non-voting replicas of a group: for each requested region its current ones, then other nodes there. */
export function planReadReplicas(
  group: Pick<GroupDocument, 'regions' | 'readReplicas' | 'learners'>,
  voters: readonly MemberId[],
  nodes: Iterable<NodeDocument>,
): readonly MemberId[] {
  const allowed = allowedNodes(group, nodes).filter(({ member }) => !voters.includes(member));
  return Object.entries(group.readReplicas)
    .flatMap(([region, count]) => {
      const there = allowed.filter((node) => node.region === region);
      const held = there.filter(({ member }) => group.learners.includes(member));
      return [...held, ...there.filter((node) => !held.includes(node))].slice(0, count);
    })
    .map(({ member }) => member)
    .sort((left, right) => left - right);
}

/** Returns the nodes that may hold a group, sorted by member id. */
export function allowedNodes(
  { regions }: Pick<GroupDocument, 'regions'>,
  nodes: Iterable<NodeDocument>,
): NodeDocument[] {
  return [...nodes]
    .filter(({ state, region }) => state === 'active' && (regions?.includes(region) ?? true))
    .sort((left, right) => left.member - right.member);
}

/**
 * Chooses the voters of a group while some nodes are lost. Another allowed node replaces a lost one. If there is none,
 * the lost node keeps its place and can return to it.
 */
export function planAround(
  lost: ReadonlySet<MemberId>,
  group: Pick<GroupDocument, 'regions' | 'replicas' | 'voters'>,
  nodes: readonly NodeDocument[],
): readonly MemberId[] {
  if (lost.size === 0) return planVoters(group, nodes);
  const present = planVoters(
    group,
    nodes.filter(({ member }) => !lost.has(member)),
  );
  const allowed = new Set(allowedNodes(group, nodes).map(({ member }) => member));
  const kept = group.voters.filter((member) => lost.has(member) && allowed.has(member));
  return [...present, ...kept].slice(0, group.replicas).sort((left, right) => left - right);
}

/**
 * Chooses the members of the meta group: up to five voters, spread over the regions, and all other nodes as learners.
 */
export function planMeta(
  current: readonly MemberId[],
  nodes: readonly NodeDocument[],
  lost: ReadonlySet<MemberId> = new Set(),
): Pick<GroupDocument, 'voters' | 'learners'> {
  const firstShards = nodes.filter(({ name }) => shardOf(name) === 0);
  const voters = planAround(
    lost,
    { regions: undefined, replicas: META_VOTERS, voters: current },
    firstShards,
  );
  const learners = nodes
    .filter(({ state, member }) => state !== 'removed' && !voters.includes(member))
    .map(({ member }) => member);
  return { voters, learners };
}
