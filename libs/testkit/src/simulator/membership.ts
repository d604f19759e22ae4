import { META_GROUP, StateError, type GroupId, type MemberId, type NodeName } from '#contracts';
import {
  isSurplus,
  join,
  nodeOf,
  shardName,
  shardOf,
  type Introductions,
  type NodeDocument,
  type NodeIdentity,
} from '#replication';
import { HostClock } from './host-clock';
import type { SeededStream } from './random';
import type { SafetyRules } from './safety-rules';
import { Life } from './scheduler';
import type { SimHost } from './sim-host';
import type { World } from './world';

export interface MembershipOptions {
  readonly world: World;
  readonly random: SeededStream;
  readonly rules: SafetyRules;
  readonly groups: () => readonly GroupId[];
  /** Regions of the joining nodes. */
  readonly regions: readonly string[];
  /** Creates the machine for a node that was admitted. */
  readonly addHost: (identity: NodeIdentity, region: string) => SimHost;
}

interface Introduction {
  readonly kind: number;
  readonly body: Uint8Array;
  readonly timeoutMs: number;
}

const START_SHARDS_MS = 200;
const MOST_HOSTS = 9;
/** Downtime of a node that is removed while it is stopped. */
const AWAY_MS = [200, 3_000] as const;
const JOIN_IN_FLIGHT_MS = 2_000;
const REJOIN_WITHIN_MS = 1_000;

/**
 * Changes the members of the cluster during a run: nodes join, are removed, or are lost with their disks and
 * replaced. Only one machine is lost at a time: the next loss waits until the groups have recovered from the previous
 * one.
 */
export class Membership {
  private joins = 0;
  /** Names of the nodes that have started to join and are not admitted yet. */
  private readonly joining: string[] = [];
  /** The incarnations of the empty folders with which machines have started. */
  private readonly emptyFolders = new Set<string>();
  /** Until then, a join request from such a folder may still take effect. */
  private uncertainUntilMs = 0;

  constructor(private readonly options: MembershipOptions) {}

  /** Returns the nodes that should run, according to the newest directory on any running node. */
  expected(): SimHost[] {
    const { hosts } = this.options.world;
    const directory = this.newestDirectory();
    return [...hosts.values()].filter(({ member, quarantined }) => {
      if (quarantined !== undefined) return false;
      const state = directory?.get(member)?.state;
      return directory === undefined || directory.size === 0 || state === 'active';
    });
  }

  /** Whether no node is joining or leaving, and every removed node has learned of its removal and stopped. */
  isSettled(): boolean {
    const nodes = [...(this.newestDirectory()?.entries() ?? [])];
    const isThere = (member: MemberId): boolean => {
      const host = this.options.world.hosts.get(member);
      return host !== undefined && host.quarantined === undefined && this.hasKnownMember(host);
    };
    return (
      this.joining.length === 0 &&
      this.admittedTooLate().length === 0 &&
      !nodes.some(([member, { state }]) => state === 'leaving' || (state === 'removed' && isThere(member)))
    );
  }

  /** Whether the node's directory has another current member, which can report the node's removal. */
  private hasKnownMember(host: SimHost): boolean {
    const members = new Set<string>(this.expected().map(({ name }) => name));
    const own = nodeOf(host.name);
    if (own !== host.name) return members.has(own);
    return host.knownNames().some((name) => nodeOf(name) !== own && members.has(name));
  }

  grow(): void {
    if (this.options.world.hosts.size >= MOST_HOSTS) return;
    this.admit(`newcomer-${this.joins + 1}`);
  }

  /**
   * Starts the shards that nodes have announced, now and later. Each gets a machine of its own, so they fail in more ways
   * than the processes of one node can.
   */
  startShards(): void {
    const { scheduler } = this.options.world;
    for (const first of this.members().filter(({ name }) => shardOf(name) === 0)) {
      const name = shardName(first.name, 1);
      const hasMachine = [...this.options.world.hosts.values()].some(
        (host) => host.name === name && !this.isRemoved(host),
      );
      if (!this.isSurplus(name) && !hasMachine && !this.joining.includes(name)) this.admit(name);
    }
    scheduler.after(START_SHARDS_MS, 'nodes start their shards', () => this.startShards());
  }

