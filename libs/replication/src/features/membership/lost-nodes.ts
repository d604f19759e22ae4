import type { MemberId } from '#contracts';
import type { Clock, Network } from '../../ports';
import type { Directory } from '../../cluster/directory';

/**
 * Detects nodes that this one has had no link to for so long that others should replace them. A node that is cut off
 * itself considers all others lost, but then it leads no group that could replace them.
 */
export class LostNodes {
  private readonly seenMs = new Map<MemberId, number>();

  constructor(
    private readonly options: {
      readonly member: MemberId;
      readonly directory: Pick<Directory, 'nodes'>;
      readonly network: Pick<Network, 'connected'>;
      readonly clock: Pick<Clock, 'monotonicMs'>;
      /** Longer than a restart or an upgrade takes, because replacing a replica means copying all of its data. */
      readonly graceMs: number;
    },
  ) {}

  /** Records which nodes are connected; to be called periodically. A node that is new here counts as just seen. */
  tick(): void {
    const { directory, network, clock, member } = this.options;
    const nowMs = clock.monotonicMs();
    for (const node of directory.nodes.keys()) {
      if (node === member || network.connected(node) || !this.seenMs.has(node)) this.seenMs.set(node, nowMs);
    }
  }

  all(): ReadonlySet<MemberId> {
    const { directory, clock, graceMs } = this.options;
    const lost = new Set<MemberId>();
    for (const [member, seenMs] of this.seenMs) {
      if (directory.nodes.get(member)?.state === 'active' && clock.monotonicMs() - seenMs >= graceMs)
        lost.add(member);
    }
    return lost;
  }
}
