import { deflateRawSync } from 'node:zlib';
import { memberId, type NodeName } from '#contracts';
import {
  type BackupPort,
  COMMAND_LEVEL,
  NO_PEERS,
  Node,
  type Clock,
  type FoundingMember,
  type Network,
  type NodeIdentity,
  type SnapshotPolicy,
} from '#replication';
import { type Archive, DEFLATE_OPTIONS, openArchive } from '#snapshots';
import { type Log, openLog } from '#wal';
import { MemoryStateStores } from '../memory-state-store';
import { SILENT_WATCH_OBSERVER } from '../silent-observer';
import { SimCheckpoints } from '../sim-checkpoints';
import { SimClock } from '../sim-clock';
import { SimDisk } from '../sim-disk';
import { sha256 } from '../state-replay';
import { LIMITS_OF_A_RUN, raftSettings } from './node-settings';
import { processDisk } from './process-disk';
import { SeededStream } from './random';
import { Life } from './scheduler';

const LOG_FOLDER = 'wal';
export const SNAPSHOT_FOLDER = 'snapshots';
/** Turns of the event loop without a disk operation after which simulated time advances. */
const IDLE_TURNS = 4;
const STEP_MS = 5;
/** Neither a schedule nor limits for snapshots, so that only the test controls how far the log is trimmed. */
const KEEPS_ALL: SnapshotPolicy = { intervalMs: 0, keep: 0, logBytes: Number.MAX_SAFE_INTEGER };

/** One process of a node, from its start to its end. */
export interface NodeRun {
  readonly node: Node;
  readonly log: Log;
  readonly archive: Archive;
}

export interface LoneNodeOptions {
  /** Number of additional initial members that never start. */
  readonly lost?: number;
  readonly network?: Network;
  readonly snapshotPolicy?: SnapshotPolicy;
}

/**
 * A single real node over a simulated disk that runs its operations one by one. The node can be stopped after any of
 * them and restarted from the remaining data.
 */
export class LoneNode {
  /** Holds the log and the snapshots. A new disk simulates another volume. */
  disk = new SimDisk();
  /** Errors that the node reported without stopping. */
  readonly warnings: string[] = [];
  /** Each report of the node whether snapshots hold more of its log than they should. */
  readonly heldLog: boolean[] = [];
  private fatal: Error | undefined;
  readonly stores = new MemoryStateStores();
  private readonly random: SeededStream;
  private readonly network: Network;
  /** Applies from the next start on. */
  snapshotPolicy: SnapshotPolicy;
  /** Whether states of any size become checkpoints. Applies from the next start on. */
  hasCheckpoints = false;
  /** Applies from the next start on. */
  backups: BackupPort | undefined;
  /** The alarms that the node has logged about its restore points. */
  readonly alarms: string[] = [];
  private life = new Life('first', 1);
  private clock = new SimClock();
  private lives = 0;
  private named = 0;
  /** The identity as saved next to the data. */
  identity: NodeIdentity;

  constructor(
    seed: number,
    private readonly segmentBytes: number,
    { network = NO_PEERS, snapshotPolicy = KEEPS_ALL, lost = 0 }: LoneNodeOptions = {},
  ) {
    const founders = Array.from({ length: 1 + lost }, (_, at) => founder(at + 1));
    this.identity = { ...founders[0]!, clusterId: 'c0ffee', founders, founder: true, begun: false };
    this.random = new SeededStream(seed);
    this.network = network;
    this.snapshotPolicy = snapshotPolicy;
  }

  /**
   * Runs disk operations and advances time until the work is done, or until the disk has run `operations` in total.
   * Resolves with the result of the work, or with `undefined` if it was stopped before.
   */
  async drive<Value>(work: Promise<Value>, operations = Infinity): Promise<Value | undefined> {
    const { disk } = this;
    let end: { readonly value: Value } | { readonly error: unknown } | undefined;
    work.then(
      (value) => (end = { value }),
      (error: unknown) => (end = { error }),
    );
    for (let idle = 0; end === undefined;) {
      await new Promise((resolve) => setImmediate(resolve));
      if (this.fatal !== undefined) throw this.fatal;
      if (disk.pendingOperations > 0) {
        if (disk.history.length >= operations) return undefined;
        disk.runNext();
        idle = 0;
      } else if (++idle >= IDLE_TURNS) this.clock.advance(STEP_MS);
    }
    if ('error' in end) throw end.error;
    return end.value;
  }

