import { StateError } from '#contracts';
import { COMMAND_LEVEL } from '#replication';
import { SimulationFailure } from '../failure';
import { compareStates } from '../final-judgement';
import { describeHosts } from '../host-description';
import { PatientCaller } from '../patient-caller';
import { QuietCluster } from '../quiet-cluster';
import { SeededStream } from '../random';
import type { SimHost } from '../sim-host';
import type { Simulation } from '../simulation';
import { BulkData } from './bulk-data';
import type { Copy, Progress } from './copy';
import { COPIES, type CopyKind, type CopyPlan, planOf } from './copy-plan';
import { OrdinaryWrites } from './ordinary-writes';
import { RestMeter } from './rest-meter';
import { areAccountsEmpty, reportedShortages, type Shortage, shortageOf } from './shortages';
import { SizedDisks } from './sized-disks';

export interface FullDiskReport {
  readonly steps: number;
  readonly simulatedMs: number;
  readonly history: 'linearizable' | 'unknown';
  readonly kinds: readonly CopyKind[];
  /** Number of times that work lacked room and the operator enlarged the disks. */
  readonly enlargements: number;
}

interface Task {
  readonly kind: CopyKind;
  readonly copy: Copy;
  progress: Progress;
}

/** A node that is down keeps its replicas. An index build takes a few steps instead of one for each object. */
const TUNING = { nodeLostMs: 3_600_000, indexRowsPerStep: 32 };
/** An erasure waits for a snapshot, and the pause between two such snapshots grows from one minute. */
const STAGE_LIMIT_MS = 300_000;
const RELEASE_LIMIT_MS = 30_000;
const PREPARATION_LIMIT_MS = 60_000;
/** A fork or a snapshot gets this long for its response. */
const PATIENCE_MS = 5_000;
const LOOK_EVERY_MS = 100;
const STEPS_PER_CHECK = 16;
/** Waiting work must rest this long: the first time, and after each enlargement. */
const REST_MS = { first: 8_000, later: 1_500 };
/** Work has several stages, and each may name more missing bytes. */
const MOST_ENLARGEMENTS = 20;
/** A cancelled copy has written at least this much, and may leave this much in the states. */
const CANCELLED_BYTES = { written: 150_000, left: 40_000 };

/**
 * One run in which copies start on disks of random fullness, while nodes crash and clients write. The operator only
 * adds the room that the nodes name, and every copy must complete with that.
 */
export class FullDiskRun {
  readonly world: Simulation;
  private readonly cluster: QuietCluster;
  private readonly random: SeededStream;
  private readonly plan: CopyPlan;
  private readonly caller: PatientCaller;
  private readonly disks: SizedDisks;
  private readonly writes: OrdinaryWrites;
  private readonly tasks: Task[] = [];
  private stage = { goal: 'the preparation', deadlineMs: PREPARATION_LIMIT_MS };
  private enlargements = 0;
  private steps = 0;

  constructor(seed: number) {
    const random = (this.random = new SeededStream(seed).fork('full disks'));
    this.plan = planOf(seed, random.fork('plan'));
    const shards = this.plan.kinds.includes('moreShards') ? 1 : undefined;
    const regional = shards === undefined && random.chance(0.3);
    this.cluster = new QuietCluster(seed, TUNING, shards, { regional, traits: [], forgets: false });
    this.world = this.cluster.world;
    this.caller = new PatientCaller(this.world, random.fork('operator'), 'operator', PATIENCE_MS);
    this.disks = new SizedDisks(this.world, random.fork('sizes'));
    this.writes = new OrdinaryWrites(this.world, random.fork('ordinary writes'));
  }

  async run(): Promise<FullDiskReport> {
    const { world, cluster } = this;
    let isOver = false as boolean;
    this.inBackground(this.script().then(() => (isOver = true)));
    while (!isOver) {
      await cluster.run.step();
      if (++this.steps % STEPS_PER_CHECK === 0) this.check();
    }
    for (const group of new Set(cluster.up.flatMap(({ openStores }) => [...openStores.keys()])))
      compareStates(group, cluster.up);
    return {
      steps: this.steps,
      simulatedMs: Math.round(world.scheduler.nowMs),
      history: this.writes.judge(),
      kinds: this.plan.kinds,
      enlargements: this.enlargements,
    };
  }

  private async script(): Promise<void> {
    const { cluster, world, plan, tasks } = this;
    const isFormed = ({ node }: SimHost): boolean =>
      node?.directory.groups.size === world.homeGroups && node.directory.commandLevel === COMMAND_LEVEL;
    await this.until(() => [...world.hosts.values()].every(isFormed));
    this.writes.start();
    for (const kind of plan.kinds) tasks.push({ kind, copy: await this.prepare(kind), progress: 'pending' });
    await (plan.isInterrupted ? this.cancelOnFullDisks() : this.copyOnSizedDisks());
    this.begin('the release of all reservations', RELEASE_LIMIT_MS);
    this.disks.unlimit();
    await this.until(() => this.isDone() && areAccountsEmpty(cluster.up));
    for (const { copy } of tasks) await copy.check();
  }

