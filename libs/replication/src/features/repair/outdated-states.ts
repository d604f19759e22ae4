import type { GroupId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { isStateDispensable } from '../../cluster/replica-needs';
import { StateDeleted } from '../../group/damaged-groups';
import type { Pass } from '../../jobs/pass';

const LOOK_AGAIN_MS = 10;

/**
 * Deletes the state of an outdated replica if its new copy only fits without it. The log stays, and with it the
 * member's votes and acknowledged entries. The group then counts as damaged, also after a crash, and is repaired.
 */
export class OutdatedStates {
  constructor(private readonly context: NodeContext) {
    context.jobs.add({
      name: 'outdated_state_deletion',
      isDue: () => this.candidates().length > 0,
      work: (pass) => this.makeRoom(pass),
      freesSpace: true,
      delaysStop: true,
    });
  }

  private candidates(): readonly GroupId[] {
    const { disk, driver, damaged } = this.context;
    return disk.status().waits.flatMap(({ work, group, missingBytes }) => {
      if (work !== 'catch_up' || group === undefined || damaged.has(group)) return [];
      const replica = driver.get(group);
      return replica?.hasBegun === true && replica.store.bytes() >= missingBytes ? [group] : [];
    });
  }

  private async makeRoom(pass: Pass): Promise<void> {
    const { member, gather, host, building, onWarning } = this.context;
    const statuses = await gather();
    const group = this.candidates().find((one) => isStateDispensable(one, member, statuses));
    if (group === undefined) return;
    const isWaiting = (): boolean => !pass.isCancelled && this.candidates().includes(group);
    // The replica asks for room with every tick, and counts as building until it is refused.
    while (building.has(group) && isWaiting()) await pass.sleep(LOOK_AGAIN_MS);
    if (!isWaiting()) return;
    const reason = new StateDeleted('the disk has no room for both states');
    onWarning(`deleting the outdated state of group ${group}; it is copied again from another node`, reason);
    await host.deleteState(group, reason);
  }
}
