import type { MemberId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { handLeadershipOver } from '../../group/hand-over';
import type { Replica } from '../../group/replica';
import { appliesNothing } from '../../protocol/health';
import { withBrokenLinks } from '../../protocol/node-status';

/**
 * Transfers the leadership of unhealthy replicas to voters with a good disk. A replica keeps it if there is none, because
 * moving it around would not help, unless the replica can't even apply deletions.
 */
export class LeaderRelief {
  private isAsking = false;

  constructor(private readonly context: Pick<NodeContext, 'driver' | 'gather'>) {}

  async tick(): Promise<void> {
    const { driver, gather } = this.context;
    if (this.isAsking || ![...driver.all()].some(needsRelief)) return;
    this.isAsking = true;
    try {
      const able = withBrokenLinks(await gather()).filter(({ space }) => space === 'ok');
      const willing = able.filter(({ avoidsLeading }) => avoidsLeading !== true);
      for (const replica of [...driver.all()].filter(needsRelief)) {
        // A call does nothing once an earlier one has begun a transfer.
        for (const nodes of [willing, able])
          handLeadershipOver(replica, (voter: MemberId) => nodes.some(({ member }) => member === voter));
        if (appliesNothing(replica.health)) handLeadershipOver(replica);
      }
    } finally {
      this.isAsking = false;
    }
  }
}

function needsRelief({ leadsOthers, health }: Replica): boolean {
  // A replica that has just been elected may still have the cause from before the election.
  return leadsOthers && !['ok', 'starting', 'no_leader', 'cut_off'].includes(health);
}
