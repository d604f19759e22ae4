import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { nodeOf } from '../../cluster/shards';

export interface RemovalDrain {
  /** Minimum time for which the node serves, but is not ready, before the cluster removes it. */
  readonly minimumMs: number;
  /** Called when the removal begins, and if it is withdrawn. */
  readonly onChange: (isLeaving: boolean) => void;
}

/**
 * Reports a node that is being removed as not ready, and delays its removal. Load balancers need time to stop sending
 * requests, and only a member can forward them.
 */
export function removalDrainPart({ directory, member, clock }: NodeContext, drain?: RemovalDrain): NodePart {
  let drainedAtMs: number | undefined;
  return {
    directoryChanged: () => {
      const own = directory.nodes.get(member);
      // The first shard stands for the node. Other shards also leave when SHARDS is lowered.
      const isLeaving = own !== undefined && directory.activeByName(nodeOf(own.name))?.state !== 'active';
      if (isLeaving === (drainedAtMs !== undefined)) return;
      drainedAtMs = isLeaving ? clock.monotonicMs() + (drain?.minimumMs ?? 0) : undefined;
      drain?.onChange(isLeaving);
    },
    readiness: () =>
      drainedAtMs === undefined
        ? []
        : [{ name: 'membership', ok: false, detail: 'being removed from the cluster' }],
    status: () =>
      drainedAtMs !== undefined && clock.monotonicMs() < drainedAtMs ? { delaysRemoval: true } : {},
  };
}
