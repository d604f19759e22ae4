import { deflateRawSync } from 'node:zlib';
import { type GroupId, type MemberId, type NodeName, StateError } from '#contracts';
import type { ConfState } from '#raft';
import {
  Node,
  StateDeleted,
  StateDiskFull,
  cannotBegin,
  hasEnded,
  type IdentityStore,
  type Network,
  type LogStore,
  type LogWrite,
  type NodeIdentity,
  type NodeOptions,
  type NodeTuning,
  type ReplicaStatus,
  type StateStore,
  type StateStores,
} from '#replication';
import { type Archive, DEFLATE_OPTIONS, openArchive } from '#snapshots';
import { type Log, LogCorruption, LogRepair, openLog } from '#wal';
import { MemoryStateStores } from '../memory-state-store';
import { SILENT_WATCH_OBSERVER } from '../silent-observer';
import { SimCheckpoints } from '../sim-checkpoints';
import { SimDisk } from '../sim-disk';
import { sha256 } from '../state-replay';
import { SimulationFailure } from './failure';
import { type ClockError, HostClock } from './host-clock';
import { LOG_FOLDER } from './log-corruption';
import { LogImage } from './log-image';
import { FREQUENT_SNAPSHOTS, LIMITS_OF_A_RUN, SHORT_HISTORY, raftSettings } from './node-settings';
import type { SeededStream } from './random';
import { processDisk } from './process-disk';
import type { SafetyRules } from './safety-rules';
import { Life, type Scheduler } from './scheduler';
import type { SimBus } from './sim-bus';
import type { SimNetwork } from './sim-network';
import type { SimulatedBug } from './planted-bugs';
import { WatchedLog } from './watched-log';

export interface SimHostOptions {
  readonly identity: NodeIdentity;
  readonly region: string;
  /** Returns the number of shards that the node announces at a start. */
  readonly shards: () => number | undefined;
  readonly tuning: Partial<NodeTuning>;
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  /** Present in two of five clusters, in addition to the links. */
  readonly bus: SimBus | undefined;
  readonly random: SeededStream;
  readonly rules: SafetyRules;
  /** The `RegionRule` of the simulation. */
  readonly regionRule: { onAppend(host: SimHost, writes: readonly LogWrite[]): void };
  readonly clockError: ClockError;
  readonly bug: SimulatedBug | undefined;
  readonly forgets: boolean;
  /** Whether the node takes scheduled snapshots, in which states of any size are checkpoints. */
  readonly checkpoints: boolean;
  /** The work between two pauses of applying, and the time until the next turn of the event loop. */
  readonly steps: { readonly stepBytes: number; readonly turnMs: number } | undefined;
  readonly note: (what: string) => void;
  readonly peer: (member: MemberId) => SimHost | undefined;
  /** {@link Membership.introductions}. */
  readonly introductions: (life: Life) => NodeOptions['introductions'];
  /** Checks the current state of the process. */
  readonly inspect: (host: SimHost) => void;
  /** Called when the process exits on its own; `error` is `undefined` for a clean stop. */
  readonly onEnd: (host: SimHost, error: Error | undefined) => void;
  /** Called when the node reports that it leads a group. */
  readonly onElected: (host: SimHost, group: GroupId) => void;
  /** Called when the process resumes after a pause. */
  readonly onResumed: (host: SimHost) => void;
  /** Called when the node reports that the cluster has removed it. */
  readonly onRemoved: (host: SimHost) => void;
  /** Called for an error that must never happen. */
  readonly onBroken: (error: unknown) => void;
}

const RECORD_END_MS = 200;
const SNAPSHOT_FOLDER = 'snapshots';

/**
 * One machine: a disk, clocks, and a process that runs the real node, from the engine down to the file operations of
 * the log. This class holds the parts that survive the process. Each boot creates everything else.
 */
