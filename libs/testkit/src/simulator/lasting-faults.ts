import { DEFAULT_GROUP } from '#replication';
import { probeWrite } from './decided-history';
import { SimulationFailure } from './failure';
import { describeHosts } from './host-description';
import type { SeededStream } from './random';
import { FAST_SYNC_MS, type SimHost } from './sim-host';
import type { WallClocks } from './wall-clocks';
import { BATCHES, OBJECTS, type World } from './world';

/** Every node must serve again within this time, while the fault continues. */
const RECOVERY_MS = 10_000;
/** The fault is left out if the cluster needs longer to recover from the earlier ones. */
const PREPARATION_MS = 3_000;
/** Less than the shortest slow sync, and more than a request takes between distant regions. */
const QUICK_MS = 250;
/** One quick probe may be luck, so a node must serve this many in a row. */
const QUICK_PROBES = 3;
/** One sync is shorter than a hung disk, and one is longer. */
const SLOW_SYNCS_MS = [300, 2_000];

export interface LastingFaultsOptions {
  readonly world: World;
  readonly random: SeededStream;
  readonly living: () => readonly SimHost[];
  readonly clocks: WallClocks;
  /** Runs the simulation until the condition is true. */
  readonly until: (holds: () => boolean) => Promise<void>;
}

/** Faults of one node or link that only end after every node has served quick writes and quick linearizable reads. */
export class LastingFaults {
  constructor(private readonly options: LastingFaultsOptions) {}

  /** Slows the disk of a leader or a follower down. */
  async slowDisk(): Promise<void> {
    const { random } = this.options;
    const [leader, follower] = await this.voters();
    if (leader === undefined || follower === undefined) return;
    const host = random.chance(0.7) ? leader : follower;
    host.syncDelayMs = random.pick(SLOW_SYNCS_MS);
    await this.expectProgress(`each sync of node ${host.member} takes ${host.syncDelayMs} ms`);
    host.syncDelayMs = 0;
  }

  /** Cuts the link between a leader and one follower. */
  async brokenLink(): Promise<void> {
    const { network } = this.options.world;
    const [leader, follower] = await this.voters();
    if (leader === undefined || follower === undefined) return;
    network.sever(leader.member, follower.member);
    await this.expectProgress(`the link between the nodes ${leader.member} and ${follower.member} is cut`);
    network.heal();
  }

  /** Ends the earlier faults that outlast the others. Returns the leader of the default group, and another voter. */
  private async voters(): Promise<readonly SimHost[]> {
    const { world, clocks, random, until } = this.options;
    for (const host of world.hosts.values()) host.slowestSyncMs = FAST_SYNC_MS;
    clocks.correct();
    const deadlineMs = world.scheduler.nowMs + PREPARATION_MS;
    await until(() => this.wholeGroup().length > 0 || world.scheduler.nowMs > deadlineMs);
    const [leader, ...followers] = this.wholeGroup();
    return leader === undefined ? [] : [leader, random.pick(followers)];
  }

  /** Returns the voters of the default group, the leader first, if they are as planned and tolerate the loss of one. */
  private wholeGroup(): readonly SimHost[] {
    const living = this.options.living().filter(({ isUp, isWhole }) => isUp && isWhole);
    const leader = living.find((host) => host.leads(DEFAULT_GROUP));
    const { voters = [], votersOutgoing = [] } = leader?.raftConfiguration(DEFAULT_GROUP) ?? {};
    const planned = leader?.node?.directory.groups.get(DEFAULT_GROUP)?.voters ?? [];
    const followers = living.filter((host) => host !== leader && voters.includes(host.member));
    const isSettled = votersOutgoing.length === 0 && voters.every((voter) => planned.includes(voter));
    return leader && isSettled && followers.length >= Math.max(2, voters.length - 1)
      ? [leader, ...followers]
      : [];
  }

  private async expectProgress(fault: string): Promise<void> {
    const { world, living, until } = this.options;
    world.note(fault);
    const deadlineMs = world.scheduler.nowMs + RECOVERY_MS;
    const served = new Set<SimHost>();
    const hosts = living();
    for (const host of hosts) this.probe(host, served, deadlineMs);
    const failing = (): readonly SimHost[] =>
      living().filter((host) => hosts.includes(host) && !served.has(host));
    await until(() => failing().length === 0 || world.scheduler.nowMs > deadlineMs);
    if (failing().length === 0) return;
    const members = failing().map(({ member }) => member);
    throw new SimulationFailure(
      `no progress at the nodes ${members.join(', ')} while ${fault}:\n${describeHosts(world.hosts.values())}`,
    );
  }

  private probe(host: SimHost, served: Set<SimHost>, deadlineMs: number, streak = 0): void {
    const { scheduler } = this.options.world;
    if (streak === QUICK_PROBES) return void served.add(host);
    if (scheduler.nowMs > deadlineMs) return;
    let hasSucceeded = false;
    scheduler.after(QUICK_MS, `probe of node ${host.member}`, () =>
      this.probe(host, served, deadlineMs, hasSucceeded ? streak + 1 : 0),
    );
    if (!host.isUp) return;
    const { engine } = host.node!;
    const ns = host.member % 2 === 0 ? OBJECTS : BATCHES;
    const options = { consistency: { kind: 'linearizable' }, timeoutMs: 1_000 } as const;
    engine
      .write(probeWrite(ns, host.member), options)
      .then(() => engine.read({ kind: 'get', ns, id: 'absent' }, options))
      .then(() => (hasSucceeded = true))
      .catch(() => undefined);
  }
}
