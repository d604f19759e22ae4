import { ByteReader, ByteWriter, decodeOutcome, encodeOutcome } from '#codec';
import { type ClaimRequest, type CommandOutcome, type GroupId, type MemberId, RUNS_LEVEL } from '#contracts';
import type { Router } from '../../cluster/router';
import type { Routing } from '../../cluster/routing';
import { noLeader, upgradePending } from '../../errors';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import { MAX_HOPS, type PeerService } from '../../peers/peer-service';
import { decodeForwardedClaim, encodeForwardedClaim } from '../../peers/request-messages';
import type { Clock, Network } from '../../ports';
import { CLAIM_LEVEL, PERMITS_LEVEL, PROVENANCE_LEVEL, RUN_INDEX_LEVEL } from '../../protocol/levels';
import { PeerKind } from '../../protocol/peer-kinds';
import type { ClaimLimits } from './claim-desk';
import type { Claims } from './claims';

export interface ClaimRouterOptions {
  readonly claims: Claims;
  readonly driver: Pick<Driver, 'get'>;
  readonly network: Network;
  readonly clock: Clock;
  readonly router: Router;
  readonly routing: Routing;
  readonly peers: Pick<PeerService, 'towardsLeader' | 'refuseBeyond'>;
}

const NOTHING = new Uint8Array(0);

/**
 * Serves claims here or at the group's leader. A forwarded claim waits at the leader. If its client disconnects, this
 * ends the wait there, because an object that the leader leased then would stay untouched until the lease expires.
 */
export class ClaimRouter {
  /** The claims of other nodes, by node and number. */
  private readonly forwarded = new Map<MemberId, Map<number, AbortController>>();
  /** Ends the claims of this node that wait for objects. */
  private readonly claiming = new Map<AbortController, ClaimRequest>();
  private lastNumber = 0;

  constructor(private readonly options: ClaimRouterOptions) {}

  /** See `Engine.claim`. */
  async claim(request: ClaimRequest, { timeoutMs, signal }: ClaimLimits): Promise<CommandOutcome> {
    const { clock, router } = this.options;
    if (router.commandLevel < levelOf(request)) throw upgradePending();
    router.noteCall(request.ns);
    const provenance = router.commandLevel < PROVENANCE_LEVEL ? undefined : request.provenance;
    const endMs = clock.monotonicMs() + request.waitMs;
    const controller = new AbortController();
    const end = (): void => controller.abort();
    if (request.waitMs > 0) this.replicaOf(request.ns)?.refuseUnlessCurrent();
    this.claiming.set(controller, request);
    signal.addEventListener('abort', end);
    try {
      for (;;) {
        // Each round may meet a new leader, and so wait for an election.
        const roundMs = Math.max(0, endMs - clock.monotonicMs()) + timeoutMs;
        const outcome = await router.routed(request.ns, roundMs, (group, leftMs) => {
          const waitMs = Math.max(0, leftMs - timeoutMs);
          return this.claimIn(
            group,
            { ...request, waitMs, provenance },
            { timeoutMs, signal: controller.signal },
          );
        });
        // A rounding error of a shorter wait would repeat it without any time passing.
        const isOver = signal.aborted || endMs - clock.monotonicMs() < 1;
        if (outcome.kind === 'rejected' || outcome.results.length > 0 || isOver) return outcome;
        this.replicaOf(request.ns)?.refuseUnlessCurrent();
        // The replica has recovered since it ended the wait, which can't be resumed.
        if (controller.signal.aborted && !router.isDraining) return outcome;
      }
    } finally {
      this.claiming.delete(controller);
      signal.removeEventListener('abort', end);
    }
  }

  /** Ends the waits of this node's clients. */
  drain(): void {
    for (const controller of this.claiming.keys()) controller.abort();
  }

  /** Ends the waits of this node's clients in the groups whose replicas here can't stay current. */
  tick(): void {
    for (const [controller, { ns, waitMs }] of this.claiming)
      if (waitMs > 0 && this.replicaOf(ns)?.judgement.isCurrent === false) controller.abort();
  }

  private replicaOf(ns: string): Replica | undefined {
    const { driver, routing } = this.options;
    return driver.get(routing.groupOf(ns));
  }

  private async claimIn(
    group: GroupId,
    claim: ClaimRequest,
    limits: ClaimLimits,
    hops = 0,
  ): Promise<CommandOutcome> {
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
      return encodeOutcome(await this.claimIn(group, claim, { timeoutMs, signal }, hops));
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

function levelOf({ runs }: ClaimRequest): number {
  if (!runs) return CLAIM_LEVEL;
  if (runs.permit !== undefined) return PERMITS_LEVEL;
  return runs.agents ? RUN_INDEX_LEVEL : RUNS_LEVEL;
}
