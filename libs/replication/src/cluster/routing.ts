import {
  matchesPattern,
  META_GROUP,
  RESERVED_NAMESPACE_PREFIX,
  StateError,
  type GroupId,
  type NamespacePattern,
} from '#contracts';
import { homeGroupIds, nameInHome } from '../group/default-group';
import type { Cohort } from './cohorts';
import type { Directory } from './directory';
import { isGivenUp } from './groups-in-use';
import { overlaps } from './patterns';

/** Maps namespaces to groups, and decides whether this node may serve them. */
export interface Routing {
  /**
   * Returns a namespace's group from memory: every request needs it. It may be stale; a group refuses such requests.
   */
  groupOf(ns: string): GroupId;
  /** Throws `region_not_allowed` unless the region of this node may serve the namespace. */
  refuseOutside(ns: string): void;
  /** Whether this node's region may serve the namespace: see {@link Directory.servingRegions}. */
  mayServe(ns: string): boolean;
  /** Whether `groupOf` is reliable for a namespace: false if this node was away and may lack newer documents. */
  knows(ns: string): boolean;
  /**
   * Returns the groups that may serve namespaces with these names in the region of this node, and for each group a name
   * that leads to it.
   */
  groupsWith(patterns: readonly NamespacePattern[]): ReadonlyMap<GroupId, string>;
  /** Returns the namespaces with these names whose documents place them in a group, if this node may serve them. */
  placedIn(group: GroupId, patterns: readonly NamespacePattern[]): readonly string[];
  /** Returns the namespaces with these names that are moving to another group, if this node may serve them. */
  movingAmong(patterns: readonly NamespacePattern[]): readonly string[];
  /** Increases with every change of a route. */
  readonly changes: number;
}

/** Routes according to the documents of the meta group. */
export class RouteTable implements Routing {
  constructor(
    private readonly directory: Directory,
    private readonly region: string,
    private readonly documents: {
      /** Whether this node has had all documents at some time since it started. */
      readonly wereCurrent: () => boolean;
      /** Whether this node has contact with the leader that writes them: a node that is cut off misses new ones. */
      readonly areFollowed: () => boolean;
    },
  ) {}

  groupOf(ns: string): GroupId {
    const document = this.directory.namespaces.get(ns);
    if (document !== undefined) return document.group;
    return ns.startsWith(RESERVED_NAMESPACE_PREFIX) ? META_GROUP : this.directory.homeOf(ns);
  }

  groupsWith(patterns: readonly NamespacePattern[]): ReadonlyMap<GroupId, string> {
    const groups = new Map(homeGroupIds(this.directory.homeGroups).map((home) => [home, nameInHome(home)]));
    for (const { prefix, homes = [] } of this.directory.patterns.values()) {
      const mayMatch = patterns.some(({ text, isPrefix }) =>
        isPrefix ? overlaps(text, prefix) : text.startsWith(prefix),
      );
      for (const home of mayMatch ? homes : []) if (this.mayReach(home)) groups.set(home, nameInHome(home));
    }
    for (const cohort of this.directory.cohorts) {
      if (groups.has(cohort.group) || !this.mayReach(cohort.group)) continue;
      const [first] = this.servedAmong(cohort, patterns);
      if (first !== undefined) groups.set(cohort.group, first);
    }
    return groups;
  }

  placedIn(group: GroupId, patterns: readonly NamespacePattern[]): readonly string[] {
    return [...this.directory.cohorts]
      .flatMap((cohort) => (cohort.group === group ? [...this.servedAmong(cohort, patterns)] : []))
      .filter((ns) => !ns.startsWith(RESERVED_NAMESPACE_PREFIX));
  }

  movingAmong(patterns: readonly NamespacePattern[]): readonly string[] {
    const moving = [...this.directory.unsettled()].filter(
      ({ group, movingTo }) => movingTo !== undefined && this.mayReach(group),
    );
    return moving.map(({ ns }) => ns).filter((ns) => matchesPattern(ns, patterns) && this.mayServe(ns));
  }

  get changes(): number {
    return this.directory.namespaceChanges;
  }

  refuseOutside(ns: string): void {
    if (this.mayServe(ns)) return;
    throw regionNotAllowed(this.region, this.directory.servingRegions(ns) ?? []);
  }

  mayServe(ns: string): boolean {
    return this.directory.servingRegions(ns)?.includes(this.region) ?? true;
  }

  /**
   * An established region pin never leads outside of its regions, however old the document is. While a pin is being
   * set, the document still leads to the old group: a node that was away must not send anything there after the move.
   */
  knows(ns: string): boolean {
    const { directory } = this;
    const { wereCurrent, areFollowed } = this.documents;
    if (directory.settingsOf(ns)?.regions === undefined) return wereCurrent();
    if (wereCurrent() && areFollowed()) return true;
    const isMoving = directory.namespaces.get(ns)?.movingTo !== undefined;
    return !isMoving && !directory.patterns.pending().some(({ prefix }) => ns.startsWith(prefix));
  }

  /** Yields the matching names that this node may serve, once for each pattern that matches. */
  private *servedAmong(cohort: Cohort, patterns: readonly NamespacePattern[]): Generator<string> {
    for (const { text, isPrefix } of patterns)
      for (const ns of cohort.names(text)) {
        if (!isPrefix && ns !== text) break;
        if (this.mayServe(ns)) yield ns;
      }
  }

  private mayReach(group: GroupId): boolean {
    const isAllowed = this.directory.groups.get(group)?.regions?.includes(this.region) ?? true;
    return isAllowed && !isGivenUp(group, this.directory);
  }
}

function regionNotAllowed(region: string, allowed: readonly string[]): StateError {
  return new StateError(
    'region_not_allowed',
    'The namespace is pinned to regions that this node is not in.',
    {
      region,
      allowed_regions: allowed,
    },
  );
}
