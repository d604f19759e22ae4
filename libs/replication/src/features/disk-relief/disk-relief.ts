import type { MemberId } from '#contracts';
import type { Driver } from '../../group/driver';
import type { LogStore } from '../../ports';
import type { NodeStatus } from '../../protocol/node-status';

export interface DiskReliefOptions {
  readonly log: LogStore;
  readonly driver: Driver;
  readonly member: MemberId;
  readonly gather: () => Promise<readonly NodeStatus[]>;
}

/**
 * Transfers leadership to a voter with free space when this node's disk is nearly full, so that writes continue. Keeps
 * leadership if no voter has room, because moving it around would not help.
 */
export class DiskRelief {
  private asking = false;

  constructor(private readonly options: DiskReliefOptions) {}

  async tick(): Promise<void> {
    const { log, driver, member, gather } = this.options;
    if (this.asking || log.space() !== 'low') return;
    if (![...driver.all()].some(({ leadsOthers }) => leadsOthers)) return;
    this.asking = true;
    try {
      const nodes = await gather();
      const roomy = new Set(
        nodes.filter((node) => node.space === 'ok' && node.member !== member).map((node) => node.member),
      );
      for (const replica of driver.all()) replica.handLeadershipOver((voter) => roomy.has(voter));
    } finally {
      this.asking = false;
    }
  }
}
