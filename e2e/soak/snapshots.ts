import type { ClusterNode } from '../launcher/cluster-node';
import type { Gauge } from './gauge';
import { type Load, pause } from './workloads';

const POLL_MS = 5_000;
/** A node misses a snapshot while it is down or sick, and a sick node can make it incomplete for the others. */
const MOST_INTERVALS = 2;
/** Covers a sickness and a restart, which short periods don't shorten. */
const SLACK_SECONDS = 60;

/** Returns the ids of the node's complete snapshots, or none while it doesn't respond. */
async function snapshotIds({ url }: ClusterNode): Promise<readonly string[]> {
  try {
    const response = await fetch(`${url}/admin/snapshots`, { signal: AbortSignal.timeout(POLL_MS) });
    const { snapshots } = (await response.json()) as { snapshots: { snapshot_id: string }[] };
    return snapshots.map(({ snapshot_id }) => snapshot_id);
  } catch {
    return [];
  }
}

/** Checks that every node keeps completing snapshots. */
export class Snapshots {
  /** The time at which each node has first listed its newest snapshot. */
  private readonly newestMs = new Map<ClusterNode, number>();

  constructor(
    private readonly nodes: readonly ClusterNode[],
    private readonly intervalSeconds: number,
  ) {}

  get gauges(): readonly Gauge[] {
    return this.nodes.map((node) => ({ label: 'snapshot age s', read: () => this.ageSeconds(node) }));
  }

  async watch({ ledger, end }: Load): Promise<void> {
    const limitSeconds = MOST_INTERVALS * this.intervalSeconds + SLACK_SECONDS;
    const watchOne = async (node: ClusterNode): Promise<void> => {
      const seen = new Set(await snapshotIds(node));
      this.newestMs.set(node, performance.now());
      for (; !end.aborted; await pause(POLL_MS, end)) {
        const added = (await snapshotIds(node)).filter((id) => !seen.has(id));
        for (const id of added) seen.add(id);
        if (added.length === 0 && this.ageSeconds(node) <= limitSeconds) continue;
        ledger.judge(
          'snapshots',
          added.length > 0 ? undefined : `${node.name} has completed none for ${limitSeconds} s`,
        );
        this.newestMs.set(node, performance.now());
      }
    };
    ledger.count('snapshots', 0);
    await Promise.all(this.nodes.map(watchOne));
  }

  private ageSeconds(node: ClusterNode): number {
    return (performance.now() - (this.newestMs.get(node) ?? NaN)) / 1_000;
  }
}
