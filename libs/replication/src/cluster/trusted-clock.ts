import { ByteReader, ByteWriter } from '#codec';
import { type MemberId, StateError } from '#contracts';
import type { NodeTime } from '../group/log-time';
import type { Clock, Network } from '../ports';
import { PeerKind } from '../protocol/peer-kinds';
import { nodeOf, shardOf } from './shards';

export interface TrustedClockOptions {
  readonly identity: { readonly member: MemberId; readonly name: string };
  readonly clock: Omit<Clock, 'after' | 'soon'>;
  readonly network: Pick<Network, 'request' | 'connected'>;
  /** Returns the names of the cluster's members. */
  readonly members: () => ReadonlyMap<MemberId, string>;
  /** Clocks agree if they differ by at most this time. */
  readonly maxClockOffsetMs: number;
}

/** The bounds of a clock's offset from this process's elapsed time. They differ by the duration of the reading. */
interface Reading {
  readonly minMs: number;
  readonly maxMs: number;
}

const ROUND_INTERVAL_MS = 5_000;
const REQUEST_TIMEOUT_MS = 2_000;
/** A change of the own wall clock by this much starts a round at once. */
const STEP_MS = 500;
/** A single node follows a step that has lasted this long. */
const LASTING_MS = 60_000;
/** Time for which a starting member waits for more readings. */
const START_PATIENCE_MS = 2_000;
/** A wall clock that is this close is used as it is, so that timestamps match those of other programs on the machine. */
const READING_ERROR_MS = 20;
const TIME_BYTES = 6;
const NOTHING = new Uint8Array(0);

/**
 * The time by which everything expires. It advances by elapsed time.
 *
 * Invariant: in a cluster, one wall clock never moves it. It moves only as far as the wall clocks of a majority of the
 * nodes have moved, as read in one round. The shards of a node share a wall clock, and so count once.
 */
export class TrustedClock implements NodeTime {
  /** False from the start of a member until other nodes have confirmed a time. Until then, `nowMs` may be behind. */
  isSet = false;
  private offsetMs: number;
  /** The last reading of each peer's wall clock, also while the peer is away. */
  private readonly peers = new Map<MemberId, Reading>();
  /** The shortest round trip of each link since it was connected: load only ever adds to the distance. */
  private readonly roundTrips = new Map<MemberId, { ms: number; firstMs: number; lastMs: number }>();
  /** On a single node, the readings that cover the last {@link LASTING_MS}. */
  private recent: (Reading & { readonly atMs: number })[] = [];
  private lastRound = { atMs: -Infinity, ownMs: 0 };
  private patientUntilMs = Infinity;
  /** Whether the node has started with empty logs. */
  private isNew: boolean | undefined;

  constructor(private readonly options: TrustedClockOptions) {
    this.offsetMs = -this.elapsedMs();
  }

  nowMs(): number {
    const wallMs = this.options.clock.wallMs();
    const timeMs = Math.floor(this.elapsedMs() + this.offsetMs);
    return Math.abs(wallMs - timeMs) <= READING_ERROR_MS ? wallMs : timeMs;
  }

  elapsedMs(): number {
    const { clock } = this.options;
    return clock.monotonicMs() + (clock.suspendedMs?.() ?? 0);
  }

  get isAwaited(): boolean {
    return !this.isSet && this.elapsedMs() < this.patientUntilMs;
  }

  /** The time that this clock and the wall clocks of all members have reached. */
  earliestMs(): number {
    const readings = [...this.options.members().keys()].flatMap((member) => this.readingOf(member) ?? []);
    return this.elapsedMs() + Math.min(this.offsetMs, ...readings.map(({ minMs }) => minMs));
  }

  /** Like `nowMs`, but includes any step forward that no majority has contradicted. */
  latestMs(): number {
    if (this.isSet && this.majority() > 1) return this.nowMs();
    const others = this.isSet ? [] : [...this.peers.values()].map(({ maxMs }) => this.elapsedMs() + maxMs);
    return Math.floor(Math.max(this.nowMs(), this.options.clock.wallMs(), ...others));
  }

