import { type MemberId, NO_MEMBER } from '#contracts';
import type { TakeOverRequest } from '../../cluster/cluster-messages';
import type { NodeContext } from '../../cluster/node-context';
import type { Replica } from '../../group/replica';
import { decodeBody, encodeBody } from '../../protocol/json-bodies';
import { PeerKind } from '../../protocol/peer-kinds';
import { FRESH_PERIODS, type Peer, RESTING_PERIODS } from './judgement';

const REQUEST_TIMEOUT_MS = 2_000;

/**
 * Moves leadership to a voter that reaches both ends of a broken link. Raft alone doesn't: the leader keeps its quorum,
 * and the other voters ignore the elections of the member that is cut off. So that member requests a takeover from one
 * of them. It then reports the link, and the balancer gives no leadership to either end.
 */
export class BrokenLinks {
  /** The time until which the link to each member counts as broken. */
  private readonly untilMs = new Map<MemberId, number>();
  /** The leader that each replica doesn't reach although its peers do, and since when. */
  private readonly missed = new WeakMap<Replica, { readonly leader: MemberId; readonly sinceMs: number }>();

  constructor(
    private readonly context: NodeContext,
    private readonly periodMs: number,
  ) {}

  get members(): readonly MemberId[] {
    return [...this.untilMs.keys()];
  }

  /** Drops the links that have worked for a while. */
  tick(responds: (member: MemberId) => boolean): void {
    const { clock, directory } = this.context;
    for (const [member, untilMs] of this.untilMs) {
      if (directory.nodes.get(member)?.state === 'removed') this.untilMs.delete(member);
      else if (!responds(member)) this.remember(member);
      else if (clock.monotonicMs() >= untilMs) this.untilMs.delete(member);
    }
  }

  /** Called in each tick. `peers` is empty unless the replica lags. */
  check(replica: Replica, peers: readonly Peer[]): void {
    const { clock, member } = this.context;
    const reached = peers.map((peer) => peer.member);
    const witnesses = peers.filter(
      ({ isFresh, leader }) => isFresh && leader !== member && !reached.includes(leader),
    );
    const leader = witnesses[0]?.leader;
    // A congested link delivers heartbeats but no status. If it is this node's own, no other leader would do better.
    const isCongested = replica.leader !== NO_MEMBER && this.members.some((other) => other !== leader);
    if (leader === undefined || isCongested) return void this.missed.delete(replica);
    const missed = this.missed.get(replica);
    const nowMs = clock.monotonicMs();
    // After a restart or a partition, links don't return at the same moment.
    if (missed?.leader === leader && nowMs - missed.sinceMs < FRESH_PERIODS * this.periodMs) return;
    this.missed.set(replica, { leader, sinceMs: nowMs });
    if (missed?.leader === leader) this.requestTakeOver({ group: replica.group, leader, reached }, witnesses);
  }

  /** Serves `PeerKind.takeOver`. Takes over only if this node reaches the leader and all that the sender reaches. */
  async takeOver(body: Uint8Array): Promise<Uint8Array> {
    const { driver, admin, member, isStopping } = this.context;
    const fields = { group: 'number', leader: 'number', reached: 'object' } as const;
    const { group, leader, reached } = decodeBody<TakeOverRequest>(body, fields);
    const others = [leader, ...reached].filter((other) => other !== member);
    const statuses = await Promise.all(others.map((other) => admin.ask(other)));
    const replica = driver.get(group);
    if (
      replica?.leader === leader &&
      replica.health === 'ok' &&
      !statuses.includes(undefined) &&
      !isStopping()
    )
      replica.transferLeadership(member);
    return new Uint8Array(0);
  }

  private requestTakeOver(request: TakeOverRequest, witnesses: readonly Peer[]): void {
    const { network, random } = this.context;
    this.remember(request.leader);
    const able = witnesses.filter(({ health }) => health === 'ok');
    // At random, because one of them may have a broken link of its own. A failed request is repeated by `check`.
    const helper = able.length > 0 ? able[random.below(able.length)] : undefined;
    if (helper === undefined) return;
    network
      .request(helper.member, PeerKind.takeOver, encodeBody(request), { timeoutMs: REQUEST_TIMEOUT_MS })
      .catch(() => undefined);
  }

  private remember(member: MemberId): void {
    this.untilMs.set(member, this.context.clock.monotonicMs() + RESTING_PERIODS * this.periodMs);
  }
}
