import type { GroupId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { isStateDispensable } from '../../cluster/replica-needs';
import { StateDeleted } from '../../group/damaged-groups';

const LOOK_AGAIN_MS = 10;

/**
 * Deletes the state of an outdated replica if its new copy only fits without it. The log stays, and with it the
 * member's votes and acknowledged entries. The group then counts as damaged, also after a crash, and is repaired.
 */
export class OutdatedStates {
  private running: Promise<void> | undefined;
  private isStopped = false;

  constructor(private readonly context: NodeContext) {}

  tick(): void {
    if (this.running !== undefined || this.isStopped || this.candidates().length === 0) return;
    this.running = this.makeRoom()
      .catch((error: unknown) => this.context.onWarning('deleting an outdated state failed', error as Error))
      .finally(() => (this.running = undefined));
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.running;
  }

  private candidates(): readonly GroupId[] {
    const { disk, driver, damaged } = this.context;
    return disk.status().waits.flatMap(({ work, group, missingBytes }) => {
      if (work !== 'catch_up' || group === undefined || damaged.has(group)) return [];
      const replica = driver.get(group);
      return replica?.hasBegun === true && replica.store.bytes() >= missingBytes ? [group] : [];
    });
  }

  private async makeRoom(): Promise<void> {
    const { member, gather, host, building, clock, onWarning } = this.context;
    const statuses = await gather();
    const group = this.candidates().find((one) => isStateDispensable(one, member, statuses));
    if (group === undefined) return;
    const isWaiting = (): boolean => !this.isStopped && this.candidates().includes(group);
    // The replica asks for room with every tick, and counts as building until it is refused.
    while (building.has(group) && isWaiting())
      await new Promise<void>((resolve) => clock.after(LOOK_AGAIN_MS, resolve));
    if (!isWaiting()) return;
    const reason = new StateDeleted('the disk has no room for both states');
    onWarning(`deleting the outdated state of group ${group}; it is copied again from another node`, reason);
    await host.deleteState(group, reason);
  }
}