  /** Offset of a member's wall clock from this clock; 0 if that is unknown. */
  aheadMs(member = this.options.identity.member): number {
    const reading = this.isSet ? this.readingOf(member) : undefined;
    return reading === undefined ? 0 : clamp(this.offsetMs, reading) - this.offsetMs;
  }

  /** Like `aheadMs`, or the offset from the closest clock of another node if that is larger, as between two nodes. */
  deviationMs(): number {
    const { identity, members } = this.options;
    const ownMs = this.readOwn().minMs;
    const [closestMs = 0] = [...members()]
      .filter(([, name]) => nodeOf(name) !== nodeOf(identity.name))
      .flatMap(([member]) => this.peers.get(member) ?? [])
      .map((reading) => ownMs - clamp(ownMs, reading))
      .sort((left, right) => Math.abs(left) - Math.abs(right));
    return Math.abs(closestMs) > Math.abs(this.aheadMs()) ? closestMs : this.aheadMs();
  }

  /** `false` if the member's wall clock is off, and those of most voters are not. */
  mayLead(member: MemberId, voters: readonly MemberId[]): boolean {
    const isOff = (one: MemberId): boolean => Math.abs(this.aheadMs(one)) > this.options.maxClockOffsetMs;
    if (!isOff(member)) return true;
    return voters.filter((one) => this.readingOf(one) && !isOff(one)).length <= voters.length / 2;
  }

  /** The first readings of a link don't suffice: they are slow, because its nodes are still starting. */
  roundTripMs(member: MemberId): number | undefined {
    const trip = this.roundTrips.get(member);
    return trip && trip.lastMs - trip.firstMs >= ROUND_INTERVAL_MS ? trip.ms : undefined;
  }

  /** The response to a peer that requests this node's time. */
  answer(): Uint8Array {
    const writer = new ByteWriter(2 * TIME_BYTES);
    writer.u48(this.options.clock.wallMs());
    if (this.isSet) writer.u48(this.nowMs());
    return writer.finish();
  }

  peerChanged(member: MemberId, isConnected: boolean): void {
    this.roundTrips.delete(member);
    if (!isConnected) return;
    if (!this.peers.has(member)) this.patientUntilMs = this.elapsedMs() + START_PATIENCE_MS;
    this.startRound(this.isSet ? [member] : undefined);
  }

  /** `storedMs` is the newest time in this node's logs. */
  tick(storedMs: number): void {
    const [own, atMs] = [this.readOwn(), this.elapsedMs()];
    this.isNew ??= storedMs === 0;
    this.patientUntilMs = Math.min(this.patientUntilMs, atMs + START_PATIENCE_MS);
    if (this.majority() === 1) this.followAlone(own);
    else this.recent = [];
    if (!this.isSet) this.offsetMs = Math.min(own.minMs, Math.max(this.offsetMs, storedMs - atMs));
    const hasStepped = Math.abs(own.minMs - this.lastRound.ownMs) > STEP_MS;
    if (this.isSet && !hasStepped && atMs - this.lastRound.atMs < ROUND_INTERVAL_MS) return;
    this.lastRound = { atMs, ownMs: own.minMs };
    this.startRound();
  }

  private followAlone(own: Reading): void {
    // Excludes suspensions, during which no time service can correct the clock.
    const atMs = this.options.clock.monotonicMs();
    const { recent } = this;
    // The other shards get the time from the first one.
    if (!this.isSet && this.isAwaited && shardOf(this.options.identity.name) > 0) return;
    if (!this.isSet) this.moveInto(own);
    if (recent.length === 0) recent.push({ atMs, minMs: this.offsetMs, maxMs: this.offsetMs });
    recent.push({ atMs, ...own });
    while (recent[1]!.atMs <= atMs - LASTING_MS) recent.shift();
    this.moveInto(boundsOf(recent, recent.length));
  }

