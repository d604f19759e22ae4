import type { GroupId } from '#contracts';
import type { Cohort } from '../../cluster/cohorts';
import type { Directory } from '../../cluster/directory';
import type { NamespaceSettings } from '../../cluster/documents';
import { homeGroupIds } from '../../group/default-group';
import { patternOf } from '../../group/prefix-map';
import { REGIONS_LEVEL } from '../../protocol/levels';
import type { NodeStatus } from '../../protocol/node-status';
import { CallerHomes } from './caller-homes';
import type { Home } from './group-regions';
import { RegionPlan, REPORTED_HOMES } from './region-plan';

/** A transfer that fails stalls writes for an election timeout, so the wait before a repetition doubles, up to this. */
const LONGEST_WAIT_CHECKS = 12;

/** Decides which region should lead each namespace. The balancer calls it in every check, and takes the steps. */
export class RegionPlanner {
  private readonly callers = new CallerHomes();
  private readonly transfers = new Map<GroupId, { region: string; check: number; waitChecks: number }>();
  private checks = 0;

  constructor(
    private readonly directory: Directory,
    private readonly distantMs: number,
  ) {}

  /** Whether an operator has set the home region of any namespace or pattern. */
  get hasFixedHomes(): boolean {
    return this.homedCohorts().length > 0 || this.patternHomes().length > 0;
  }

  /** `obstacle` is the reason why no data may be copied now. */
  plan(
    statuses: readonly NodeStatus[],
    { followsCallers, obstacle }: { readonly followsCallers: boolean; readonly obstacle: string | undefined },
  ): RegionPlan {
    const { directory, callers } = this;
    this.checks += 1;
    // Older nodes don't report their callers.
    if (followsCallers && directory.commandLevel >= REGIONS_LEVEL) callers.add(statuses);
    else callers.clear();
    // Below a pattern, only the namespaces with callers move to another group for their home.
    const called = callers.decided
      .filter(({ ns }) => directory.namespaces.get(ns)?.settings.homeRegion === undefined)
      .flatMap(({ ns }) => fixedHome(ns, directory.settingsOf(ns)));
    const fixed = [...this.homedCohorts().flatMap((cohort) => this.sampleOf(cohort)), ...called];
    const unfixed = ({ ns }: { ns: string }): boolean => directory.settingsOf(ns)?.homeRegion === undefined;
    const likely = callers.likely.filter(unfixed).map((home) => ({ ...home, reason: '' }));
    const isNear = this.nearness(statuses);
    return new RegionPlan({
      directory,
      statuses,
      obstacle,
      homes: [
        ...this.patternHomes(),
        ...this.placed(fixed, true),
        ...this.placed(callers.decided.filter(unfixed), false),
      ],
      likely: this.placed(likely, false),
      suits: (home, region) =>
        region === home.region || (region !== undefined && !home.isFixed && isNear(home.region, region)),
      mayTransfer: (group, region) => this.mayTransfer(group, region),
    });
  }

  /** Another node plans now. The counts would be outdated by the time this one does again. */
  reset(): void {
    this.callers.clear();
  }

  private homedCohorts(): readonly Cohort[] {
    return [...this.directory.cohorts].filter(({ homeRegion }) => homeRegion !== undefined);
  }

  /** All namespaces of a cohort need the same steps, and leave it as they move. So a check only needs enough for a report. */
  private sampleOf(cohort: Cohort): readonly Omit<Home, 'group' | 'isFixed'>[] {
    const names: string[] = [];
    for (const ns of cohort.names()) if (names.push(ns) === REPORTED_HOMES) break;
    return names
      .flatMap((ns) => fixedHome(ns, this.directory.settingsOf(ns)))
      .map((home, at) => (at === 0 ? { omitted: cohort.size - names.length, ...home } : home));
  }

  /** A pattern stands for all its namespaces in each of its home groups. */
  private patternHomes(): readonly Home[] {
    const { patterns, homeGroups, groups } = this.directory;
    return [...patterns.values()].flatMap(({ prefix, dropped }) => {
      const [home] = dropped ? [] : fixedHome(patternOf(prefix), patterns.settingsOf(prefix));
      if (home === undefined) return [];
      return (patterns.homesOf(prefix) ?? homeGroupIds(homeGroups))
        .filter((group) => groups.get(group)?.regions?.includes(home.region) !== false)
        .map((group) => ({ ...home, group, isFixed: true }));
    });
  }

  /** Adds the group of each namespace, and drops the homes that a pin excludes. */
  private placed(homes: readonly Omit<Home, 'group' | 'isFixed'>[], isFixed: boolean): readonly Home[] {
    const { directory } = this;
    return homes.flatMap((home) => {
      const document = directory.namespaces.get(home.ns);
      const group = document?.movingTo ?? document?.group ?? directory.homeOf(home.ns);
      return directory.groups.get(group)?.regions?.includes(home.region) === false
        ? []
        : [{ ...home, group, isFixed }];
    });
  }

  /** A busy node measures too much, so the shortest report counts. Without any, nothing shows that a change helps. */
  private nearness(statuses: readonly NodeStatus[]): (one: string, other: string) => boolean {
    const keyOf = (one: string, other: string): string =>
      one < other ? `${one} ${other}` : `${other} ${one}`;
    const shortest = new Map<string, number>();
    for (const { region, roundTrips = [] } of statuses)
      for (const [other, ms] of roundTrips)
        shortest.set(keyOf(region, other), Math.min(ms, shortest.get(keyOf(region, other)) ?? ms));
    return (one, other) => (shortest.get(keyOf(one, other)) ?? -1) < this.distantMs;
  }

  /** Records the transfer if it may be tried. */
  private mayTransfer(group: GroupId, region: string): boolean {
    const last = this.transfers.get(group);
    const isRepeated = last?.region === region && this.checks - last.check <= 2 * LONGEST_WAIT_CHECKS;
    if (isRepeated && this.checks - last.check < last.waitChecks) return false;
    const waitChecks = isRepeated ? Math.min(2 * last.waitChecks, LONGEST_WAIT_CHECKS) : 1;
    this.transfers.set(group, { region, check: this.checks, waitChecks });
    return true;
  }
}

function fixedHome(
  ns: string,
  settings: NamespaceSettings | undefined,
): readonly Omit<Home, 'group' | 'isFixed'>[] {
  const region = settings?.homeRegion;
  return region === undefined ? [] : [{ ns, region, reason: `home_region is ${region}` }];
}
