import { type GroupId, type MemberId, NO_MEMBER, type StateError } from '#contracts';

export interface PendingForwardsOptions {
  readonly leaderOf: (group: GroupId) => MemberId;
  /** Sends a node a request that it can serve at once. */
  readonly responds: (member: MemberId) => Promise<boolean>;
}

interface Forward {
  readonly group: GroupId;
  readonly to: MemberId;
  readonly abandon: () => void;
  state: 'new' | 'slow' | 'unreachable';
}

/**
 * The requests that this node has forwarded. The link to a node that is cut off stays open for seconds, much longer than
 * an election takes. So a request is abandoned once its node doesn't respond and another node leads the group. A new
 * leader alone is no reason, because the previous one completes its requests after a transfer.
 */
export class PendingForwards {
  private readonly forwards = new Set<Forward>();
  private readonly probed = new Set<MemberId>();

  constructor(private readonly options: PendingForwardsOptions) {}

  get isEmpty(): boolean {
    return this.forwards.size === 0;
  }

  /** Settles like `response`, or rejects with `error` when the request is abandoned. */
  add(
    group: GroupId,
    to: MemberId,
    response: Promise<Uint8Array>,
    error: () => StateError,
  ): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const fail = (reason: Error): void => {
        this.forwards.delete(forward);
        reject(reason);
      };
      const forward: Forward = { group, to, state: 'new', abandon: () => fail(error()) };
      this.forwards.add(forward);
      response.then((bytes) => {
        this.forwards.delete(forward);
        resolve(bytes);
      }, fail);
    });
  }

  /** Probes the nodes whose requests have waited since the previous tick. */
  tick(): void {
    for (const forward of this.forwards) {
      if (forward.state === 'new') forward.state = 'slow';
      else if (!this.probed.has(forward.to)) void this.probe(forward.to);
    }
    this.abandonReplaced();
  }

  /** Call when the leader of a group may have changed. */
  abandonReplaced(): void {
    for (const { group, to, state, abandon } of this.forwards) {
      if (state === 'new') continue;
      // Also for slow requests, because this starts the lookup on a node without a replica.
      const leader = this.options.leaderOf(group);
      if (state === 'unreachable' && leader !== to && leader !== NO_MEMBER) abandon();
    }
  }

  private async probe(member: MemberId): Promise<void> {
    this.probed.add(member);
    const responds = await this.options.responds(member);
    this.probed.delete(member);
    for (const forward of this.forwards)
      if (forward.to === member) forward.state = responds ? 'new' : 'unreachable';
    this.abandonReplaced();
  }
}
