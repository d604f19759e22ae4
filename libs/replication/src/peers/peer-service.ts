import { commandNamespace, decodeOutcome, encodeOutcome, stampCommand } from '#codec';
import {
  type CommandOutcome,
  type GroupId,
  type MemberId,
  NO_MEMBER,
  type ReadRequest,
  StateError,
} from '#contracts';
import type { Message } from '#raft';
import type { RegionPolicy } from '../cluster/region-policy';
import { moved, noLeader } from '../errors';
import type { Quotas } from '../features/quotas/quotas';
import type { CombinedStreams } from '../features/streams/combined-streams';
import type { Driver } from '../group/driver';
import { proposeForwarded } from '../group/propose-command';
import type { Replica } from '../group/replica';
import { readFrom } from '../group/replica-reads';
import type { WriteTracer } from '../group/write-tracer';
import type { Clock, LogStore, Network } from '../ports';
import type { NodeStatus } from '../protocol/node-status';
import { PeerKind } from '../protocol/peer-kinds';
import type { Consistency, ReadResponse } from '../protocol/reads';
import type { Forwarding } from './forwarding';
import { readRaftFrame } from './raft-frame';
import { RemoteLeaders } from './remote-leaders';
import {
  decodeForwardedRead,
  decodeForwardedWrite,
  decodeReadResponse,
  encodeForwardedRead,
  encodeForwardedWrite,
  encodeReadResponse,
} from './request-messages';

export interface PeerServiceOptions {
  readonly member: MemberId;
  readonly network: Network;
  readonly driver: Driver;
  readonly log: LogStore;
  readonly clock: Clock;
  readonly streams: CombinedStreams;
  readonly quotas: Quotas;
  readonly tracer?: WriteTracer | undefined;
  /** Returns the nodes that hold a replica of a group, as far as this node knows. */
  readonly holders: (group: GroupId) => readonly MemberId[];
  /** Returns the status of another node, if it responds. */
  readonly ask: (member: MemberId) => Promise<NodeStatus | undefined>;
  /** Decides which nodes may receive the data of a group, and send data to it. */
  readonly regionPolicy: RegionPolicy;
  /** A message for a group that has no replica here, but may need one. */
  readonly onMissingReplica: (group: GroupId, message: Message) => void;
  /** A message that offers a snapshot: the data is fetched before the core gets the message. */
  readonly onSnapshotOffer: (replica: Replica, message: Message) => void;
  readonly onPeer: (member: MemberId, connected: boolean) => void;
  /** Handlers for further kinds of requests. */
  readonly others: ReadonlyMap<number, (from: MemberId, body: Uint8Array) => Promise<Uint8Array>>;
}

/** A forwarded write passes at most this many nodes: a replica, then the leader. */
export const MAX_HOPS = 2;

/** This node's side of the peer links: handles the messages of peers, and forwards requests to other nodes. */
export class PeerService implements Forwarding {
  private readonly remoteLeaders: RemoteLeaders;

  constructor(private readonly options: PeerServiceOptions) {
    this.remoteLeaders = new RemoteLeaders({
      clock: options.clock,
      network: options.network,
      askHolder: async (group) => {
        const holder = this.nearestHolder(group);
        return holder === undefined ? undefined : options.ask(holder);
      },
    });
    options.network.setHandlers({
      onMessage: (from, kind, body) => this.onMessage(from, kind, body),
      onRequest: (from, kind, body) => this.onRequest(from, kind, body),
      onPeer: (member, connected) => options.onPeer(member, connected),
    });
  }

  async write(
    group: GroupId,
    leader: MemberId | undefined,
    command: Uint8Array,
    timeoutMs: number,
    hops = 0,
  ): Promise<CommandOutcome> {
    const to = this.towardsLeader(group, leader);
    this.refuseCommandBeyond(group, to, command);
    const body = encodeForwardedWrite({ group, hops: hops + 1, timeoutMs, command });
    try {
      return decodeOutcome(await this.options.network.request(to, PeerKind.write, body, { timeoutMs }));
    } catch (error) {
      this.remoteLeaders.forget(group);
      throw error;
    }
  }

