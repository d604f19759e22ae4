import { statfsSync } from 'node:fs';
import path from 'node:path';
import { CannotMount, mountVolume } from '../../tools/launcher/volume';
import type { Gauge } from './gauge';
import { type Load, pause } from './workloads';

/** The documents of the tenants take 275 MiB, and the other data, the log and the spare file at least 110 MiB. */
const FIRST_VOLUME_MIB = 750;
/** Idempotency records last for a day. They add 1 MiB to the state in each minute, and as much to its copies and the margin. */
const GROWTH_MIB_PER_MINUTE = 2;
const LEAST_FULL_PERCENT = 50;
const SAMPLE_PAUSE_MS = 1_000;

function fullPercent(folder: string): number {
  const { bavail, blocks } = statfsSync(folder);
  return 100 * (1 - bavail / blocks);
}

/** A small file system for each node. */
export class Volumes {
  private readonly unmounts: (() => void)[] = [];

  constructor(
    private readonly parent: string,
    private readonly nodes: readonly string[],
    minutes: number,
  ) {
    const bytes = (FIRST_VOLUME_MIB + GROWTH_MIB_PER_MINUTE * minutes) * 2 ** 20;
    try {
      for (const node of nodes) this.unmounts.push(mountVolume(this.folderOf(node), bytes));
    } catch (cause) {
      this.unmount();
      if (!(cause instanceof CannotMount)) throw cause;
      throw new Error(`${cause.message}; run the soak as root, or with --no-volumes`, { cause });
    }
  }

  get gauges(): readonly Gauge[] {
    return this.nodes.map((node) => ({ label: 'volume %', read: () => fullPercent(this.folderOf(node)) }));
  }

  folderOf(node: string): string {
    return path.join(this.parent, node);
  }

  /** Measures the volumes until the end. A soak on mostly empty ones would not test small disks. */
  async watch({ ledger, end, print }: Load): Promise<void> {
    const watchOne = async (node: string): Promise<void> => {
      const samples: number[] = [];
      for (; !end.aborted; await pause(SAMPLE_PAUSE_MS, end)) samples.push(fullPercent(this.folderOf(node)));
      samples.sort((left, right) => left - right);
      const median = samples[Math.floor(samples.length / 2)]!;
      const range = `${samples[0]!.toFixed()}% to ${samples.at(-1)!.toFixed()}%`;
      print(`the volume of ${node} was ${range} full, with a median of ${median.toFixed()}%`);
      if (median < LEAST_FULL_PERCENT)
        ledger.fault(`the volume of ${node} was mostly less than ${LEAST_FULL_PERCENT}% full`);
    };
    await Promise.all(this.nodes.map(watchOne));
  }

  unmount(): void {
    for (const unmount of this.unmounts.splice(0)) unmount();
  }
}
