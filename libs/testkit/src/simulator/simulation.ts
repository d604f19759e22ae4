import { memberId, type GroupId, type MemberId, type NodeName, type WhereCondition } from '#contracts';
import { readApplied } from '#state-machine';
import {
  DEFAULT_GROUP,
  PeerKind,
  homeOf,
  type NodeTuning,
  type FoundingMember,
  type NodeIdentity,
} from '#replication';
import { LogCorruption } from '#wal';
import { RegionRule } from './region-rule';
import { Clients } from './clients';
import { DecidedHistory, probeWrite } from './decided-history';
import { SimulationFailure, isDiskFailure } from './failure';
import { compareStates } from './final-judgement';
import { TRUNK } from './fork-rules';
import { Forking } from './forking';
import type { ForkSights } from './forking-client';
import { FreezeRule } from './freeze-rule';
import { FAULTS, Faults, GOOD_LINKS, SLOW_LINKS, type Fault } from './faults';
import { Moves, ROAMING } from './moves';
import { FORK_BUGS, PLACEMENT_BUGS, REVEALING_FAULTS, RUN_BUGS, type SimulatedBug } from './planted-bugs';
import { SeededStream } from './random';
import { describeHosts } from './host-description';
import { IndexOperator } from './index-operator';
import { LastingFaults } from './lasting-faults';
import { LostRegion } from './lost-region';
import { Membership } from './membership';
import { haveAppliedAll, haveAppliedThrough } from './applied-all';
import { DISTANCE, SHORT_STEPS, SMALL_CHUNKS } from './node-settings';
import { Running } from './running';
import { SafetyRules } from './safety-rules';
import type { IndexSights } from './index-rule';
import { Scheduler, drained, type Occurrence } from './scheduler';
import { ProcessKilled, SimHost } from './sim-host';
import { SimBus } from './sim-bus';
import { SimNetwork } from './sim-network';
import { StrandedLeaders } from './stranded-leaders';
import { TaskWorkers } from './task-workers';
import { Pool } from './tenants/pool';
import { TENANT_PREFIX, Tenants } from './tenants/tenants';
import { Trace } from './trace';
import { drawTraits, type Trait } from './traits';
import { Traveler } from './traveler';
import { ORIGIN } from './triggers/definitions';
import { Waking } from './triggers/waking';
import { WallClocks } from './wall-clocks';
import { WatchingClient } from './watching-client';
import { BATCHES, OBJECTS, type World } from './world';

/** A condition that few bodies meet. */
const LARGE: readonly WhereCondition[] = [{ text: '$.size', path: ['size'], operator: 'gte', value: 2 }];

export interface SimulationOptions {
  readonly seed: number;
  /** Number of events with faults. The events until the cluster has settled afterwards are not included. */
  readonly steps: number;
  readonly bug?: SimulatedBug;
  /** Whether the nodes are in several regions and namespaces move between them; by default in every fourth seed. */
  readonly regional?: boolean;
  /** Whether its regions are far apart, so that leaders follow their callers. Implies `regional`. */
  readonly distant?: boolean;
  /** Whether tenants below a pinned prefix replace the other clients. See `simulateTenants`. */
  readonly tenants?: boolean;
  /** Whether a pool of workers serves some of these tenants. */
  readonly pool?: boolean;
  /** Whether messages and triggers replace the other clients. See `simulateTriggers`. */
  readonly triggers?: boolean;
  /** Whether the cluster has two home groups, and its nodes one or two shards; by default in every seventh seed. */
  readonly sharded?: boolean;
  /** The number of shards of every node; by default it may change at each start. */
  readonly shards?: number | undefined;
  /** Whether applying pauses within small entries; by default a trait of runs without a planted bug. */
  readonly pauses?: boolean;
  /** Whether the history is short; by default in every third seed. */
  readonly forgets?: boolean;
  readonly tuning?: Partial<NodeTuning>;
  /** Whether nodes take frequent snapshots as checkpoints, and compare them. */
  readonly checkpoints?: boolean;
  /** Overrides the traits that the seed selects. */
  readonly traits?: readonly Trait[];
  readonly faults?: readonly Fault[];
}

