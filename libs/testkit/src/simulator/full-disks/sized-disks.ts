import { nodeOf } from '#replication';
import { SimulationFailure } from '../failure';
import { LIMITS_OF_A_RUN } from '../node-settings';
import type { SeededStream } from '../random';
import type { SimHost } from '../sim-host';
import { BATCHES, OBJECTS, type World } from '../world';

const { lowWaterBytes, segmentBytes } = LIMITS_OF_A_RUN.log;
/** Every disk starts with this much free space: the log takes its space in whole segments. */
const LEAST_FREE_BYTES = lowWaterBytes + 3 * segmentBytes;
/** The room that one change of an ordinary write takes in the log, the state and the history. */
const CHANGE_BYTES = 500;

/**
 * Gives each disk a random size, and checks that no copy takes the room of ordinary writes. The disks grow with each
 * ordinary write. These therefore always fit, and only a copy can fill a disk.
 */
export class SizedDisks {
  private readonly sized = new Set<SimHost>();
  /** The data on the fullest disk at the start; `undefined` while the disks have no limit. */
  private dataBytes: number | undefined;
  private ordinaryChanges = 0;

  constructor(
    private readonly world: World,
    private readonly random: SeededStream,
  ) {}

  limit(): void {
    this.dataBytes = Math.max(...[...this.world.hosts.values()].map(({ disk }) => disk.usedBytes));
    this.ordinaryChanges = this.countChanges();
    this.check();
  }

  /** Adds the missing bytes to a disk. The log may take a new segment before the work resumes. */
  enlarge(host: SimHost, missingBytes: number): void {
    this.world.note(`operator adds ${missingBytes} bytes to the disk of node ${host.member}`);
    for (const { disk } of host.diskUsers) disk.capacityBytes += missingBytes + 2 * segmentBytes;
  }

  /** Lets another program fill all disks, so that the nodes refuse ordinary writes. */
  fill(): void {
    this.world.note('another program fills the disks');
    for (const { disk } of this.world.hosts.values()) disk.capacityBytes = disk.usedBytes + lowWaterBytes - 1;
  }

  unlimit(): void {
    this.dataBytes = undefined;
    for (const host of this.world.hosts.values()) host.repairDisks();
  }

  /** Called every few steps. Also sizes the disks of new machines. */
  check(): void {
    if (this.dataBytes === undefined) return;
    const changes = this.countChanges();
    for (const host of this.world.hosts.values()) {
      const { disk, member } = host;
      if (this.sized.has(host)) disk.capacityBytes += (changes - this.ordinaryChanges) * CHANGE_BYTES;
      else this.size(host, this.dataBytes);
      const freeBytes = disk.capacityBytes - disk.usedBytes;
      if (disk.overflows > 0) throw new SimulationFailure(`a copy has filled the disk of node ${member}`);
      if (freeBytes < lowWaterBytes)
        throw new SimulationFailure(
          `a copy has left only ${freeBytes} bytes for the writes of node ${member}`,
        );
    }
    this.ordinaryChanges = changes;
  }

  private size(host: SimHost, dataBytes: number): void {
    const { random } = this;
    const first = [...this.sized].find(({ name }) => name !== host.name && name === nodeOf(host.name));
    this.sized.add(host);
    if (first !== undefined) return shareDisk(first, host);
    const mostRoomBytes = dataBytes * random.pick([0.2, 1, 1, 4]);
    const freeBytes = LEAST_FREE_BYTES + Math.round(random.between(0, mostRoomBytes));
    host.disk.capacityBytes = host.disk.usedBytes + freeBytes;
    this.world.note(`the disk of node ${host.member} has ${freeBytes} bytes free`);
  }

  private countChanges(): number {
    const batches = [OBJECTS, BATCHES].flatMap((ns) => this.world.decided.batches(ns));
    return batches.reduce((sum, { events }) => sum + events.length, 0);
  }
}

/** Puts a new shard on the disk of its node. The disk grows by the empty log and the meta group of that shard. */
function shareDisk(first: SimHost, shard: SimHost): void {
  const capacityBytes = first.disk.capacityBytes + 4 * segmentBytes;
  for (const host of [first, shard]) {
    host.diskUsers = [first, shard];
    host.disk.capacityBytes = capacityBytes;
  }
}