  private async prepare(kind: CopyKind): Promise<Copy> {
    const { cluster, world, caller } = this;
    const random = this.random.fork(kind);
    let ns = `agent://${kind.toLowerCase()}`;
    while (world.homeOf(ns) !== world.homeGroups) ns += '-x';
    const copy = COPIES[kind]({ cluster, caller, random, ns, data: new BulkData(caller, random) });
    await copy.prepare();
    return copy;
  }

  private async copyOnSizedDisks(): Promise<void> {
    const { disks, tasks, random } = this;
    disks.limit();
    for (const task of tasks) this.inBackground(this.operate(task));
    for (;;) {
      await this.disturb();
      const shortages = await this.untilDoneOrWaiting();
      if (this.isDone()) return;
      if (++this.enlargements > MOST_ENLARGEMENTS)
        throw new SimulationFailure(
          `the missing bytes were added, but work still waits:\n${this.describe()}`,
        );
      for (const { host, missingBytes } of shortages) disks.enlarge(host, missingBytes);
      for (const task of tasks) {
        if (task.progress === 'done') continue;
        task.progress = 'pending';
        if (tasks.length > 1 && random.chance(0.1)) task.copy.cancel?.();
      }
    }
  }

  /** The disks fill up in the middle of a copy. Cancelling it must free its space, without any help. */
  private async cancelOnFullDisks(): Promise<void> {
    const { world, disks, writes } = this;
    const task = this.tasks[0] as Task;
    const hosts = [...world.hosts.values()];
    const before = hosts.map(({ stores }) => stores.usedBytes);
    const growth = (): number =>
      Math.max(...hosts.map(({ stores }, at) => stores.usedBytes - (before[at] ?? 0)));
    this.begin('the start of the copy');
    this.inBackground(this.operate(task));
    await this.until(() => growth() > CANCELLED_BYTES.written, 0.5);
    writes.mustSucceed = false;
    disks.fill();
    await this.caller.pause(LOOK_EVERY_MS);
    task.copy.cancel?.();
    task.progress = 'pending';
    this.begin('the release of the space of a cancelled copy');
    await this.until(() => growth() < CANCELLED_BYTES.left);
  }

  /** Follows a copy. After a refusal, it requests nothing until the disks are enlarged. */
  private async operate(task: Task): Promise<never> {
    for (;;) {
      if (task.progress === 'pending') task.progress = await task.copy.advance();
      await this.caller.pause(LOOK_EVERY_MS);
    }
  }

  /** Crashes up to two nodes while the copies run, often leaders. */
  private async disturb(): Promise<void> {
    const { cluster, world, random } = this;
    for (let left = random.below(3); left > 0; left--) {
      await this.caller.pause(random.pick([20, 100, 300]));
      const leaders = cluster.up.filter((host) => host.statuses().some(({ role }) => role === 'leader'));
      const hosts = leaders.length > 0 && random.chance(0.6) ? leaders : cluster.up;
      if (hosts.length === 0) continue;
      const host = random.pick(hosts);
      world.note(`node ${host.member} crashes`);
      world.crash(host, { power: random.chance(0.5), downMs: random.between(1, 800) });
    }
  }

  /** Waits until all copies are done, or until the cluster rests and names a lack of room. */
  private async untilDoneOrWaiting(): Promise<readonly Shortage[]> {
    const meter = new RestMeter(this.world);
    const restMs = this.enlargements === 0 ? REST_MS.first : REST_MS.later;
    this.begin('copies that are done, or rest and name the missing bytes');
    await this.until(() => this.isDone() || (meter.restedMs() >= restMs && this.shortages().length > 0));
    return this.shortages();
  }

  private shortages(): readonly Shortage[] {
    const hosts = [...this.world.hosts.values()].filter(({ quarantined }) => quarantined === undefined);
    const refused = this.tasks.flatMap(({ progress }) =>
      progress instanceof StateError ? [shortageOf(progress, hosts)] : [],
    );
    return [...reportedShortages(hosts), ...refused];
  }

  private isDone(): boolean {
    return this.tasks.every(({ progress }) => progress === 'done');
  }

  private begin(goal: string, limitMs = STAGE_LIMIT_MS): void {
    this.world.note(`waiting for ${goal}`);
    this.stage = { goal, deadlineMs: this.world.scheduler.nowMs + limitMs };
  }

  private check(): void {
    this.disks.check();
    if (this.world.scheduler.nowMs > this.stage.deadlineMs)
      throw new SimulationFailure(`waited in vain for ${this.stage.goal}:\n${this.describe()}`);
  }

  private describe(): string {
    const tasks = this.tasks.map(({ kind, progress }) => `${kind}: ${String(progress)}`);
    const disks = this.cluster.up.map(
      ({ member, node }) => `disk of node ${member}: ${JSON.stringify(node?.diskStatus())}`,
    );
    return [...tasks, ...disks, describeHosts(this.world.hosts.values())].join('\n');
  }

  private async until(holds: () => boolean, pauseMs = LOOK_EVERY_MS): Promise<void> {
    while (!holds()) await this.caller.pause(pauseMs);
  }

  private inBackground(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.world.broken(error));
  }
}
