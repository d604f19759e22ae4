import { CodecError } from '#codec';
import { StateError, type MemberId } from '#contracts';
import type { Network, NetworkHandlers } from '#replication';
import type { SeededStream } from './random';
import type { Life, Scheduler } from './scheduler';

/** The quality of the links. Faults change it during the run. */
export interface LinkQuality {
  minDelayMs: number;
  maxDelayMs: number;
  /** Shares of frames. TCP neither duplicates nor reorders frames, but Raft must tolerate both. */
  dropShare: number;
  duplicateShare: number;
  reorderShare: number;
}

interface Direction {
  cut: boolean;
  /** Whether the sender has noticed the cut. */
  closed: boolean;
  lastArrivalMs: number;
  distanceMs: number;
  bottleneck?: Bottleneck;
}

/** Limits the rate of one direction. All lanes share its queue, so a transfer can delay heartbeats. */
export class Bottleneck {
  carriedBytes = 0;
  longestWaitMs = 0;
  private busyUntilMs = 0;

  constructor(private readonly bytesPerSecond: number) {}

  /** Returns the time at which a frame has passed. */
  pass(nowMs: number, bytes: number): number {
    this.carriedBytes += bytes;
    this.longestWaitMs = Math.max(this.longestWaitMs, this.busyUntilMs - nowMs);
    this.busyUntilMs = Math.max(nowMs, this.busyUntilMs) + (1_000 * bytes) / this.bytesPerSecond;
    return this.busyUntilMs;
  }
}

interface Outstanding {
  readonly from: Life;
  readonly to: Life;
  readonly reject: (error: Error) => void;
}

interface Attached {
  readonly life: Life;
  readonly accepts: (from: MemberId) => boolean;
  handlers: NetworkHandlers | undefined;
}

export interface SimNetworkOptions {
  readonly scheduler: Scheduler;
  readonly random: SeededStream;
  readonly quality: LinkQuality;
  /** Returns the delay that the distance between two nodes adds to every frame. */
  readonly distanceMs: (from: MemberId, to: MemberId) => number;
  /** Called for every frame, request and response when its sender sends it. A response has no kind. */
  readonly inspect: (from: MemberId, to: MemberId, kind: number | undefined, body: Uint8Array) => void;
  /** Called when a peer's request fails with an error that no client may see. */
  readonly onBroken: (error: unknown) => void;
}

const FIRST_RECONNECT_MS = 5;
/** Four election timeouts, as in a real cluster. */
const SILENCE_MS = 800;

/**
 * All links of a simulated cluster. Without faults, the frames of a link arrive in order. A frame may be lost,
 * delayed, duplicated, or overtaken by a later one, as after a reconnection. A request gets one response, is rejected
 * before it is sent, or ends in a timeout with an unknown outcome.
 */
export class SimNetwork {
  /** Lets a test see all bytes that nodes send. */
  tap: ((from: MemberId, to: MemberId, body: Uint8Array) => void) | undefined;
  private readonly attached = new Map<MemberId, Attached>();
  private readonly directions = new Map<string, Direction>();
  private readonly outstanding = new Set<Outstanding>();

  constructor(private readonly options: SimNetworkOptions) {}

  /** Returns the network for one process of a node. */
  attach(member: MemberId, life: Life, accepts: (from: MemberId) => boolean): Network {
    const here: Attached = { life, accepts, handlers: undefined };
    this.attached.set(member, here);
    return {
      send: (to, kind, parts) => this.send(member, life, to, kind, parts),
      request: (to, kind, body, { timeoutMs }) => this.request(member, life, to, kind, body, timeoutMs),
      setPeers: () => undefined,
      setHandlers: (handlers) => {
        here.handlers = handlers;
        this.options.scheduler.after(FIRST_RECONNECT_MS, 'links up', () => this.announce(member, true), life);
      },
      connected: (to) => this.isConnected(member, life, to),
      close: () => {
        if (this.attached.get(member) === here) this.attached.delete(member);
        return Promise.resolve();
      },
    };
  }

  /** Breaks the links of a process that has ended. Requests that wait for its responses soon fail. */
  detach(member: MemberId, life: Life): void {
    if (this.attached.get(member)?.life === life) this.attached.delete(member);
    for (const waiting of this.outstanding) {
      if (waiting.from === life) this.outstanding.delete(waiting);
      if (waiting.to !== life) continue;
      this.outstanding.delete(waiting);
      const reject = (): void => waiting.reject(linkBroken());
      this.options.scheduler.after(this.delayMs(), 'request fails with its link', reject, waiting.from);
    }
    this.announce(member, false);
  }

  /** Gives one direction of a link another distance, and a limited rate. */
  shape(from: MemberId, to: MemberId, distanceMs: number, bottleneck: Bottleneck): void {
    Object.assign(this.direction(from, to), { distanceMs, bottleneck });
  }

  cut(from: MemberId, to: MemberId): void {
    this.direction(from, to).cut = true;
  }

  /** Cuts both directions of a link. Unlike after {@link cut}, its ends notice the silence and close it. */
  sever(one: MemberId, other: MemberId): void {
    for (const [from, to] of [
      [one, other],
      [other, one],
    ] as const) {
      this.cut(from, to);
      this.options.scheduler.after(SILENCE_MS, `link ${from}>${to} closes`, () => {
        if (this.direction(from, to).cut) this.setClosed(from, to, true);
      });
    }
  }

  heal(): void {
    for (const direction of this.directions.values()) direction.cut = false;
    for (const from of this.attached.keys())
      for (const to of this.attached.keys()) if (this.isClosed(from, to)) this.setClosed(from, to, false);
    // Nodes that are down get no notice.
    for (const direction of this.directions.values()) direction.closed = false;
  }

