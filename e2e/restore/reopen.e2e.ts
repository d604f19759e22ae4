import { readdir, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { type NamespaceResponse, place } from '../launcher/namespace-admin';
import { request } from '../launcher/repeated-request';
import { backedUp, outputOf } from '../launcher/restores/backups';
import { takeSnapshot } from '../launcher/restores/snapshots';

const US = 'us-west-2';
const EU = 'eu-west-1';
/** The last one has settings of its own. */
const EU_TENANTS = ['eu-1', 'eu-2', 'eu-large'];

const scratch = new Scratch();
afterEach(() => scratch.clear());

async function pin(node: ClusterNode, pattern: string, region: string): Promise<readonly number[]> {
  const settings = await place(node, pattern, { regions: [region], replicas: 1 });
  return (settings as NamespaceResponse & { group_ids: readonly number[] }).group_ids;
}

async function put(node: ClusterNode, ns: string, id: string): Promise<number> {
  const { status, body } = await new Client(node.url, ns).put(id, { body: `${id} of ${ns}` });
  expect([ns, status]).toEqual([ns, 200]);
  return body.commit_seq;
}

async function fencingToken({ url }: ClusterNode): Promise<number> {
  const lease = { key: 'job', owner: 'worker', ttl: 600 };
  return (await request<{ token: number }>(url, 'POST', 'v1/eu-1/lease/acquire', lease)).token;
}

const reopen = ({ url }: ClusterNode, ...args: readonly string[]) =>
  agentstate(['namespaces', 'reopen', ...args, '--endpoint', url]);

/**
 * Goal: after the loss of all regions, the tenants of both regions return under their own names. Method: real nodes, one
 * backup for each region, and the steps of docs/operations/backup-and-restore.md.
 */
test.each([1, 2])(
  'pinned tenants return after the loss of all regions, with SHARDS=%i',
  async (shards) => {
    const usBackup = await scratch.folder();
    const euBackup = await scratch.folder();
    const environment = {
      BACKUP_TARGETS: `${US}=${usBackup},${EU}=${euBackup}`,
      BACKUP_INTERVAL: '1',
      SHARDS: String(shards),
    };
    await Cluster.with(
      { nodes: 2, regions: [US, EU], environment, hasDirectLinks: true },
      async (cluster) => {
        const [us, eu] = cluster.nodes as [ClusterNode, ClusterNode];
        await cluster.ready();
        for (const node of cluster.nodes) await backedUp([node.url]);
        const usGroups = await pin(us, 'us-*', US);
        const euGroups = await pin(eu, 'eu-*', EU);
        await place(eu, 'eu-large', { max_qps: 500 });
        await put(us, 'us-1', 'saved');
        for (const ns of EU_TENANTS) await put(eu, ns, 'saved');
        await backedUp([us.url], [0, 1, ...usGroups]);
        await backedUp([eu.url], [0, 1, ...euGroups]);
        const oldToken = await fencingToken(eu);
        for (const node of cluster.nodes) await node.kill();
        for (const node of cluster.nodes) await node.emptyDisk();

        const [lostCluster = ''] = await readdir(euBackup);
        await outputOf(['restore', '--data-dir', us.dataDir, '--from', usBackup, '--node-id', us.name]);
        await us.start();
        expect(await reopen(us, 'eu-*', '--yes')).toMatchObject({
          code: 1,
          err: expect.stringContaining(`eu-* is pinned to ${EU}, and no node there has joined`) as string,
        });

        await eu.start();
        await cluster.ready();
        const refused = await agentstate(['put', 'eu-1', 'new', '1', '--endpoint', eu.url]);
        expect(refused.err).toMatch(/agentstate namespaces reopen 'eu-\*' \(no_leader\)\n$/);
        expect(await reopen(us, 'us-*', '--yes')).toMatchObject({
          code: 0,
          out: expect.stringContaining('Nothing to reopen') as string,
        });
        expect(await reopen(us, 'eu-*', '--yes')).toMatchObject({
          code: 0,
          out: 'reopened eu-*\nreopened eu-large\n',
        });

        for (const ns of [...EU_TENANTS, 'eu-new']) {
          const client = new Client(eu.url, ns);
          expect((await client.list()).body).toEqual([]);
          expect(await put(eu, ns, 'new')).toBeGreaterThan(oldToken);
          const resumed = await fetch(client.watchUrl(), { headers: { 'last-event-id': '1' } });
          expect(resumed.status).toBe(410);
          expect((await new Client(us.url, ns).get('new')).status).toBe(451);
        }
        expect(await fencingToken(eu)).toBeGreaterThan(oldToken);
        // A further skip would exceed the limit of positions that the next restore computes.
        expect((await put(eu, 'eu-1', 'new')) - (await put(us, 'us-1', 'new'))).toBeLessThan(1_000);
        expect(await place(eu, 'eu-large', { max_qps: 500 })).toMatchObject({ state: 'active' });

        // The new cluster uploads to the same target, and has no backup of the lost groups.
        await backedUp([eu.url]);
        const separateDir = await scratch.folder();
        const restore = ['restore', '--data-dir', separateDir, '--from', euBackup, '--node-id', eu.name];
        expect(await agentstate(restore)).toMatchObject({
          code: 1,
          err: expect.stringContaining(lostCluster) as string,
        });
        await outputOf([...restore, '--cluster', lostCluster]);
        const separate = await scratch.start({
          dataDir: separateDir,
          environment: { NODE_ID: eu.name, REGION: EU },
        });
        const file = path.join(await scratch.folder(), 'export.jsonl');
        for (const ns of EU_TENANTS) {
          await writeFile(file, await outputOf(['export', ns, '--endpoint', separate.url]));
          await outputOf(['import', ns, file, '--endpoint', eu.url]);
        }
        expect((await reopen(eu, 'eu-*', '--yes')).code).toBe(0);
        for (const ns of EU_TENANTS)
          expect((await new Client(eu.url, ns).get('saved')).body).toMatchObject({ body: `saved of ${ns}` });
        expect((await new Client(us.url, 'us-1').get('saved')).body).toMatchObject({ body: 'saved of us-1' });
      },
    );
  },
  240_000,
);

/** Goal: no position is assigned twice, although a reopening after a lost node skips more of them than a restore does. */
test('a snapshot from before a reopening continues above its positions', async () => {
  await Cluster.with({ nodes: 3, regions: [US, US, EU], hasDirectLinks: true }, async (cluster) => {
    const [us, , eu] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
    await cluster.ready();
    await pin(eu, 'eu-*', EU);
    const { snapshot_id: snapshot } = await takeSnapshot(us.url);
    await eu.kill();
    await until('the removal of the lost node', async () => {
      const removal = ['cluster', 'remove-node', eu.name, '--accept-data-loss', '--endpoint', us.url];
      return (await agentstate(removal)).code === 0;
    });
    await eu.emptyDisk();
    await eu.start();
    await until('the reopening', async () => (await reopen(us, 'eu-*', '--yes')).code === 0);
    const assigned = await put(eu, 'eu-1', 'new');
    for (const node of cluster.nodes) await node.terminate();
    const out = await outputOf(['restore', '--data-dir', us.dataDir, '--snapshot-id', snapshot]);
    expect(Number(/continues at position (\d+)/.exec(out)?.[1])).toBeGreaterThan(assigned);
  });
});
