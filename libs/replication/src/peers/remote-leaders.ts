import { NO_MEMBER, type GroupId, type MemberId } from '#contracts';
import type { NodeStatus } from '../protocol/node-status';
import type { Clock, Network } from '../ports';

export interface RemoteLeadersOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly network: Pick<Network, 'connected'>;
  /** Returns the status of a node with a replica of the group, if it responds. */
  readonly askHolder: (group: GroupId) => Promise<NodeStatus | undefined>;
}

/** The leader of a group in use is looked up again after this time. */
const REFRESH_MS = 1_000;

/**
 * The leaders of groups without a replica on this node. An outdated entry only costs a hop, because a former leader
 * forwards writes like any follower.
 */
export class RemoteLeaders {
  private readonly leaders = new Map<GroupId, MemberId>();
  private readonly refreshAtMs = new Map<GroupId, number>();

  constructor(private readonly options: RemoteLeadersOptions) {}

  /** Returns the last reported leader if it is connected. Never waits: lookups run in the background. */
  get(group: GroupId): MemberId | undefined {
    const { clock, network } = this.options;
    if (clock.monotonicMs() >= (this.refreshAtMs.get(group) ?? -Infinity)) void this.refresh(group);
    const leader = this.leaders.get(group) ?? NO_MEMBER;
    return leader !== NO_MEMBER && network.connected(leader) ? leader : undefined;
  }

  /** A request to `member` has failed. Keeps a successor that was reported in the meantime. */
  forget(group: GroupId, member: MemberId): void {
    if (this.leaders.get(group) === member) this.leaders.delete(group);
  }

  private async refresh(group: GroupId): Promise<void> {
    const { clock, askHolder } = this.options;
    this.refreshAtMs.set(group, clock.monotonicMs() + REFRESH_MS);
    const status = await askHolder(group);
    this.leaders.set(group, status?.replicas.find((one) => one.group === group)?.leader ?? NO_MEMBER);
  }
}
