import { groupId } from '#contracts';
import { SCALING_LEVEL } from '#replication';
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