export class SimHost {
  readonly member: MemberId;
  /** The log, the snapshots and the states all take room from it. */
  disk = this.newDisk();
  image = new LogImage();
  stores = this.newStores();
  readonly openStores = new Map<GroupId, StateStore>();
  life: Life | undefined;
  node: Node | undefined;
  /** The reason why this machine must not return under its identity. */
  quarantined: string | undefined;
  /** Whether the log is corrupt, detected or not. */
  damaged = false;
  repairs = 0;
  /** Kills the process right before or right after its next disk operation. */
  crashAtDisk: 'before' | 'after' | undefined;
  /** Maximum duration of a sync, in simulated milliseconds. */
  slowestSyncMs = FAST_SYNC_MS;
  /** Time that is added to every sync. */
  syncDelayMs = 0;
  /** While true, disk operations neither complete nor fail. */
  isDiskHung = false;
  /** The hosts whose data takes room from this disk: this one, and perhaps the other shards of its node. */
  diskUsers: readonly SimHost[] = [this];
  /** Overrides the number of shards that the node announces at its next start. */
  shards: number | undefined;
  /** The links of the running process. */
  links: Network | undefined;
  /** The disk with the log, while an empty one replaces it. */
  private hiddenDisk: SimDisk | undefined;
  private scratch = this.newStores();
  private undisturbedSinceMs = 0;
  private identity: NodeIdentity;
  private lives = 0;
  private snapshotsNamed = 0;
  private diskPlanned = false;

  constructor(private readonly options: SimHostOptions) {
    this.identity = options.identity;
    this.member = options.identity.member;
  }

  get name(): NodeName {
    return this.identity.name;
  }

  get region(): string {
    return this.options.region;
  }

  get incarnation(): string {
    return this.identity.incarnation;
  }

  /** Whether the disk still has all data that the node acknowledged. */
  get isWhole(): boolean {
    return this.quarantined === undefined && !this.damaged && this.identity.lostEntries === undefined;
  }

  get isUp(): boolean {
    return this.node !== undefined && this.life?.alive === true;
  }

  /** Whether the node has ever stored data of its cluster. */
  get hasBegun(): boolean {
    return this.identity.begun;
  }

  get isDown(): boolean {
    return this.life === undefined;
  }

  get clockError(): ClockError {
    return this.options.clockError;
  }

  /** Whether the process has run for at least this long without a pause. */
  hasRunFor(ms: number): boolean {
    return (
      this.isUp && this.life?.paused === false && this.options.scheduler.nowMs - this.undisturbedSinceMs >= ms
    );
  }

  pause(forMs: number): void {
    const { life } = this;
    if (life === undefined || life.paused) return;
    life.paused = true;
    this.options.scheduler.after(forMs, `node ${this.member} resumes`, () => {
      if (this.life === life) this.goOn();
    });
  }

  /** Ends a pause early, if there is one. */
  goOn(): void {
    const { life } = this;
    if (life?.paused !== true) return;
    this.undisturbedSinceMs = this.options.scheduler.nowMs;
    this.options.scheduler.resume(life);
    this.options.onResumed(this);
  }

  statuses(): readonly ReplicaStatus[] {
    return this.isUp ? (this.node as Node).replicas() : [];
  }

  raftConfiguration(group: GroupId): ConfState | undefined {
    return this.node?.raftConfiguration(group);
  }

  leads(group: GroupId): boolean {
    return this.statuses().some((status) => status.group === group && status.role === 'leader');
  }

  /** Replaces the disk with the log by an empty one. The state stays. */
  hideLog(): void {
    if (this.hiddenDisk !== undefined) return;
    this.hiddenDisk = this.disk;
    this.disk = this.newDisk();
  }

  /** Restores a hidden log. Returns whether there was one. */
  restoreLog(): boolean {
    if (this.hiddenDisk === undefined) return false;
    this.disk = this.hiddenDisk;
    this.hiddenDisk = undefined;
    return true;
  }

  /** Ends all faults of the disks. A hidden one returns later, and must work by then. */
  repairDisks(): void {
    this.isDiskHung = false;
    for (const disk of [this.disk, this.hiddenDisk ?? this.disk]) {
      disk.inject = undefined;
      disk.capacityBytes = Number.MAX_SAFE_INTEGER;
    }
  }

