import {
  type FieldError,
  type GroupId,
  LIMITS,
  type LogIndex,
  type MemberId,
  META_GROUP,
  RESERVED_NAMESPACE_PREFIX,
  type SearchSettings,
  RUNS_LEVEL,
  StateError,
} from '#contracts';
import type { Directory, Versioned } from '../../cluster/directory';
import {
  type GroupDocument,
  type NamespaceDocument,
  type NamespaceSettings,
  neverPlaced,
  NO_SETTINGS,
} from '../../cluster/documents';
import { withScrubbing } from '../../cluster/earlier-groups';
import { type GroupTimes, timeAheadMs, timeGap } from '../../cluster/group-times';
import { cannotBegin, isGivenUp, isServing, wasEnded } from '../../cluster/groups-in-use';
import type { MetaWriter } from '../../cluster/meta-writer';
import { groupsOfPlacement, nextGroup, type Placement, placementOf } from '../../cluster/namespace-placement';
import { allowedNodes, planReadReplicas, planVoters } from '../../cluster/placement';
import type { Routing } from '../../cluster/routing';
import { onePerNode } from '../../cluster/shards';
import { noLeader, upgradePending } from '../../errors';
import { DEFAULT_GROUP, hashOf } from '../../group/default-group';
import type { Clock, Network } from '../../ports';
import { REGIONS_LEVEL, SCALING_LEVEL } from '../../protocol/levels';
import type { NamespaceMover } from '../moves/namespace-mover';
import type { NamespaceOperations, NamespaceView } from './namespace-operations';

export interface NamespaceAdminOptions extends GroupTimes {
  readonly member: MemberId;
  readonly directory: Directory;
  readonly routing: Pick<Routing, 'groupOf'>;
  readonly writer: MetaWriter;
  readonly network: Pick<Network, 'connected'>;
  readonly clock: Clock;
  readonly cancelMove: NamespaceMover['cancel'];
}

/** Timeouts for a change to complete and to reach all nodes, and the interval between checks. */
const SETTLE_TIMEOUT_MS = 10_000;
const KNOWN_TIMEOUT_MS = 3_000;
const LOOK_AGAIN_MS = 20;
/** Other requests may write the same documents; each attempt starts from their newest versions. */
const ATTEMPTS = 10;

/** Operators' requests about namespaces. They work on every node: documents are compared-and-set. */
export class NamespaceAdmin implements NamespaceOperations {
  constructor(private readonly options: NamespaceAdminOptions) {}

  settings(ns: string): NamespaceSettings | undefined {
    return this.options.directory.namespaces.get(ns)?.settings;
  }

  *searchable(): Iterable<string> {
    const { directory, driver } = this.options;
    // Forks get their index with their first search, because clients can create many of them.
    for (const { ns, settings, group } of directory.namespaces.values())
      if (
        settings.search !== undefined &&
        settings.inheritedFrom === undefined &&
        driver.get(group) !== undefined
      )
        yield ns;
  }

  hasReplica(ns: string): boolean {
    const { driver, routing } = this.options;
    return driver.get(routing.groupOf(ns)) !== undefined;
  }

  async list(): Promise<readonly NamespaceView[]> {
    await this.options.writer.refreshed();
    return [...this.options.directory.namespaces.values()]
      .filter(({ dropped }) => !dropped)
      .sort((left, right) => (left.ns < right.ns ? -1 : 1))
      .map((document) => this.view(document));
  }

  async get(ns: string): Promise<NamespaceView | undefined> {
    await this.options.writer.refreshed();
    const document = this.options.directory.namespaces.get(ns);
    return document === undefined || document.dropped ? undefined : this.view(document);
  }

  async set(ns: string, settings: NamespaceSettings): Promise<NamespaceView> {
    return this.view(await this.change(ns, () => settings, false));
  }

  async setSearch(ns: string, search: SearchSettings): Promise<NamespaceView> {
    return this.view(await this.change(ns, () => ({ ...(this.settings(ns) ?? NO_SETTINGS), search }), false));
  }

