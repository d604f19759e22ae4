import { commitSeq, type GroupId, StateError } from '#contracts';
import { type NamespaceDocument, NO_SETTINGS } from '../../cluster/documents';
import { type GroupTimes, timeAheadMs } from '../../cluster/group-times';
import { cannotBegin, isOnlyTarget, isServing, wasEnded } from '../../cluster/groups-in-use';
import {
  groupsOfPlacement,
  isPlacedBy,
  type Placement,
  placementOf,
  setsPlacement,
} from '../../cluster/namespace-placement';
import type { NodeContext } from '../../cluster/node-context';
import { overlaps, type StoredPattern } from '../../cluster/patterns';
import { allowedNodes } from '../../cluster/placement';
import { DEFAULT_GROUP, homeGroupIds } from '../../group/default-group';
import type { Pass } from '../../jobs/pass';
import type { NamespaceAdmin } from './namespace-admin';
import { newGroup, type NewGroupOptions } from './new-group';
import { withPurges } from './prefix-purges';

export interface PatternReconcilerOptions extends NewGroupOptions, GroupTimes, Pick<NodeContext, 'writer'> {
  readonly namespaces: Pick<NamespaceAdmin, 'placeAgain' | 'move'>;
}

/** A pattern gets one home for each process that may lead it, within these bounds. */
const HOMES = { min: 2, max: 8 } as const;
/** Maximum number of namespaces of one pattern that move at the same time. */
const CONCURRENT_MOVES = 32;

/**
 * Brings a change of a pattern to its namespaces, on the leader of the meta group. First the pattern gets homes in its
 * placement, for new namespaces. Then the existing ones move, and `PrefixPurges` erases their old bytes.
 */
export class PatternReconciler {
  /** The namespaces that remain to be placed, so that a step doesn't read all documents. */
  private readonly queues = new WeakMap<StoredPattern, string[]>();

  constructor(private readonly options: PatternReconcilerOptions) {}

  /** A pattern or a namespace that has to wait delays no other. */
  async advance(pass: Pass): Promise<void> {
    const { directory, writer } = this.options;
    for (const { prefix } of directory.patterns.pending()) {
      pass.throwIfCancelled();
      await writer.refreshed();
      const pattern = directory.patterns.get(prefix);
      if (pattern?.isPending === true) await this.step(pass, pattern).catch(pass.tolerate);
    }
  }

  private async step(pass: Pass, pattern: StoredPattern): Promise<void> {
    const { patterns } = this.options.directory;
    const changing = patterns
      .pending()
      .filter(({ prefix, change }) => change && overlaps(prefix, pattern.prefix));
    if (changing.length > 0) {
      // Until the last old home has closed, no new one has opened, so the change can take another direction.
      const mayRedirect = (pattern.change?.closing.length ?? 0) > 0;
      if (mayRedirect && this.needsHomes(pattern)) await this.changeHomes(pattern);
      return;
    }
    // Longest first, so that a narrower pin never gets the homes of a wider one.
    const next = [pattern, ...patterns.below(pattern.prefix)]
      .sort((left, right) => right.prefix.length - left.prefix.length)
      .find((candidate) => this.needsHomes(candidate));
    await (next === undefined ? this.placeNamespaces(pass, pattern) : this.changeHomes(next));
  }

  private needsHomes({ prefix, settings, homes, change }: StoredPattern): boolean {
    const { directory } = this.options;
    const planned = change?.to ?? homes;
    if (planned === undefined) return setsPlacement(settings);
    const isUnusable = (group: GroupId): boolean => {
      const document = directory.groups.get(group);
      return document === undefined || wasEnded(document) || cannotBegin(document, directory.nodes);
    };
    return change?.to.some(isUnusable) === true || !this.fit(planned, prefix);
  }

  private fit(groups: readonly GroupId[], prefix: string): boolean {
    const { directory } = this.options;
    return groups.every((group) => isPlacedBy(directory.patterns.settingsOf(prefix), group, directory));
  }