  private isClosed(from: MemberId, to: MemberId): boolean {
    return this.directions.get(`${from}>${to}`)?.closed === true;
  }

  private setClosed(from: MemberId, to: MemberId, closed: boolean): void {
    this.direction(from, to).closed = closed;
    const here = this.attached.get(from);
    if (here?.life.alive !== true) return;
    for (const waiting of this.outstanding) {
      if (!closed || waiting.from !== here.life || waiting.to.owner !== to) continue;
      this.outstanding.delete(waiting);
      waiting.reject(linkBroken());
    }
    here.handlers?.onPeer(to, !closed);
  }

  private announce(member: MemberId, connected: boolean): void {
    for (const [other, { life, handlers }] of this.attached) {
      if (other === member || !life.alive) continue;
      handlers?.onPeer(member, connected);
      if (connected) this.attached.get(member)?.handlers?.onPeer(other, true);
    }
  }

  private isConnected(from: MemberId, life: Life, to: MemberId): boolean {
    const target = this.attached.get(to);
    if (!life.alive || target === undefined || !target.life.alive || this.isClosed(from, to)) return false;
    return target.accepts(from) && this.attached.get(from)?.accepts(to) === true;
  }

  private send(
    from: MemberId,
    life: Life,
    to: MemberId,
    kind: number,
    parts: readonly Uint8Array[],
  ): boolean {
    if (!life.alive) return false;
    const body = joined(parts);
    this.options.inspect(from, to, kind, body);
    if (!this.isConnected(from, life, to)) return false;
    const { random, quality } = this.options;
    this.occupy(from, to, body);
    this.carry(from, to, `frame ${from}>${to}`, (target) => target.onMessage(from, kind, body.slice()));
    if (random.chance(quality.duplicateShare)) {
      const late = (target: NetworkHandlers): void => target.onMessage(from, kind, body.slice());
      this.carry(from, to, `frame ${from}>${to} (duplicate)`, late);
    }
    return true;
  }

  private request(
    from: MemberId,
    life: Life,
    to: MemberId,
    kind: number,
    body: Uint8Array,
    timeoutMs: number,
  ): Promise<Uint8Array> {
    const { scheduler } = this.options;
    const target = this.attached.get(to);
    if (target === undefined || !this.isConnected(from, life, to)) return Promise.reject(neverLeft());
    this.options.inspect(from, to, kind, body);
    return new Promise((resolve, reject) => {
      const waiting: Outstanding = { from: life, to: target.life, reject };
      this.outstanding.add(waiting);
      const settle = (act: () => void): void => {
        if (!this.outstanding.delete(waiting)) return;
        act();
      };
      const answer = (what: string, act: () => void): void => {
        this.carryTo(life, this.direction(to, from), what, () => settle(act));
      };
      scheduler.after(timeoutMs, 'request timeout', () => settle(() => reject(linkBroken())), life);
      this.carry(from, to, `request ${from}>${to}`, (handlers) => {
        const done = (bytes: Uint8Array): void => {
          this.options.inspect(to, from, undefined, bytes);
          this.occupy(to, from, bytes);
          answer(`response ${to}>${from}`, () => resolve(bytes.slice()));
        };
        const failed = (error: Error): void => {
          // A peer of a newer release may send requests that this node can't parse.
          if (!(error instanceof StateError || error instanceof CodecError)) this.options.onBroken(error);
          answer(`rejection ${to}>${from}`, () => reject(error));
        };
        handlers.onRequest(from, kind, body.slice()).then(done, failed);
      });
    });
  }

  /** Frames arrive in order, so this delays the next frame and all behind it. */
  private occupy(from: MemberId, to: MemberId, body: Uint8Array): void {
    const direction = this.direction(from, to);
    if (direction.bottleneck === undefined || direction.cut) return;
    const passedMs = direction.bottleneck.pass(this.options.scheduler.nowMs, body.length);
    direction.lastArrivalMs = Math.max(direction.lastArrivalMs, passedMs + direction.distanceMs);
  }

  private carry(from: MemberId, to: MemberId, what: string, arrive: (target: NetworkHandlers) => void): void {
    const target = this.attached.get(to);
    if (target === undefined) return;
    this.carryTo(target.life, this.direction(from, to), what, () => {
      if (target.handlers !== undefined) arrive(target.handlers);
    });
  }

  private carryTo(life: Life, direction: Direction, what: string, arrive: () => void): void {
    const { scheduler, random, quality } = this.options;
    if (direction.cut || random.chance(quality.dropShare)) return;
    let atMs = scheduler.nowMs + this.delayMs() + direction.distanceMs;
    if (random.chance(quality.reorderShare)) atMs += 3 * quality.maxDelayMs;
    else atMs = direction.lastArrivalMs = Math.max(atMs, direction.lastArrivalMs);
    scheduler.after(atMs - scheduler.nowMs, what, arrive, life);
  }

  private delayMs(): number {
    const { random, quality } = this.options;
    return random.between(quality.minDelayMs, quality.maxDelayMs);
  }

  private direction(from: MemberId, to: MemberId): Direction {
    const key = `${from}>${to}`;
    let direction = this.directions.get(key);
    if (direction === undefined) {
      direction = {
        cut: false,
        closed: false,
        lastArrivalMs: 0,
        distanceMs: this.options.distanceMs(from, to),
      };
      this.directions.set(key, direction);
    }
    return direction;
  }
}

function joined(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const body = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    body.set(part, at);
    at += part.length;
  }
  return body;
}

function linkBroken(): StateError {
  return new StateError('timeout', 'The link broke or the response took too long; the outcome is unknown.');
}

function neverLeft(): StateError {
  return new StateError('no_leader', 'The peer is not connected.', { retry_after: 1 });
}
