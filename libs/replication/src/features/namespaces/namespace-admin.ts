import {
  type FieldError,
  type GroupId,
  LIMITS,
  type MemberId,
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
  NO_SETTINGS,
} from '../../cluster/documents';
import { withFormerHomes, withPurge } from '../../cluster/earlier-groups';
import { effectiveSettings } from '../../cluster/effective-settings';
import { type GroupTimes, timeAheadMs, timeGap } from '../../cluster/group-times';
import { cannotBegin, isGivenUp, isServing, wasEnded } from '../../cluster/groups-in-use';
import { knownToAll } from '../../cluster/known-to-all';
import { reopenCommand } from '../../cluster/lost-names';
import type { MetaWriter } from '../../cluster/meta-writer';
import { groupsOfPlacement, isPlacedBy, placementOf, setsPlacement } from '../../cluster/namespace-placement';
import type { Routing } from '../../cluster/routing';
import { noLeader, upgradePending } from '../../errors';
import { DEFAULT_GROUP, hashOf } from '../../group/default-group';
import { isPattern, patternOf, prefixOf } from '../../group/prefix-map';
import type { Clock, Network } from '../../ports';
import { PATTERNS_LEVEL, REGIONS_LEVEL, RUN_INDEX_LEVEL, SCALING_LEVEL } from '../../protocol/levels';
import type { NamespaceMover } from '../moves/namespace-mover';
import type { NamespaceOperations, NamespaceView } from './namespace-operations';
import { namespaceView, patternView } from './namespace-views';
import { newGroup } from './new-group';
import { beyondPatterns, refuseConflictingPins, refuseLiftingPin } from './pattern-rules';
import { withoutAllowedGroups } from './prefix-purges';

export interface NamespaceAdminOptions extends GroupTimes {
  readonly member: MemberId;
  readonly directory: Directory;
  readonly routing: Pick<Routing, 'groupOf'>;
  readonly writer: MetaWriter;
  readonly network: Pick<Network, 'connected'>;
  readonly clock: Clock;
  readonly cancelMove: NamespaceMover['cancel'];
}

/** Timeout for a change to complete, and the interval between checks. */
const SETTLE_TIMEOUT_MS = 10_000;
const LOOK_AGAIN_MS = 20;
/** Other requests may write the same documents; each attempt starts from their newest versions. */
const ATTEMPTS = 10;

/** Returns the next settings of a namespace or a pattern; `undefined` for none. Each attempt calls it again. */
type Wanted = () => NamespaceSettings | undefined;

/** Operators' requests about namespaces and patterns. They work on every node: documents are compared-and-set. */
export class NamespaceAdmin implements NamespaceOperations {
  constructor(private readonly options: NamespaceAdminOptions) {}

  settings(ns: string): NamespaceSettings | undefined {
    return this.options.directory.settingsOf(ns);
  }

  servingRegions(ns: string): readonly string[] | undefined {
    return this.options.directory.servingRegions(ns);
  }

  hasReplica(ns: string): boolean {
    const { driver, routing } = this.options;
    return driver.get(routing.groupOf(ns)) !== undefined;
  }

  async list(): Promise<readonly NamespaceView[]> {
    const { directory, writer } = this.options;
    await writer.refreshed();
    const patterns = [...directory.patterns.values()].map(({ prefix }) => patternOf(prefix));
    return [...patterns, ...directory.namespaces.keys()]
      .filter((name) => this.ownSettings(name) !== undefined)
      .sort()
      .map((name) => this.view(name));
  }

  async get(ns: string): Promise<NamespaceView | undefined> {
    await this.options.writer.refreshed();
    return this.ownSettings(ns) && this.view(ns);
  }

  async describe(ns: string): Promise<NamespaceView> {
    await this.options.writer.refreshed();
    return this.view(ns);
  }

  set(ns: string, settings: NamespaceSettings): Promise<NamespaceView> {
    return this.change(ns, () => settings);
  }

  setSearch(ns: string, search: SearchSettings): Promise<NamespaceView> {
    return this.change(ns, () => ({ ...(this.ownSettings(ns) ?? NO_SETTINGS), search }));
  }

  async inherit(ns: string, origin: NamespaceView): Promise<NamespaceView> {
    const target = await this.describe(ns);
    const wanted: Wanted = () => this.inherited(ns, origin);
    const isUnchanged = JSON.stringify(this.ownSettings(ns)) === JSON.stringify(wanted());
    return isUnchanged && !target.isMoving ? target : this.change(ns, wanted);
  }

