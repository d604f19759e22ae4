import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Replica } from '../../group/replica';
import { PeerKind } from '../../protocol/peer-kinds';
import { ClaimRouter } from './claim-router';
import { Claims } from './claims';
import type { DueRequest, Offer, Offers, OffersRequest } from './offer-line';

export interface ClaimsPart extends NodePart {
  readonly operations: Pick<ClaimRouter, 'claim'>;
  /** Returns the namespaces of a group whose turn in a pool is next. */
  readonly offers: (leader: Replica, request: OffersRequest) => Promise<Offers>;
  /** Returns all namespaces of a group that have due runs. */
  readonly due: (leader: Replica, request: DueRequest) => Promise<readonly Offer[]>;
}

/** Leases free objects to clients, and lets them wait for objects at the leader. */
export function claimsPart(context: NodeContext): ClaimsPart {
  const claims = new Claims(context);
  const router = new ClaimRouter({ ...context, claims, peers: context.forwarding });
  return {
    operations: router,
    offers: (leader, request) => claims.offers(leader, request),
    due: (leader, request) => claims.due(leader, request),
    stage: () => ({ admit: (proposal, next) => claims.limitWakes(proposal, next) }),
    requests: {
      [PeerKind.claim]: (from, body) => router.serve(from, body),
      [PeerKind.endClaim]: (from, body) => router.end(from, body),
    },
    tick: () => {
      claims.tick();
      router.tick();
    },
    drain: () => router.drain(),
    stop: () => claims.stop(),
    leaderChanged: (group) => claims.leaderChanged(group),
    ownershipChanged: (replica) => claims.ownershipChanged(replica),
    peerChanged: (member, isConnected) => {
      if (!isConnected) router.peerLost(member);
    },
  };
}
