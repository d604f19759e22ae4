import { readdir, rm } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { until } from '../../tools/launcher/until';
import { replicated } from '../cluster/replicated';
import { type ThreeNodes, urlsOf } from '../cluster/three-nodes';
import type { Memories } from './memories';
import { NodeUsage, USES } from './node-usage';

export interface MonthOptions {
  readonly cluster: ThreeNodes;
  readonly dataDirs: readonly string[];
  readonly memories: Memories;
  readonly days: number;
  /** The least length of a day. Rounds of erasures can take several such days. */
  readonly seconds: number;
  readonly print: (line: string) => void;
}

const DAILY_SHARE = 1 / 20;
const REPLACED = 2;

const row = (name: string, cells: readonly (string | number)[]): string =>
  name.padEnd(14) +
  cells.map((cell) => (typeof cell === 'number' ? cell.toFixed() : cell).padStart(10)).join('');

/** Fills a cluster, and then overwrites and erases some data each day. Halfway, one of three nodes loses its disk. */
export class Month {
  readonly usages: NodeUsage[];

  constructor(private readonly options: MonthOptions) {
    this.usages = options.dataDirs.map((_, at) => this.watch(`node-${at + 1}`, at));
  }

  async run(): Promise<void> {
    const { cluster, memories, days, seconds, print } = this.options;
    print(row('node-1, MiB', [...USES, 'kept', 'erasing', 'seconds']));
    await this.takeDailySnapshot();
    await this.step('fill', () => memories.write(1));
    for (let day = 1; day <= days; day++) {
      const isReplacing = cluster.nodes.length > REPLACED && day === Math.ceil(days / 2);
      await this.step(`day ${day}`, () =>
        Promise.all([
          memories.erase(day),
          memories.write(DAILY_SHARE),
          delay(seconds * 1_000),
          isReplacing ? this.replaceNode() : Promise.resolve(),
        ]),
      );
    }
    await this.step('receipts', () => memories.awaitReceipts());
    for (const usage of this.usages)
      await until(`a snapshot on ${usage.name}`, () => usage.snapshotIds.length > 0);
  }

  async stop(): Promise<void> {
    await Promise.all(this.usages.map((usage) => usage.stop()));
  }

  printPeaks(): void {
    const { memories, print } = this.options;
    print(row('peaks, MiB', [...USES, 'kept', 'taken']));
    for (const { name, peak, snapshotCounts, everySnapshotId } of this.usages) {
      const kept = `${Math.min(...snapshotCounts)} to ${Math.max(...snapshotCounts)}`;
      print(row(name, [...USES.map((use) => peak[use]), kept, everySnapshotId.size]));
    }
    print(
      `clients wrote ${(memories.writtenBytes / 2 ** 20).toFixed()} MiB, with ${memories.retries} retries`,
    );
  }

  private async step(name: string, work: () => Promise<unknown>): Promise<void> {
    const startMs = performance.now();
    await work();
    await this.takeDailySnapshot();
    const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
    const { current, snapshotIds } = this.usages[0]!;
    const erasing = await this.options.memories.countErasing();
    this.options.print(row(name, [...USES.map((use) => current[use]), snapshotIds.length, erasing, seconds]));
    for (const usage of this.usages) usage.check();
  }

  /** Like the job of the Helm chart. With a short `SNAPSHOT_INTERVAL`, a slow machine would take many in one day. */
  private async takeDailySnapshot(): Promise<void> {
    const { cluster, print } = this.options;
    const headers = { 'snapshot-kind': 'scheduled' };
    const response = await fetch(`${urlsOf(cluster)[0]}/admin/snapshot?digests=false`, {
      method: 'POST',
      headers,
    });
    const text = await response.text();
    if (!response.ok) print(`the daily snapshot failed: ${text}`);
  }

  private async replaceNode(): Promise<void> {
    const { cluster, dataDirs } = this.options;
    const dataDir = dataDirs[REPLACED]!;
    await this.usages[REPLACED]!.stop();
    await cluster.nodes[REPLACED]!.kill();
    for (const name of await readdir(dataDir)) await rm(path.join(dataDir, name), { recursive: true });
    await cluster.restart(REPLACED);
    this.usages.push(this.watch(`new node-${REPLACED + 1}`, REPLACED));
    await replicated(cluster);
  }

  private watch(name: string, at: number): NodeUsage {
    const { cluster, dataDirs } = this.options;
    return new NodeUsage(name, cluster.nodes[at]!, dataDirs[at]!);
  }
}
