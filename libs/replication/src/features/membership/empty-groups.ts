import type { GroupId } from '#contracts';
import type { Versioned } from '../../cluster/directory';
import type { GroupDocument } from '../../cluster/documents';
import { expectedMembers } from '../../cluster/expected-members';
import { ENDED, hasEnded, isServing, isUnused } from '../../cluster/groups-in-use';
import type { NodeContext } from '../../cluster/node-context';
import { EMPTY_GROUPS_LEVEL } from '../../protocol/levels';

export interface EmptyGroupsTuning {
  /** A group stays for this long without namespaces, so that a new one gets its first namespace. */
  readonly emptyGroupMs: number;
}

type Context = Pick<NodeContext, 'directory' | 'writer' | 'gather' | 'jobs'>;

/** Number of checks within `emptyGroupMs`. */
const CHECKS = 3;

/**
 * Ends the groups that no namespace needs, on the leader of the meta group. A group is first marked as empty. It ends
 * once no node has a snapshot from before that mark, because restoring one would need the group's parts and its log.
 *
 * Invariant: no namespace enters a marked group. Removing the mark and ending the group both compare and set its
 * document, so only one of the two happens.
 */
export class EmptyGroups {
  /** For each group without namespaces, the number of checks in a row that have found it so. */
  private unusedChecks = new Map<GroupId, number>();

  constructor(
    private readonly context: Context,
    { emptyGroupMs }: EmptyGroupsTuning,
  ) {
    const { jobs, directory } = context;
    const holds = (): boolean => this.isResponsible;
    const inUse = (): readonly Versioned<GroupDocument>[] =>
      this.marked().filter(({ group }) => isServing(group, directory));
    jobs.add({
      name: 'group_reuse',
      holds,
      isDue: () => inUse().length > 0,
      work: () => this.unmark(inUse()),
    });
    jobs.add({
      name: 'empty_groups',
      holds,
      pace: { shortestMs: emptyGroupMs / CHECKS },
      work: () => this.markUnused().then(() => this.endMarked()),
    });
  }

  tick(): void {
    if (!this.isResponsible) this.unusedChecks.clear();
  }

  private get isResponsible(): boolean {
    const { writer, directory } = this.context;
    return writer.leads && directory.commandLevel >= EMPTY_GROUPS_LEVEL;
  }

  private async unmark(documents: readonly Versioned<GroupDocument>[]): Promise<void> {
    for (const document of documents) {
      this.unusedChecks.delete(document.group);
      await this.context.writer.writeGroup({ ...document, isEmpty: undefined });
    }
  }

  private async markUnused(): Promise<void> {
    const { directory, writer } = this.context;
    const unused = [...directory.groups.values()].filter(
      (document) =>
        !hasEnded(document, directory) && !document.forming && isUnused(document.group, directory),
    );
    const checksOf = (group: GroupId): number => this.unusedChecks.get(group) ?? 0;
    const due = unused.filter(({ group, isEmpty }) => !isEmpty && checksOf(group) >= CHECKS);
    this.unusedChecks = new Map(unused.map(({ group }) => [group, checksOf(group) + 1]));
    for (const document of due)
      if (isUnused(document.group, directory)) await writer.writeGroup({ ...document, isEmpty: true });
  }

  private async endMarked(): Promise<void> {
    const { directory, writer } = this.context;
    const marked = this.marked().filter(({ group }) => isUnused(group, directory));
    if (marked.length === 0) return;
    const restorableFrom = await this.restorableFrom();
    const due = marked.filter(({ version }) => version <= restorableFrom);
    if (due.length === 0) return;
    // Rejects the placements that have chosen one of these groups before its mark, and are not written yet.
    await writer.markRemoval();
    await writer.refreshed();
    for (const document of due)
      if (isUnused(document.group, directory)) await writer.writeGroup({ ...document, ...ENDED });
  }

  /** Returns the oldest position of the meta group that a snapshot of any node may have. */
  private async restorableFrom(): Promise<number> {
    const { directory, gather } = this.context;
    const statuses = await gather();
    const positions = expectedMembers(directory.nodes).map(({ member }) => {
      const status = statuses.find((other) => other.member === member);
      return status === undefined ? 0 : (status.oldestSnapshotSeq ?? Infinity);
    });
    return Math.min(...positions);
  }

  private marked(): readonly Versioned<GroupDocument>[] {
    const { directory } = this.context;
    return [...directory.groups.values()].filter(
      (document) => document.isEmpty && !hasEnded(document, directory),
    );
  }
}
