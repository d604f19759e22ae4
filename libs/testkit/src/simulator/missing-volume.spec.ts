/**
 * Goal: a node with an empty folder never evicts a member that a group needs, until an operator gives that member up.
 * Method: five simulated nodes in three regions. One stops, and a join request arrives under its name.
 */
import { COMMAND_LEVEL, NO_SETTINGS, PeerKind } from '#replication';
import { QuietCluster } from './quiet-cluster';
import type { SimHost } from './sim-host';

const NS = 'agent://pinned';

async function pinned(regions: readonly string[], replicas: number) {
  const cluster = new QuietCluster(1, undefined, undefined, { regional: true });
  await cluster.until('leader', () => cluster.up.length === 5 && cluster.leader !== undefined);
  const node = () => cluster.up[0]!.node!;
  const pin = (ns: string) =>
    cluster.response(node().engine.namespaces.set(ns, { ...NO_SETTINGS, regions, replicas }));
  const { group } = await pin(NS);
  await cluster.until(
    'three default replicas',
    () => cluster.status(cluster.leader ?? cluster.up[0]!)?.configuration.voters.length === 3,
  );
  const holders = node()
    .directory.groups.get(group)!
    .voters.map((member) => cluster.run.hosts.get(member)!);
  const wait = (ms: number): Promise<void> =>
    cluster.response(new Promise((resolve) => cluster.run.scheduler.after(ms, 'pause', resolve)));
  const startEmpty = async ({ name, region }: SimHost): Promise<unknown> => {
    // Long enough for elections, and for the documents to name a successor.
    await wait(2_500);
    const request = { name, region, incarnation: 'empty', host: name, port: 1, httpUrl: '' };
    const body = Buffer.from(JSON.stringify({ ...request, commandLevel: COMMAND_LEVEL }));
    return cluster.response(node().answerStranger(PeerKind.join, body));
  };
  return { cluster, node, pin, group, holders: holders as [SimHost, SimHost], wait, startEmpty };
}

test.each([
  ['the only node of its region', ['ap'], 1],
  ['the only replica, whose successor is planned', ['eu'], 1],
  ['one of two replicas', ['eu'], 2],
])('%s is not replaced, and returns with its volume', async (_, regions, replicas) => {
  const { cluster, group, holders, wait, startEmpty } = await pinned(regions, replicas);
  const [absent] = holders;
  absent.crash(false);
  await expect(startEmpty(absent)).rejects.toThrow(
    new RegExp(`no quorum in group ${group}\\. .* remove-node ${absent.name} --accept-data-loss$`),
  );
  absent.boot();
  await wait(2_000);
  await cluster.response(cluster.write(absent, 'a', 1, NS));
});

test('one of three replicas is replaced only when the two others run', async () => {
  const { group, holders, startEmpty } = await pinned(['eu', 'ap'], 3);
  const [absent, down] = holders;
  for (const host of [absent, down]) host.crash(false);
  await expect(startEmpty(absent)).rejects.toThrow(`group ${group}`);
  down.boot();
  await startEmpty(absent);
});

test('after a node is given up, the other replica stays, and new namespaces get a new group', async () => {
  const { cluster, node, pin, group, holders, wait, startEmpty } = await pinned(['eu'], 2);
  const [lost, other] = holders;
  const giveUp = () => cluster.response(node().admin.giveUpNode(lost.name));
  await expect(giveUp()).rejects.toThrow('is running');
  lost.crash(false);
  await wait(1_000);
  await giveUp();
  await startEmpty(lost);
  expect(await pin('agent://next')).toMatchObject({ group: group + 1, movingTo: undefined });
  await expect(cluster.response(node().engine.namespaces.remove(NS))).rejects.toThrow('was given up');
  expect(other.openStores.has(group)).toBe(true);
});
