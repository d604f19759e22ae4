import { setTimeout as delay } from 'node:timers/promises';
import { Scratch } from '../../tools/launcher/scratch';
import { median } from '../percentiles';
import { poolBench } from './pool-bench';
import { MEMORY_MIB, TenantCluster } from './tenant-cluster';

export interface TenantsBenchOptions {
  readonly tenants: number;
  readonly rounds: number;
  readonly rows: readonly string[] | undefined;
  /** The length of an idle period, which has one scrape of each node. */
  readonly seconds: number;
  readonly print: (line: string) => void;
}

const FEW_TENANTS = 100;
/** The clusters take turns after a few puts, so that both meet the same state of the machine. */
const PUTS_PER_TURN = 50;
const TURNS = 20;
/** Background work that follows a start or a put ends within this time. */
const SETTLE_MS = 3_000;

type Note = (figure: string, cluster: TenantCluster, value: number) => void;

/** The pool serves a tenth of the tenants. */
export async function tenantsBench({
  rows = ['idle', 'pool'],
  ...options
}: TenantsBenchOptions): Promise<void> {
  if (rows.includes('idle')) await idleBench(options);
  if (rows.includes('pool')) await poolBench(Math.ceil(options.tenants / 10), options.print);
}

/** Compares a cluster of many tenants with one of few. Both run at the same time, and each round restarts them. */
async function idleBench({
  tenants,
  rounds,
  seconds,
  print,
}: Omit<TenantsBenchOptions, 'rows'>): Promise<void> {
  const scratch = new Scratch();
  const clusters: TenantCluster[] = [];
  const figures = new Map<string, number[][]>();
  const note: Note = (figure, cluster, value) => {
    const values = figures.get(figure) ?? clusters.map(() => []);
    figures.set(figure, values);
    values[clusters.indexOf(cluster)]!.push(value);
  };
  try {
    for (const count of [FEW_TENANTS, tenants]) {
      const cluster = await TenantCluster.start(await scratch.folder(), count);
      clusters.push(cluster);
      const startMs = performance.now();
      await cluster.fill();
      print(
        `created and indexed ${count} tenants in ${((performance.now() - startMs) / 1_000).toFixed(1)} s`,
      );
    }
    for (let round = 0; round < rounds; round++) {
      for (const cluster of clusters) await measureStart(cluster, note);
      await measurePuts(clusters, note);
      await Promise.all(clusters.map((cluster) => measureIdle(cluster, seconds, note)));
    }
    for (const cluster of clusters) note('peak memory of a node, MiB', cluster, cluster.peakMib());
    print(`three nodes of ${MEMORY_MIB} MiB; medians of ${rounds} rounds; CPU time is that of all nodes`);
    print(rowOf('tenants', [`${FEW_TENANTS}`, `${tenants}`, 'ratio']));
    for (const [figure, values] of figures) {
      const [few = NaN, many = NaN] = values.map(median);
      const cells = [few, many, many / few].map((value) => value.toFixed(2));
      print(rowOf(figure, cells));
    }
    if (clusters.some((cluster) => cluster.peakMib() > MEMORY_MIB))
      throw new Error(`a node has used more than ${MEMORY_MIB} MiB of memory`);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.kill()));
    await scratch.clear();
  }
}

async function measureStart(cluster: TenantCluster, note: Note): Promise<void> {
  await cluster.stop();
  const startMs = performance.now();
  const noteMoment = (moment: string): void => {
    note(`start until ${moment}, s`, cluster, (performance.now() - startMs) / 1_000);
    note(`start until ${moment}, CPU s`, cluster, cluster.cpuMs() / 1_000);
  };
  await cluster.restart();
  noteMoment('the first puts');
  await cluster.untilFullestIsReported();
  noteMoment('the fullest is reported');
}

async function measurePuts(clusters: readonly TenantCluster[], note: Note): Promise<void> {
  // Warms up the code of the nodes.
  await Promise.all(clusters.map((cluster) => cluster.put(TURNS * PUTS_PER_TURN)));
  await delay(SETTLE_MS);
  const cpuBefore = new Map(clusters.map((cluster) => [cluster, cluster.cpuMs()]));
  for (let turn = 0; turn < TURNS; turn++)
    for (const cluster of clusters)
      for (const ms of await cluster.put(PUTS_PER_TURN)) note('put, ms', cluster, ms);
  await delay(SETTLE_MS);
  for (const [cluster, beforeMs] of cpuBefore)
    note('put, CPU ms', cluster, (cluster.cpuMs() - beforeMs) / (TURNS * PUTS_PER_TURN));
}

async function measureIdle(cluster: TenantCluster, seconds: number, note: Note): Promise<void> {
  const beforeMs = cluster.cpuMs();
  await Promise.all([cluster.scrape(), delay(seconds * 1_000)]);
  note('idle, CPU ms per second', cluster, (cluster.cpuMs() - beforeMs) / seconds);
  note('idle memory of a node, MiB', cluster, cluster.memoryMib());
}

function rowOf(name: string, cells: readonly string[]): string {
  return name.padEnd(44) + cells.map((cell) => cell.padStart(10)).join('');
}
