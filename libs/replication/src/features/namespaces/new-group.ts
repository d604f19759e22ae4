import { type MemberId, StateError } from '#contracts';
import type { Directory } from '../../cluster/directory';
import type { GroupDocument } from '../../cluster/documents';
import { groupsOfPlacement, nextGroup, type Placement } from '../../cluster/namespace-placement';
import { allowedNodes, planReadReplicas, planVoters } from '../../cluster/placement';
import { onePerNode } from '../../cluster/shards';
import type { Network } from '../../ports';

export interface NewGroupOptions {
  readonly member: MemberId;
  readonly directory: Directory;
  readonly network: Pick<Network, 'connected'>;
}

/** Plans a group. The connected nodes among its first voters start it; the others join later. */
export function newGroup(
  placement: Placement,
  { directory, network, member }: NewGroupOptions,
): GroupDocument {
  const group = nextGroup(directory.groups);
  const { candidates } = onePerNode({ group, voters: [], learners: [] }, [...directory.nodes.values()]);
  const nodes = allowedNodes(placement, candidates);
  const isThere = (one: MemberId): boolean => one === member || network.connected(one);
  const present = nodes.filter((node) => isThere(node.member));
  const founders = planVoters({ ...placement, voters: [] }, present, groupsOfPlacement(placement, directory));
  if (founders.length === 0) {
    throw new StateError('not_ready', 'No node in these regions is connected; try again.', {
      retry_after: 1,
    });
  }
  const voters = planVoters({ ...placement, voters: founders }, nodes);
  const learners = planReadReplicas({ ...placement, learners: [] }, voters, nodes);
  return { ...placement, group, voters, learners, founders, forming: true };
}