  private async changeHomes(pattern: StoredPattern): Promise<void> {
    const { directory, writer } = this.options;
    const { prefix, change, generation } = pattern;
    const defaults = directory.groups.get(DEFAULT_GROUP);
    if (defaults === undefined) return;
    const clusterHomes = homeGroupIds(directory.homeGroups);
    const homes = directory.patterns.homesOf(prefix) ?? clusterHomes;
    const placement = placementOf(directory.patterns.settingsOf(prefix) ?? NO_SETTINGS, defaults);
    const to =
      [homes, clusterHomes].find((groups) => this.fit(groups, prefix)) ?? this.enoughGroups(placement);
    if (to === undefined) return writer.writeGroup(newGroup(placement, this.options));
    const keepsHomes = to === homes && change === undefined;
    await writer.placePattern(
      {
        ...pattern,
        isPending: true,
        generation: generation + 2,
        homes: keepsHomes ? homes : pattern.homes,
        formerHomes: [...new Set([...(pattern.formerHomes ?? []), ...(keepsHomes ? [] : homes)])],
        change: { to, closing: keepsHomes ? [] : homes, opening: to, seqFloor: commitSeq(0) },
      },
      directory,
    );
  }

  /** Returns `undefined` if the placement needs another group. */
  private enoughGroups(placement: Placement): readonly GroupId[] | undefined {
    const { directory } = this.options;
    const members = allowedNodes(placement, directory.nodes.values()).length;
    const groups = groupsOfPlacement(placement, directory).map(({ group }) => group);
    return groups.length >= Math.min(HOMES.max, Math.max(HOMES.min, members)) ? groups : undefined;
  }

  private async placeNamespaces(pass: Pass, pattern: StoredPattern): Promise<void> {
    const { directory, writer } = this.options;
    const matches = ({ ns }: NamespaceDocument): boolean => ns.startsWith(pattern.prefix);
    let queue = this.queues.get(pattern) ?? [];
    if (queue.length === 0) {
      const documents = [...directory.documentsUnder(pattern.prefix)];
      queue = documents.filter((document) => !this.obeys(document)).map(({ ns }) => ns);
      this.queues.set(pattern, queue);
    }
    if (queue.length === 0)
      return writer.writePattern({ ...withPurges(pattern, directory), isPending: false });
    // A move to an outdated target doesn't count: it may never end.
    const moving = [...directory.unsettled()].filter(
      (document) => document.movingTo !== undefined && matches(document) && this.obeys(document),
    );
    const next = queue.splice(0, Math.max(0, CONCURRENT_MOVES - moving.length));
    const refused = await Promise.all(next.map((ns) => this.place(ns)));
    await this.avoidTimeGap(pass, refused.flat());
  }

  /** Returns the namespace's document if its target was refused. */
  private async place(ns: string): Promise<NamespaceDocument | []> {
    const { directory, namespaces } = this.options;
    try {
      await namespaces.placeAgain(ns);
    } catch (error) {
      if (!(error instanceof StateError)) throw error;
      if (error.code === 'conflict') return directory.namespaces.get(ns) ?? [];
    }
    return [];
  }

  /**
   * After the clocks have stepped back, the time of a namespace can differ from that of its new home for hours. It then
   * moves to a group with its own time, or to an unused one, which adopts that time. One step serves one old group, so
   * that two different times never meet there.
   */
  private async avoidTimeGap(pass: Pass, refused: readonly NamespaceDocument[]): Promise<void> {
    const { directory, writer, namespaces } = this.options;
    const [first] = refused;
    const defaults = directory.groups.get(DEFAULT_GROUP);
    if (first === undefined || defaults === undefined) return;
    const placement = placementOf(directory.settingsOf(first.ns) ?? NO_SETTINGS, defaults);
    const candidates = await Promise.all(
      groupsOfPlacement(placement, directory).map(async ({ group }) => ({
        group,
        aheadMs: await timeAheadMs(this.options, group, first.group),
      })),
    );
    if (candidates.every(({ aheadMs }) => aheadMs === 0)) return;
    let target = candidates.find(({ aheadMs }) => aheadMs === 0);
    // Such a group gets its time with the first rows.
    if (target === undefined && candidates.some(({ group }) => isOnlyTarget(group, directory))) return;
    target ??= candidates.find(({ group, aheadMs }) => aheadMs < 0 && !isServing(group, directory));
    if (target === undefined) return writer.writeGroup(newGroup(placement, this.options));
    const to = target.group;
    const neighbors = refused.filter(({ group }) => group === first.group);
    await Promise.all(neighbors.map(({ ns }) => namespaces.move(ns, to).catch(pass.tolerate)));
  }

  private obeys({ ns, group, movingTo = group }: NamespaceDocument): boolean {
    const { directory } = this.options;
    return isPlacedBy(directory.settingsOf(ns), movingTo, directory);
  }
}
