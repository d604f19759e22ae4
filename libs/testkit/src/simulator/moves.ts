import { StateError, type CommandOutcome, type GroupId, type Operation } from '#contracts';
import { NO_SETTINGS, homeGroupIds, type ReadResponse } from '#replication';
import { HistoryRecorder } from '../linearizability/history';
import type { ObjectInput, ObjectOutput } from '../linearizability/models/object-model';
import { bodyJsonOf, someTtl } from './bodies';
import type { RegionRule } from './region-rule';
import { SimulationFailure } from './failure';
import { checkObjects } from './final-judgement';
import { IndexOperator } from './index-operator';
import type { SeededStream } from './random';
import type { SimHost } from './sim-host';
import type { World } from './world';

export interface MovesOptions {
  readonly world: World;
  readonly random: SeededStream;
  readonly regionRule: RegionRule;
  readonly regions: readonly string[];
}

/** A namespace whose data can be recognized: its mark is in each id and each value. */
interface Mobile {
  readonly ns: string;
  readonly mark: string;
  /** The regions that the namespace is pinned to permanently; `undefined` for one that moves. */
  readonly fixed: readonly string[] | undefined;
  isPlaced: boolean;
  readonly recorder: HistoryRecorder<ObjectInput, ObjectOutput>;
  readonly withoutEffect: Set<number>;
}

/** Namespaces that move repeatedly. */
export const ROAMING = ['agent://roams', 'agent://wanders'];
const IDS = ['a', 'b', 'c'];
/** Number of ids for expiring objects: enough that some objects are always due right after a move. */
const SHORT_LIVED = 20;
const SHORT_LIVED_SHARE = 0.6;
const CLIENTS_EACH = 3;
const MEAN_THINK_MS = 25;
const TIMEOUTS_MS = [300, 1_000];
const MEAN_MOVE_MS = 700;
/** Error codes that guarantee that the request had no effect. */
const NO_EFFECT_CODES = new Set([
  ...['no_leader', 'overloaded', 'storage_full', 'draining', 'not_ready', 'region_not_allowed'],
]);
const decoder = new TextDecoder();

/**
 * An operator who moves namespaces between regions, clients that use them during the moves, and one namespace that is
 * pinned before its first write and stays. The results that clients saw must be linearizable for each namespace. At
 * the end, the data must be in the right regions only.
 */
export class Moves {
  private readonly mobiles: readonly Mobile[];
  private active = true;
  private stopped = false;
  /** The group of each namespace, according to its newest document. */
  private readonly places = new Map<string, { group: GroupId; generation: number }>();
  private operations = 0;

  constructor(private readonly options: MovesOptions) {
    const { random, regions } = options;
    const home = random.pick(regions);
    this.mobiles = [this.mobile('agent://stays', [home]), ...ROAMING.map((ns) => this.mobile(ns, undefined))];
  }

  start(): void {
    for (const mobile of this.mobiles) {
      if (mobile.fixed === undefined) this.startClients(mobile);
      else void this.pin(mobile, mobile.fixed);
    }
    this.planMove();
  }

  /** Stops new moves. Moves in progress and clients continue. */
  end(): void {
    this.active = false;
  }

  /**
   * Called after each event on a node, which may be the first to store that a namespace has moved to another group.
   */
  afterEvent({ node }: SimHost): void {
    const { world, random } = this.options;
    if (!this.active || node === undefined || !world.traits.has('abandonedRows')) return;
    for (const ns of ROAMING) {
      const { group = world.homeOf(ns), generation = 0 } = node.directory.namespaces.get(ns) ?? {};
      const before = this.places.get(ns) ?? { group: world.homeOf(ns), generation: 0 };
      if (generation <= before.generation) continue;
      this.places.set(ns, { group, generation });
      const leader = [...world.hosts.values()].find((host) => host.leads(before.group));
      if (group === before.group || leader === undefined || random.chance(0.5)) continue;
      world.note(`${ns} has left group ${before.group}; its leader, node ${leader.member}, crashes`);
      world.afterStep(() => world.crash(leader, { power: false, downMs: random.between(1, 400) }));
    }
  }

  stop(): void {
    this.stopped = true;
  }

