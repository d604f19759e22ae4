/**
 * Goal: a new replica and a moving namespace fill a distant link, keep its queue short, and resume after a break. Method:
 * all data for one node passes a bottleneck, which counts bytes and waits in simulated time.
 */
import { NO_SETTINGS } from '#replication';
import { QuietCluster } from './quiet-cluster';
import type { SimHost } from './sim-host';
import { Bottleneck } from './sim-network';

const NS = 'agent://load';
const ONE_WAY_MS = 40;
const OBJECTS = 60;
const TUNING = { snapshotChunkBytes: 262_144, snapshotChunkTimeoutMs: 1_000, nodeLostMs: 600_000 };
/** Several times as long as a sender keeps the transfer of a connected receiver. */
const BREAK_MS = 3_000;

interface Transfer {
  readonly cluster: QuietCluster;
  readonly receiver: SimHost;
  readonly start: () => unknown;
  readonly isDone: () => boolean;
}

const pass = (cluster: QuietCluster, ms: number) =>
  cluster.response(new Promise<void>((resolve) => cluster.run.scheduler.after(ms, 'test', resolve)));

async function started(regional: boolean): Promise<QuietCluster> {
  const cluster = new QuietCluster(1, TUNING, undefined, { regional, traits: [] });
  await cluster.until('leader', () => cluster.leader !== undefined);
  await pass(cluster, 1_000);
  return cluster;
}

async function fill(cluster: QuietCluster, host: SimHost, bytes: number): Promise<void> {
  for (let at = 0; at < OBJECTS; at++) await cluster.response(cluster.write(host, `o${at}`, bytes / OBJECTS));
}

async function newReplica(bytes: number): Promise<Transfer> {
  const cluster = await started(false);
  const leader = cluster.leader!;
  const receiver = cluster.up.find((host) => host !== leader && cluster.status(host))!;
  receiver.crash(false);
  await fill(cluster, leader, bytes);
  // The leader trims its log once the follower counts as stuck.
  await pass(cluster, 11_000);
  const { applied } = cluster.status(leader)!;
  const isDone = () => (cluster.status(receiver)?.applied ?? 0) >= applied;
  return { cluster, receiver, start: () => receiver.boot(), isDone };
}

async function move(bytes: number): Promise<Transfer> {
  const cluster = await started(true);
  const receiver = cluster.up.find(
    (host) => cluster.up.filter(({ region }) => region === host.region).length === 1,
  )!;
  const source = cluster.up.find((host) => host !== receiver)!;
  const { engine, directory } = source.node!;
  const pinTo = ({ region }: SimHost) =>
    engine.namespaces.set(NS, { ...NO_SETTINGS, regions: [region], replicas: 1 });
  await cluster.response(pinTo(source));
  await pass(cluster, 2_000);
  await fill(cluster, source, bytes);
  const { group } = directory.namespaces.get(NS)!;
  return {
    cluster,
    receiver,
    start: () => pinTo(receiver),
    isDone: () => directory.groupOf(NS) !== group,
  };
}

function shape({ cluster, receiver }: Transfer, bytesPerSecond: number): Bottleneck {
  const link = new Bottleneck(bytesPerSecond);
  for (const { member } of cluster.up) {
    cluster.run.network.shape(member, receiver.member, ONE_WAY_MS, link);
    cluster.run.network.shape(receiver.member, member, ONE_WAY_MS, new Bottleneck(bytesPerSecond));
  }
  return link;
}

describe.each([
  ['a new replica', newReplica],
  ['a moving namespace', move],
])('%s', (_, prepare) => {
  it.each([10_000_000, 300_000])(
    'fills a link of %d bytes per second, and resumes after a break',
    async (rate) => {
      const bytes = 1.8 * rate;
      const transfer = await prepare(bytes);
      const { cluster, receiver } = transfer;
      const { network, scheduler } = cluster.run;
      const link = shape(transfer, rate);
      const timeOf = async (share: number): Promise<number> => {
        await cluster.until(`${share} of the bytes`, () => link.carriedBytes >= share * bytes);
        return scheduler.nowMs;
      };
      transfer.start();
      const startMs = await timeOf(0.2);
      const seconds = ((await timeOf(0.7)) - startMs) / 1_000;
      expect((0.5 * bytes) / seconds).toBeGreaterThan(0.9 * rate);

      for (const { member } of cluster.up)
        if (member !== receiver.member) network.sever(member, receiver.member);
      await pass(cluster, BREAK_MS);
      expect(transfer.isDone()).toBe(false);
      network.heal();
      await cluster.until('end of the transfer', transfer.isDone);
      expect(link.carriedBytes).toBeLessThan(1.5 * bytes);
      expect(link.longestWaitMs).toBeLessThan(150);
    },
    120_000,
  );
});
