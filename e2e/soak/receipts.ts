import { setTimeout as delay } from 'node:timers/promises';
import type { Erasure } from '#client';
import type { ClusterNode } from '../launcher/cluster-node';
import type { Gauge } from './gauge';
import { difference, type Load, pause } from './workloads';

const REST_MS = 30_000;
/** Only ends a hang. An erasure can miss a round, and each round waits for killed and sick nodes. */
const DEADLINE_MS = 600_000;
const POLL_MS = 1_000;

/**
 * Paces erasures and removals, and waits for their receipts. They start in waves, because with a steady flow each group would
 * rewrite its files without a pause.
 */
export class Receipts {
  readonly gauge: Gauge = { label: 'longest wait for a receipt s', read: () => this.longestMs / 1_000 };
  private longestMs = 0;
  private readonly work: (() => Promise<void>)[] = [];
  private waves: Promise<void> | undefined;

  constructor(
    private readonly load: Load,
    private readonly nodes: readonly ClusterNode[],
  ) {}

  /** Repeats the work in every wave, and resolves at the end of the load. */
  inEachWave(work: () => Promise<void>): Promise<void> {
    this.work.push(work);
    return (this.waves ??= this.runWaves());
  }

  /** Polls an erasure until it is done. Throws unless its receipt arrives, and names every node. */
  async wait(read: () => Promise<Erasure>): Promise<void> {
    const startMs = performance.now();
    for (;;) {
      const erasure = await this.load.ledger.persist('receipts', read);
      const waitedMs = performance.now() - startMs;
      this.longestMs = Math.max(this.longestMs, waitedMs);
      if (erasure.state === 'done') return this.checkNodes(erasure);
      if (waitedMs > DEADLINE_MS)
        throw new Error(`no receipt within ${DEADLINE_MS} ms: ${JSON.stringify(erasure)}`);
      await delay(POLL_MS);
    }
  }

  private async runWaves(): Promise<void> {
    const { end } = this.load;
    for (;;) {
      await pause(REST_MS, end);
      if (end.aborted) return;
      await Promise.all(this.work.map((work) => work()));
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
