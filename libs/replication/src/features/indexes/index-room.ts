import type { BuildCommand } from '#contracts';
import { allFieldIndexes, sampleIndexWork } from '#state-machine';
import { meterOf } from '../../group/copies/copy-sizes';
import type { Replica } from '../../group/replica';
import type { StateStores } from '../../ports';
import type { LogCopies } from '../reservations/log-copies';

/** Reserves the room for the field indexes that one replica builds within a tick's run of steps. */
export class IndexRoom {
  /** By namespace, the bytes that one step adds. */
  private readonly stepBytes = new Map<string, number>();

  constructor(
    private readonly replica: Replica,
    private readonly copies: LogCopies,
    private readonly stores: Pick<StateStores, 'meter'>,
  ) {}

  /** Returns the bytes that a step adds. The first one reserves the room for all; it rejects with `noRoom`. */
  async reserveFor(command: BuildCommand): Promise<number> {
    const { ns } = command;
    const { store } = this.replica;
    // A step removes the rows of dropped indexes before it adds any.
    const isRemoval = allFieldIndexes(store)
      .get(ns)
      ?.some(({ state }) => state === 'dropping');
    if (isRemoval === true) return 0;
    const known = this.stepBytes.get(ns);
    if (known !== undefined) return known;
    const { rows, steps } = sampleIndexWork(store, command);
    const meter = meterOf(this.stores);
    for (const [key, value] of rows) meter.add(key, value);
    const { bytes, compactionBytes } = meter.size(steps);
    const stepBytes = Math.max(1, meter.size(1).bytes);
    const plan = { stepsBytes: stepBytes * steps, bytes: bytes + compactionBytes, logBytes: 0 };
    await this.copies.reserve(this.replica, { work: 'index', ns, ...plan });
    this.stepBytes.set(ns, stepBytes);
    return stepBytes;
  }

  release(): void {
    for (const ns of this.stepBytes.keys()) this.copies.release(this.replica, { work: 'index', ns });
  }
}