export interface SimulationReport {
  readonly seed: number;
  readonly steps: number;
  readonly simulatedMs: number;
  /** A hash of all events in order, equal for equal runs. */
  readonly fingerprint: string;
  readonly nodes: number;
  readonly faults: readonly Fault[];
  readonly crashes: number;
  readonly writes: number;
  readonly reads: number;
  readonly unknown: number;
  /**
   * Of agents: repeated commands, acquired and expired leases, writes done under a lease, and rejected for a stale
   * token.
   */
  readonly agents: {
    readonly retries: number;
    readonly leases: number;
    readonly ranOut: number;
    readonly guarded: number;
    readonly fenced: number;
    /** Claimed tasks, and those among them that had been claimed before. */
    readonly claims: number;
    readonly reclaims: number;
  };
  readonly indexes: IndexSights;
  /** Absent in runs without forks. */
  readonly forks: ForkSights | undefined;
  /** Absent in runs of the simulator without runs of agents. */
  readonly runs: Running['sights'] | undefined;
  readonly tenants: Tenants['sights'] | undefined;
  readonly pool: Pool['sights'] | undefined;
  readonly wakes: Waking['sights'] | undefined;
  readonly streams: number;
  /** `unknown` if the history exceeded the limit of the linearizability checker. */
  readonly history: 'linearizable' | 'unknown';
  readonly quarantined: number;
  readonly repairedLogs: number;
  /** Number of namespace moves from one group to another. */
  readonly moves: number;
}

const ONE_REGION = ['local'];
const REGIONS = ['eu', 'us', 'ap'];
/** Short enough that a run has both: replicas of a node that is down are replaced, and leaders are balanced. */
const REPAIRS = { nodeLostMs: 1_500, balanceMs: 400 };
/** Erasing waits up to a minute for reads that a lost node has left open. A move and its repairs take up to 20 s. */
const SETTLE_LIMIT_MS = 90_000;
const PROBE_EVERY_MS = 100;
/** A look at all nodes for progress costs more than a step. Safety is still checked after every step. */
const STEPS_PER_LOOK = 16;

/**
 * One run: a cluster of real nodes over simulated machines, with clients, faults and checks, all derived from one
 * seed.
 */
export class Simulation implements World {
  readonly trace = new Trace();
  readonly scheduler = new Scheduler(this.trace);
  readonly quality = { ...GOOD_LINKS };
  readonly random: SeededStream;
  readonly decided: DecidedHistory;
  readonly hosts = new Map<MemberId, SimHost>();
  readonly network: SimNetwork;
  readonly bus: SimBus | undefined;
  readonly bug: SimulatedBug | undefined;
  readonly forgets: boolean;
  readonly homeGroups: number;
  readonly traits: ReadonlySet<Trait>;
  private readonly rules = new SafetyRules(this.hosts);
  private readonly clocks = new WallClocks(this);
  private readonly clients: Clients;
  private readonly watchers: WatchingClient[];
  private readonly enabled: readonly Fault[];
  private readonly faults: Faults;
  private readonly membership: Membership;
  private readonly regionRule = new RegionRule(this.hosts);
  private readonly freeze = new FreezeRule();
  private readonly regions: readonly string[];
  private readonly moves: Moves | undefined;
  private readonly traveler: Traveler | undefined;
  private readonly stranded: StrandedLeaders | undefined;
  private readonly indexing: IndexOperator;
  private readonly workers: TaskWorkers | undefined;
  private readonly forking: Forking | undefined;
  private readonly running: Running | undefined;
  private readonly tenants: Tenants | undefined;
  private readonly pool: Pool | undefined;
  private readonly waking: Waking | undefined;
  /** False if tenants or triggers replace the usual clients, watchers and operators. */
  private readonly hasClients: boolean;
  private checks: (() => void)[] = [];
  private failure: Error | undefined;
  private steps = 0;
  private crashes = 0;
  /** False in tests that run single steps, and set the clocks themselves. */
  private isWholeRun = false;

