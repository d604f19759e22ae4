import { setTimeout as delay } from 'node:timers/promises';
import type { Erasure } from '#client';
import type { ClusterNode } from '../launcher/cluster-node';
import type { Gauge } from './figures';
import { PATIENCE_MS } from './ledger';
import { difference, type Load, pause } from './workloads';

const WAVE_MS = 30_000;
const POLL_MS = 1_000;

/**
 * Paces erasures and removals, and waits for their receipts. They start in waves, because with a steady flow each group would
 * rewrite its files without a pause.
 */
export class Receipts {
  readonly gauge: Gauge = { label: 'longest wait for a receipt s', read: () => this.longestMs / 1_000 };
  private longestMs = 0;
  private readonly startMs = performance.now();

  constructor(
    private readonly load: Load,
    private readonly nodes: readonly ClusterNode[],
  ) {}

  /** Waits for the next wave. Returns false if the load ends first. */
  async nextWave(): Promise<boolean> {
    await pause(WAVE_MS - ((performance.now() - this.startMs) % WAVE_MS), this.load.end);
    return !this.load.end.aborted;
  }

  /** Polls an erasure until it is done. Throws unless its receipt arrives, and names every node. */
  async wait(read: () => Promise<Erasure>): Promise<void> {
    const startMs = performance.now();
    for (;;) {
      const erasure = await this.load.ledger.persist('receipts', read);
      const waitedMs = performance.now() - startMs;
      this.longestMs = Math.max(this.longestMs, waitedMs);
      if (erasure.state === 'done') return this.checkNodes(erasure);
      if (waitedMs > PATIENCE_MS)
        throw new Error(`no receipt within ${PATIENCE_MS} ms: ${JSON.stringify(erasure)}`);
      await delay(POLL_MS);
    }
  }

  private checkNodes({ ns, id, receipt }: Erasure): void {
    const confirmed = receipt?.nodes.map(({ node }) => node).sort();
    const problem = difference(
      `the receipt ${id} of ${ns}`,
      confirmed,
      this.nodes.map(({ name }) => name),
    );
    if (problem !== undefined) throw new Error(problem);
  }
}
