// Finds the documents that lead to given-up groups, and returns the documents that replace them.
import { commitSeq, type CommitSeq, type GroupId, StateError } from '#contracts';
import type { Directory, Versioned } from '../../cluster/directory';
import { type NamespaceDocument, NO_SETTINGS } from '../../cluster/documents';
import { withoutGroup, withPurge } from '../../cluster/earlier-groups';
import { isGivenUp } from '../../cluster/groups-in-use';
import { reopenCommand } from '../../cluster/lost-names';
import { type Placement, placementOf } from '../../cluster/namespace-placement';
import type { StoredPattern } from '../../cluster/patterns';
import { noLeader } from '../../errors';
import { DEFAULT_GROUP } from '../../group/default-group';
import { isPattern, patternOf, prefixOf } from '../../group/prefix-map';
import { cancelledAt } from '../moves/old-group';

/** A namespace or a pattern, and the given-up groups on which it depends. */
export interface LostRoute {
  readonly name: string;
  readonly groups: readonly GroupId[];
}

/**
 * Returns the lost routes that a name or a pattern covers: patterns first, the longest first. Throws `conflict` if they
 * can only be reopened together with an enclosing pattern.
 */
export function lostRoutes(name: string, directory: Directory): readonly LostRoute[] {
  const routes = isPattern(name) ? routesUnder(prefixOf(name), directory) : [routeOf(name, directory)];
  return routes.filter(({ groups }) => groups.length > 0);
}

function routesUnder(prefix: string, directory: Directory): readonly LostRoute[] {
  const home = directory.patterns.homePatternOf(prefix);
  if (home !== undefined && home.prefix !== prefix && lostHomes(home, directory).length > 0)
    throw partOfPattern(patternOf(prefix), home);
  const patterns = [...directory.patterns.values()]
    .filter((pattern) => pattern.prefix.startsWith(prefix))
    .sort((left, right) => right.prefix.length - left.prefix.length)
    .map((pattern) => ({ name: patternOf(pattern.prefix), groups: lostHomes(pattern, directory) }));
  return [...patterns, ...[...directory.documentsUnder(prefix)].map(({ ns }) => routeOf(ns, directory))];
}

function routeOf(ns: string, directory: Directory): LostRoute {
  const group = directory.groupOf(ns);
  if (!isGivenUp(group, directory)) return { name: ns, groups: [] };
  const home = directory.namespaces.has(ns) ? undefined : directory.patterns.homePatternOf(ns);
  // During a change of homes, only that change may create a document.
  if (home?.change !== undefined) throw partOfPattern(ns, home);
  return { name: ns, groups: [group] };
}

/** While old homes are closing, `PatternReconciler` replaces the new ones that are lost. */
export function lostHomes({ homes = [], change }: StoredPattern, directory: Directory): readonly GroupId[] {
  const needed = change !== undefined && change.closing.length > 0 ? change.closing : homes;
  return needed.filter((group) => isGivenUp(group, directory));
}

/** Returns the placement that the settings of a namespace or a pattern ask for. */
export function wantedPlacement(name: string, directory: Directory): Placement {
  const defaults = directory.groups.get(DEFAULT_GROUP);
  if (defaults === undefined) throw noLeader();
  const settings = isPattern(name)
    ? directory.patterns.settingsOf(prefixOf(name))
    : directory.settingsOf(name);
  return placementOf(settings ?? NO_SETTINGS, defaults);
}

/** Returns the homes that a pattern has, or is about to get. */
export function plannedHomes({ homes = [], change }: StoredPattern): readonly GroupId[] {
  return change?.to ?? homes;
}

/**
 * Returns a pattern with a change of homes in which the given-up groups count as closed. Each of `successors` takes the
 * index of a given-up home, so that the names of the other homes stay where they are.
 */
export function reopenedPattern(
  pattern: StoredPattern,
  { successors, floor }: { readonly successors: readonly GroupId[]; readonly floor: CommitSeq },
  directory: Directory,
): StoredPattern {
  const { change, homes, generation } = pattern;
  const unused = [...successors];
  const to = plannedHomes(pattern).map((home) => (isGivenUp(home, directory) ? unused.shift()! : home));
  const closing = change?.closing.filter((home) => !isGivenUp(home, directory)) ?? [];
  const opening = to.filter((home) => successors.includes(home) || change?.opening.includes(home));
  return {
    ...pattern,
    isPending: true,
    generation: generation + 2,
    homes: closing.length === 0 ? to : homes,
    formerHomes: [...new Set([...(pattern.formerHomes ?? []), ...lostHomes(pattern, directory)])],
    change: { to, closing, opening, seqFloor: commitSeq(Math.max(floor, change?.seqFloor ?? 0)) },
  };
}

/** Returns the groups that may have rows or bytes of a namespace from a move that has not ended. */
export function groupsWithLeftovers({ movingTo, erasing, purging }: NamespaceDocument): readonly GroupId[] {
  return [...(movingTo === undefined ? [] : [movingTo]), ...erasing, ...purging.map(({ group }) => group)];
}

/**
 * Returns a namespace as after a move to `target`. It counts as being erased in the given-up group for as long as a node
 * has a replica of that group.
 */
export function reopenedNamespace(
  document: Versioned<NamespaceDocument>,
  target: GroupId,
  directory: Directory,
): Versioned<NamespaceDocument> {
  const { group, movingTo = group, erasing, purging } = document;
  const moved = {
    ...withoutGroup(document, target),
    group: target,
    generation: cancelledAt(document),
    movingTo: undefined,
    erasing: [...new Set([...erasing, group, movingTo])].filter((left) => left !== target),
    purging: purging.filter((due) => due.group !== target),
  };
  return withPurge(moved, directory);
}

function partOfPattern(name: string, { prefix }: StoredPattern): StateError {
  const pattern = patternOf(prefix);
  return new StateError(
    'conflict',
    `${name} can only be reopened together with the other names of ${pattern}. Use: ${reopenCommand(pattern)}`,
  );
}
