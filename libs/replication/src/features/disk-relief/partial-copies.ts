import { decodeCommand } from '#codec';
import { EntryKind, type GroupId, type LogEntry, META_GROUP } from '#contracts';
import { readApplied, readNamespace, scanOwnerships, type StateReader } from '#state-machine';
import type { NodeContext } from '../../cluster/node-context';
import { StateDeleted } from '../../group/damaged-groups';
import { entriesFrom } from '../../group/stall';
import { StateCorruption } from '../../group/state-corruption';

const REASON = 'the disk was full, and the state only had the incomplete copy of a move';

/**
 * Frees a full disk by deleting the state of a group that has never served a namespace, and only has rows that are being
 * moved in. Removing these rows through the log would need room for the log, and for the deletions.
 *
 * The log stays, so the group counts as damaged. It is repaired if a quorum is intact. Otherwise no quorum has completed
 * the move: the group is ended, and the move starts again with a new one.
 */
export class PartialCopies {
  constructor(private readonly context: NodeContext) {
    context.jobs.add({
      name: 'partial_copy_deletion',
      isDue: () => context.isOpened() && this.isDiskFull,
      work: () => this.deleteOne(),
      freesSpace: true,
      delaysStop: true,
    });
  }

  /** Runs before any state is opened, because opening one needs room. */
  async deleteAtStart(): Promise<void> {
    const { log } = this.context;
    await log.checkSpace();
    if (!this.isDiskFull) return;
    for (const group of log.groups())
      if (await this.inspect(group, (state) => this.isPartialCopy(group, state))) await this.delete(group);
  }

  private async deleteOne(): Promise<void> {
    const { driver, building, log } = this.context;
    const { lowWaterBytes } = log.stats();
    const replica = [...driver.all()].find(
      ({ group, store }) =>
        !building.has(group) && store.bytes() >= lowWaterBytes && this.isPartialCopy(group, store),
    );
    if (replica !== undefined) await this.delete(replica.group);
  }

  /** Writes stop at the low-water mark, so far below it other data has filled the disk. */
  private get isDiskFull(): boolean {
    const { freeBytes, lowWaterBytes } = this.context.log.stats();
    return freeBytes < lowWaterBytes / 2;
  }

  private isPartialCopy(group: GroupId, state: StateReader): boolean {
    const { directory, log } = this.context;
    if (group === META_GROUP || group <= directory.homeGroups) return false;
    let hasRows = false;
    for (const [ns, ownership] of scanOwnerships(state)) {
      if (ownership.state !== 'loading') return false;
      hasRows ||= readNamespace(state, ns) !== undefined;
    }
    if (!hasRows) return false;
    const { appliedIndex } = readApplied(state);
    if (appliedIndex < (log.state(group)?.floorIndex ?? 0)) return false;
    for (const entry of entriesFrom(log, group, appliedIndex + 1)) if (mayEndLoading(entry)) return false;
    return true;
  }

  private async delete(group: GroupId): Promise<void> {
    const { host, onWarning } = this.context;
    const reason = new StateDeleted(REASON);
    onWarning(`deleting the state of group ${group}; its move starts again once there is room`, reason);
    await host.deleteState(group, reason);
  }

  /** Opening a corrupt state reports it. */
  private async inspect(group: GroupId, test: (state: StateReader) => boolean): Promise<boolean> {
    try {
      return (await this.context.stores.inspect?.(group, test)) ?? false;
    } catch (error) {
      if (error instanceof StateCorruption) return false;
      throw error;
    }
  }
}

function mayEndLoading({ kind, data }: LogEntry): boolean {
  if (kind === EntryKind.confChange || data.length === 0) return false;
  try {
    const { command } = decodeCommand(data);
    return command.kind === 'ownership' && command.state !== 'loading';
  } catch {
    return true;
  }
}
