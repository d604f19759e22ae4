import { StateError } from '#contracts';
import { NO_SETTINGS } from '#replication';
import { PROBE_ID, probeWrite } from './decided-history';
import { SimulationFailure } from './failure';
import { changeRate } from './host-clock';
import type { SeededStream } from './random';
import type { SimHost } from './sim-host';
import { OBJECTS, type World } from './world';

const LOOK_EVERY_MS = 100;
/** The settings can't change while the cluster's configuration has no leader. */
const ATTEMPTS = 50;
const MEAN_REST_MS = 500;
/** Long enough for an election, and for writes through the successor. */
const STRANDED_MS = 800;
const SUCCESSOR_EVERY_MS = 5;
/** The documented bound: no clock is more than 10% fast or slow. */
const [SLOWEST, FASTEST] = [0.9, 1.1];
const BEYOND_THE_BOUND = 0.2;
const TIMEOUT = { timeoutMs: STRANDED_MS };
const READ = { ...TIMEOUT, consistency: { kind: 'linearizable' } } as const;

/**
 * In runs with distance: cuts off a leader that holds a lease, writes through its successor as early as possible, and
 * then reads from it. Its clock is as slow, and the others are as fast, as leases allow.
 */
export class StrandedLeaders {
  /** Number of leaders that are still to be stranded. */
  private remaining = Infinity;
  private isRunning = false;

  constructor(
    private readonly world: World,
    private readonly random: SeededStream,
  ) {}

  start(): void {
    this.isRunning = true;
    this.search(LOOK_EVERY_MS, ATTEMPTS);
  }

  end(): void {
    this.remaining = 0;
  }

  get isDone(): boolean {
    return !this.isRunning;
  }

  /** Strands one more leader. Without other faults, its successor is elected while the lease could still be valid. */
  startOnce(): void {
    this.remaining = 1;
    this.start();
  }

  private search(afterMs: number, attempts: number): void {
    this.world.scheduler.after(afterMs, 'search for a leader with a lease', () => {
      this.isRunning = this.remaining > 0 && attempts > 0;
      if (!this.isRunning) return;
      const leader = this.leader();
      if (leader?.node?.directory.settingsOf(OBJECTS)?.reads === 'lease') return this.strandSoon(leader);
      if (leader !== undefined) this.turnLeaseOn(leader);
      this.search(LOOK_EVERY_MS, attempts - 1);
    });
  }

  private turnLeaseOn(host: SimHost): void {
    const { directory, engine } = host.node!;
    const settings = directory.namespaces.get(OBJECTS)?.settings ?? NO_SETTINGS;
    this.tolerating([host], engine.namespaces.set(OBJECTS, { ...settings, reads: 'lease' }));
  }

  /** The leader needs a moment to get its first lease. */
  private strandSoon(leader: SimHost): void {
    const { world, random } = this;
    world.scheduler.after(random.between(2, 4) * LOOK_EVERY_MS, 'a leader is stranded', () => {
      if (this.remaining === 0) return this.search(0, 0);
      this.strand(leader);
      const restMs = --this.remaining === 0 ? 1 : random.between(1, 2 * MEAN_REST_MS);
      this.search(STRANDED_MS + restMs, ATTEMPTS);
    });
  }

  private strand(leader: SimHost): void {
    const { world, random } = this;
    const { scheduler, network } = world;
    world.note(`node ${leader.member} is cut off while it holds a lease`);
    const leaderRate = world.bug === 'driftBeyondBound' ? BEYOND_THE_BOUND : SLOWEST;
    for (const host of world.hosts.values()) {
      const { clockError, member } = host;
      const { secondLength } = clockError;
      changeRate(clockError, scheduler.nowMs, 1 / (host === leader ? leaderRate : FASTEST));
      scheduler.after(STRANDED_MS, 'clock recovers', () =>
        changeRate(clockError, scheduler.nowMs, secondLength),
      );
      if (host === leader) continue;
      network.cut(member, leader.member);
      network.cut(leader.member, member);
    }
    // A leader that runs steps down after an election timeout. After a pause, only its lease protects the readers.
    if (random.chance(0.7)) leader.pause(STRANDED_MS);
    this.awaitSuccessor(leader, scheduler.nowMs + STRANDED_MS);
    scheduler.after(STRANDED_MS, 'cut links recover', () => network.heal());
  }

  private awaitSuccessor(old: SimHost, untilMs: number): void {
    const { scheduler } = this.world;
    if (scheduler.nowMs > untilMs) return;
    const successor = this.leader(old);
    if (successor !== undefined) return this.tolerating([successor, old], this.compare(successor, old));
    scheduler.after(SUCCESSOR_EVERY_MS, 'search for a successor', () => this.awaitSuccessor(old, untilMs));
  }

  private async compare(successor: SimHost, old: SimHost): Promise<void> {
    const written = await successor.node!.engine.write(probeWrite(OBJECTS, successor.member), TIMEOUT);
    if (written.kind !== 'done' || !old.isUp) return;
    old.goOn();
    const { commitSeq } = await old.node!.engine.read({ kind: 'get', ns: OBJECTS, id: PROBE_ID }, READ);
    if (commitSeq >= written.commitSeq) return;
    throw new SimulationFailure(
      `stale read: node ${old.member} read at position ${commitSeq} after a write at ${written.commitSeq}`,
    );
  }

  private leader(except?: SimHost): SimHost | undefined {
    const { hosts } = this.world;
    const group = this.world.homeOf(OBJECTS);
    return [...hosts.values()].find((host) => host !== except && host.hasRunFor(0) && host.leads(group));
  }

  /** Requests may be refused, and may fail in any way once a process has ended. */
  private tolerating(hosts: readonly SimHost[], requests: Promise<unknown>): void {
    const lives = hosts.map(({ life }) => life);
    requests.catch((error: unknown) => {
      if (!(error instanceof StateError) && lives.every((life) => life?.alive)) this.world.broken(error);
    });
  }
}
