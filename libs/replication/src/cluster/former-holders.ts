import type { GroupId, MemberId } from '#contracts';
import type { Clock } from '../ports';
import type { NodeStatus } from '../protocol/node-status';

export interface FormerHoldersOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** Returns the members that should have the group, according to its document. */
  readonly planned: (group: GroupId) => readonly MemberId[];
  /** Returns the status of all nodes that respond. */
  readonly gather: () => Promise<readonly NodeStatus[]>;
}

const REFRESH_MS = 1_000;

/**
 * The members that still serve a group while none of its planned members has a replica. That lasts as long as those wait
 * for disk space, for example after a change of `SHARDS`.
 */
export class FormerHolders {
  private readonly holders = new Map<GroupId, readonly MemberId[]>();
  private readonly refreshAtMs = new Map<GroupId, number>();

  constructor(private readonly options: FormerHoldersOptions) {}

  /** Returns `undefined` if the planned members serve the group. */
  of(group: GroupId): readonly MemberId[] | undefined {
    const holders = this.holders.get(group);
    if (holders !== undefined) this.lookUp(group);
    return holders;
  }

  /** To be called when a request has found no replica. Never waits: the result serves the next attempt. */
  lookUp(group: GroupId): void {
    const { clock } = this.options;
    if (clock.monotonicMs() < (this.refreshAtMs.get(group) ?? -Infinity)) return;
    this.refreshAtMs.set(group, clock.monotonicMs() + REFRESH_MS);
    // After a failure, the next request starts another lookup.
    this.refresh(group).catch(() => undefined);
  }

  private async refresh(group: GroupId): Promise<void> {
    const { gather, planned } = this.options;
    const voters = (await gather()).flatMap(({ member, replicas }) => {
      const replica = replicas.find((one) => one.group === group);
      return replica?.configuration.voters.includes(member) ? [member] : [];
    });
    const isPlanned = (member: MemberId): boolean => planned(group).includes(member);
    if (voters.length === 0 || voters.some(isPlanned)) this.holders.delete(group);
    else this.holders.set(group, voters);
  }
}
