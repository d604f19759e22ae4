import { ByteReader, ByteWriter, decodeOutcome, encodeOutcome } from '#codec';
import type { ClaimRequest, CommandOutcome, GroupId, MemberId } from '#contracts';
import { noLeader } from '../../errors';
import type { Driver } from '../../group/driver';
import { MAX_HOPS, type PeerService } from '../../peers/peer-service';
import { decodeForwardedClaim, encodeForwardedClaim } from '../../peers/request-messages';
import type { Network } from '../../ports';
import { PeerKind } from '../../protocol/peer-kinds';
import type { ClaimLimits } from './claim-desk';
import type { Claims } from './claims';

export interface ClaimServiceOptions {
  readonly claims: Claims;
  readonly driver: Pick<Driver, 'get'>;
  readonly network: Network;
  readonly peers: Pick<PeerService, 'towardsLeader' | 'refuseBeyond'>;
}

const NOTHING = new Uint8Array(0);

/**
 * Serves claims here or at the group's leader. A forwarded claim waits at the leader. If its client disconnects, this
 * ends the wait there, because an object that the leader leased then would stay untouched until the lease expires.
 */
export class ClaimService {
  /** The claims of other nodes, by node and number. */
  private readonly forwarded = new Map<MemberId, Map<number, AbortController>>();
  private lastNumber = 0;

  constructor(private readonly options: ClaimServiceOptions) {}

  async claim(group: GroupId, claim: ClaimRequest, limits: ClaimLimits, hops = 0): Promise<CommandOutcome> {
    const { claims, driver, network, peers } = this.options;
    const replica = driver.get(group);
    if (replica?.isLeader === true) return claims.claim(replica, claim, limits);
    if (hops >= MAX_HOPS) throw noLeader();
    const to = peers.towardsLeader(group, replica?.leader);
    peers.refuseBeyond(group, to);
    const { signal, timeoutMs } = limits;
    const number = (this.lastNumber = (this.lastNumber + 1) >>> 0);
    const body = encodeForwardedClaim({ group, hops: hops + 1, number, timeoutMs, claim });
    const end = (): void => {
      const ended = new ByteWriter(4);
      ended.u32(number);
      // If the link is lost, the leader ends all waits of this node.
      network.request(to, PeerKind.endClaim, ended.finish(), { timeoutMs }).catch(() => undefined);
    };
    signal.addEventListener('abort', end);
    try {
      // The leader may need its timeout twice: for the search, and for the command.
      const responseMs = claim.waitMs + 2 * timeoutMs;
      return decodeOutcome(await network.request(to, PeerKind.claim, body, { timeoutMs: responseMs }));
    } finally {
      signal.removeEventListener('abort', end);
    }
  }

  /** Serves a claim that another node has forwarded. */
  async serve(from: MemberId, body: Uint8Array): Promise<Uint8Array> {
    const { group, hops, number, timeoutMs, claim } = decodeForwardedClaim(body);
    this.options.peers.refuseBeyond(group, from);
    const ofNode = this.forwarded.get(from) ?? new Map<number, AbortController>();
    this.forwarded.set(from, ofNode);
    const controller = new AbortController();
    ofNode.set(number, controller);
    try {
      const { signal } = controller;
      return encodeOutcome(await this.claim(group, claim, { timeoutMs, signal }, hops));
    } finally {
      if (ofNode.get(number) === controller) ofNode.delete(number);
    }
  }

  /** The client of a forwarded claim has gone. */
  end(from: MemberId, body: Uint8Array): Promise<Uint8Array> {
    this.forwarded.get(from)?.get(new ByteReader(body).u32())?.abort();
    return Promise.resolve(NOTHING);
  }

  /** The responses to these claims can't be delivered any more. */
  peerLost(member: MemberId): void {
    for (const controller of this.forwarded.get(member)?.values() ?? []) controller.abort();
    this.forwarded.delete(member);
  }
}
