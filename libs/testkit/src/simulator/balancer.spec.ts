import { groupId } from '#contracts';
import { NO_SETTINGS } from '#replication';
import { QuietCluster } from './quiet-cluster';

// Goal: a cluster that was formed with one group spreads a lasting load automatically, and only if that helps.

const TUNING = { balanceMs: 500, busyWritesPerSecond: 15 };

async function underLoad(namespaces: readonly string[]) {
  const cluster = new QuietCluster(1, TUNING);
  await cluster.until('leader', () => cluster.leader !== undefined);
  await cluster.until('documents', () => cluster.up.every(({ node }) => node!.directory.groups.size > 0));
  for (const ns of namespaces) cluster.writeOn('a', 20, ns);
  const { engine, directory } = cluster.up[0]!.node!;
  const report = () => cluster.up.flatMap(({ node }) => node!.admin.status().balancer ?? [])[0];
  const isSettled = (): boolean => directory.unsettled().next().done === true;
  return { cluster, engine, directory, report, isSettled };
}

test('one of two busy namespaces moves to a new group with another leader, and can be moved back', async () => {
  const { cluster, engine, directory, report, isSettled } = await underLoad(['busy-a', 'busy-b']);
  await cluster.until('move', () => directory.namespaces.size > 0 && isSettled());
  const [ns = ''] = directory.namespaces.keys();
  expect(report()?.steps.at(-1)?.action).toBe('add group 2');
  expect(report()?.steps[0]?.action).toBe(`move ${ns} from group 1 to group 2`);
  expect(cluster.leader?.leads(groupId(2))).toBe(false);
  await cluster.until('rest', () => report()?.state.includes('would not help') === true);
  expect(await cluster.response(engine.namespaces.list())).toEqual([]);

  // The files and snapshots of the old group are not rewritten.
  expect(cluster.up.map((host) => cluster.status(host)?.scrubbedTo)).toEqual([0, 0, 0]);

  await cluster.response(engine.namespaces.move(ns, groupId(1)));
  await cluster.until('return', () => directory.namespaces.get(ns)?.group === 1 && isSettled());
  // Both groups stay on record, for an erasure or a pin that excludes one of their nodes.
  await cluster.response(engine.namespaces.set(ns, { ...NO_SETTINGS, regions: ['local'] }));
  await cluster.until('pin', () => directory.namespaces.get(ns)?.group === 3 && isSettled());
  expect(directory.namespaces.get(ns)?.visited).toEqual([2, 1]);
}, 120_000);

test('a single busy namespace stays', async () => {
  const { cluster, directory, report } = await underLoad(['busy']);
  await cluster.until('explanation', () => report()?.state.includes('would not help') === true);
  expect([directory.groups.size, directory.namespaces.size]).toEqual([1, 0]);
}, 120_000);
