import type { GroupId } from '#contracts';

/** A namespace that a certain region should lead. */
export interface Home {
  readonly ns: string;
  readonly region: string;
  readonly reason: string;
  /** Whether an operator has set the region. */
  readonly isFixed: boolean;
  /** The group that serves the namespace, or that it is moving to. */
  readonly group: GroupId;
  /** The number of further namespaces with the same home and group that this one stands for. */
  readonly omitted?: number | undefined;
}

/** Whether a leader in this region is as good for the namespace as one in its home. */
export type Suits = (home: Home, region: string | undefined) => boolean;

/** The leader's region keeps a group until another one suits more than this many times as many namespaces. */
const INCUMBENT_FACTOR = 2;

/**
 * Chooses the region that should lead a group, so that few of its namespaces have to move. Returns the home that decides.
 * Fixed homes come first, because moves may be turned off.
 */
export function decidingHome(
  homes: readonly Home[],
  leaderRegion: string | undefined,
  suits: Suits,
): Home | undefined {
  const fixed = homes.filter(({ isFixed }) => isFixed);
  const voting = fixed.length > 0 ? fixed : homes;
  const votes = (region: string | undefined): number =>
    voting.filter((home) => suits(home, region)).reduce((sum, { omitted = 0 }) => sum + 1 + omitted, 0);
  // Sorted by name, so that a tie has the same result in every check.
  const regions = [...new Set(voting.map(({ region }) => region))].sort();
  const [best] = regions.sort((left, right) => votes(right) - votes(left));
  return votes(best) > votes(leaderRegion) * INCUMBENT_FACTOR
    ? voting.find(({ region }) => region === best)
    : voting.find((home) => suits(home, leaderRegion));
}