  boot(): void {
    if (!this.isDown || this.quarantined !== undefined) return;
    const life = new Life(`node ${this.member}`, this.member);
    this.life = life;
    this.lives++;
    this.undisturbedSinceMs = this.options.scheduler.nowMs;
    this.diskPlanned = false;
    this.scratch = this.newStores();
    this.options.rules.forget(this.member);
    this.open(life).catch((error: unknown) => {
      if (!life.alive) return;
      if (error instanceof LogCorruption) this.quarantined = error.message;
      this.options.onEnd(this, error instanceof Error ? error : new Error(String(error)));
    });
  }

  /** Kills the process. With `power`, the machine loses power too, and with it unsynced data. */
  crash(power: boolean): void {
    // The process may have sent messages in its last step, so that step is checked first.
    this.options.inspect(this);
    this.end();
    if (power) this.disk.crash(this.options.random.pickBelow);
    else this.disk.end();
    void this.stores.crash(this.options.random);
    if (this.options.bug === 'emptiedDisk' && this.options.random.chance(0.3)) this.emptyDisk();
  }

  /** Stops the process cleanly, like SIGTERM. */
  stop(): void {
    const { node } = this;
    if (node === undefined) return;
    node.engine.stop().then(
      () => {
        if (this.node === node) this.options.onEnd(this, undefined);
      },
      (error: unknown) => this.options.note(`stop failed: ${String(error)}`),
    );
  }

  /** Called when the process has stopped cleanly. */
  ended(): void {
    this.end();
    this.disk.end();
    void this.stores.crash(this.options.random);
  }

  /** Schedules the next disk operation, if there is one. Called after every event. */
  driveDisk(): void {
    const { life, disk } = this;
    const next = disk.nextOperation;
    if (this.diskPlanned || this.isDiskHung || next === undefined || life === undefined) return;
    this.diskPlanned = true;
    const isSync = next.kind === 'sync' || next.kind === 'syncFolder';
    const delayMs = this.options.random.between(0.02, isSync ? this.slowestSyncMs : 0.2);
    this.options.scheduler.after(
      delayMs + (isSync ? this.syncDelayMs : 0),
      `disk ${next.kind}`,
      () => this.runDisk(),
      life,
    );
  }

  private runDisk(): void {
    this.diskPlanned = false;
    const { crashAtDisk } = this;
    this.crashAtDisk = undefined;
    if (crashAtDisk !== 'before') this.disk.runNext();
    if (crashAtDisk === undefined || this.life === undefined) return;
    this.options.note(`node ${this.member} crashes ${crashAtDisk} a disk operation`);
    this.options.onEnd(this, new ProcessKilled());
  }

  private end(): void {
    const { life } = this;
    if (life === undefined) return;
    life.alive = false;
    this.life = undefined;
    this.node = undefined;
    this.links = undefined;
    this.crashAtDisk = undefined;
    this.openStores.clear();
    this.options.network.detach(this.member, life);
  }

  private async open(life: Life): Promise<void> {
    const { scheduler, network, rules, random, onBroken } = this.options;
    const { member } = this;
    const clock = new HostClock(scheduler, life, this.options.clockError, this.options.steps?.turnMs);
    // The log returns when the process ends, which it may do before its log is open.
    const isLogHidden = this.hiddenDisk !== undefined;
    const onFatal = (error: Error): void => {
      if (life.alive) this.options.onEnd(this, error);
    };
    const inner = await this.openLog(life, clock, onFatal);
    if (!isLogHidden) this.checkRecovery(inner);
    const log = this.watch(inner);
    const snapshots = await this.openSnapshots(life);
    this.links = network.attach(member, life, (from) => this.accepts(from));
    const node = await Node.open({
      ...LIMITS_OF_A_RUN.node,
      ...(this.options.forgets ? SHORT_HISTORY : {}),
      ...(this.options.checkpoints ? FREQUENT_SNAPSHOTS : {}),
      tuning: { ...LIMITS_OF_A_RUN.node.tuning, ...this.options.tuning },
      replicaLimits: { ...LIMITS_OF_A_RUN.node.replicaLimits, stepBytes: this.options.steps?.stepBytes },
      scratch: this.scratch,
      identity: this.identity,
      identities: this.identities(life),
      log,
      snapshots,
      newSnapshotId: () => `snap-${member}-${this.lives}-${++this.snapshotsNamed}`,
      stores: this.recordedStores(life),
      network: this.links,
      introductions: this.options.bug === 'untoldRemoval' ? undefined : this.options.introductions(life),
      bus: this.options.bus?.attach(life),
      address: this.address(),
      ...{ clock, addressOverrides: new Map<never, never>(), defaultReplicas: 3 },
      random: random.fork(`life ${this.lives}`),
      digest: this.options.bug === 'divergentState' && member === 2 ? otherDigest : sha256,
      raft: raftSettings(random),
      watchObserver: SILENT_WATCH_OBSERVER,
      observer: {
        leaderChanged: (group, leader, term) => {
          if (leader !== 0) rules.onLeader(group, term, leader);
          if (leader === member) this.options.onElected(this, group);
        },
        corruptionFound: (error) => life.alive && onBroken(error),
        statesDiffer: (what) => onBroken(new SimulationFailure(what)),
        warning: (what, error) => {
          const isExpected = [StateError, StateDiskFull, StateDeleted].some((kind) => error instanceof kind);
          if (!isExpected && !isFaultOfSnapshot(what, error) && life.alive) onBroken(error);
          this.options.note(`node ${member} reports: ${what}: ${error.message}`);
        },
      },
      onFatal,
      onRemoved: () => this.options.onRemoved(this),
    });
    if (!life.alive) return;
    if (isLogHidden) throw new SimulationFailure(`node ${member} started under its identity without its log`);
    this.node = node;
  }