  async inherit(ns: string, origin: NamespaceView): Promise<NamespaceView> {
    const own = await this.get(ns);
    const wanted = (): NamespaceSettings => this.inherited(ns, origin);
    if (own && own.movingTo === undefined && JSON.stringify(own.settings) === JSON.stringify(wanted()))
      return own;
    return this.view(await this.change(ns, wanted, false));
  }

  private inherited(ns: string, origin: NamespaceView): NamespaceSettings {
    const { namespaces } = this.options.directory;
    const document = namespaces.get(ns);
    const own = document?.dropped === false ? document.settings : undefined;
    const isOtherPin = own?.regions !== undefined && own.regions.join() !== origin.settings.regions?.join();
    if (own && (own.inheritedFrom === undefined || isOtherPin)) return own;
    const { inheritedFrom = origin.ns } = origin.settings;
    const others = [...namespaces.values()].filter(
      (one) => one.ns !== ns && one.settings.inheritedFrom === inheritedFrom,
    );
    if (others.length < LIMITS.inheritingForks || own?.inheritedFrom === inheritedFrom)
      return { ...origin.settings, inheritedFrom };
    throw new StateError(
      'conflict',
      `${LIMITS.inheritingForks} forks have inherited these settings. Delete the data of an earlier fork and reuse its name, or ask an operator to remove its settings.`,
    );
  }

  async remove(ns: string): Promise<boolean> {
    if ((await this.get(ns)) === undefined) return false;
    await this.change(ns, () => NO_SETTINGS, true);
    return true;
  }

  async move(ns: string, to: GroupId): Promise<void> {
    const { directory, writer } = this.options;
    refuseReserved(ns);
    await writer.refreshed();
    const defaults = await this.defaults();
    const { removals } = directory;
    const { settings, dropped } = this.documentOf(ns);
    const groups = groupsOfPlacement(placementOf(settings, defaults), directory).map(({ group }) => group);
    if (!groups.includes(to)) {
      const detail = `Group ${to} is not in the placement of the namespace. Choose one of: ${groups.join(', ')}.`;
      throw new StateError('invalid_request', detail);
    }
    if (directory.commandLevel < SCALING_LEVEL) {
      throw new StateError(
        'not_ready',
        'Every node must run this release. Finish the upgrade, then try again.',
      );
    }
    await writer.placeNamespace(await this.next(ns, settings, { group: to, dropped }), removals);
  }

  /** Adds another group to the placement of a group, and returns its id. */
  async addSibling({ regions, replicas, readReplicas, retention }: GroupDocument): Promise<GroupId> {
    const document = this.newGroup({ regions, replicas, readReplicas, retention });
    await this.options.writer.writeGroup(document);
    return document.group;
  }

  private documentOf(ns: string): NamespaceDocument {
    const { directory } = this.options;
    return directory.namespaces.get(ns) ?? { ...neverPlaced(ns, directory.homeOf(ns)), dropped: true };
  }

  /** Assigns another group to a namespace whose target group will never start. */
  async placeAgain(ns: string): Promise<void> {
    const document = this.options.directory.namespaces.get(ns);
    if (document !== undefined) await this.decide(ns, () => document.settings, document.dropped);
  }

  private async change(
    ns: string,
    wanted: () => NamespaceSettings,
    dropped: boolean,
  ): Promise<Versioned<NamespaceDocument>> {
    await this.decide(ns, wanted, dropped);
    return this.settled(ns);
  }

  /** Writes the settings of a namespace, and its group. Each attempt calls `wanted` with the newest documents. */
  private async decide(ns: string, wanted: () => NamespaceSettings, dropped: boolean): Promise<void> {
    refuseReserved(ns);
    for (let attempt = 1; ; attempt++) {
      await this.options.writer.refreshed();
      const defaults = await this.defaults();
      const { removals } = this.options.directory;
      const settings = wanted();
      this.refuseUnknownRegions(settings, this.settings(ns));
      if (
        (settings.homeRegion ?? settings.reads) !== undefined &&
        this.options.directory.commandLevel < REGIONS_LEVEL
      )
        throw upgradePending();
      if (settings.runs !== undefined && this.options.directory.commandLevel < RUNS_LEVEL)
        throw upgradePending();
      try {
        const group = await this.groupFor(ns, settings, defaults);
        if (group !== undefined) {
          const document = await this.next(ns, settings, { group, dropped });
          return await this.options.writer.placeNamespace(document, removals);
        }
      } catch (error) {
        const isStale = error instanceof StateError && error.code === 'precondition_failed';
        if (!isStale) throw error;
        if (attempt >= ATTEMPTS)
          throw new StateError('conflict', 'Other requests are changing the settings; try again.');
      }
    }
  }

