import type { GroupId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { UncertainInstall } from '../../group/uncertain-install';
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
  private running: Promise<void> | undefined;
  private isStopped = false;

  constructor(private readonly context: NodeContext) {}

  tick(): void {
    const { stores, driver, damaged, building, log, clock, isOpened, onFatal, onWarning } = this.context;
    if (this.running !== undefined || this.isStopped || !isOpened() || driver.isDiskHung) return;
    const isDue = (group: GroupId): boolean =>
      driver.get(group) !== undefined &&
      !damaged.has(group) &&
      !building.has(group) &&
      clock.monotonicMs() >= (this.triedMs.get(group) ?? -Infinity) + PAUSE_MS[log.space()];
    const [group = stores.stuckGroups?.().find(isDue)] = this.closed;
    if (group === undefined || log.stats().freeBytes < LEAST_FREE_BYTES) return;
    this.running = this.reopen(group)
      .catch((error: unknown) => {
        if (error instanceof UncertainInstall) onFatal(error);
        else onWarning(`group ${group} did not resume after a full disk; retrying`, error as Error);
      })
      .finally(() => (this.running = undefined));
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.running;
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
