import { groupId, type StateError } from '#contracts';
import { SCALING_LEVEL, type SnapshotRecord } from '#replication';
import { joinRecords } from '#snapshots';
import { QuietCluster } from './quiet-cluster';
import type { SimHost } from './sim-host';

// Goal: dumps and snapshots stay complete while namespaces change groups and groups change shards.

async function twoGroups(shards: number): Promise<QuietCluster> {
  const cluster = new QuietCluster(1, undefined, shards);
  const isFormed = ({ node }: SimHost): boolean =>
    node?.directory.groups.size === 2 && node.directory.commandLevel >= SCALING_LEVEL;
  await cluster.until('formation', () => cluster.up.length === 3 * shards && cluster.up.every(isFormed));
  return cluster;
}

test('a dump contains a namespace that moves to another group while the client reads', async () => {
  const cluster = await twoGroups(1);
  const host = cluster.up[0]!;
  const { engine, directory } = host.node!;
  const to = groupId(directory.homeOf('moving') === 1 ? 2 : 1);
  await cluster.response(cluster.write(host, 'a', 1, 'moving'));
  const dump = (await cluster.response(engine.snapshots.dump()))!;

  await cluster.response(engine.namespaces.move('moving', to));
  const isSettled = (): boolean => directory.unsettled().next().done === true;
  await cluster.until('move', () => directory.namespaces.get('moving')?.group === to && isSettled());

  const objects = [...dump.next(1e6), ...dump.next(1e6)];
  dump.close();
  expect(objects.map((json) => JSON.parse(Buffer.from(json).toString()) as unknown)).toMatchObject([
    { ns: 'moving', id: 'a' },
  ]);
}, 120_000);

test('a dump that starts during a move contains the namespace once, or is refused', async () => {
  const cluster = await twoGroups(1);
  const host = cluster.up[0]!;
  const { engine, directory } = host.node!;
  const to = groupId(directory.homeOf('moving') === 1 ? 2 : 1);
  await cluster.response(cluster.write(host, 'a', 1, 'moving'));
  const countObjects = async (): Promise<number> => {
    const dump = (await engine.snapshots.dump())!;
    const objects = [...dump.next(1e6), ...dump.next(1e6)];
    dump.close();
    return objects.length;
  };
  const results: Promise<unknown>[] = [];
  let startedMs = 0;

  await cluster.response(engine.namespaces.move('moving', to));
  await cluster.until('move', () => {
    const { nowMs } = cluster.run.scheduler;
    if (nowMs >= startedMs + 1) {
      startedMs = nowMs;
      results.push(countObjects().catch((error: StateError) => error.code));
    }
    return directory.namespaces.get('moving')?.group === to;
  });

  const outcomes = new Set(await cluster.response(Promise.all(results)));
  outcomes.delete('not_ready');
  expect([...outcomes]).toEqual([1]);
}, 120_000);

test('a shard keeps its snapshots if it hands over a group that will return to it', async () => {
  const cluster = await twoGroups(2);
  const shard = cluster.up.find(({ name }) => name === 'node-1/1')!;
  const { engine, directory } = shard.node!;
  const replica = () => shard.statuses().find(({ group }) => group === 2);
  await cluster.until('replica', () => replica()?.configuration.voters.includes(shard.member) === true);
  const { snapshotId } = await cluster.response(engine.snapshots.take());

  // This is the state of a node whose SHARDS was lowered, and raised again before the shard was removed.
  const leaving = { ...directory.nodes.get(shard.member)!, state: 'leaving' } as const;
  await cluster.response(shard.node!['context'].writer.writeNodes([leaving]));
  await cluster.until('handover', () => replica() === undefined);
  await cluster.until('removal', () => directory.nodes.get(shard.member)?.state === 'removed' || !shard.isUp);

  const { snapshots } = await engine.snapshots.manifest();
  expect(snapshots.find((one) => one.snapshotId === snapshotId)?.parts).toMatchObject([
    { group: 0 },
    { group: 2 },
  ]);
}, 120_000);

test('a shard keeps its part of the last snapshot that is complete in all shards', async () => {
  const cluster = await twoGroups(2);
  const leads = (host: SimHost): boolean =>
    host.statuses().some((one) => one.group === 2 && one.role === 'leader');
  const holds = (host: SimHost): boolean => host.statuses().some(({ group }) => group === 2);
  const pass = (): Promise<void> =>
    cluster.response(new Promise((resolve) => cluster.run.scheduler.after(3_000, 'test', resolve)));
  await pass();
  const sick = cluster.up.find((host) => holds(host) && !leads(host))!;
  const first = cluster.up.find(({ name }) => `${name}/1` === sick.name)!;
  const take = (): Promise<SnapshotRecord> => cluster.response(first.node!.engine.snapshots.take());
  const { snapshotId } = await take();
  await pass();

  const { damaged, building } = sick.node!['context'];
  // Keeps the repair from starting.
  building.add(groupId(2));
  damaged.set(groupId(2), new Error('corrupt'));
  for (let count = 0; count < 3; count++) await take();
  await pass();

  const manifests = await Promise.all([first, sick].map(({ node }) => node!.engine.snapshots.manifest()));
  const joined = joinRecords(manifests.map(({ snapshots }) => snapshots));
  expect(joined.map(({ missing }) => missing)).toEqual([undefined, [2], [2]]);
  expect(joined[0]?.snapshotId).toBe(snapshotId);
  expect(joinRecords([manifests[0]!.snapshots])[0]?.missing).toEqual([2]);
}, 120_000);
