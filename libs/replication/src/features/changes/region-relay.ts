import type { GroupId, MemberId } from '#contracts';
import type { Directory } from '../../cluster/directory';
import type { Clock } from '../../ports';
import { REGIONS_LEVEL } from '../../protocol/levels';
import { fetchPage } from './fetch-page';
import { HISTORY_LIMITS } from './history-limits';
import type { ChangesRequest, ChangesResponse } from './history-messages';
import { ReplicaClient, type ReplicaClientOptions } from './replica-client';
import { SharedTails } from './shared-tails';

export interface RegionRelayOptions extends ReplicaClientOptions {
  readonly region: string;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly directory: Pick<Directory, 'nodes' | 'commandLevel'>;
}

/**
 * Lets an event cross only once to a region without a replica. One node there, the relay of the group, fetches new
 * changes for all others. Each node chooses the relay itself, so a disagreement only costs a further crossing.
 */
export class RegionRelay {
  readonly tails: SharedTails;
  private readonly client: ReplicaClient;
  private readonly avoidedUntilMs = new Map<MemberId, number>();

  constructor(private readonly options: RegionRelayOptions) {
    this.client = new ReplicaClient(options);
    this.tails = new SharedTails(options.clock, (request) => fetchPage(this.client, request));
  }

  /** Which of the reachable replicas of a group are in distant regions. */
  distantReplicas(group: GroupId): 'none' | 'some' | 'all' {
    const { holders, isDistant } = this.options;
    const reachable = holders(group).filter((member) => this.reaches(member));
    if (!reachable.some(isDistant)) return 'none';
    return reachable.every(isDistant) ? 'all' : 'some';
  }

  /** Fetches the newest changes, through the relay if the group needs one. */
  async page(request: ChangesRequest): Promise<ChangesResponse> {
    const { member, clock } = this.options;
    const relay = request.waitMs > 0 ? this.relayOf(request.group) : undefined;
    if (relay === member) return this.tails.page(request);
    if (relay !== undefined) {
      try {
        return await fetchPage(this.client, request, relay);
      } catch {
        this.avoidedUntilMs.set(relay, clock.monotonicMs() + HISTORY_LIMITS.relayAvoidMs);
      }
    }
    return fetchPage(this.client, request);
  }

  private relayOf(group: GroupId): MemberId | undefined {
    const { directory, region, clock } = this.options;
    if (directory.commandLevel < REGIONS_LEVEL || this.distantReplicas(group) !== 'all') return undefined;
    const members = [...directory.nodes.values()]
      .filter((node) => node.region === region && node.state === 'active' && this.reaches(node.member))
      .map(({ member }) => member)
      .filter((member) => clock.monotonicMs() >= (this.avoidedUntilMs.get(member) ?? -Infinity))
      .sort((left, right) => left - right);
    return members.length > 1 ? members[group % members.length] : undefined;
  }

  private reaches(member: MemberId): boolean {
    return member === this.options.member || this.options.network.connected(member);
  }
}
