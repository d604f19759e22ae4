import { type Command, type GroupId, logIndex } from '#contracts';
import { hasDraft, mayBeForgotten, readNamespace, wasWritten } from '#state-machine';
import type { Versioned } from '../../cluster/directory';
import type { NamespaceDocument, Purge } from '../../cluster/documents';
import { confinedToPin, withGroup, withoutGroup, withPurge } from '../../cluster/earlier-groups';
import { acceptsNamespaces, cannotErase, wasRetired } from '../../cluster/groups-in-use';
import type { NodeContext } from '../../cluster/node-context';
import { unlessRejected } from '../../errors';
import type { Replica } from '../../group/replica';
import type { Pass } from '../../jobs/pass';
import type { ScheduledJob } from '../../jobs/scheduled-job';
import { submitStep } from '../../jobs/steps';
import type { Arrivals } from './arrivals';
import { dropRows } from './namespace-copy';
import { cancelledAt, type OldGroup } from './old-group';
import { PurgeReports, WHOLE_LOG } from './purge-reports';

export interface NamespaceMoverOptions extends NodeContext {
  readonly arrivals: Arrivals;
  readonly oldGroup: OldGroup;
}

/**
 * Moves namespaces to the groups in their documents. The leader of the new group carries out the move:
 *
 * 1. the namespace becomes `loading` in the new group, after rows that an earlier stay left there were erased, and
 *    room for it was reserved on the disks of all members;
 * 2. its rows are copied into the new group's log while clients write, then the rows written in the meantime;
 * 3. it becomes `frozen` in the old group: reads continue, writes wait, and its history has a last position;
 * 4. the few remaining rows are copied; every page was read back and had the same digest;
 * 5. it becomes `released` in the old group, so that no client reads outdated rows there;
 * 6. it becomes `owned` in the new group, where positions continue above all those of the old one;
 * 7. its document records the new group, and that the old one must erase it: the leader there removes the rows, and
 *    the nodes that a region pin excludes erase them from their disks.
 *
 * All progress is in the document and in the states of the two groups, so a new leader continues from there.
 */
export class NamespaceMover {
  /** Its subjects are the names of namespaces. */
  readonly job: ScheduledJob<string>;
  private readonly reports: PurgeReports;

  constructor(private readonly options: NamespaceMoverOptions) {
    const { jobs, directory } = options;
    this.reports = new PurgeReports(options);
    this.job = jobs.add({
      name: 'namespace_move',
      subjects: () => Array.from(directory.unsettled(), ({ ns }) => ns),
      keyOf: (ns) => ns,
      isDue: (ns) => this.workOn(ns) !== undefined,
      work: async (pass, ns) => this.workOn(ns)?.(pass),
    });
  }

  /** See {@link OldGroup.cancel}. */
  cancel(document: Versioned<NamespaceDocument>): Promise<Versioned<NamespaceDocument>> {
    return this.options.oldGroup.cancel(document);
  }

  /** Returns the next step that the document of a namespace requires of this node. */
  private workOn(ns: string): ((pass: Pass) => Promise<void>) | undefined {
    const document = this.options.directory.namespaces.get(ns);
    if (document === undefined) return undefined;
    const { group, movingTo, erasing, purging } = document;
    const { groups } = this.options.directory;
    if (movingTo !== undefined) {
      const known = this.ledReplica(group)?.ownership.get(ns);
      // The move was cancelled, but the node that did it crashed before it changed the document. It starts over.
      if (known?.state === 'owned' && known.generation > document.generation)
        return () => this.options.writer.writeNamespace({ ...document, generation: known.generation });
      const target = this.ledReplica(movingTo);
      if (target !== undefined && acceptsNamespaces(groups.get(movingTo)))
        return (pass) => this.moveIn(pass, document, target);
      if (known?.state === 'frozen') return () => this.thawIfStranded(document);
    }
    const left = erasing.map((one) => this.ledReplica(one)).find((replica) => replica !== undefined);
    if (left !== undefined) return (pass) => this.erase(pass, document, left);
    for (const one of purging) {
      const replica = this.ledReplica(one.group);
      const isResponsible = wasRetired(groups.get(one.group))
        ? this.options.writer.leads
        : replica !== undefined;
      if (!isResponsible) continue;
      if (one.index > 0) return (pass) => this.finish(pass, document, one, replica);
      const chosen = purging.with(purging.indexOf(one), { ...one, index: replica?.applied ?? WHOLE_LOG });
      return () => this.options.writer.writeNamespace({ ...document, purging: chosen });
    }
    if (!this.options.writer.leads) return undefined;
    const lost = [...erasing, ...purging.map((one) => one.group)].find((one) =>
      cannotErase(one, this.options.directory),
    );
    return lost === undefined ? undefined : (pass) => this.abandon(pass, document, lost);
  }