  leaderOf(group: GroupId): MemberId {
    return this.options.driver.get(group)?.leader ?? this.remoteLeaders.get(group) ?? NO_MEMBER;
  }

  /** Returns the node that a request for a group's leader is sent to. */
  towardsLeader(group: GroupId, leader: MemberId | undefined): MemberId {
    const to = leader ?? this.remoteLeaders.get(group) ?? this.nearestHolder(group);
    if (to === NO_MEMBER || to === undefined || to === this.options.member) throw noLeader();
    return to;
  }

  async read(
    group: GroupId,
    request: ReadRequest,
    consistency: Consistency,
    timeoutMs: number,
  ): Promise<ReadResponse> {
    const to = this.nearestHolder(group);
    if (to === undefined) throw noLeader();
    this.refuseBeyond(group, to);
    const body = encodeForwardedRead({ group, timeoutMs, consistency, request });
    return decodeReadResponse(await this.options.network.request(to, PeerKind.read, body, { timeoutMs }));
  }

  /** Requests for a pinned group only travel between nodes in its regions, even if a stale route has led here. */
  refuseBeyond(group: GroupId, other: MemberId): void {
    const { regionPolicy, member } = this.options;
    if (!regionPolicy.allows(group, member) || !regionPolicy.allows(group, other)) throw moved();
  }

  /**
   * Commands that change a namespace's state in a group may come from other regions: they only contain what the
   * documents do.
   */
  private refuseCommandBeyond(group: GroupId, other: MemberId, command: Uint8Array): void {
    if (!this.options.regionPolicy.isPinned(group)) return;
    if (commandNamespace(command)?.isWrite === true) this.refuseBeyond(group, other);
  }

  private nearestHolder(group: GroupId): MemberId | undefined {
    const holders = this.options.holders(group).filter((member) => member !== this.options.member);
    return holders.find((member) => this.options.network.connected(member)) ?? holders[0];
  }

  private onMessage(from: MemberId, kind: number, body: Uint8Array): void {
    if (kind !== PeerKind.raft) return;
    for (const { group, message } of readRaftFrame(body)) {
      // The link has proven the peer's identity: ignore messages that claim another sender.
      if (message.from !== from || message.to !== this.options.member) continue;
      if (!this.options.regionPolicy.allows(group, from)) continue;
      const replica = this.options.driver.get(group);
      if (replica === undefined) this.options.onMissingReplica(group, message);
      else if (message.snapshot !== undefined) this.options.onSnapshotOffer(replica, message);
      else this.options.driver.step(replica, message);
    }
  }

  private async onRequest(from: MemberId, kind: number, body: Uint8Array): Promise<Uint8Array> {
    if (kind === PeerKind.write) return this.serveWrite(from, body);
    if (kind === PeerKind.read) return this.serveRead(from, body);
    const other = this.options.others.get(kind);
    if (other === undefined)
      throw new StateError('invalid_request', `Unknown kind of peer request: ${kind}.`);
    return other(from, body);
  }

  private async serveWrite(from: MemberId, body: Uint8Array): Promise<Uint8Array> {
    const { group, hops, timeoutMs, command } = decodeForwardedWrite(body);
    const { clock, driver, log, streams, quotas, tracer } = this.options;
    const replica = driver.get(group);
    this.refuseCommandBeyond(group, from, command);
    if (replica?.isLeader === true) {
      // A command carries the time of the leader that proposes it.
      stampCommand(command, clock.wallMs());
      const deadlineMs = clock.monotonicMs() + timeoutMs;
      return encodeOutcome(
        await proposeForwarded(replica, command, { log, streams, quotas, tracer, deadlineMs }),
      );
    }
    if (replica === undefined || hops >= MAX_HOPS) throw noLeader();
    return encodeOutcome(await this.write(group, replica.leader, command, timeoutMs, hops));
  }

  private async serveRead(from: MemberId, body: Uint8Array): Promise<Uint8Array> {
    const { group, timeoutMs, consistency, request } = decodeForwardedRead(body);
    this.refuseBeyond(group, from);
    const { clock, driver } = this.options;
    const replica = driver.get(group);
    if (replica === undefined) throw noLeader();
    return encodeReadResponse(await readFrom(replica, request, { consistency, timeoutMs, clock, driver }));
  }
}
