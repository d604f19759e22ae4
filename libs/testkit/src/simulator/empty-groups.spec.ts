/** Goal: a group without namespaces ends, and that costs no restore point, no position and no erasure. */
import { DEFAULT_GROUP, NO_SETTINGS, type Node } from '#replication';
import { QuietCluster } from './quiet-cluster';

const NS = 'agent://load';
const EMPTY_GROUP_MS = 450;
const ELSEWHERE = { ...NO_SETTINGS, replicas: 5 };

/** Starts a cluster with a namespace in a group of its own, which has a replica on every node. */
async function start(regional = false) {
  const tuning = { emptyGroupMs: EMPTY_GROUP_MS, nodeLostMs: 600_000 };
  const cluster = new QuietCluster(1, tuning, undefined, { regional, traits: [] });
  await cluster.until('documents', () =>
    [...cluster.run.hosts.values()].every(({ node }) => node?.directory.groups.has(DEFAULT_GROUP)),
  );
  const host = cluster.up[0]!;
  const { engine, directory } = host.node!;
  const { group } = await cluster.response(engine.namespaces.set(NS, ELSEWHERE));
  const write = async () =>
    ((await cluster.response(cluster.write(host, 'a'))) as { commitSeq: number }).commitSeq;
  return {
    cluster,
    engine,
    directory,
    group,
    write,
    firstSeq: await write(),
    isGone: () => cluster.up.every((node) => node.statuses().every((replica) => replica.group !== group)),
  };
}

it('keeps an empty group for older snapshots, reuses it, and then ends it', async () => {
  const { cluster, engine, directory, group, write, firstSeq, isGone } = await start();
  const leave = async (): Promise<void> => {
    await cluster.response(engine.namespaces.remove(NS));
    await cluster.until('mark', () => directory.groups.get(group)?.isEmpty === true);
  };
  await cluster.response(engine.snapshots.take('snap'));
  await leave();
  const laterMs = cluster.run.scheduler.nowMs + 2 * EMPTY_GROUP_MS;
  await cluster.until('further checks', () => cluster.run.scheduler.nowMs > laterMs);
  expect(await cluster.response(engine.namespaces.set(NS, ELSEWHERE))).toMatchObject({ group });
  expect(directory.groups.get(group)?.isEmpty).toBeUndefined();

  await leave();
  // Simulated nodes keep two snapshots.
  await cluster.response(engine.snapshots.take('snap'));
  await cluster.response(engine.snapshots.take('snap'));
  await cluster.until('end of the group', isGone);
  expect(await cluster.response(engine.namespaces.set(NS, ELSEWHERE))).toMatchObject({ group: group + 1 });
  expect(await write()).toBeGreaterThan(firstSeq);
}, 60_000);

it('erases a namespace from the backups of an ended group when a pin excludes their region', async () => {
  const { cluster, engine, directory, group, isGone } = await start(true);
  await cluster.response(engine.namespaces.remove(NS));
  await cluster.until('end of the group', isGone);
  void engine.namespaces.set(NS, { ...NO_SETTINGS, regions: ['eu'] });
  await cluster.until(
    'end of the erasure',
    () => directory.namespaces.get(NS)?.confined?.[group] !== undefined,
  );
  expect(directory.namespaces.get(NS)?.confined?.[group]).toEqual(['eu']);
}, 60_000);

it('starts a node that deletes a replica during its election, as after the restore of an ended group', async () => {
  const { cluster, engine } = await start();
  const { group } = await cluster.response(engine.namespaces.set(NS, { ...NO_SETTINGS, replicas: 1 }));
  const host = cluster.up.find((candidate) => candidate.leads(group))!;
  const nodes = Object.getPrototypeOf(host.node) as Node;
  const leadAlone = Reflect.get(nodes, 'leadAlone') as Node['leadAlone'];
  nodes['leadAlone'] = function (this: Node, replica) {
    const election = leadAlone.call(this, replica);
    if (replica.group === group) void this['context'].host.destroy(replica);
    return election;
  };
  try {
    host.crash(false);
    host.boot();
    await cluster.until('start', () => host.isUp);
    expect(host.leads(group)).toBe(false);
  } finally {
    nodes['leadAlone'] = leadAlone;
  }
}, 60_000);