  constructor(private readonly options: SimulationOptions) {
    const { seed, bug } = options;
    this.bug = bug;
    this.hasClients = !options.tenants && !options.triggers;
    // Rewinds and runs put a value more than once.
    this.decided = options.triggers
      ? new DecidedHistory([ORIGIN], () => true)
      : new DecidedHistory([OBJECTS, BATCHES, TRUNK, ...ROAMING]);
    this.homeGroups = (options.sharded ?? (seed % 7 === 0 && bug === undefined)) ? 2 : 1;
    this.forgets = options.forgets ?? (seed % 3 === 0 || bug === 'tendFrozen');
    this.random = new SeededStream(seed).fork('simulation');
    const traits = drawTraits(this.random.fork('traits'));
    this.traits = options.traits === undefined ? traits : new Set(options.traits);
    this.network = new SimNetwork({
      scheduler: this.scheduler,
      random: this.random.fork('network'),
      quality: this.quality,
      distanceMs: (from, to) =>
        options.distant && this.hosts.get(from)?.region !== this.hosts.get(to)?.region
          ? DISTANCE.oneWayMs
          : 0,
      inspect: (from, to, kind, body) => this.guard(() => this.inspectBytes(from, to, kind, body)),
      onBroken: (error) => this.broken(error),
    });
    // Two of five clusters have a bus in addition to the links, since watches must work with and without it.
    this.bus =
      seed % 5 === 0 || seed % 5 === 4 ? new SimBus(this.scheduler, this.random.fork('bus')) : undefined;
    const shape = this.random.fork('shape');
    const isRegional =
      options.distant || (options.regional ?? (seed % 4 === 0 || PLACEMENT_BUGS.some((one) => one === bug)));
    this.regions = isRegional ? REGIONS : ONE_REGION;
    this.makeHosts(shape.chance(0.25) || isRegional ? 5 : 3);
    this.clients = new Clients(this, this.random);
    this.watchers = this.hasClients ? this.makeWatchers(shape, isRegional) : [];
    const drawn = FAULTS.filter(() => shape.chance(0.5));
    this.enabled = options.faults ?? (bug && REVEALING_FAULTS[bug]) ?? drawn;
    const faults = this.enabled.length > 0 ? this.enabled : FAULTS;
    this.membership = new Membership({
      world: this,
      random: this.random.fork('membership'),
      rules: this.rules,
      groups: () => this.regionRule.groups(),
      regions: this.regions,
      addHost: (identity, region) => this.addHost(identity, region),
    });
    const about = { world: this, regionRule: this.regionRule, regions: this.regions };
    const ofTenants = { ...about, members: () => this.living() };
    this.tenants = options.tenants
      ? new Tenants({ ...ofTenants, random: this.random.fork('tenants') })
      : undefined;
    this.pool = options.pool ? new Pool({ ...ofTenants, random: this.random.fork('pool') }) : undefined;
    this.waking = options.triggers ? new Waking({ ...about, random: this.random.fork('wakes') }) : undefined;
    this.moves =
      isRegional && this.hasClients ? new Moves({ ...about, random: this.random.fork('moves') }) : undefined;
    // Forks would only slow down the search for a planted bug elsewhere.
    const hasForks = bug === undefined ? this.traits.has('forks') : FORK_BUGS.includes(bug);
    this.forking = hasForks ? new Forking({ ...about, random: this.random.fork('forks') }) : undefined;
    const hasRuns = bug === undefined ? this.traits.has('runs') : RUN_BUGS.includes(bug);
    const prefix = options.tenants ? TENANT_PREFIX : undefined;
    this.running = hasRuns ? new Running({ ...about, prefix, random: this.random.fork('runs') }) : undefined;
    const { tally } = this.clients;
    const atWork = { name: 'the workers', world: this, random: this.random.fork('workers'), tally };
    this.workers = this.traits.has('tasks') ? new TaskWorkers(atWork) : undefined;
    this.traveler = options.distant
      ? new Traveler(this, this.random.fork('traveler'), this.regions)
      : undefined;
    this.stranded = options.distant
      ? new StrandedLeaders(this, this.random.fork('stranded leaders'))
      : undefined;
    this.indexing = new IndexOperator(this, this.random.fork('indexes'), this.traveler?.settingsOf);
    this.faults = new Faults(
      this,
      { membership: this.membership, clocks: this.clocks },
      this.random.fork('faults'),
      faults,
      shape.pick([150, 400, 1_200]),
    );
  }