  /** Returns this node's replica of a group if it leads the group and has applied all earlier entries. */
  private ledReplica(group: GroupId): Replica | undefined {
    const replica = this.options.driver.get(group);
    const isForming = this.options.directory.groups.get(group)?.forming ?? true;
    return replica?.isReadyLeader === true && !isForming ? replica : undefined;
  }

  private async moveIn(pass: Pass, document: Versioned<NamespaceDocument>, target: Replica): Promise<void> {
    const { ns, group } = document;
    pass.progress = `copying from group ${group} to group ${target.group}`;
    const result = await this.options.arrivals.attempt(document, target);
    if (result === 'leaderless') return pass.waitFor(`group ${group} has no leader`);
    if (result === 'restarted') {
      // In the same pass: one that only cancels would count as a success, and end the backoff of a lasting failure.
      await this.options.writer.refreshed();
      return this.workOn(ns)?.(pass);
    }
    // The target of a fork usually has no rows, and neither has a namespace that is pinned before its first write.
    const left = readNamespace(target.store, ns) === undefined ? [] : [group];
    await this.write({
      ...withoutGroup(document, target.group),
      group: target.group,
      generation: cancelledAt(document),
      movingTo: undefined,
      erasing: [...new Set([...document.erasing.filter((one) => one !== target.group), ...left])],
      purging: document.purging.filter((one) => one.group !== target.group),
    });
  }

  /** Ends a freeze whose target has failed, so that writes don't wait for its return. */
  private async thawIfStranded(document: Versioned<NamespaceDocument>): Promise<void> {
    const { oldGroup, gather } = this.options;
    const replicas = (await gather()).flatMap((status) => status.replicas);
    const isLed = replicas.some(({ group, role }) => group === document.movingTo && role === 'leader');
    if (!isLed) await oldGroup.startOver(document);
  }

  /** Removes the rows of a namespace from a group that it has left. */
  private async erase(pass: Pass, document: Versioned<NamespaceDocument>, replica: Replica): Promise<void> {
    const { ns, visited, confined } = document;
    const { group, store } = replica;
    // Without a recorded state, the move to this group was cancelled before it started, or it is a former home.
    const state = replica.ownership.get(ns)?.state;
    const hasBytes =
      state === 'loading' || (state !== undefined && wasWritten(store, ns)) || mayBeForgotten(store, ns);
    // Recorded first, because nothing shows it once the rows are gone.
    if (hasBytes && (!visited.includes(group) || confined?.[group] !== undefined))
      return this.options.writer.writeNamespace({ ...withGroup(document, group), cleared: undefined });
    // A removal has left its rows as a draft. They must be gone before the files are rewritten.
    if (hasDraft(store, ns)) return pass.waitFor(`group ${group} still deletes the rows of its removal`);
    const propose = async (command: Command) =>
      unlessRejected(await submitStep(this.options.clock, replica, { command }));
    if (state !== undefined) await dropRows({ store, propose }, ns);
    await this.write({
      ...document,
      erasing: document.erasing.filter((one) => one !== group),
      purging: document.purging.map((one) => (one.group === group ? { ...one, index: logIndex(0) } : one)),
    });
  }

  /** Ends a purge once all nodes that take part in it have reported it. */
  private async finish(
    pass: Pass,
    document: Versioned<NamespaceDocument>,
    done: Purge,
    replica: Replica | undefined,
  ): Promise<void> {
    const { ns } = document;
    const { group, keepsBackups } = done;
    const { directory } = this.options;
    // A restore has brought the rows back.
    if (replica && readNamespace(replica.store, ns) !== undefined && !replica.ownership.mayRead(ns))
      return this.erase(pass, document, replica);
    const result = await this.reports.resultOf(document, done);
    if (result === undefined) return pass.waitFor(`some nodes still have its old files of group ${group}`);
    await this.options.writer.writeNamespace({
      ...(keepsBackups ? document : confinedToPin(document, group, directory)),
      purging: document.purging.filter((one) => one !== done),
      givenUp: result.givenUp,
    });
  }

  /** Forgets a group that can't erase anything, once no node has a replica of it. */
  private async abandon(pass: Pass, document: Versioned<NamespaceDocument>, group: GroupId): Promise<void> {
    if (!(await this.reports.isDeleted(group)))
      return pass.waitFor(`some nodes still have a replica of group ${group}`);
    await this.options.writer.writeNamespace({
      ...(wasRetired(this.options.directory.groups.get(group)) ? document : withoutGroup(document, group)),
      erasing: document.erasing.filter((one) => one !== group),
      purging: document.purging.filter((one) => one.group !== group),
    });
  }

  private write(document: Versioned<NamespaceDocument>): Promise<void> {
    return this.options.writer.writeNamespace(withPurge(document, this.options.directory));
  }
}
