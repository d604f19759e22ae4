// The conditions under which names may be reopened, and under which they accept writes afterwards.
import { type GroupId, StateError } from '#contracts';
import type { Directory } from '../../cluster/directory';
import { isGivenUp } from '../../cluster/groups-in-use';
import { isPlacedBy } from '../../cluster/namespace-placement';
import { allowedNodes } from '../../cluster/placement';
import { isPattern, patternOf, prefixOf } from '../../group/prefix-map';
import type { NodeStatus } from '../../protocol/node-status';
import { type LostRoute, wantedPlacement } from './lost-routes';
import { possibleHolders } from './position-floor';

/** A namespace or a pattern that may not accept writes. */
export interface PendingName {
  readonly ns: string;
  readonly reason: string;
}

/** Throws `conflict` if a route has no node for its new group, or if one of its given-up groups may still accept writes. */
export function refuseReopening(
  routes: readonly LostRoute[],
  directory: Directory,
  statuses: readonly NodeStatus[],
): void {
  for (const { name } of routes) {
    const placement = wantedPlacement(name, directory);
    if (allowedNodes(placement, directory.nodes.values()).length > 0) continue;
    throw new StateError(
      'conflict',
      `${name} is pinned to ${placement.regions?.join(', ')}, and no node there has joined the cluster. Start one with an empty data folder, then try again.`,
    );
  }
  for (const group of new Set(routes.flatMap(({ groups }) => groups))) {
    if (hasLeader(group, statuses))
      throw new StateError(
        'conflict',
        `Group ${group} was given up, but still has a leader. Check it with: agentstate cluster status`,
      );
    const silent = possibleHolders(group, directory).find(
      ({ member, state }) => state !== 'removed' && !statuses.some((status) => status.member === member),
    );
    if (silent !== undefined)
      throw new StateError(
        'conflict',
        `The node ${silent.name} doesn't respond, and may have a replica of group ${group}. Start or remove that node, then try again.`,
      );
  }
}

/** Returns the reasons, other than a given-up group, for which names that match may refuse writes. */
export function pendingNames(
  name: string,
  directory: Directory,
  statuses: readonly NodeStatus[],
): readonly PendingName[] {
  const matches = (ns: string): boolean => (isPattern(name) ? ns.startsWith(prefixOf(name)) : ns === name);
  const groups = isPattern(name) ? [...directory.groupsUnder(prefixOf(name))] : [directory.groupOf(name)];
  const leaderless = groups
    .filter((group) => !isGivenUp(group, directory) && !hasLeader(group, statuses))
    .map((group) => ({
      ns: name,
      reason: `Group ${group} has no leader. It was not given up, and keeps its data.`,
    }));
  const home = directory.namespaces.has(name) ? undefined : directory.patterns.homePatternOf(name);
  const changing = directory.patterns
    .pending()
    .filter(
      (pattern) => pattern.change !== undefined && (pattern === home || matches(patternOf(pattern.prefix))),
    )
    .map(({ prefix, change }) => ({
      ns: patternOf(prefix),
      reason: `It is still changing to the groups ${change?.to.join(', ')}.`,
    }));
  // A namespace that was handed over to a given-up group accepts no writes until it has reached another one.
  const moving = [...directory.unsettled()]
    .filter(({ ns, movingTo }) => matches(ns) && movingTo !== undefined)
    .filter(({ ns, group }) => !isPlacedBy(directory.settingsOf(ns), group, directory))
    .map(({ ns, movingTo }) => ({ ns, reason: `It is still moving to group ${movingTo}.` }));
  return [...leaderless, ...changing, ...moving];
}

function hasLeader(group: GroupId, statuses: readonly NodeStatus[]): boolean {
  const replicas = statuses.flatMap((status) => status.replicas);
  return replicas.some((replica) => replica.group === group && replica.role === 'leader');
}