  async run(): Promise<SimulationReport> {
    this.isWholeRun = true;
    for (const host of this.hosts.values()) host.boot();
    if (this.homeGroups > 1) this.membership.startShards();
    if (this.hasClients) this.clients.start();
    else this.clients.stop();
    this.tenants?.start();
    for (const watcher of this.watchers) watcher.start();
    this.moves?.start();
    this.workers?.start();
    this.forking?.start();
    this.running?.start();
    this.pool?.start();
    this.waking?.start();
    if (this.hasClients) this.indexing.start();
    this.traveler?.start();
    this.stranded?.start();
    this.faults.start();
    while (this.steps < this.options.steps) await this.step();
    await this.endTrouble();
    await this.settle();
    for (const group of this.regionRule.groups()) compareStates(group, this.living());
    this.indexing.check(this.living());
    this.workers?.areDone(this.living());
    this.moves?.judge(this.living());
    this.forking?.judge();
    this.tenants?.judge();
    const history = this.clients.judge();
    const { seed } = this.options;
    const { writes, reads, staleReads, unknown, ...tally } = this.clients.tally;
    const { retries, leases, ranOut, guarded, fenced, claims, reclaims } = tally;
    return {
      seed,
      steps: this.steps,
      simulatedMs: Math.round(this.scheduler.nowMs),
      fingerprint: this.trace.fingerprint(),
      nodes: this.hosts.size,
      faults: this.enabled,
      crashes: this.crashes,
      writes,
      reads: reads + staleReads,
      unknown,
      agents: { retries, leases, ranOut, guarded, fenced, claims, reclaims },
      indexes: this.indexing.sights,
      forks: this.forking?.sights,
      runs: this.running?.sights,
      tenants: this.tenants?.sights,
      pool: this.pool?.sights,
      wakes: this.waking?.sights,
      streams: this.watchers.reduce((sum, { streams }) => sum + streams, 0),
      history,
      moves: this.moves?.completed ?? 0,
      repairedLogs: [...this.hosts.values()].reduce((sum, { repairs }) => sum + repairs, 0),
      quarantined: [...this.hosts.values()].filter(({ quarantined }) => quarantined !== undefined).length,
    };
  }

  homeOf(ns: string): GroupId {
    return homeOf(ns, this.homeGroups);
  }

  note(what: string): void {
    this.trace.note(this.scheduler.nowMs, '-', what);
  }

  broken(error: unknown): void {
    this.failure ??= error instanceof Error ? error : new Error(String(error));
  }

  afterStep(check: () => void): void {
    this.checks.push(check);
  }

  crash(host: SimHost, { power, downMs }: { readonly power: boolean; readonly downMs: number }): void {
    if (host.isDown) return;
    this.crashes++;
    host.crash(power);
    this.scheduler.after(downMs, `node ${host.member} boots`, () => host.boot());
  }

  private async step(): Promise<void> {
    let occurrence: Occurrence | undefined;
    this.guard(() => (occurrence = this.scheduler.runNext()));
    this.steps++;
    await drained();
    this.guard(() => {
      for (const host of this.hosts.values()) host.driveDisk();
      const host = this.hosts.get((occurrence?.life?.owner ?? 0) as MemberId);
      if (host !== undefined) this.inspect(host);
      if (this.checks.length > 0) for (const check of this.checks.splice(0)) check();
    });
    if (this.failure !== undefined) throw this.failure;
  }

  private guard(act: () => void): void {
    try {
      act();
    } catch (error) {
      this.broken(error);
    }
  }

  private inspectBytes(from: MemberId, to: MemberId, kind: number | undefined, body: Uint8Array): void {
    this.network.tap?.(from, to, body);
    if (kind === PeerKind.raft) this.rules.onFrame(from, body);
    this.regionRule.onBytes(from, to, body, kind);
  }

  private inspect(host: SimHost): void {
    if (!host.isUp) return;
    const statuses = host.statuses();
    this.regionRule.afterEvent(host, statuses);
    this.moves?.afterEvent(host);
    const isMoved = this.rules.afterEvent(host, statuses);
    if (!isMoved) return;
    if (this.isWholeRun) this.clocks.afterEvent(host, statuses);
    this.freeze.afterEvent(host);
    for (const store of host.openStores.values()) {
      const { commitSeq } = readApplied(store);
      this.decided.compare(`node ${host.member}`, store, commitSeq);
    }
  }

