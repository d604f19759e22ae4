import type { MemberId } from '#contracts';
import { DEFAULT_GROUP } from '#replication';
import { diskError } from '../sim-disk';
import { flipBit, loseNewestRecords } from './log-corruption';
import type { Membership } from './membership';
import type { SeededStream } from './random';
import { sendGrowingPatch, sendNewerCommand } from './refused-requests';
import { FAST_SYNC_MS, type SimHost } from './sim-host';
import type { WallClocks } from './wall-clocks';
import type { World } from './world';

/**
 * All kinds of faults. Each run enables a random subset, so that combinations of few faults are tested too (swarm
 * testing).
 */
export const FAULTS = [
  'kill',
  'powerLoss',
  'crashAtDisk',
  'crashAll',
  'stop',
  'pause',
  'isolate',
  'oneWayCut',
  'split',
  'badLinks',
  'clockJump',
  'slowDisk',
  'diskError',
  'diskFull',
  'bitRot',
  'flushState',
  'join',
  'remove',
  'loseMachine',
  'stallLeader',
  'hungDisk',
  'missingLog',
  'growingPatch',
  'newerCommand',
  'lostRecords',
  'missingVolume',
  'allClocksJump',
] as const;
export type Fault = (typeof FAULTS)[number];

/** Injects the faults of one run, one after the other. Each fault has its own end. */
export class Faults {
  private active = true;

  constructor(
    private readonly world: World,
    private readonly parts: { readonly membership: Membership; readonly clocks: WallClocks },
    private readonly random: SeededStream,
    private readonly enabled: readonly Fault[],
    private readonly meanPauseMs: number,
  ) {}

  start(): void {
    this.planNext();
  }

  /** Stops injecting faults and repairs everything that can be repaired. */
  end(): void {
    this.active = false;
    const { world } = this;
    world.network.heal();
    Object.assign(world.quality, GOOD_LINKS);
    for (const host of world.hosts.values()) {
      host.crashAtDisk = undefined;
      host.repairDisks();
      host.goOn();
    }
  }

  private planNext(): void {
    const { world, random, meanPauseMs } = this;
    world.scheduler.after(random.between(0, 2 * meanPauseMs), 'next fault', () => {
      if (!this.active) return;
      this.strike(random.pick(this.enabled));
      this.planNext();
    });
  }

  private strike(fault: Fault): void {
    const { world, random } = this;
    const { membership, clocks } = this.parts;
    const host = random.pick([...world.hosts.values()]);
    world.note(`${fault} at node ${host.member}`);
    switch (fault) {
      case 'kill':
        return world.crash(host, { power: false, downMs: this.downMs() });
      case 'powerLoss':
        return world.crash(host, { power: true, downMs: this.downMs() });
      case 'crashAtDisk':
        host.crashAtDisk = random.pick(['before', 'after']);
        return;
      case 'crashAll':
        for (const one of world.hosts.values()) world.crash(one, { power: true, downMs: this.downMs() });
        return;
      case 'stop':
        return host.stop();
      case 'pause':
        return host.pause(random.between(10, 1_500));
      case 'isolate':
        return this.cut((from, to) => from === host.member || to === host.member);
      case 'oneWayCut':
        return random.chance(0.5)
          ? this.cut((from) => from === host.member)
          : this.cut((_from, to) => to === host.member);
      case 'split':
        return this.split();
      case 'badLinks':
        return this.badLinks();
      case 'clockJump':
        return clocks.stepOne(host, random);
      case 'allClocksJump':
        return clocks.stepAll(random.between(-300_000, 300_000));
      case 'slowDisk':
        host.slowestSyncMs = random.between(20, 300);
        return this.later(2_000, 'slow disk recovers', () => (host.slowestSyncMs = FAST_SYNC_MS));
      case 'diskError':
        return this.failDisk(host);
      case 'diskFull':
        host.disk.capacityBytes = host.disk.usedBytes + random.below(40_000);
        return this.later(1_500, 'full disk has free space again', () => host.repairDisks());
      case 'bitRot':
        if (host.isWhole && membership.isSound()) host.damaged = flipBit(host.disk, random);
        return;
      case 'lostRecords':
        return this.loseRecords(host);
      case 'missingVolume':
        return membership.startWithoutVolume(host, this.downMs());
      case 'join':
        return membership.grow();
      case 'remove':
        return membership.removeOne();
      case 'loseMachine':
        return membership.lose(host);
      case 'stallLeader':
        return this.stallLeader();
      case 'hungDisk':
        host.isDiskHung = true;
        return this.later(3_000, 'hung disk responds again', () => (host.isDiskHung = false));
      case 'missingLog':
        return this.hideLog(host);
      case 'growingPatch':
        if (host.isUp) void sendGrowingPatch(world, host);
        return;
      case 'newerCommand':
        return sendNewerCommand(world, host);
      case 'flushState':
        for (const store of host.openStores.values()) void store.flush();
        return;
    }
  }

