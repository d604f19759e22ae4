import { ByteReader, ByteWriter } from '#codec';
import type { MemberId } from '#contracts';
import { handLeadershipOver } from '../group/hand-over';
import type { Replica } from '../group/replica';
import type { Clock, Network } from '../ports';
import { PeerKind } from '../protocol/peer-kinds';

export interface ComparedClockOptions {
  readonly member: MemberId;
  readonly clock: Clock;
  readonly network: Pick<Network, 'request' | 'connected'>;
  /** Largest offset at which a node may lead. */
  readonly maxOffsetMs: number;
  /** Called with the offset when this node's clock is off by too much, and with 0 when it no longer is. */
  readonly onOff: (offsetMs: number) => void;
}

const ASK_INTERVAL_MS = 5_000;
/** A reading is wrong by half of its round trip at most. */
const ASK_TIMEOUT_MS = 1_000;
/** The first readings of a link are slow, because its nodes are still starting. */
const ROUND_TRIP_READINGS = 3;

/**
 * This node's clock, compared with the clocks of its peers. Commands carry the time of their leader, and the log's time
 * never goes back: one leader whose clock is a year ahead would end every TTL and lease of that year. So a node whose
 * clock most voters of a group disagree with doesn't lead that group, unless no other voter can be elected. Where no
 * majority agrees on another time, as with one or two voters, any of them may lead.
 *
 * While its clock is off, the node uses the median of its peers' clocks, so that commands which it still proposes until
 * another node leads have the right time as well.
 */
export class ComparedClock implements Clock {
  /** Wall clocks of connected peers, as offsets from this node's monotonic clock. */
  private readonly peers = new Map<MemberId, number>();
  /** The shortest round trip of each link since it was connected: load only ever adds to the distance. */
  private readonly roundTrips = new Map<MemberId, { readonly ms: number; readonly readings: number }>();
  private offsetMs: number;
  private askedMs = -Infinity;
  private isOff = false;

  constructor(private readonly options: ComparedClockOptions) {
    this.offsetMs = this.ownOffsetMs();
  }

  wallMs(): number {
    return Math.round(this.options.clock.monotonicMs() + this.offsetMs);
  }

  monotonicMs(): number {
    return this.options.clock.monotonicMs();
  }

  after(delayMs: number, task: () => void): () => void {
    return this.options.clock.after(delayMs, task);
  }

  soon(task: () => void): void {
    this.options.clock.soon(task);
  }

  /** Offset of this node's clock from the median of its peers' clocks; 0 without peers. */
  get aheadMs(): number {
    const others = [...this.peers.values()].sort((left, right) => left - right);
    const median = others[Math.floor(others.length / 2)];
    return median === undefined ? 0 : this.ownOffsetMs() - median;
  }

  /** `false` if a majority of the voters agree on a time that the member's clock is too far from. */
  mayLead(member: MemberId, voters: readonly MemberId[]): boolean {
    const { maxOffsetMs } = this.options;
    const own = this.offsetOf(member);
    if (own === undefined) return true;
    const others = voters
      .map((voter) => this.offsetOf(voter))
      .filter((offset) => offset !== undefined && Math.abs(offset - own) > maxOffsetMs)
      .sort((left, right) => left! - right!) as number[];
    const span = Math.floor(voters.length / 2);
    return !others.some((offset, at) => (others[at + span] ?? Infinity) - offset <= maxOffsetMs);
  }

  roundTripMs(member: MemberId): number | undefined {
    const { ms, readings = 0 } = this.roundTrips.get(member) ?? {};
    return readings >= ROUND_TRIP_READINGS ? ms : undefined;
  }

  /** The response to a peer that requests this node's time. */
  answer(): Uint8Array {
    const writer = new ByteWriter(6);
    writer.u48(this.options.clock.wallMs());
    return writer.finish();
  }

  peerChanged(member: MemberId, connected: boolean): void {
    this.roundTrips.delete(member);
    if (connected) void this.ask(member);
    else this.peers.delete(member);
  }

  /** Hands over the groups that this node must not lead, and uses the wall clock unless some group disputes it. */
  tick(replicas: readonly Replica[]): void {
    const nowMs = this.monotonicMs();
    if (nowMs - this.askedMs >= ASK_INTERVAL_MS) {
      this.askedMs = nowMs;
      const voters = new Set(replicas.flatMap(({ configuration }) => configuration.voters));
      voters.delete(this.options.member);
      for (const voter of voters) void this.ask(voter);
    }
    const disputed = replicas.filter((replica) => !replica.mayLead());
    for (const replica of disputed) handLeadershipOver(replica);
    const isOff = disputed.length > 0;
    this.offsetMs = this.ownOffsetMs() - (isOff ? this.aheadMs : 0);
    if (isOff !== this.isOff) this.options.onOff(isOff ? this.aheadMs : 0);
    this.isOff = isOff;
  }

  private async ask(member: MemberId): Promise<void> {
    const { network } = this.options;
    const sentMs = this.monotonicMs();
    try {
      const body = await network.request(member, PeerKind.time, NOTHING, { timeoutMs: ASK_TIMEOUT_MS });
      const wallMs = new ByteReader(body).u48();
      if (!network.connected(member)) return;
      const nowMs = this.monotonicMs();
      this.peers.set(member, wallMs - (sentMs + nowMs) / 2);
      const { ms = Infinity, readings = 0 } = this.roundTrips.get(member) ?? {};
      this.roundTrips.set(member, { ms: Math.min(ms, nowMs - sentMs), readings: readings + 1 });
    } catch {
      // Nodes of earlier versions refuse the request, and the clock of an unreachable node doesn't count.
      this.peers.delete(member);
    }
  }

  private offsetOf(member: MemberId): number | undefined {
    return member === this.options.member ? this.ownOffsetMs() : this.peers.get(member);
  }

  private ownOffsetMs(): number {
    const { clock } = this.options;
    return clock.wallMs() - clock.monotonicMs();
  }
}

const NOTHING = new Uint8Array(0);
