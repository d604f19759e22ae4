import { type GroupId, logIndex, META_GROUP } from '#contracts';
import { hasForgottenNames, namesWithDrafts } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import type { NamespaceDocument, PatternDocument, PrefixPurge } from '../../cluster/documents';
import { groupsOutside, intersection, regionsWithBytes } from '../../cluster/earlier-groups';
import { isWithin } from '../../cluster/effective-settings';
import { cannotErase, wasRetired } from '../../cluster/groups-in-use';
import type { NodeContext } from '../../cluster/node-context';
import { overlaps, type StoredPattern } from '../../cluster/patterns';
import { patternOf } from '../../group/prefix-map';
import type { Replica } from '../../group/replica';
import type { Pass } from '../../jobs/pass';
import { PurgeReports, WHOLE_LOG } from '../moves/purge-reports';
import { storedNames } from './home-changes';

const TIMEOUT_MS = 10_000;

/**
 * Erases all names with a prefix from the files outside the pin of its pattern, in one pass for each group. That includes
 * namespaces that were emptied before the pin, whose names are unknown.
 *
 * 1. Once all namespaces have a target inside the pin, {@link withPurges} lists the groups that may have had any.
 * 2. The leader of each group waits until the last one has left. It then chooses an entry, unless the group never had one.
 * 3. The `DataEraser` of each node outside the pin rewrites its files, snapshots and backups.
 * 4. The leader records the regions that may still have bytes.
 *
 * Invariant: no name with the prefix enters a group in `purging` or `confined`; see {@link withoutAllowedGroups}.
 */
export class PrefixPurges {
  private readonly reports: PurgeReports;

  constructor(private readonly context: Pick<NodeContext, 'directory' | 'writer' | 'clock' | 'gather'>) {
    this.reports = new PurgeReports(context);
  }

  /** Takes the steps that are due in a group that this node leads. The meta group stands in for those that have ended. */
  async advance(pass: Pass, replica: Replica): Promise<void> {
    const { directory } = this.context;
    for (const pattern of directory.patterns.purging()) {
      for (const due of pattern.purging ?? []) {
        pass.throwIfCancelled();
        if (due.group === replica.group)
          await this.stepInGroup(pass, pattern, due, replica).catch(pass.tolerate);
        else if (replica.group === META_GROUP && cannotErase(due.group, directory))
          await this.stepWithoutGroup(pass, pattern, due).catch(pass.tolerate);
      }
    }
  }

  private async stepInGroup(
    pass: Pass,
    pattern: StoredPattern,
    due: PrefixPurge,
    replica: Replica,
  ): Promise<void> {
    const { prefix } = pattern;
    const { group } = due;
    if (this.isBeingLeft(prefix, group))
      return pass.waitFor(`namespaces of ${patternOf(prefix)} are still leaving the group`);
    // A deposed leader may lack the entries that have removed the rows.
    await replica.readLinearizable(() => undefined, this.context.clock.monotonicMs() + TIMEOUT_MS);
    const restored = this.withRestoredRows(prefix, replica);
    if (due.index > 0)
      return restored
        ? this.replace(pattern, { group, index: logIndex(0) })
        : this.finish(pass, pattern, due);
    if (restored)
      return this.context.writer.writeNamespace({ ...restored, erasing: [...restored.erasing, group] });
    // The draft of an interrupted fork doesn't move, but expires.
    if ([...namesWithDrafts(replica.store)].some((ns) => ns.startsWith(prefix)))
      return due.hadDrafts
        ? pass.waitFor('the rows of an interrupted fork have not expired yet')
        : this.replace(pattern, { ...due, hadDrafts: true });
    if (due.hadDrafts || hasForgottenNames(replica.store) || this.wasVisited(prefix, group))
      return this.replace(pattern, { group, index: replica.applied });
    await this.end(pattern, group, []);
  }

