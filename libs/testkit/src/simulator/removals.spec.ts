import type { CommandOutcome, ErasureStatus } from '#contracts';
import { NO_SETTINGS } from '#replication';
import { QuietCluster } from './quiet-cluster';

const NS = 'agent://leaves';
const ELSEWHERE = { ...NO_SETTINGS, replicas: 2 };
const SEED = Number(process.env['REMOVALS_SEED'] ?? 1);

const pass = (cluster: QuietCluster, ms: number) =>
  cluster.response(new Promise<void>((resolve) => cluster.run.scheduler.after(ms, 'test', resolve)));

async function startCluster(): Promise<QuietCluster> {
  const cluster = new QuietCluster(SEED, undefined, undefined, { traits: [] });
  await cluster.until('leader', () => cluster.leader !== undefined);
  await pass(cluster, 1_000);
  return cluster;
}

async function remove(cluster: QuietCluster, ns: string): Promise<ErasureStatus | undefined> {
  const { removals } = cluster.up[0]!.node!.engine;
  await cluster.response(removals.start(ns));
  while (await cluster.response(removals.isInProgress(ns))) await pass(cluster, 200);
  return cluster.response(removals.get(ns));
}

/** Goal: a removal completes, and frees its name. Method: a namespace that has moved, and nodes that crash in turn. */
test(`a removal survives crashes, and its name continues above all positions (seed ${SEED})`, async () => {
  const cluster = await startCluster();
  const node = () => cluster.up[0]!.node!;
  const write = () => cluster.response(cluster.write(cluster.up[0]!, 'a', 1, NS) as Promise<CommandOutcome>);
  await write();
  await cluster.response(node().engine.namespaces.set(NS, ELSEWHERE));
  for (let count = 0; count < 5; count++) await write();

  const { id } = await cluster.response(node().engine.removals.start(NS, { by: 'operator' }));
  expect(await write()).toMatchObject({ kind: 'rejected', code: 'conflict' });
  for (const host of cluster.up) {
    host.crash(false);
    host.boot();
    await pass(cluster, 1_500);
  }
  const isForgotten = () => cluster.up.every((host) => host.node?.directory.namespaces.has(NS) === false);
  await cluster.until('deletion of the document', isForgotten);
  const receipt = await cluster.response(node().engine.removals.get(NS));
  expect(receipt).toMatchObject({ id, state: 'done', objects: 1, provenance: { by: 'operator' } });
  expect(receipt?.nodes).toHaveLength(cluster.up.length);

  const reused = await write();
  expect(reused.kind === 'done' && reused.commitSeq).toBeGreaterThan(id);
  const { movingTo } = await cluster.response(node().engine.namespaces.set(NS, ELSEWHERE));
  expect([movingTo, (await write()).kind]).toEqual([undefined, 'done']);
}, 120_000);

test('the receipt of an origin omits a removed fork, whose name another tenant may have', async () => {
  const cluster = await startCluster();
  const { engine } = cluster.up[0]!.node!;
  for (const to of ['kept', 'removed']) {
    const request = { ns: NS, to, client: '', authorizeDeletion: () => undefined };
    await cluster.response(engine.forks.fork(request, { timeoutMs: 5_000 }));
  }
  await remove(cluster, 'removed');
  expect(await remove(cluster, NS)).toMatchObject({ forks: ['kept'] });
}, 120_000);

test('a copy from before a removal is not forked back', async () => {
  const cluster = await startCluster();
  const { engine } = cluster.up[0]!.node!;
  const fork = (ns: string, to: string) =>
    cluster.response(
      engine.forks.fork({ ns, to, client: '', authorizeDeletion: () => undefined }, { timeoutMs: 5_000 }),
    );
  await cluster.response(cluster.write(cluster.up[0]!, 'a', 1, NS));
  await fork(NS, 'before');
  await remove(cluster, NS);
  await expect(fork('before', NS)).rejects.toMatchObject({ code: 'conflict' });
  await fork(NS, 'after');
  await fork('after', NS);
}, 120_000);