  /**
   * Ends the faults while clients continue to write. Every member must accept a write and apply all entries decided
   * so far, without a pause of the clients.
   */
  private async endTrouble(): Promise<void> {
    this.note('the faults end');
    this.faults.end();
    this.moves?.end();
    this.forking?.end();
    this.running?.end();
    this.tenants?.end();
    this.pool?.end();
    this.waking?.end();
    this.indexing.end();
    this.traveler?.end();
    this.stranded?.end();
    for (const host of this.hosts.values()) host.boot();
    const deadlineMs = this.scheduler.nowMs + SETTLE_LIMIT_MS;
    const groups = this.regionRule.groups();
    const decided = new Map(groups.map((group) => [group, this.rules.decidedIndex(group)]));
    const haveWritten = this.probes();
    const hasProgressed = (): boolean =>
      haveWritten(this.living()) &&
      (this.forking?.isDone ?? true) &&
      (this.running?.isDone ?? true) &&
      (this.tenants?.isDone ?? true) &&
      (this.pool?.isDone ?? true) &&
      (this.waking?.isDone ?? true) &&
      (this.stranded?.isDone ?? true) &&
      haveAppliedThrough(decided, this.rules, this.hosts);
    await this.until(hasProgressed, deadlineMs);
    if (this.stranded !== undefined) await this.strandLeader(this.stranded);
    if (this.traits.has('slowSnapshots') && this.membership.isSound()) await this.replaceVoter();
    await this.outlastFaults();
    if (this.traits.has('hungLeader') && this.membership.isSound()) await this.replaceHungLeader();
    if (this.traits.has('lostRegion') && this.homeGroups === 1) await this.loseRegion();
  }

  /** Waits until all tasks are completed. That can take long, so only a few writes keep the time of the log running. */
  private async finishTasks(workers: TaskWorkers): Promise<void> {
    const deadlineMs = this.scheduler.nowMs + SETTLE_LIMIT_MS;
    while (!workers.areDone(this.living())) {
      const haveWritten = this.probes();
      const nextMs = this.scheduler.nowMs + PROBE_EVERY_MS;
      await this.until(() => this.scheduler.nowMs > nextMs && haveWritten(this.living()), deadlineMs);
    }
    workers.stop();
  }

  private async outlastFaults(): Promise<void> {
    const { traits, scheduler } = this;
    const lasting = new LastingFaults({
      world: this,
      random: this.random.fork('lasting faults'),
      living: () => this.living(),
      clocks: this.clocks,
      until: (holds) => this.until(holds, scheduler.nowMs + SETTLE_LIMIT_MS),
    });
    if (traits.has('lastingBrokenLink')) await lasting.brokenLink();
    if (traits.has('lastingSlowDisk')) await lasting.slowDisk();
  }

  private async loseRegion(): Promise<void> {
    const { moves, membership, rules, regions } = this;
    if (moves === undefined) return;
    const until = (holds: () => boolean): Promise<void> =>
      this.until(holds, this.scheduler.nowMs + SETTLE_LIMIT_MS);
    await until(() => moves.isSettled(this.living()));
    const random = this.random.fork('lost region');
    await new LostRegion({ world: this, random, rules, membership, regions, until }).run();
  }

  private async strandLeader(stranded: StrandedLeaders): Promise<void> {
    stranded.startOnce();
    const deadlineMs = this.scheduler.nowMs + SETTLE_LIMIT_MS;
    await this.until(() => stranded.isDone, deadlineMs);
    const haveWritten = this.probes();
    await this.until(() => haveWritten(this.living()), deadlineMs);
  }

  /** Loses a machine. Another node must replace it, although the log grows while the state is copied. */
  private async replaceVoter(): Promise<void> {
    const voters = (): readonly MemberId[] => this.rules.configuration(DEFAULT_GROUP)?.voters ?? [];
    const lost = this.living().find((host) => voters().includes(host.member) && !host.leads(DEFAULT_GROUP));
    if (lost === undefined) return;
    Object.assign(this.quality, SLOW_LINKS);
    this.membership.lose(lost);
    const isThere = (member: MemberId): boolean => this.hosts.get(member)?.quarantined === undefined;
    const isReplaced = (): boolean => voters().length >= 3 && voters().every(isThere);
    await this.until(isReplaced, this.scheduler.nowMs + SETTLE_LIMIT_MS);
    Object.assign(this.quality, GOOD_LINKS);
  }