  private openSnapshots(life: Life): Promise<Archive> {
    const disk = processDisk(this.disk, life);
    const checkpoints = this.options.checkpoints ? new SimCheckpoints(disk) : undefined;
    this.stores.checkpoints = checkpoints;
    return openArchive({
      dir: SNAPSHOT_FOLDER,
      disk,
      checkpoints,
      leastStateBytes: 0,
      // Compresses in this thread, since the order in which a thread pool responds is not repeatable.
      compression: { deflate: (bytes) => Promise.resolve(deflateRawSync(bytes, DEFLATE_OPTIONS)) },
    });
  }

  /** Opens the log as the server does: it repairs a corrupt one, and periodically records the end and reads the free space. */
  private async openLog(life: Life, clock: HostClock, onFatal: (error: Error) => void): Promise<Log> {
    const disk = processDisk(this.disk, life);
    const options = {
      ...LIMITS_OF_A_RUN.log,
      dir: LOG_FOLDER,
      disk,
      onFatal,
      monotonicMs: () => clock.monotonicMs(),
    };
    const repair = new LogRepair({ ...options, identities: this.identities(life), stores: this.stores });
    if (repair.isPlanned) {
      this.options.note(`node ${this.member} repairs its log`);
      this.options.rules.beforeRepair(this);
      this.image = new LogImage();
      await repair.run(this.identity, `quarantine-${this.lives}`);
      this.damaged = false;
      this.repairs++;
    }
    try {
      const log = await openLog(options);
      const recordEnd = (): void => {
        log.recordEnd().catch(() => undefined);
        if (this.disk.capacityBytes < Number.MAX_SAFE_INTEGER) void log.checkSpace();
        clock.after(RECORD_END_MS, recordEnd);
      };
      clock.after(RECORD_END_MS, recordEnd);
      return log;
    } catch (error) {
      if (!(error instanceof LogCorruption && this.damaged && (await repair.isPossible()))) throw error;
      await repair.plan();
      return this.openLog(life, clock, onFatal);
    }
  }

  private identities(life: Life): IdentityStore {
    return {
      load: () => Promise.resolve(this.identity),
      save: (identity) => this.saveIdentity(identity, life),
    };
  }

  private watch(inner: LogStore): WatchedLog {
    const { rules, regionRule } = this.options;
    const watcher = {
      appending: (writes: readonly LogWrite[]) => {
        rules.onAppend(this, writes);
        regionRule.onAppend(this, writes);
        this.image.append(writes);
      },
      forgetting: (group: GroupId) => {
        const directory = this.node?.directory;
        const document = directory?.groups.get(group);
        const isEnded =
          document !== undefined &&
          (hasEnded(document, directory!) || cannotBegin(document, directory!.nodes));
        rules.forgetReplica(this.member, group, isEnded);
        this.image.forget(group);
      },
      durable: () => rules.onDurable(this, this.image.oldestIsDurable()),
    };
    return new WatchedLog(inner, watcher, (write) => this.alter(write));
  }

