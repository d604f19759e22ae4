import type { GroupId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { UncertainInstall } from '../../group/uncertain-install';
import { keyOfGroup } from '../../jobs/subjects';
import { StateDiskFull } from '../../ports';

/** With less free space the state may not open again, whereas a stuck one still serves reads. */
const LEAST_FREE_BYTES = 8 * 1_048_576;
/** Time between two attempts for a group. On a nearly full disk, its state may get stuck again at once. */
const PAUSE_MS = { ok: 1_000, low: 15_000 };

/**
 * Opens the states that a full disk has left stuck again. As after a restart, the log replays the writes that were not
 * flushed. In between, the group counts as damaged, so that nothing else opens it or deletes its snapshots.
 */
export class StateReopening {
  private readonly closed = new Set<GroupId>();
  private readonly triedMs = new Map<GroupId, number>();

  constructor(private readonly context: NodeContext) {
    const { jobs, driver, log, isOpened } = context;
    jobs.add({
      name: 'state_reopening',
      subjects: () => this.nextGroups().slice(0, 1),
      keyOf: keyOfGroup,
      isDue: () => isOpened() && !driver.isDiskHung,
      work: async (pass, group) =>
        log.stats().freeBytes < LEAST_FREE_BYTES ? pass.waitFor('the disk is full') : this.reopen(group),
      freesSpace: true,
      delaysStop: true,
      isFatal: (error) => error instanceof UncertainInstall,
    });
  }

  /** No other state is closed until a closed one is open again. */
  private nextGroups(): readonly GroupId[] {
    const { stores, driver, damaged, building, log, clock } = this.context;
    if (this.closed.size > 0) return [...this.closed];
    return (stores.stuckGroups?.() ?? []).filter(
      (group) =>
        driver.get(group) !== undefined &&
        !damaged.has(group) &&
        !building.has(group) &&
        clock.monotonicMs() >= (this.triedMs.get(group) ?? -Infinity) + PAUSE_MS[log.space()],
    );
  }

  private async reopen(group: GroupId): Promise<void> {
    const { host, driver, damaged, building, clock, onStateReplaced, onWarning } = this.context;
    const reason = new StateDiskFull(`group ${group}`);
    onWarning(`a full disk has stopped the state of group ${group}; opening it again`, reason);
    this.triedMs.set(group, clock.monotonicMs());
    this.closed.add(group);
    building.add(group);
    damaged.set(group, reason);
    await host.close(group);
    await host.openUnlessCorrupt(group);
    this.closed.delete(group);
    building.delete(group);
    if (damaged.get(group) === reason) damaged.delete(group);
    const replica = driver.get(group);
    if (replica !== undefined) onStateReplaced(replica);
  }
}
