import { CodecError, decodeCommand, decodeOutcome, encodeOutcome } from '#codec';
import {
  type ClientCommand,
  type Command,
  type CommandOutcome,
  type GroupId,
  type MemberId,
  NO_MEMBER,
  type ReadRequest,
  StateError,
} from '#contracts';
import type { Message } from '#raft';
import type { Admission } from '../admission/admission';
import { isMoved, isNotCurrent, moved, noLeader, notCurrent } from '../errors';
import { encodeWithinLimit, ruleOf } from '../group/command-rules';
import type { Driver } from '../group/driver';
import { isLeaderless } from '../group/leader-patience';
import { outcomeUnknown } from '../group/pending-requests';
import type { Replica } from '../group/replica';
import { needsLeader, readFrom } from '../group/replica-reads';
import { StateCorruption, Unreadable } from '../group/state-corruption';
import type { WriteTracer } from '../group/write-tracer';
import type { Clock, Network } from '../ports';
import { describeHealth } from '../protocol/health';
import { SUBJECTS_LEVEL } from '../protocol/levels';
import type { NodeStatus } from '../protocol/node-status';
import { PeerKind } from '../protocol/peer-kinds';
import type { ReadOptions, ReadResponse } from '../protocol/reads';
import type { Forwarding } from './forwarding';
import { PendingForwards } from './pending-forwards';
import { readRaftFrame } from './raft-frame';
import { RemoteLeaders } from './remote-leaders';
import {
  decodeForwardedRead,
  decodeForwardedWrite,
  decodeReadResponse,
  encodeForwardedRead,
  encodeForwardedWrite,
  encodeReadResponse,
  type ForwardedWrite,
} from './request-messages';

export interface PeerServiceOptions {
  readonly member: MemberId;
  readonly network: Network;
  readonly driver: Driver;
  readonly clock: Clock;
  readonly admission: Admission;
  readonly directory: { readonly commandLevel: number };
  readonly tracer?: WriteTracer | undefined;
  /** Returns the nodes that hold a replica of a group, as far as this node knows. */
  readonly holders: (group: GroupId) => readonly MemberId[];
  /** A request has found no replica at these nodes. */
  readonly onUnserved: (group: GroupId) => void;
  readonly isDistant: (member: MemberId) => boolean;
  /** Returns the status of another node, if it responds. */
  readonly ask: (member: MemberId) => Promise<NodeStatus | undefined>;
  /** Decides which nodes may receive the data of a group, and send data to it. */
  readonly regionPolicy: {
    isPinned(group: GroupId): boolean;
    allows(group: GroupId, member: MemberId): boolean;
  };
  /** A message for a group that has no replica here, but may need one. */
  readonly onMissingReplica: (group: GroupId, message: Message) => void;
  /** A message that offers a snapshot: the data is fetched before the core gets the message. */
  readonly onSnapshotOffer: (replica: Replica, message: Message) => void;
  readonly onPeer: (member: MemberId, connected: boolean) => void;
  /** Returns the handler for another kind of request. */
  readonly handlerOf: (
    kind: number,
  ) => ((from: MemberId, body: Uint8Array) => Uint8Array | Promise<Uint8Array>) | undefined;
}

/** A forwarded write passes at most this many nodes: a replica, then the leader. */
export const MAX_HOPS = 2;
/** A replica that takes longer to apply a forwarded write is catching up, and must not hold up further ones. */
const APPLY_PATIENCE_MS = 1_000;
/** Reads skip a holder for this long after it has reported that it is not current. */
const SKIPPED_MS = 5_000;

/** This node's side of the peer links: handles the messages of peers, and forwards requests to other nodes. */
export class PeerService implements Forwarding {
  readonly pending: PendingForwards;
  private readonly remoteLeaders: RemoteLeaders;
  /** The holder that could not serve the last read of a group, for example during a repair. The next read skips it. */
  private readonly refusers = new Map<GroupId, { readonly member: MemberId; readonly untilMs: number }>();