  private members(): readonly NodeDocument[] {
    return [...(this.newestDirectory()?.values() ?? [])].filter(({ state }) => state !== 'removed');
  }

  private isMember(name: string): boolean {
    return this.members().some((one) => one.name === name);
  }

  private isRemoved({ member }: SimHost): boolean {
    return this.newestDirectory()?.get(member)?.state === 'removed';
  }

  private isSurplus(name: string): boolean {
    return this.members().length > 0 && isSurplus(name, this.members());
  }

  removeOne(): void {
    const { world, random } = this.options;
    const directory = this.newestDirectory();
    const active = [...(directory?.entries() ?? [])].filter(
      ([, { state, name }]) => state === 'active' && shardOf(name) === 0,
    );
    if (active.length < 4 || !this.isSound() || !this.isSettled()) return;
    const [member, { name }] = random.pick(active);
    world.note(`operator removes ${name}`);
    const host = world.hosts.get(member);
    // An operator may remove a machine that has been down for long.
    if (host?.isUp === true && random.chance(0.5))
      world.crash(host, { power: false, downMs: random.between(...AWAY_MS) });
    const via = [...world.hosts.values()].find(({ isUp }) => isUp);
    via?.node!.admin.removeNode(name).catch((error: unknown) => {
      if (!(error instanceof StateError)) world.broken(error);
    });
  }

  /** Loses a machine with all its data. Another one takes its name. */
  lose(host: SimHost): void {
    const { world } = this.options;
    if (
      world.hosts.size >= MOST_HOSTS ||
      host.quarantined !== undefined ||
      this.isRemoved(host) ||
      !this.isSound()
    )
      return;
    world.note(`node ${host.member} is lost`);
    world.crash(host, { power: true, downMs: 0 });
    host.quarantined = 'lost with its machine';
    this.replace(host);
  }

  /**
   * Starts a machine with an empty folder, and later with its volume. The cluster must refuse the empty node while a group
   * needs the volume, so this also happens while other machines are down or lost.
   */
  startWithoutVolume(host: SimHost, forMs: number): void {
    const { world } = this.options;
    // The cluster can't allow for corruption that no node has found yet.
    const hasCorruption = [...world.hosts.values()].some(
      ({ damaged, quarantined }) => damaged && !quarantined,
    );
    if (
      !host.isUp ||
      this.isRemoved(host) ||
      this.joining.includes(host.name) ||
      world.hosts.size >= MOST_HOSTS ||
      hasCorruption
    )
      return;
    world.crash(host, { power: false, downMs: forMs });
    const incarnation = `${host.name}-empty-${++this.joins}`;
    if (this.emptyFolders.size === 0) this.restartEmptyNodes();
    this.emptyFolders.add(incarnation);
    this.uncertainUntilMs = Math.max(
      this.uncertainUntilMs,
      world.scheduler.nowMs + forMs + JOIN_IN_FLIGHT_MS,
    );
    const endMs = world.scheduler.nowMs + forMs;
    this.admit(host.name, incarnation, () => world.scheduler.nowMs >= endMs);
  }

  /** Returns the members whose empty node had stopped before it got the response to its join request. */
  private admittedTooLate(): readonly NodeDocument[] {
    const { hosts } = this.options.world;
    return this.members().filter(
      ({ member, incarnation }) => this.emptyFolders.has(incarnation) && !hosts.has(member),
    );
  }

  private restartEmptyNodes(): void {
    for (const { name, incarnation } of this.admittedTooLate())
      if (!this.joining.includes(name)) this.admit(name, incarnation);
    this.options.world.scheduler.after(REJOIN_WITHIN_MS, 'operator looks for stopped nodes', () =>
      this.restartEmptyNodes(),
    );
  }

  /**
   * Lets the machine join again as a new member with the same name, since a node must not return under its old
   * identity. This ignores the limit on machines: a cluster whose lost machines are never replaced need not make
   * progress.
   */
  replace(host: SimHost): void {
    const { world, random } = this.options;
    world.scheduler.after(random.between(1, REJOIN_WITHIN_MS), `${host.name} requests to join`, () => {
      if (shardOf(host.name) === 0 || !this.isRemoved(host)) this.admit(host.name);
    });
  }