  /** Hangs the disk of a leader. A disk that neither works nor fails must not stop any other node. */
  private async replaceHungLeader(): Promise<void> {
    const leader = this.living().find((host) => host.leads(DEFAULT_GROUP));
    if (leader === undefined) return;
    this.note(`the disk of the leader ${leader.member} hangs`);
    leader.isDiskHung = true;
    const haveWritten = this.probes();
    const others = (): SimHost[] => this.living().filter((host) => host !== leader);
    await this.until(() => haveWritten(others()), this.scheduler.nowMs + SETTLE_LIMIT_MS);
    leader.isDiskHung = false;
  }

  /** Stops the clients and waits until all nodes have the same state. */
  private async settle(): Promise<void> {
    this.note('the clients stop');
    this.clients.stop();
    this.moves?.stop();
    for (const host of this.hosts.values()) host.boot();
    if (this.workers !== undefined) await this.finishTasks(this.workers);
    const deadlineMs = this.scheduler.nowMs + SETTLE_LIMIT_MS;
    const haveWritten = this.probes();
    await this.until(
      () => haveWritten(this.living()) && this.membership.isSettled() && this.isEqual(),
      deadlineMs,
    );
    for (const watcher of this.watchers) watcher.finish(await this.reached(watcher, deadlineMs));
    await this.step();
    // The last requests may have taken effect since then, or a node may have joined. The final checks need a moment
    // at which all states are equal.
    await this.until(() => this.isEqual(), deadlineMs);
  }

  /**
   * Returns a function that sends a write through each given node until it succeeds, and returns whether all have
   * succeeded.
   */
  private probes(): (hosts: readonly SimHost[]) => boolean {
    const probed = new Set<MemberId>();
    const written = new Set<MemberId>();
    return (hosts) => {
      for (const host of hosts) {
        if (!probed.has(host.member)) this.probe(host, written);
        probed.add(host.member);
      }
      return hosts.every(({ member }) => written.has(member));
    };
  }

  private async until(isReached: () => boolean, deadlineMs: number): Promise<void> {
    while (!isReached()) {
      if (this.scheduler.nowMs > deadlineMs) {
        throw new SimulationFailure(
          `no progress after the faults ended:\n${describeHosts(this.hosts.values())}`,
        );
      }
      for (let step = 0; step < STEPS_PER_LOOK; step++) await this.step();
    }
  }

  private probe(host: SimHost, written: Set<MemberId>): void {
    if (host.quarantined !== undefined) return;
    const again = (): void => {
      this.scheduler.after(PROBE_EVERY_MS, `probe of node ${host.member}`, () => this.probe(host, written));
    };
    if (!host.isUp) return again();
    const ns = host.member % 2 === 0 ? OBJECTS : BATCHES;
    host.node!.engine.write(probeWrite(ns, host.member), { timeoutMs: 1_000 }).then(
      () => written.add(host.member),
      () => again(),
    );
  }

  /** Waits until a watcher has reached the end of its namespace's history. */
  private async reached(watcher: WatchingClient, deadlineMs: number): Promise<number> {
    const last = this.decided.batches(watcher.ns).at(-1)?.commitSeq ?? 0;
    while (!watcher.hasReached(last)) {
      if (this.scheduler.nowMs > deadlineMs)
        throw new SimulationFailure(`${watcher.name} did not reach position ${last} in time`);
      await this.step();
    }
    return last;
  }

  private living(): SimHost[] {
    return this.membership.expected();
  }

  /** Whether no move, log entry or index build is in progress. */
  private isEqual(): boolean {
    const isMoved = this.moves?.isSettled(this.living()) ?? true;
    const areEqual = isMoved && haveAppliedAll(this.regionRule.groups(), this.rules, this.hosts);
    return areEqual && this.indexing.isSettled(this.living());
  }