  /**
   * Whether every namespace is in its place without leftovers, according to all running members. Removed nodes don't
   * count: they receive no more updates.
   */
  isSettled(members: readonly SimHost[]): boolean {
    const up = members.filter(({ isUp }) => isUp);
    return up.every((host) => host.node!.directory.unsettled().next().done === true);
  }

  /** Number of completed or cancelled moves. Each increases the generation by two. */
  get completed(): number {
    const up = [...this.options.world.hosts.values()].find(({ isUp }) => isUp);
    const documents = [...(up?.node?.directory.namespaces.values() ?? [])];
    return documents.reduce((sum, { generation }) => sum + generation / 2, 0);
  }

  /**
   * Checks histories and disks. `members` are the current nodes of the cluster, since removed ones receive no
   * updates.
   */
  judge(members: readonly SimHost[]): void {
    const { regionRule } = this.options;
    regionRule.checkDisks();
    for (const { ns, mark, recorder, withoutEffect } of this.mobiles) {
      checkObjects(recorder.history().filter((_, handle) => !withoutEffect.has(handle)));
      const up = members.find(({ isUp }) => isUp);
      const regions = up?.node?.directory.namespaces.get(ns)?.settings.regions;
      if (regions !== undefined) regionRule.checkOutside(mark, regions, members);
    }
  }

  private mobile(ns: string, fixed: readonly string[] | undefined): Mobile {
    return {
      ...{ ns, mark: `<${ns.slice('agent://'.length)}>`, fixed, isPlaced: fixed === undefined },
      recorder: new HistoryRecorder(),
      withoutEffect: new Set(),
    };
  }

  private startClients(mobile: Mobile): void {
    for (let at = 1; at <= CLIENTS_EACH; at++) this.next(mobile, `${mobile.ns} client ${at}`);
  }

  /** Repeats the request until the pin is in effect. Only then do clients start to write. */
  private async pin(mobile: Mobile, regions: readonly string[]): Promise<void> {
    const { world, random, regionRule } = this.options;
    for (let attempt = 1; !mobile.isPlaced; attempt++) {
      const host = this.anyHost();
      const done = host && this.set(host, mobile, regions, 1 + random.below(3));
      const view = await Promise.race([done, this.pause(2_000)]);
      if (view?.movingTo !== undefined || view === undefined) {
        await this.pause(100);
        continue;
      }
      mobile.isPlaced = true;
    }
    world.note(`${mobile.ns} is pinned to ${regions.join(' ')}`);
    regionRule.keepInside(mobile.mark, regions);
    if (!this.stopped) this.startClients(mobile);
  }

  private planMove(): void {
    const { world, random, regions } = this.options;
    world.scheduler.after(random.between(0, 2 * MEAN_MOVE_MS), 'operator moves a namespace', () => {
      if (!this.active) return;
      this.planMove();
      const host = this.anyHost();
      const mobile = random.pick(this.mobiles.filter(({ fixed }) => fixed === undefined));
      const chosen = regions.filter(() => random.chance(0.5));
      if (host === undefined) return;
      if (host.node!.directory.homeGroups > 1 && random.chance(0.6)) return this.moveWithin(host, mobile);
      void this.set(host, mobile, chosen.length === 0 ? undefined : chosen, 1 + random.below(3));
    });
  }

  /** Moves a namespace to another home group, as the balancer does. That is rejected while it is pinned. */
  private moveWithin({ node, life }: SimHost, { ns }: Mobile): void {
    const { world, random } = this.options;
    const to = random.pick(homeGroupIds(node!.directory.homeGroups));
    world.note(`operator moves ${ns} to group ${to}`);
    node!.engine.namespaces.move(ns, to).catch((error: unknown) => {
      if (!(error instanceof StateError) && life?.alive === true) world.broken(error);
    });
  }

  private set(host: SimHost, { ns }: Mobile, regions: readonly string[] | undefined, replicas: number) {
    const { world, random } = this.options;
    const indexes = IndexOperator.somePaths(random);
    world.note(`operator places ${ns} through node ${host.member}: ${regions?.join(' ') ?? 'any region'}`);
    const { life } = host;
    return host.node!.engine.namespaces.set(ns, { ...NO_SETTINGS, regions, replicas, indexes }).then(
      (view) => (life?.alive === true ? view : undefined),
      (error: unknown) => {
        if (!(error instanceof StateError) && life?.alive === true) world.broken(error);
        return undefined;
      },
    );
  }