  /**
   * Whether all voters of every group have their data and may respond again, so that the loss of one leaves a quorum.
   */
  isSound(): boolean {
    const { rules, world } = this.options;
    if (world.scheduler.nowMs < this.uncertainUntilMs) return false;
    const directory = this.newestDirectory();
    return this.options.groups().every((group) => {
      const configuration = rules.configuration(group);
      if (configuration === undefined || !rules.isConfigured(group)) return false;
      const { voters } = configuration;
      const isWhole = (member: MemberId): boolean =>
        world.hosts.get(member)?.isWhole === true && directory?.get(member)?.state !== 'removed';
      return voters.length >= 3 && voters.every(isWhole);
    });
  }

  private admit(name: string, incarnation = `${name}-${++this.joins}`, isStopped = () => false): void {
    const { world } = this.options;
    const life = new Life(`${name} (joining)`, 0);
    const clock = new HostClock(world.scheduler, life, { wallOffsetMs: 0, secondLength: 1 });
    const known = [...world.hosts.values()].find((host) => host.name === nodeOf(name));
    const region = known?.region ?? this.options.random.pick(this.options.regions);
    const address = { region, host: name, port: 1 };
    const node = { ...address, name: name as NodeName, incarnation, httpUrl: `http://${name}` };
    const addresses = [...world.hosts.keys()].map((member) => ({ host: String(member), port: 1 }));
    this.joining.push(name);
    const end = (): void => void this.joining.splice(this.joining.indexOf(name), 1);
    join(node, addresses, {
      clock,
      introductions: {
        ask: ({ host }, kind, body, { timeoutMs }) =>
          this.ask(world.hosts.get(Number(host) as MemberId), { kind, body, timeoutMs }, life),
      },
      onProgress: (what) => world.note(`${name}: ${what}`),
      stopped: () => isStopped() || (shardOf(name) > 0 && this.isSurplus(name) && !this.isMember(name)),
    }).then(
      (identity) => {
        end();
        if (world.hosts.has(identity.member))
          return world.broken(new Error(`member ${identity.member} was assigned twice`));
        world.note(`${name} joined as node ${identity.member}`);
        this.options.addHost(identity, region).boot();
      },
      (error: unknown) => {
        end();
        if (!(error instanceof StateError)) world.broken(error);
      },
    );
  }

  /** Sends requests of a running node to addresses. The machine that has the name now responds. */
  introductions(life: Life): Introductions {
    const at = (name: string): SimHost | undefined =>
      [...this.options.world.hosts.values()].find((host) => host.name === name && host.isUp);
    return {
      ask: ({ host }, kind, body, { timeoutMs }) => this.ask(at(host), { kind, body, timeoutMs }, life),
    };
  }

  private ask(
    host: SimHost | undefined,
    { kind, body, timeoutMs }: Introduction,
    life: Life,
  ): Promise<Uint8Array> {
    const { world, random } = this.options;
    const { scheduler } = world;
    return new Promise((resolve, reject) => {
      const late = (): void => reject(new StateError('timeout', 'No response.'));
      scheduler.after(timeoutMs, 'join request times out', late, life);
      const target = host?.life;
      if (host === undefined || target === undefined || !host.isUp) return late();
      const later = (what: string, act: () => void, whose: Life): void =>
        void scheduler.after(random.between(0.5, 20), what, act, whose);
      later(
        'join request arrives',
        () => {
          if (!host.isUp) return;
          host.node!.answerStranger(kind, body).then(
            (answer) => later('join request gets its response', () => resolve(answer), life),
            (error: Error) => later('join request is rejected', () => reject(error), life),
          );
        },
        target,
      );
    });
  }

  private newestDirectory(): ReadonlyMap<MemberId, NodeDocument> | undefined {
    const { hosts } = this.options.world;
    let newest: { applied: number; host: SimHost } | undefined;
    for (const host of hosts.values()) {
      const applied = host.statuses().find(({ group }) => group === META_GROUP)?.applied ?? 0;
      if (applied > (newest?.applied ?? 0)) newest = { applied, host };
    }
    return newest?.host.node?.directory.nodes;
  }
}