  /** Returns the next document of a namespace. First cancels a move to a group other than the requested one. */
  private async next(
    ns: string,
    settings: NamespaceSettings,
    { group, dropped }: { readonly group: GroupId; readonly dropped: boolean },
  ): Promise<NamespaceDocument | Versioned<NamespaceDocument>> {
    const { namespaces, groups, nodes } = this.options.directory;
    const known = namespaces.get(ns);
    let document: NamespaceDocument = this.documentOf(ns);
    if (document.group !== group && document.erasing.includes(group)) {
      throw new StateError(
        'conflict',
        'The namespace has left this placement and is still being erased there; try again when that is done.',
        { retry_after: 1 },
      );
    }
    if (isGivenUp(document.group, this.options.directory)) {
      throw new StateError(
        'conflict',
        `Group ${document.group} was given up with a lost node, so its namespaces can't move or change. See docs/operations/disaster-recovery.md.`,
      );
    }
    // A move gives the target the later time of the two groups. Only a target without namespaces loses nothing by that.
    const aheadMs = await timeAheadMs(this.options, group, document.group);
    if (aheadMs > 0 || (aheadMs < 0 && isServing(group, this.options.directory)))
      throw timeGap(aheadMs, group, document.group);
    const target = document.movingTo === undefined ? undefined : groups.get(document.movingTo);
    const isOnItsWay = target !== undefined && target.group !== group && !cannotBegin(target, nodes);
    if (known !== undefined && isOnItsWay) document = await this.leaveTarget(known, target);
    const movingTo = document.group === group ? undefined : group;
    return withScrubbing({ ...document, settings, dropped, movingTo }, this.options.directory);
  }

  /** A namespace that was handed over to a group that has ended since continues to another one, from its old rows. */
  private leaveTarget(
    known: Versioned<NamespaceDocument>,
    target: GroupDocument,
  ): Promise<NamespaceDocument> {
    return this.options.cancelMove(known).catch((error: unknown) => {
      const isHandedOver = error instanceof StateError && error.code === 'conflict';
      if (!isHandedOver || !wasEnded(target)) throw error;
      return { ...known, erasing: [...known.erasing, target.group] };
    });
  }

  /** Chooses a group of the requested placement; `undefined` if the first one has only just been created. */
  private async groupFor(
    ns: string,
    settings: NamespaceSettings,
    defaults: GroupDocument,
  ): Promise<GroupId | undefined> {
    const { directory, writer } = this.options;
    const placement = placementOf(settings, defaults);
    const groups = groupsOfPlacement(placement, directory).map(({ group }) => group);
    const { group, movingTo = group } = this.documentOf(ns);
    const preferred = [movingTo, group, directory.homeOf(ns)].find((one) => groups.includes(one));
    if (groups.length > 0) return preferred ?? groups[hashOf(ns) % groups.length];
    await writer.writeGroup(this.newGroup(placement));
    return undefined;
  }

  /**
   * Returns the first group of the default placement. A new cluster serves requests before its first leader has
   * written this document, and those of the nodes before it; so this waits for it.
   */
  private async defaults(): Promise<GroupDocument> {
    const { directory, clock } = this.options;
    const deadlineMs = clock.monotonicMs() + SETTLE_TIMEOUT_MS;
    for (;;) {
      const defaults = directory.groups.get(DEFAULT_GROUP);
      if (defaults !== undefined) return defaults;
      if (clock.monotonicMs() >= deadlineMs) throw noLeader();
      await this.pause();
      await this.options.writer.refreshed();
    }
  }

