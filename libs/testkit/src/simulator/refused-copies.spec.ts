/** Goal: a copy that doesn't fit keeps no room, however its data is spread and whenever it is refused. */
import { COMMAND_LEVEL, NO_SETTINGS } from '#replication';
import { LIMITS_OF_A_RUN } from './node-settings';
import { QuietCluster } from './quiet-cluster';

const NS = 'agent://load';
const FIELDS = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
const { lowWaterBytes } = LIMITS_OF_A_RUN.log;

async function startedCluster(): Promise<QuietCluster> {
  const cluster = new QuietCluster(1, { logBytes: lowWaterBytes });
  await cluster.until('leader', () => cluster.leader !== undefined);
  await cluster.until('all commands', () => cluster.leader?.node?.engine.commandLevel === COMMAND_LEVEL);
  return cluster;
}

async function put(cluster: QuietCluster, prefix: string, body: unknown, count = 1): Promise<void> {
  const fields = { op: 'put', type: 't', bodyJson: JSON.stringify(body), tags: {}, parents: [] } as const;
  const operations = Array.from({ length: count }, (_, at) => ({ ...fields, id: `${prefix}${at}` }));
  const { engine } = cluster.leader!.node!;
  await cluster.response(engine.write({ kind: 'write', ns: NS, operations }, { timeoutMs: 5_000 }));
}

function leaveFree(cluster: QuietCluster, freeBytes: number): void {
  for (const { disk } of cluster.up) disk.capacityBytes = disk.usedBytes + freeBytes;
}

test('an index waits for all of its room, although the first objects lack its field', async () => {
  const cluster = await startedCluster();
  await put(cluster, 'first', {});
  for (let at = 0; at < 10; at++)
    await put(cluster, `o${at}`.padEnd(100, '-'), Object.fromEntries(FIELDS.map((field) => [field, at])), 20);
  leaveFree(cluster, 3 * lowWaterBytes);
  const { node, stores } = cluster.leader!;
  const usedBefore = stores.usedBytes;
  const indexes = FIELDS.map((field) => `$.${field}`);
  await cluster.response(node!.engine.namespaces.set(NS, { ...NO_SETTINGS, indexes }));
  await cluster.until('wait', () => node!.diskStatus().waits.some(({ work }) => work === 'index'));
  expect(stores.usedBytes - usedBefore).toBeLessThan(lowWaterBytes / 8);
  await put(cluster, 'other', {});

  leaveFree(cluster, 20 * lowWaterBytes);
  await cluster.until('index', () => stores.usedBytes - usedBefore > 200 * FIELDS.length * 100);
}, 60_000);

test('a snapshot that one node refuses keeps no room on the others', async () => {
  const cluster = await startedCluster();
  await put(cluster, 'large', 'x'.repeat(20_000));
  const leader = cluster.leader!;
  const { disk } = cluster.up.find((host) => host !== leader)!;
  disk.capacityBytes = disk.usedBytes + lowWaterBytes;
  const taken = cluster.response(leader.node!.engine.snapshots.take());
  await expect(taken).rejects.toMatchObject({ code: 'storage_full' });
  expect(cluster.up.map(({ node }) => node!.diskStatus().reservedBytes)).toEqual([0, 0, 0]);
}, 60_000);

test('a fork that runs out of room frees its draft at once', async () => {
  const cluster = await startedCluster();
  for (let at = 0; at < 20; at++) await put(cluster, `o${at}-`, 'x', 64);
  const leader = cluster.leader!;
  const { stores } = leader;
  const usedBefore = stores.usedBytes;
  const request = { ns: NS, to: 'agent://copy', client: 'test', authorizeDeletion: () => undefined };
  const forked = leader.node!.engine.forks.fork(request, { timeoutMs: 2_000 });
  await cluster.until('a draft', () => stores.usedBytes > usedBefore + 2 * lowWaterBytes);
  const { disk } = cluster.up.find((host) => host !== leader)!;
  let hasEnded = false;
  void forked.catch(() => undefined).then(() => (hasEnded = true));
  await cluster.until('the end of the fork', () => {
    // Other data also takes the room that trimming the log frees.
    disk.capacityBytes = disk.usedBytes + lowWaterBytes;
    return hasEnded;
  });
  await expect(forked).rejects.toMatchObject({ code: 'storage_full' });
  const failedMs = cluster.run.scheduler.nowMs;
  await cluster.until('removal', () => stores.usedBytes < usedBefore + lowWaterBytes);
  expect(cluster.run.scheduler.nowMs - failedMs).toBeLessThan(30_000);
}, 60_000);
