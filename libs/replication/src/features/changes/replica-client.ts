import type { GroupId, MemberId } from '#contracts';
import { noLeader } from '../../errors';
import type { Network } from '../../ports';

export interface ReplicaClientOptions {
  readonly member: MemberId;
  readonly network: Network;
  /** Returns the nodes that hold a replica of a group, as far as this node knows. */
  readonly holders: (group: GroupId) => readonly MemberId[];
  readonly isDistant: (member: MemberId) => boolean;
}

/** Sends requests to nodes that hold a group: near ones before distant ones, and of those the last to respond first. */
export class ReplicaClient {
  private readonly answered = new Map<GroupId, MemberId>();

  constructor(private readonly options: ReplicaClientOptions) {}

  /** Tries all nodes until one responds. Rejects with the last error, or with `no_leader` if none is connected. */
  async ask(
    group: GroupId,
    kind: number,
    body: Uint8Array,
    timeoutMs: number,
  ): Promise<{ readonly by: MemberId; readonly answer: Uint8Array }> {
    let failure: unknown = noLeader();
    for (const by of this.inOrder(group)) {
      try {
        const answer = await this.askOne(by, kind, body, timeoutMs);
        this.answered.set(group, by);
        return { by, answer };
      } catch (error) {
        if (this.answered.get(group) === by) this.answered.delete(group);
        failure = error;
      }
    }
    throw failure;
  }

  askOne(member: MemberId, kind: number, body: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    return this.options.network.request(member, kind, body, { timeoutMs, lane: 'bulk' });
  }

  private inOrder(group: GroupId): readonly MemberId[] {
    const { member, network, holders, isDistant } = this.options;
    const first = this.answered.get(group);
    return holders(group)
      .filter((other) => other !== member && network.connected(other))
      .sort(
        (left, right) =>
          Number(isDistant(left)) - Number(isDistant(right)) ||
          Number(right === first) - Number(left === first),
      );
  }
}
