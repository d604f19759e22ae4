import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { PeerKind } from '../../protocol/peer-kinds';
import { ClaimRouter } from './claim-router';
import { Claims } from './claims';

export interface ClaimsPart extends NodePart {
  readonly operations: Pick<ClaimRouter, 'claim'>;
}

/** Leases free objects to clients, and lets them wait for objects at the leader. */
export function claimsPart(context: NodeContext): ClaimsPart {
  const claims = new Claims(context);
  const router = new ClaimRouter({ ...context, claims, peers: context.forwarding });
  return {
    operations: router,
    requests: {
      [PeerKind.claim]: (from, body) => router.serve(from, body),
      [PeerKind.endClaim]: (from, body) => router.end(from, body),
    },
    tick: () => {
      claims.tick();
      router.tick();
    },
    drain: () => router.drain(),
    leaderChanged: (group) => claims.leaderChanged(group),
    ownershipChanged: (replica) => claims.ownershipChanged(replica),
    peerChanged: (member, isConnected) => {
      if (!isConnected) router.peerLost(member);
    },
  };
}