  private inherited(ns: string, origin: NamespaceView): NamespaceSettings | undefined {
    const { directory } = this.options;
    const { patterns } = directory;
    const own = this.ownSettings(ns);
    const isOtherPin = own?.regions !== undefined && own.regions.join() !== origin.settings.regions?.join();
    if (own && (own.inheritedFrom === undefined || isOtherPin)) return own;
    const settings = beyondPatterns(origin.settings, patterns.settingsOf(ns));
    if (settings === undefined) return undefined;
    // Clients can create any number of origins below a pattern, so these share one limit.
    const pattern = this.ownSettings(origin.ns) ? undefined : patterns.matching(origin.ns);
    const { inheritedFrom = pattern ? patternOf(pattern.prefix) : origin.ns } = origin.settings;
    if (
      directory.inheritingForks(inheritedFrom) < LIMITS.inheritingForks ||
      own?.inheritedFrom === inheritedFrom
    )
      return { ...settings, inheritedFrom };
    throw new StateError(
      'conflict',
      `${LIMITS.inheritingForks} forks have inherited these settings. Delete the data of an earlier fork and reuse its name, or ask an operator to remove its settings.`,
    );
  }

  async remove(ns: string, { isConfirmed = false } = {}): Promise<boolean> {
    if ((await this.get(ns)) === undefined) return false;
    await this.change(ns, () => {
      if (isPattern(ns) && !isConfirmed) refuseLiftingPin(prefixOf(ns), this.options.directory.patterns);
      return undefined;
    });
    return true;
  }

  async move(ns: string, to: GroupId): Promise<void> {
    const { directory, writer } = this.options;
    refuseReserved(ns);
    await writer.refreshed();
    const defaults = await this.defaults();
    const { removals } = directory;
    const { settings, dropped } = this.documentOf(ns);
    const placement = placementOf(this.settings(ns) ?? NO_SETTINGS, defaults);
    const groups = groupsOfPlacement(placement, directory).map(({ group }) => group);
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
    const document = newGroup({ regions, replicas, readReplicas, retention }, this.options);
    await this.options.writer.writeGroup(document);
    return document.group;
  }

  private documentOf(ns: string): NamespaceDocument {
    const { directory } = this.options;
    return directory.namespaces.get(ns) ?? directory.firstDocument(ns);
  }

  private ownSettings(name: string): NamespaceSettings | undefined {
    const { namespaces, patterns } = this.options.directory;
    const document = isPattern(name) ? patterns.get(prefixOf(name)) : namespaces.get(name);
    return document?.dropped === false ? document.settings : undefined;
  }

  /** Assigns another group to a namespace whose patterns have changed, or whose target group will never start. */
  async placeAgain(ns: string): Promise<void> {
    if (this.options.directory.namespaces.has(ns)) await this.decide(ns, () => this.ownSettings(ns));
  }

  /** Resolves once the data is in its placement and all live nodes have the settings, or after a timeout. */
  private async change(name: string, wanted: Wanted): Promise<NamespaceView> {
    await this.waitWhile(() => !isPattern(name) && this.awaitsHome(name));
    await this.decide(name, wanted);
    await this.options.writer.refreshed();
    await this.waitWhile(() => this.view(name).isMoving);
    await knownToAll(this.options);
    return this.view(name);
  }