  private next(mobile: Mobile, client: string): void {
    const { world, random } = this.options;
    world.scheduler.after(random.between(0, 2 * MEAN_THINK_MS), `${client} begins`, () => {
      if (this.stopped) return;
      const host = this.anyHost();
      if (host === undefined) this.next(mobile, client);
      else this.act(mobile, client, host);
    });
  }

  private act(mobile: Mobile, client: string, host: SimHost): void {
    const { world, random } = this.options;
    const { ns, mark } = mobile;
    const ttl = someTtl(world, random, SHORT_LIVED_SHARE);
    const expires = ttl.ttlSeconds !== undefined;
    const id = `${expires ? `t${random.below(SHORT_LIVED)}` : random.pick(IDS)}${mark}`;
    const timeoutMs = random.pick(TIMEOUTS_MS);
    const dice = random.below(10);
    if (dice < 4) {
      const read = host.node!.engine.read(
        { kind: 'get', ns, id },
        { consistency: { kind: 'linearizable' }, timeoutMs },
      );
      return this.record(mobile, client, { host, timeoutMs }, { op: 'get', id }, read.then(readOutput));
    }
    const value = bodyJsonOf(mark, ++this.operations);
    const isPut = dice < 9;
    const operation: Operation = isPut
      ? { op: 'put', id, type: 'thing', bodyJson: value, tags: { [mark]: mark }, parents: [], ...ttl }
      : { op: 'delete', id };
    const write = host.node!.engine.write({ kind: 'write', ns, operations: [operation] }, { timeoutMs });
    const input: ObjectInput = isPut
      ? { op: 'put', id, value, ...(expires && { expires }) }
      : { op: 'delete', id };
    this.record(mobile, client, { host, timeoutMs }, input, write.then(writeOutput));
  }

  private record(
    mobile: Mobile,
    client: string,
    { host, timeoutMs }: { readonly host: SimHost; readonly timeoutMs: number },
    input: ObjectInput,
    answer: Promise<ObjectOutput>,
  ): void {
    const { world } = this.options;
    const { life } = host;
    const handle = mobile.recorder.call(client, input);
    let isOver = false;
    const over = (how: () => string): void => {
      if (isOver || life?.alive !== true) return;
      isOver = true;
      world.note(`${client} receives from node ${host.member} for ${input.op} ${input.id}: ${how()}`);
      this.next(mobile, client);
    };
    answer.then(
      (output) =>
        over(() => {
          mobile.recorder.complete(handle, output);
          return output.kind;
        }),
      (error: unknown) =>
        over(() => {
          if (!(error instanceof StateError)) world.broken(error);
          else if (NO_EFFECT_CODES.has(error.code)) mobile.withoutEffect.add(handle);
          else if (error.code !== 'timeout') world.broken(error);
          return error instanceof StateError ? error.code : 'an error';
        }),
    );
    world.scheduler.after(2 * timeoutMs, `${client} reaches its timeout`, () => {
      if (isOver) return;
      isOver = true;
      this.next(mobile, client);
    });
  }

  private anyHost(): SimHost | undefined {
    const up = [...this.options.world.hosts.values()].filter(({ isUp }) => isUp);
    return up.length === 0 ? undefined : this.options.random.pick(up);
  }

  private pause(ms: number): Promise<undefined> {
    return new Promise((resolve) =>
      this.options.world.scheduler.after(ms, 'operator waits', () => resolve(undefined)),
    );
  }
}

function writeOutput(outcome: CommandOutcome): ObjectOutput {
  if (outcome.kind === 'done') return { kind: 'ok', commitSeq: outcome.commitSeq };
  if (outcome.code === 'not_found') return { kind: 'absent' };
  if (outcome.code === 'not_ready') throw new StateError('not_ready', outcome.detail);
  throw new SimulationFailure(`a write was rejected with ${outcome.code}: ${outcome.detail}`);
}

function readOutput({ outcome }: ReadResponse): ObjectOutput {
  if (outcome.kind === 'absent') return { kind: 'absent' };
  if (outcome.kind !== 'object') throw new SimulationFailure(`a get returned ${outcome.kind}`);
  const { body } = JSON.parse(decoder.decode(outcome.json)) as { body: unknown };
  return { kind: 'found', value: JSON.stringify(body), commitSeq: outcome.commitSeq };
}