  private async stepWithoutGroup(pass: Pass, pattern: StoredPattern, due: PrefixPurge): Promise<void> {
    const { group, index } = due;
    if (wasRetired(this.context.directory.groups.get(group)))
      return index > 0 ? this.finish(pass, pattern, due) : this.replace(pattern, { group, index: WHOLE_LOG });
    if (await this.reports.isDeleted(group)) await this.end(pattern, group, []);
    else pass.waitFor(`some nodes still have a replica of group ${group}`);
  }

  private isBeingLeft(prefix: string, left: GroupId): boolean {
    for (const { ns, group, erasing } of this.context.directory.unsettled())
      if (ns.startsWith(prefix) && (group === left || erasing.includes(left))) return true;
    return false;
  }

  /** Returns a namespace that has left a group, but whose rows a restore has brought back. */
  private withRestoredRows(prefix: string, replica: Replica): NamespaceDocument | undefined {
    const [names = []] = storedNames(replica, prefix);
    return names
      .filter((ns) => replica.ownership.get(ns)?.state === 'released')
      .flatMap((ns) => this.context.directory.namespaces.get(ns) ?? [])
      .find(({ group, movingTo }) => group !== replica.group && movingTo !== replica.group);
  }

  private wasVisited(prefix: string, group: GroupId): boolean {
    const { directory } = this.context;
    for (const { visited } of directory.documentsUnder(prefix)) if (visited.includes(group)) return true;
    return directory.groups.get(group)?.hasRemoved === true;
  }

  private async finish(pass: Pass, pattern: StoredPattern, done: PrefixPurge): Promise<void> {
    const { prefix, settings } = pattern;
    const result = await this.reports.resultOf({ ...pattern, ns: patternOf(prefix) }, done);
    if (result === undefined) return pass.waitFor(`some nodes still have old files of ${patternOf(prefix)}`);
    const before = regionsWithBytes({ ns: prefix }, done.group, this.context.directory);
    await this.end({ ...pattern, ...result }, done.group, intersection(settings.regions ?? [], before));
  }

  private replace(pattern: StoredPattern, next: PrefixPurge): Promise<void> {
    const purging = pattern.purging?.map((due) => (due.group === next.group ? next : due));
    return this.context.writer.writePattern({ ...pattern, purging });
  }

  private end(pattern: StoredPattern, group: GroupId, remaining: readonly string[]): Promise<void> {
    return this.context.writer.writePattern({
      ...pattern,
      purging: pattern.purging?.filter((due) => due.group !== group),
      confined: { ...pattern.confined, [group]: remaining },
    });
  }
}

/** Adds the groups that may have bytes outside the pattern's own pin. */
export function withPurges(pattern: StoredPattern, directory: Directory): StoredPattern {
  const { prefix, settings, purging = [] } = pattern;
  if (settings.regions === undefined) return pattern;
  const related = [...directory.patterns.values()].filter((other) => overlaps(other.prefix, prefix));
  const used = new Set(related.flatMap(({ formerHomes = [] }) => formerHomes));
  for (const { group, hasRemoved } of directory.groups.values()) if (hasRemoved) used.add(group);
  for (const { group, erasing, visited } of directory.documentsUnder(prefix))
    for (const holder of [group, ...erasing, ...visited]) used.add(holder);
  for (const { group } of purging) used.delete(group);
  const due = groupsOutside(settings.regions, { ns: prefix, visited: [...used] }, directory);
  return { ...pattern, purging: [...purging, ...due.map((group) => ({ group, index: logIndex(0) }))] };
}

/** For new settings: drops the purges, open or completed, of the groups that may serve the prefix again. */
export function withoutAllowedGroups<Pattern extends PatternDocument>(
  pattern: Pattern,
  { groups }: Directory,
): Pattern {
  const isExcluded = (group: GroupId): boolean =>
    !isWithin(groups.get(group)?.regions, pattern.settings.regions);
  const confined = Object.entries(pattern.confined ?? {}).filter(([group]) =>
    isExcluded(Number(group) as GroupId),
  );
  return {
    ...pattern,
    purging: pattern.purging?.filter(({ group }) => isExcluded(group)),
    confined: Object.fromEntries(confined),
  };
}
