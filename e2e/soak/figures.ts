import { trendOf } from '../../tools/launcher/level-off';
import { diskMib, openFiles, residentMib } from '../../tools/launcher/usage';
import type { ClusterNode } from '../launcher/cluster-node';
import type { Gauge } from './gauge';
import type { Ledger } from './ledger';
import { DOCUMENTS_MIB } from './tenants';

export const MEMORY_LIMIT_MIB = 1_024;
const METRICS_TIMEOUT_MS = 2_000;

interface Series extends Gauge {
  readonly of: string;
  /** Growth that is too small to count as a leak. Without it, the series is only printed. */
  readonly slack: number | undefined;
  readonly samples: number[];
}

async function heapMib({ url }: ClusterNode): Promise<number> {
  const response = await fetch(`${url}/metrics`, { signal: AbortSignal.timeout(METRICS_TIMEOUT_MS) });
  return Number(/^nodejs_heap_size_used_bytes\S* (\d+)$/m.exec(await response.text())?.[1]) / 2 ** 20;
}

/** Samples the resources of the nodes, and decides whether their use levels off. */
export class Figures {
  private readonly series: readonly Series[];

  constructor(
    nodes: readonly ClusterNode[],
    survivor: ClusterNode,
    backups: string,
    gauges: readonly Gauge[],
  ) {
    const ofNodes = (
      label: string,
      read: (node: ClusterNode) => Promise<number> | number,
      slackOf: (node: ClusterNode) => number | undefined,
    ): Series[] =>
      nodes.map((node) => ({
        label,
        of: node.name,
        slack: slackOf(node),
        read: () => read(node),
        samples: [],
      }));
    // A restart releases memory and files, but no disk space.
    const ofSurvivor = (slack: number) => (node: ClusterNode) => (node === survivor ? slack : undefined);
    this.series = [
      ...ofNodes('memory MiB', residentMib, ofSurvivor(16)),
      ...ofNodes(
        'peak MiB',
        (node) => residentMib(node, 'VmHWM'),
        () => undefined,
      ),
      ...ofNodes('heap MiB', heapMib, ofSurvivor(16)),
      ...ofNodes('files', openFiles, ofSurvivor(16)),
      // Idempotency records last for a day, so they grow throughout the run. The documents have a constant size, which
      // would only raise the allowed growth.
      ...ofNodes(
        'disk MiB without documents',
        async (node) => (await diskMib(node.dataDir)) - DOCUMENTS_MIB,
        () => 64,
      ),
      { label: 'backup MiB', of: 'the cluster', slack: 64, read: () => diskMib(backups), samples: [] },
      ...gauges.map((gauge) => ({ ...gauge, of: 'the cluster', slack: undefined, samples: [] })),
    ];
  }

  /** Takes a sample of each series, and returns them as a line. A node that is down has no figures. */
  async sample(): Promise<string> {
    await Promise.all(
      this.series.map(async ({ read, samples }) =>
        samples.push(
          await Promise.resolve()
            .then(read)
            .catch(() => NaN),
        ),
      ),
    );
    const lines = new Map<string, string[]>();
    for (const { label, samples } of this.series)
      lines.set(label, [...(lines.get(label) ?? []), samples.at(-1)!.toFixed().replace('NaN', '-')]);
    return [...lines].map(([label, values]) => `${label} ${values.join('/')}`).join(', ');
  }

  /** No container limits the nodes, so a peak above the limit is reported instead of a kill. */
  checkPeaks(ledger: Ledger): void {
    for (const { label, of, samples } of this.series) {
      const peak = Math.max(...samples.filter(Number.isFinite));
      if (label === 'peak MiB' && peak > MEMORY_LIMIT_MIB)
        ledger.fault(`${of} used ${peak.toFixed()} MiB of memory`);
    }
  }

  checkTrends(ledger: Ledger): void {
    for (const { label, of, slack, samples } of this.series) {
      if (slack === undefined) continue;
      const { middleFloor, lastFloor, limit, isLevel } = trendOf(samples, slack);
      const floors = `${middleFloor.toFixed()} in the middle third, ${lastFloor.toFixed()} in the last`;
      console.log(`${label} of ${of}: floor ${floors}, limit ${limit.toFixed()}`);
      if (!isLevel) ledger.fault(`${label} of ${of} does not level off`);
    }
  }
}