  constructor(private readonly options: PeerServiceOptions) {
    this.remoteLeaders = new RemoteLeaders({
      clock: options.clock,
      network: options.network,
      askHolder: (group) => this.askHolders(group),
    });
    this.pending = new PendingForwards({
      leaderOf: (group) => this.leaderOf(group),
      responds: async (member) => (await options.ask(member)) !== undefined,
    });
    options.network.setHandlers({
      onMessage: (from, kind, body) => this.onMessage(from, kind, body),
      onRequest: (from, kind, body) => this.onRequest(from, kind, body).catch(hideCorruption),
      onPeer: (member, connected) => options.onPeer(member, connected),
    });
  }

  async submit(
    group: GroupId,
    command: Command,
    timeoutMs: number,
    subject?: string,
  ): Promise<CommandOutcome> {
    const { driver, clock, tracer, admission } = this.options;
    const replica = driver.get(group);
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    if (replica?.isLeader === true) return replica.proposals.submit({ command, deadlineMs, subject });
    const forward = async (): Promise<CommandOutcome> => {
      // The leader sets the time.
      const bytes = encodeWithinLimit(command, 0);
      const leftMs = Math.max(1, deadlineMs - clock.monotonicMs());
      return this.forward({ group, hops: 0, timeoutMs: leftMs, subject, command: bytes });
    };
    if (ruleOf(command).sender !== 'client') return forward();
    // The link to the leader can't be reordered either, and it carries this node's Raft messages.
    const sent = command as ClientCommand;
    const outcome = admission.admit({
      command: sent,
      subject,
      deadlineMs,
      group,
      state: replica?.reader,
      commit: forward,
      // A replica that is busy with clients could otherwise fall ever further behind, and its reads with it.
      applied:
        replica &&
        (async (done) =>
          done.kind === 'done' && replica.judgement.isCurrent
            ? replica
                .whenReached(done.commitSeq, clock.monotonicMs() + APPLY_PATIENCE_MS)
                .catch(() => undefined)
            : undefined),
    });
    tracer?.began('forward', group, sent, outcome);
    return outcome;
  }