  /** Plans a group. The connected nodes among its first voters start it; the others join later. */
  private newGroup(placement: Placement): GroupDocument {
    const { directory, network, member } = this.options;
    const group = nextGroup(directory.groups);
    const { candidates } = onePerNode({ group, voters: [], learners: [] }, [...directory.nodes.values()]);
    const nodes = allowedNodes(placement, candidates);
    const isThere = (one: MemberId): boolean => one === member || network.connected(one);
    const present = nodes.filter((node) => isThere(node.member));
    const founders = planVoters(
      { ...placement, voters: [] },
      present,
      groupsOfPlacement(placement, directory),
    );
    if (founders.length === 0) {
      throw new StateError('not_ready', 'No node in these regions is connected; try again.', {
        retry_after: 1,
      });
    }
    const voters = planVoters({ ...placement, voters: founders }, nodes);
    const learners = planReadReplicas({ ...placement, learners: [] }, voters, nodes);
    return { ...placement, group, voters, learners, founders, forming: true };
  }

  private refuseUnknownRegions(
    { regions, readReplicas, homeRegion }: NamespaceSettings,
    before: NamespaceSettings | undefined,
  ): void {
    const active = [...this.options.directory.nodes.values()].filter(({ state }) => state === 'active');
    const known = [...new Set(active.map(({ region }) => region))].sort();
    const errors: FieldError[] = [];
    const look = (field: string, region: string): void => {
      if (known.includes(region)) return;
      errors.push({
        field,
        reason: `no node of the cluster is in the region ${region}; known regions: ${known.join(', ')}`,
      });
    };
    for (const region of regions ?? []) look('regions', region);
    for (const region of Object.keys(readReplicas)) look(`read_replicas.${region}`, region);
    // A home region whose nodes were removed must not block other changes.
    if (homeRegion !== undefined && homeRegion !== before?.homeRegion) look('home_region', homeRegion);
    if (errors.length === 0) return;
    const detail = errors.map(({ field, reason }) => `${field}: ${reason}`).join('; ');
    throw new StateError('invalid_request', detail, { errors });
  }

  /** Waits until the namespace is in its placement and all live nodes have its settings, or until a timeout. */
  private async settled(ns: string): Promise<Versioned<NamespaceDocument>> {
    const { directory, clock } = this.options;
    const deadlineMs = clock.monotonicMs() + SETTLE_TIMEOUT_MS;
    await this.options.writer.refreshed();
    while (directory.namespaces.get(ns)?.movingTo !== undefined && clock.monotonicMs() < deadlineMs) {
      await this.pause();
    }
    await this.knownToAll();
    const document = directory.namespaces.get(ns);
    if (document === undefined)
      throw new Error(`the document of namespace ${ns} is missing after it was written`);
    return document;
  }

  private async knownToAll(): Promise<void> {
    const { driver, clock, gather } = this.options;
    const index = driver.get(META_GROUP)?.applied ?? (0 as LogIndex);
    const deadlineMs = clock.monotonicMs() + KNOWN_TIMEOUT_MS;
    for (;;) {
      const metas = (await gather()).map(({ replicas }) =>
        replicas.find(({ group }) => group === META_GROUP),
      );
      const isBehind = metas.some((meta) => meta !== undefined && meta.applied < index);
      if (!isBehind || clock.monotonicMs() >= deadlineMs) return;
      await this.pause();
    }
  }

  private view(document: NamespaceDocument): NamespaceView {
    const { ns, settings, group, movingTo, erasing, scrubbing } = document;
    const placed = this.options.directory.groups.get(movingTo ?? group);
    return {
      ns,
      settings,
      group,
      movingTo,
      isErasing: erasing.length + scrubbing.length > 0,
      givenUp: document.givenUp,
      replicas: { placed: placed?.voters.length ?? 0, wanted: placed?.replicas ?? 0 },
    };
  }

  private pause(): Promise<void> {
    return new Promise((resolve) => this.options.clock.after(LOOK_AGAIN_MS, resolve));
  }
}

function refuseReserved(ns: string): void {
  if (!ns.startsWith(RESERVED_NAMESPACE_PREFIX)) return;
  throw new StateError('namespace_denied', `Namespaces under ${RESERVED_NAMESPACE_PREFIX} are reserved.`);
}
