import {
  matchesPattern,
  META_GROUP,
  RESERVED_NAMESPACE_PREFIX,
  StateError,
  type GroupId,
  type NamespacePattern,
} from '#contracts';
import { homeGroupIds, nameInHome } from '../group/default-group';
import type { Directory } from './directory';
import { isGivenUp } from './groups-in-use';

/** Maps namespaces to groups, and decides whether this node may serve them. */
export interface Routing {
  /**
   * Returns a namespace's group from memory: every request needs it. It may be stale; a group refuses such requests.
   */
  groupOf(ns: string): GroupId;
  /** Throws `region_not_allowed` unless the region of this node may serve the namespace. */
  refuseOutside(ns: string): void;
  /** Whether this node's region may serve the namespace: it has no region pin, or one that names the region. */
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
    private readonly directory: Pick<
      Directory,
      'namespaces' | 'namespaceChanges' | 'unsettled' | 'homeOf' | 'homeGroups' | 'groups'
    >,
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
    for (const [ns, { group }] of this.directory.namespaces) {
      if (groups.has(group) || isGivenUp(group, this.directory)) continue;
      if (matchesPattern(ns, patterns) && this.mayServe(ns)) groups.set(group, ns);
    }
    return groups;
  }

  placedIn(group: GroupId, patterns: readonly NamespacePattern[]): readonly string[] {
    const placed = [...this.directory.namespaces.values()].filter((one) => one.group === group);
    return placed
      .map(({ ns }) => ns)
      .filter(
        (ns) =>
          matchesPattern(ns, patterns) && this.mayServe(ns) && !ns.startsWith(RESERVED_NAMESPACE_PREFIX),
      );
  }

  movingAmong(patterns: readonly NamespacePattern[]): readonly string[] {
    const moving = [...this.directory.unsettled()].filter(
      ({ group, movingTo }) => movingTo !== undefined && !isGivenUp(group, this.directory),
    );
    return moving.map(({ ns }) => ns).filter((ns) => matchesPattern(ns, patterns) && this.mayServe(ns));
  }

  get changes(): number {
    return this.directory.namespaceChanges;
  }

  refuseOutside(ns: string): void {
    if (this.mayServe(ns)) return;
    throw regionNotAllowed(this.region, this.directory.namespaces.get(ns)?.settings.regions ?? []);
  }

  mayServe(ns: string): boolean {
    return this.directory.namespaces.get(ns)?.settings.regions?.includes(this.region) ?? true;
  }

  /**
   * An established region pin never leads outside of its regions, however old the document is. While a pin is being
   * set, the document still leads to the old group: a node that was away must not send anything there after the move.
   */
  knows(ns: string): boolean {
    const document = this.directory.namespaces.get(ns);
    const { wereCurrent, areFollowed } = this.documents;
    if (document?.settings.regions === undefined) return wereCurrent();
    return document.movingTo === undefined || (wereCurrent() && areFollowed());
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