  /** Whether the node's process runs. */
  get isUp(): boolean {
    return this.life.alive;
  }

  /** Simulated time since the process started, in milliseconds. */
  get nowMs(): number {
    return this.clock.monotonicMs();
  }

  passTime(ms: number): void {
    this.clock.advance(ms);
  }

  /** Starts a process from the data on the disk. Pass the returned promise to {@link drive}. */
  async boot(): Promise<NodeRun> {
    const life = (this.life = new Life(`life ${++this.lives}`, 1));
    const clock = (this.clock = new SimClock(0, 1_700_000_000_000 + this.lives * 60_000));
    const disk = processDisk(this.disk, life);
    const onFatal = (error: Error): void => {
      if (life.alive) this.fatal = error;
    };
    const { segmentBytes, snapshotPolicy } = this;
    const monotonicMs = (): number => clock.monotonicMs();
    const options = { ...LIMITS_OF_A_RUN.log, segmentBytes, dir: LOG_FOLDER, disk, onFatal, monotonicMs };
    const log = await openLog(options);
    const checkpoints = this.hasCheckpoints ? new SimCheckpoints(disk) : undefined;
    this.stores.checkpoints = checkpoints;
    const archive = await openArchive({
      checkpoints,
      leastStateBytes: 0,
      dir: SNAPSHOT_FOLDER,
      disk,
      compression: { deflate: (bytes) => Promise.resolve(deflateRawSync(bytes, DEFLATE_OPTIONS)) },
    });
    const node = await Node.open({
      ...LIMITS_OF_A_RUN.node,
      introductions: undefined,
      snapshotPolicy,
      identity: this.identity,
      identities: {
        load: () => Promise.resolve(this.identity),
        save: (identity) => Promise.resolve(void (this.identity = identity)),
      },
      log,
      snapshots: archive,
      backups: this.backups,
      newSnapshotId: (prefix) => `${prefix}-${++this.named}`,
      stores: this.stores,
      scratch: new MemoryStateStores(),
      network: this.network,
      address: { region: 'local', host: 'h', httpUrl: 'http://h', port: 1 },
      addressOverrides: new Map(),
      defaultReplicas: 1,
      clock: clockOf(clock, life),
      random: this.random.fork(`life ${this.lives}`),
      digest: sha256,
      raft: raftSettings(this.random),
      watchObserver: SILENT_WATCH_OBSERVER,
      observer: {
        leaderChanged: () => undefined,
        logHeld: (isHeld) => life.alive && this.heldLog.push(isHeld),
        restorePointsChanged: (_, { alarm }: { alarm?: string }) => alarm && this.alarms.push(alarm),
        warning: (what, error) => life.alive && this.warnings.push(`${what}: ${error.message}`),
      },
      onFatal,
      onRemoved: () => undefined,
    });
    return { node, log, archive };
  }

  /** Kills the process. With `power`, the machine loses power too, and unsynced data is lost, kept or torn. */
  async crash(power: boolean): Promise<void> {
    this.life.alive = false;
    if (power) this.disk.crash(this.random.pickBelow);
    else this.disk.end();
    await this.stores.crash(this.random);
  }
}

function founder(number: number): FoundingMember {
  const name = `node-${number}` as NodeName;
  const place = { region: 'local', host: 'h', port: number };
  return { member: memberId(number), name, ...place, incarnation: 'disk', commandLevel: COMMAND_LEVEL };
}

/** Timers only run when the test advances time. A dead process runs no more tasks. */
function clockOf(clock: SimClock, life: Life): Clock {
  return {
    wallMs: () => clock.wallMs(),
    monotonicMs: () => clock.monotonicMs(),
    after: (delayMs, task) => clock.after(delayMs, () => life.alive && task()),
    soon: (task) => void setImmediate(() => life.alive && task()),
  };
}