  /** Writes the settings of a namespace or a pattern. */
  private async decide(name: string, wanted: Wanted): Promise<void> {
    refuseReserved(name);
    for (let attempt = 1; ; attempt++) {
      await this.options.writer.refreshed();
      const defaults = await this.defaults();
      const own = wanted();
      const settings = own ?? NO_SETTINGS;
      const dropped = own === undefined;
      this.refuseUnsupported(name, settings);
      this.refuseUnknownRegions(settings, this.ownSettings(name));
      refuseConflictingPins(name, settings, this.options.directory);
      try {
        if (isPattern(name)) return await this.writePattern(prefixOf(name), settings, dropped);
        const { removals } = this.options.directory;
        const group = await this.groupFor(name, settings, defaults);
        if (group !== undefined) {
          const document = await this.next(name, settings, { group, dropped });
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

  private refuseUnsupported(name: string, { homeRegion, reads, runs, maxRunning }: NamespaceSettings): void {
    const { commandLevel } = this.options.directory;
    if ((homeRegion ?? reads) !== undefined && commandLevel < REGIONS_LEVEL) throw upgradePending();
    if (runs !== undefined && commandLevel < RUNS_LEVEL) throw upgradePending();
    if (maxRunning !== undefined && commandLevel < RUN_INDEX_LEVEL) throw upgradePending();
    if (isPattern(name) && commandLevel < PATTERNS_LEVEL) throw upgradePending();
  }

  /** The leader of the meta group takes all further steps: see `PatternReconciler`. */
  private writePattern(prefix: string, settings: NamespaceSettings, dropped: boolean): Promise<void> {
    const { directory, writer } = this.options;
    const { patterns } = directory;
    const effective = effectiveSettings(settings, patterns.settingsAbove(prefix));
    const lost = patterns.homesOf(prefix)?.find((group) => isGivenUp(group, directory));
    // A first placement of its own changes the pattern's homes, which would wait for the lost group indefinitely.
    const getsHomes = setsPlacement(settings) && patterns.get(prefix)?.homes === undefined;
    if (lost !== undefined && (getsHomes || !isPlacedBy(effective, lost, directory)))
      throw givenUp(lost, patternOf(patterns.homePatternOf(prefix)?.prefix ?? prefix));
    const known = patterns.get(prefix) ?? { prefix, generation: 0 };
    const pattern = withoutAllowedGroups({ ...known, settings, dropped, isPending: true }, directory);
    return writer.placePattern(pattern, directory);
  }

  /** A first document names the namespace's home, which is uncertain while its pattern changes homes. */
  private awaitsHome(ns: string): boolean {
    const { namespaces, patterns } = this.options.directory;
    return !namespaces.has(ns) && patterns.isChangingHomes(ns);
  }

  /** Returns the next document of a namespace. First cancels a move to a group other than the requested one. */
  private async next(
    ns: string,
    settings: NamespaceSettings,
    { group, dropped }: { readonly group: GroupId; readonly dropped: boolean },
  ): Promise<NamespaceDocument | Versioned<NamespaceDocument>> {
    const { namespaces, groups, nodes } = this.options.directory;
    if (this.awaitsHome(ns)) {
      const detail = 'The pattern of this namespace is moving to other groups; try again shortly.';
      throw new StateError('not_ready', detail, { retry_after: 1 });
    }
    const known = namespaces.get(ns);
    let document: NamespaceDocument = this.documentOf(ns);
    if (document.group !== group && document.erasing.includes(group)) {
      throw new StateError(
        'conflict',
        'The namespace has left this placement and is still being erased there; try again when that is done.',
        { retry_after: 1 },
      );
    }
    if (isGivenUp(document.group, this.options.directory)) throw givenUp(document.group, ns);
    // A move gives the target the later time of the two groups. Only a target without namespaces loses nothing by that.
    const aheadMs = await timeAheadMs(this.options, group, document.group);
    if (aheadMs > 0 || (aheadMs < 0 && isServing(group, this.options.directory)))
      throw timeGap(aheadMs, group, document.group);
    const target = document.movingTo === undefined ? undefined : groups.get(document.movingTo);
    const isOnItsWay = target !== undefined && target.group !== group && !cannotBegin(target, nodes);
    if (known !== undefined && isOnItsWay) document = await this.leaveTarget(known, target);
    const movingTo = document.group === group ? undefined : group;
    const { directory } = this.options;
    const placed = { ...document, settings, dropped, movingTo };
    const keepsPin =
      document.settings.inheritedFrom === undefined &&
      document.settings.regions?.join() === settings.regions?.join();
    return withPurge(keepsPin ? placed : withFormerHomes(placed, directory), directory);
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
    const placement = placementOf(effectiveSettings(settings, directory.patterns.settingsOf(ns)), defaults);
    const groups = groupsOfPlacement(placement, directory).map(({ group }) => group);
    const { group, movingTo = group } = this.documentOf(ns);
    const preferred = [movingTo, group, directory.homeOf(ns)].find((one) => groups.includes(one));
    if (groups.length > 0) return preferred ?? groups[hashOf(ns) % groups.length];
    await writer.writeGroup(newGroup(placement, this.options));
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

  private async waitWhile(holds: () => boolean): Promise<void> {
    const { clock } = this.options;
    const deadlineMs = clock.monotonicMs() + SETTLE_TIMEOUT_MS;
    while (holds() && clock.monotonicMs() < deadlineMs) await this.pause();
  }

  private view(name: string): NamespaceView {
    const { directory } = this.options;
    const pattern = isPattern(name) ? directory.patterns.get(prefixOf(name)) : undefined;
    return pattern ? patternView(pattern, directory) : namespaceView(this.documentOf(name), directory);
  }

  private pause(): Promise<void> {
    return new Promise((resolve) => this.options.clock.after(LOOK_AGAIN_MS, resolve));
  }
}

export function refuseReserved(ns: string): void {
  if (!ns.startsWith(RESERVED_NAMESPACE_PREFIX)) return;
  throw new StateError('namespace_denied', `Namespaces under ${RESERVED_NAMESPACE_PREFIX} are reserved.`);
}

function givenUp(group: GroupId, name: string): StateError {
  return new StateError(
    'conflict',
    `Group ${group} was given up with a lost node or in a restore, so its namespaces can't move or change. To use them again without their data, run: ${reopenCommand(name)}`,
  );
}