  private address(): NodeOptions['address'] {
    const { name } = this.identity;
    return {
      region: this.region,
      host: name,
      port: 1,
      httpUrl: `http://${name}`,
      shards: this.shards ?? this.options.shards(),
    };
  }

  /** Names of all nodes in the process's directory, members or not. */
  knownNames(): readonly string[] {
    const known = [...(this.node?.directory.nodes.values() ?? [])];
    return (known.length > 0 ? known : this.identity.founders).map(({ name }) => name);
  }

  /** Applies the rule of the link handshake: peers that are unknown, or known with another disk, are rejected. */
  private accepts(from: MemberId): boolean {
    const peer = this.options.peer(from);
    if (peer === undefined || this.node === undefined) return true;
    return this.node.knows({ memberId: from, incarnation: peer.incarnation }) === 'known';
  }

  private checkRecovery(log: Log): void {
    const faults = this.image.recover(log);
    if (faults.length > 0)
      this.options.onBroken(new SimulationFailure(`node ${this.member}: ${faults.join('; ')}`));
    try {
      this.options.rules.afterRecovery();
    } catch (error) {
      this.options.onBroken(error);
    }
  }

  private recordedStores(life: Life): StateStores {
    /** Never resolves for a dead process, since its successor may have the stores open. */
    const ifAlive = <T>(act: () => Promise<T>): Promise<T> =>
      life.alive ? act() : new Promise<T>(() => undefined);
    return {
      open: (group) =>
        ifAlive(async () => {
          const store = await this.stores.open(group);
          this.openStores.set(group, store);
          return store;
        }),
      begin: (group) =>
        ifAlive(async () => {
          const next = await this.stores.begin(group);
          const install = async (): Promise<void> => {
            await next.install();
            this.openStores.set(group, next.store);
          };
          return { ...next, install: () => ifAlive(install) };
        }),
      groups: () => ifAlive(() => this.stores.groups()),
      destroy: (group) =>
        ifAlive(() => {
          this.openStores.delete(group);
          return this.stores.destroy(group);
        }),
      deleteForRoom: (group) =>
        ifAlive(() => {
          this.openStores.delete(group);
          return this.stores.deleteForRoom(group);
        }),
      wasDeletedForRoom: (group) => ifAlive(() => this.stores.wasDeletedForRoom(group)),
    };
  }

  private saveIdentity(identity: NodeIdentity, life: Life): Promise<void> {
    return new Promise((resolve) => {
      const save = (): void => {
        this.identity = identity;
        resolve();
      };
      this.options.scheduler.after(1, 'identity saved', save, life);
    });
  }

  private alter(write: LogWrite): LogWrite {
    const isLost = this.options.bug === 'loseHardState' && write.hardState !== undefined;
    return isLost && this.options.random.chance(0.5) ? { ...write, hardState: undefined } : write;
  }

  private newDisk(): SimDisk {
    const bytesOf = ({ disk, stores, scratch }: SimHost): number =>
      stores.usedBytes + scratch.usedBytes + (disk === this.disk ? 0 : disk.fileBytes);
    return new SimDisk({ otherBytes: () => this.diskUsers.reduce((sum, host) => sum + bytesOf(host), 0) });
  }

  private newStores(): MemoryStateStores {
    return new MemoryStateStores((bytes) => this.disk.admit(bytes));
  }

  private emptyDisk(): void {
    this.disk = this.newDisk();
    this.image = new LogImage();
    this.stores = this.newStores();
    this.identity = this.options.identity;
  }
}

/** A stop or a fault of the disk may end the work on a snapshot at any time. */
const isFaultOfSnapshot = (what: string, { message }: Error): boolean =>
  /snapshot|erasure_files/.test(what) && /: simulated$|node is stopping|no usable state/.test(message);

const otherDigest = (bytes: Uint8Array): string => [...sha256(bytes)].reverse().join('');

/** A simulated fault killed the process. */
export class ProcessKilled extends Error {}

export const FAST_SYNC_MS = 2;