  private async forward(write: ForwardedWrite): Promise<CommandOutcome> {
    const { group, hops, timeoutMs, command } = write;
    const to = this.towardsLeader(group, this.options.driver.get(group)?.leader);
    this.refuseCommandBeyond(group, to, command);
    const body = encodeForwardedWrite({ ...write, hops: hops + 1, subject: this.sendable(write.subject) });
    try {
      const response = this.options.network.request(to, PeerKind.write, body, { timeoutMs });
      return decodeOutcome(await this.pending.add(group, to, response, outcomeUnknown));
    } catch (error) {
      this.remoteLeaders.forget(group, to);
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

  private sendable(subject: string | undefined): string | undefined {
    return subject !== undefined && this.options.directory.commandLevel >= SUBJECTS_LEVEL
      ? subject
      : undefined;
  }

  async read(group: GroupId, request: ReadRequest, options: ReadOptions): Promise<ReadResponse> {
    const { consistency, timeoutMs, subject } = options;
    const to = this.serverOfRead(group, options);
    if (to === undefined) {
      this.options.onUnserved(group);
      throw noLeader();
    }
    this.refuseReadBeyond(group, to, request);
    const body = encodeForwardedRead({
      group,
      timeoutMs,
      consistency,
      subject: this.sendable(subject),
      request,
    });
    const response = this.options.network.request(to, PeerKind.read, body, { timeoutMs });
    try {
      return decodeReadResponse(await this.pending.add(group, to, response, noLeader));
    } catch (error) {
      if (
        isLeaderless(error) ||
        (error instanceof StateError && error.code === 'not_ready' && !isMoved(error))
      )
        this.refusers.set(group, {
          member: to,
          untilMs: isNotCurrent(error) ? this.options.clock.monotonicMs() + SKIPPED_MS : -Infinity,
        });
      if (this.options.driver.get(group) === undefined) this.options.onUnserved(group);
      throw error;
    }
  }

  private serverOfRead(group: GroupId, options: ReadOptions): MemberId | undefined {
    const { holders, isDistant, driver, clock, network } = this.options;
    const refuser = this.refusers.get(group);
    if (refuser !== undefined && clock.monotonicMs() >= refuser.untilMs) this.refusers.delete(group);
    const replica = driver.get(group);
    if (replica !== undefined && needsLeader(replica, options) && network.connected(replica.leader))
      return replica.leader;
    // A distant follower would add its own round trip to the leader.
    const isForLeader = options.consistency.kind === 'linearizable' && holders(group).some(isDistant);
    const leader = isForLeader ? this.remoteLeaders.get(group) : undefined;
    return leader ?? this.nearestHolder(group, refuser?.member);
  }

  /** Requests for a pinned group only travel between nodes in its regions, even if a stale route has led here. */
  refuseBeyond(group: GroupId, other: MemberId): void {
    if (!this.isWithinRegions(group, other)) throw moved();
  }

  private isWithinRegions(group: GroupId, other: MemberId): boolean {
    const { regionPolicy, member } = this.options;
    return regionPolicy.allows(group, member) && regionPolicy.allows(group, other);
  }

  /** The progress of a removal contains no data of clients, and operators request it in any region. */
  private refuseReadBeyond(group: GroupId, other: MemberId, { kind }: ReadRequest): void {
    if (kind !== 'removal') this.refuseBeyond(group, other);
  }

  /** Commands of nodes, such as a freeze, may come from other regions: they contain no data of clients. */
  private refuseCommandBeyond(group: GroupId, other: MemberId, command: Uint8Array): void {
    if (!this.options.regionPolicy.isPinned(group) || this.isWithinRegions(group, other)) return;
    if (ruleOf(readForwarded(command)).sender !== 'node') throw moved();
  }

  /** Returns the status of the nearest node with a replica that responds, and is not cut off. */
  private async askHolders(group: GroupId): Promise<NodeStatus | undefined> {
    const { holders, member, ask } = this.options;
    for (const holder of holders(group)) {
      const status = holder === member ? undefined : await ask(holder);
      const replica = status?.replicas.find((one) => one.group === group);
      if (replica && replica.health !== 'cut_off' && replica.health !== 'no_leader') return status;
    }
    this.options.onUnserved(group);
    return undefined;
  }

  private nearestHolder(group: GroupId, refuser?: MemberId): MemberId | undefined {
    const holders = this.options.holders(group).filter((member) => member !== this.options.member);
    const connected = holders.filter((member) => this.options.network.connected(member));
    return connected[(connected.indexOf(refuser ?? NO_MEMBER) + 1) % connected.length] ?? holders[0];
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
    const other = this.options.handlerOf(kind);
    if (other === undefined)
      throw new StateError('invalid_request', `Unknown kind of peer request: ${kind}.`);
    return other(from, body);
  }

  private async serveWrite(from: MemberId, body: Uint8Array): Promise<Uint8Array> {
    const write = decodeForwardedWrite(body);
    const { group, hops, timeoutMs, subject, command } = write;
    const { clock, driver } = this.options;
    const replica = driver.get(group);
    this.refuseCommandBeyond(group, from, command);
    if (replica?.isLeader === true) {
      const deadlineMs = clock.monotonicMs() + timeoutMs;
      return encodeOutcome(
        await replica.proposals.submit({
          command: readForwarded(command),
          bytes: command,
          deadlineMs,
          subject,
        }),
      );
    }
    if (replica === undefined || hops >= MAX_HOPS) throw noLeader();
    return encodeOutcome(await this.forward(write));
  }

  private async serveRead(from: MemberId, body: Uint8Array): Promise<Uint8Array> {
    const read = decodeForwardedRead(body);
    this.refuseReadBeyond(read.group, from, read.request);
    const replica = this.options.driver.get(read.group);
    if (replica === undefined) throw noLeader();
    // Nodes of all releases repeat a read at another holder after this code.
    if (needsLeader(replica, read)) throw notCurrent(describeHealth(replica.health), 'no_leader');
    return encodeReadResponse(await readFrom(replica, read.request, read, this.options));
  }
}

function hideCorruption(error: unknown): never {
  throw error instanceof StateCorruption ? new Unreadable() : error;
}

/** Refuses a command that this release can't read, because it would stop every replica of this release. */
function readForwarded(bytes: Uint8Array): Command {
  try {
    const { command } = decodeCommand(bytes);
    if (ruleOf(command).sender !== 'leader') return command;
    throw new StateError('invalid_request', 'Only the leader itself can propose this command.');
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
    throw new StateError(
      'not_ready',
      'The leader runs an older release than the node that sent the write; finish the upgrade, then try again.',
      { retry_after: 1 },
    );
  }
}