  private makeHosts(count: number): void {
    const founders = Array.from({ length: count }, (_, at): FoundingMember => {
      const name = `node-${at + 1}` as NodeName;
      const region = this.regions[at % this.regions.length] as string;
      return { member: memberId(at + 1), name, region, host: name, port: 1, incarnation: name };
    });
    for (const { member, name, incarnation, region } of founders) {
      const first = { founders, founder: true, begun: false, homeGroups: this.homeGroups };
      this.addHost({ clusterId: 'simulated', member, name, incarnation, ...first }, region);
    }
  }

  private addHost(identity: NodeIdentity, region: string): SimHost {
    const { member } = identity;
    const random = this.random.fork(`host ${member}`);
    const pauses = this.options.pauses ?? (this.bug === undefined && this.traits.has('pauses'));
    const host = new SimHost({
      identity,
      region,
      shards: () => this.options.shards ?? (this.homeGroups > 1 && random.chance(0.8) ? 2 : undefined),
      tuning: {
        ...(this.regions.length > 1 ? REPAIRS : {}),
        ...(this.traits.has('slowSnapshots') ? SMALL_CHUNKS : {}),
        ...(this.options.distant ? DISTANCE.tuning : {}),
        ...this.options.tuning,
      },
      regionRule: this.regionRule,
      scheduler: this.scheduler,
      network: this.network,
      bus: this.bus,
      rules: this.rules,
      random,
      forgets: this.forgets,
      checkpoints: this.options.checkpoints ?? false,
      steps: pauses ? SHORT_STEPS : undefined,
      clockError: this.clocks.ofNewMachine(random),
      bug: this.bug,
      note: (what) => this.note(what),
      peer: (other) => this.hosts.get(other),
      introductions: (life) => this.membership.introductions(life),
      inspect: (one) => this.inspect(one),
      onElected: (one, group) => this.clients.elected(one, group),
      onResumed: (one) => this.clients.resumed(one),
      onEnd: (one, error) => this.ended(one, error),
      onRemoved: (one) => this.removed(one),
      onBroken: (error) => this.broken(error),
    });
    this.hosts.set(member, host);
    return host;
  }

  /** The cluster has removed a node: ends its process for good. */
  private removed(host: SimHost): void {
    if (host.quarantined !== undefined) return;
    this.note(`node ${host.member} was removed`);
    host.quarantined = 'removed';
    this.crash(host, { power: false, downMs: 0 });
  }

  /** A process exited on its own. That is correct after a disk fault or corruption, otherwise a bug. */
  private ended(host: SimHost, error: Error | undefined): void {
    const random = this.random;
    if (error === undefined) {
      host.ended();
      this.scheduler.after(random.between(1, 500), `node ${host.member} boots`, () => host.boot());
      return;
    }
    this.note(`node ${host.member} exits: ${error.message}`);
    if (error instanceof SimulationFailure) this.broken(error);
    if (host.restoreLog()) this.note(`node ${host.member} gets its log back`);
    else if (error instanceof LogCorruption && host.damaged) {
      // Otherwise its next start repairs the log.
      if (host.quarantined !== undefined) this.membership.replace(host);
    } else if (!(error instanceof ProcessKilled) && !isDiskFailure(error)) this.broken(error);
    this.crash(host, { power: random.chance(0.5), downMs: random.between(1, 500) });
  }

  private makeWatchers(shape: SeededStream, isRegional: boolean): WatchingClient[] {
    return [
      this.makeWatcher('watcher 1', OBJECTS, {}),
      this.makeWatcher('watcher 2', OBJECTS, { prefix: 'a', tags: { by: 'client 1' } }),
      this.makeWatcher('watcher 3', BATCHES, shape.chance(0.5) ? {} : { type: 'other' }),
      this.makeWatcher('watcher 4', OBJECTS, { where: LARGE }),
      ...(isRegional
        ? ROAMING.map((ns, at) => this.makeWatcher(`watcher of ${ns}`, ns, at === 0 ? {} : { where: LARGE }))
        : []),
    ];
  }

  private makeWatcher(
    name: string,
    ns: string,
    filter: ConstructorParameters<typeof WatchingClient>[4],
  ): WatchingClient {
    return new WatchingClient(name, this, this.random.fork(name), ns, filter);
  }
}