  private downMs(): number {
    return this.random.chance(0.2) ? this.random.between(500, 3_000) : this.random.between(1, 400);
  }

  private later(withinMs: number, what: string, act: () => void): void {
    const { world, random } = this;
    world.scheduler.after(random.between(withinMs / 10, withinMs), what, () => {
      if (this.active) act();
    });
  }

  private cut(isCut: (from: MemberId, to: MemberId) => boolean): void {
    const members = [...this.world.hosts.keys()];
    for (const from of members) {
      for (const to of members) if (from !== to && isCut(from, to)) this.world.network.cut(from, to);
    }
    this.later(2_500, 'cut links recover', () => this.world.network.heal());
  }

  /**
   * Cuts off a leader and pauses its process, long enough for the others to elect a successor. When the process
   * resumes, it still assumes that it leads, and must not act on its outdated state.
   */
  private stallLeader(): void {
    const { world, random } = this;
    const leader = [...world.hosts.values()].find((host) => host.leads(DEFAULT_GROUP));
    if (leader === undefined) return;
    leader.pause(random.between(300, 1_000));
    this.cut((from, to) => from === leader.member || to === leader.member);
  }

  private split(): void {
    const left = new Set([...this.world.hosts.keys()].filter(() => this.random.chance(0.5)));
    this.cut((from, to) => left.has(from) !== left.has(to));
  }

  private badLinks(): void {
    const { world, random } = this;
    world.quality.maxDelayMs = random.between(5, 120);
    world.quality.dropShare = random.pick([0, 0.02, 0.2]);
    world.quality.duplicateShare = random.pick([0, 0.05, 0.2]);
    world.quality.reorderShare = random.pick([0, 0.05, 0.2]);
    this.later(3_000, 'bad links recover', () => Object.assign(world.quality, GOOD_LINKS));
  }

  /** Lets one of the next disk operations fail. The process must then exit. */
  private failDisk(host: SimHost): void {
    const { disk } = host;
    let countdown = this.random.below(6);
    disk.inject = ({ kind }) => {
      if (kind === 'freeBytes' || countdown-- > 0) return undefined;
      disk.inject = undefined;
      this.world.note(`node ${host.member}: ${kind} fails`);
      return diskError('EIO');
    };
  }

  /** Restarts a node without the volume of its log, as after a mounting error. */
  private hideLog(host: SimHost): void {
    if (!host.isUp || !host.hasBegun) return;
    this.world.crash(host, { power: false, downMs: this.downMs() });
    host.hideLog();
  }

  /**
   * Restarts a node without the end of its log. Often, another follower is first cut off from the leader. It lacks the same
   * entries then, and the two must not elect each other.
   */
  private loseRecords(host: SimHost): void {
    const { world, random } = this;
    const others = [...world.hosts.values()].filter((one) => one !== host && one.isUp);
    const leader = others.find((one) => one.leads(DEFAULT_GROUP));
    if (leader !== undefined && random.chance(0.7)) {
      const { member: lagging } = random.pick(others);
      this.cut(
        (...link) => link.includes(leader.member) && link.includes(lagging) && !link.includes(host.member),
      );
    }
    this.later(200, 'a log loses records', () => {
      if (!host.isUp || !host.isWhole || !this.parts.membership.isSound()) return;
      world.crash(host, { power: true, downMs: this.downMs() });
      host.damaged = loseNewestRecords(host.disk, random);
    });
  }
}

export const GOOD_LINKS = {
  minDelayMs: 0.2,
  maxDelayMs: 3,
  dropShare: 0,
  duplicateShare: 0,
  reorderShare: 0,
};

/** Links between distant regions. */
export const SLOW_LINKS = { ...GOOD_LINKS, minDelayMs: 4, maxDelayMs: 8 };
