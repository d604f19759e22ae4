import type { MemberId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Driver } from '../../group/driver';
import { handLeadershipOver } from '../../group/hand-over';
import type { LogStore } from '../../ports';
import type { NodeStatus } from '../../protocol/node-status';
import { StateReopening } from './state-reopening';

interface DiskReliefOptions {
  readonly log: LogStore;
  readonly driver: Driver;
  readonly member: MemberId;
  readonly gather: () => Promise<readonly NodeStatus[]>;
}

/**
 * Transfers leadership to a voter with free space when this node's disk is nearly full, so that writes continue. Keeps
 * leadership if no voter has room, because moving it around would not help, unless the replica can't even apply deletions.
 */
class DiskRelief {
  private asking = false;

  constructor(private readonly options: DiskReliefOptions) {}

  async tick(): Promise<void> {
    const { log, driver, member, gather } = this.options;
    if (this.asking || (log.space() !== 'low' && !driver.isDiskFull)) return;
    if (![...driver.all()].some(({ leadsOthers }) => leadsOthers)) return;
    this.asking = true;
    try {
      const nodes = await gather();
      const roomy = new Set(
        nodes.filter((node) => node.space === 'ok' && node.member !== member).map((node) => node.member),
      );
      for (const replica of driver.all()) {
        handLeadershipOver(replica, (voter) => roomy.has(voter));
        if (replica.applier.isDiskFull) handLeadershipOver(replica);
      }
    } finally {
      this.asking = false;
    }
  }
}

export function diskReliefPart(context: NodeContext): NodePart {
  const relief = new DiskRelief(context);
  const reopening = new StateReopening(context);
  return {
    tick: () => {
      relief.tick().catch(() => undefined);
      reopening.tick();
    },
    stop: () => reopening.stop(),
  };
}