  /** Earlier readings never count towards a step: clocks that were wrong one after the other are not a majority. */
  private startRound(only?: readonly MemberId[]): void {
    const { identity, network, members } = this.options;
    const byNode = new Map([[nodeOf(identity.name), this.readOwn()]]);
    for (const [member, name] of members()) {
      if (member === identity.member || !network.connected(member) || only?.includes(member) === false)
        continue;
      void this.request(member).then(([wall, trusted]) => {
        if (wall === undefined) return;
        this.peers.set(member, wall);
        if (!this.isSet && trusted !== undefined) this.moveInto(trusted);
        if (!byNode.has(nodeOf(name))) this.followMajority([...byNode.set(nodeOf(name), wall).values()]);
      });
    }
  }

  private followMajority(readings: readonly Reading[]): void {
    const majority = this.majority();
    if (majority === 1 || readings.length < majority) return;
    const { maxClockOffsetMs } = this.options;
    const agreeing = readings
      .map(({ maxMs }) =>
        readings.filter((one) => one.maxMs >= maxMs && one.minMs <= maxMs + maxClockOffsetMs),
      )
      .filter(({ length }) => length >= majority);
    for (const agreed of agreeing) this.moveInto(boundsOf(agreed, majority));
    if (this.isSet || this.isAwaited) return;
    // The nodes have started with different clocks. They use the time that a majority has reached, unless that is the
    // earliest one. Only a new cluster of two has nothing else: no third node, and no log to continue from.
    if (readings.length === majority && !(this.isNew && this.nodeCount() === 2)) return;
    const { minMs } = boundsOf(readings, majority);
    this.moveInto({ minMs, maxMs: minMs });
  }

  /** Moves as little as possible, so that slow responses don't disturb a right clock. */
  private moveInto(bounds: Reading): void {
    this.offsetMs = clamp(this.isSet ? this.offsetMs : this.readOwn().minMs, bounds);
    this.isSet = true;
  }

  /** Returns the peer's wall clock and, if it has one, its trusted clock. Returns neither without a response. */
  private async request(member: MemberId): Promise<readonly Reading[]> {
    const { network } = this.options;
    const sentMs = this.elapsedMs();
    try {
      const body = await network.request(member, PeerKind.time, NOTHING, { timeoutMs: REQUEST_TIMEOUT_MS });
      const lastMs = this.elapsedMs();
      const { ms = Infinity, firstMs = lastMs } = this.roundTrips.get(member) ?? {};
      if (network.connected(member))
        this.roundTrips.set(member, { ms: Math.min(ms, lastMs - sentMs), firstMs, lastMs });
      const reader = new ByteReader(body);
      const times = body.length > TIME_BYTES ? [reader.u48(), reader.u48()] : [reader.u48()];
      return times.map((timeMs) => readBetween(sentMs, timeMs, lastMs));
    } catch (error) {
      // The first release reports no time, and writes must continue during an upgrade from it.
      const isUnsupported = error instanceof StateError && error.code === 'invalid_request';
      if (isUnsupported && !this.isSet && !this.isAwaited) this.moveInto(this.readOwn());
      return [];
    }
  }

  private majority(): number {
    return Math.floor(this.nodeCount() / 2) + 1;
  }

  private nodeCount(): number {
    const { identity, members } = this.options;
    return new Set([identity.name, ...members().values()].map(nodeOf)).size;
  }

  private readingOf(member: MemberId): Reading | undefined {
    return member === this.options.identity.member ? this.readOwn() : this.peers.get(member);
  }

  private readOwn(): Reading {
    return readBetween(this.elapsedMs(), this.options.clock.wallMs(), this.elapsedMs());
  }
}

/** Clocks round down to milliseconds. */
const readBetween = (beforeMs: number, timeMs: number, afterMs: number): Reading => ({
  minMs: timeMs - afterMs,
  maxMs: timeMs + 1 - beforeMs,
});

const clamp = (ms: number, { minMs, maxMs }: Reading): number => Math.min(Math.max(ms, minMs), maxMs);

/** `count` readings are at or above the lower bound, and `count` are at or below the upper one. */
function boundsOf(readings: readonly Reading[], count: number): Reading {
  return {
    minMs: Float64Array.from(readings, ({ minMs }) => minMs).sort()[readings.length - count]!,
    maxMs: Float64Array.from(readings, ({ maxMs }) => maxMs).sort()[count - 1]!,
  };
}
