import { randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import type { GroupId } from '#contracts';
import { RocksStateStores } from '#storage';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { request } from '../launcher/repeated-request';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { takeSnapshot } from '../launcher/restores/snapshots';

const NS = 'agent://demo';
const GROUP = 1 as GroupId;
const ALL_ROWS = { gte: Uint8Array.of(0x00), lt: Uint8Array.of(0xfe) };
const NEEDLE = Buffer.from('"kept whole"');

/** Changes the text of an object in the state of a stopped node, with valid checksums. */
async function changeState(dataDir: string): Promise<void> {
  const store = await new RocksStateStores({ folder: path.join(dataDir, 'groups') }).open(GROUP);
  try {
    for (const [key, value] of store.scan(ALL_ROWS)) {
      const at = Buffer.from(value).indexOf(NEEDLE);
      if (at < 0) continue;
      const changed = Uint8Array.from(value);
      changed[at + 1] = (changed[at + 1] as number) + 1;
      store.write({ puts: [[key, changed]], deletes: [] });
      await store.flush();
      return;
    }
    throw new Error('no row has the text');
  } finally {
    await store.close();
  }
}

const textAt = async (url: string): Promise<string> => (await fetch(url)).text();
const hasRepaired = (node: ClusterNode) => () => node.output.includes('repaired a damaged group');

/** Goal: a replica that differs from a majority is replaced, and never restored. Method: its stored state is changed. */
test('an outvoted replica raises an alarm, is replaced with its search index, and its snapshot is refused', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const [one, two, three] = [...cluster.nodes] as [ClusterNode, ClusterNode, ClusterNode];
    const client = new Client(one.url, NS);
    expect((await client.put('o', { body: 'kept whole' })).status).toBe(200);
    await takeSnapshot(one.url);
    await three.terminate();
    await changeState(three.dataDir);
    await three.start();
    const search = (text: string) =>
      request(three.url, 'POST', `v1/${encodeURIComponent(NS)}/search?consistency=stale`, { text });
    expect(JSON.stringify(await search('lept'))).toContain('lept whole');

    const { snapshot_id: id } = await takeSnapshot(two.url);
    const what = `the state of group 1 on ${three.name} differs from the one here, as of the snapshot ${id}`;
    for (const node of [one, two]) {
      await until(`the alarm of ${node.name}`, async () =>
        (await textAt(`${node.url}/ready`)).includes(what),
      );
      expect(await textAt(`${node.url}/metrics`)).toMatch(/^snapshot_mismatch_total 1$/m);
      expect(node.output).toContain('"alarm":"states_differ"');
    }
    await until('the repair', hasRepaired(three));
    expect((await new Client(three.url, NS).get('o', '?consistency=stale')).body.body).toBe('kept whole');
    expect(JSON.stringify(await search('kept'))).toContain('kept whole');
    await three.terminate();
    const { code, err } = await agentstate(['restore', '--data-dir', three.dataDir, '--snapshot-id', id]);
    expect([code, err]).toEqual([1, expect.stringContaining('differs from that of the other replicas')]);

    await three.start();
    await until('the end of the alarm', async () => {
      await takeSnapshot(one.url);
      return !(await textAt(`${one.url}/ready`)).includes('differs from the one here');
    });
  });
}, 240_000);

/**
 * Flips bits in the middle of every file with large values of a stopped node's state; returns the number of files.
 * RocksDB reads the tables beside them when it opens, so a node would find damage there before it serves anything.
 */
async function corruptFiles(dataDir: string): Promise<number> {
  const folder = path.join(dataDir, 'groups', String(GROUP));
  const generation = (await readdir(folder)).find((name) => /^\d+$/.test(name)) ?? '';
  const files = (await readdir(path.join(folder, generation))).filter((name) => name.endsWith('.blob'));
  for (const name of files) {
    const file = path.join(folder, generation, name);
    const content = await readFile(file);
    const middle = Math.floor(content.length / 2);
    content.fill(0x55, middle, middle + 64);
    await writeFile(file, content);
  }
  return files.length;
}

/** Stores objects that are in files of their own, and corrupts one of them on some nodes. */
async function corruptAnObject(cluster: Cluster, victims: readonly ClusterNode[]): Promise<void> {
  const client = new Client(victims[0]!.url, NS);
  // Random, because RocksDB compresses rows: the middle of the file must belong to an object.
  const body = randomBytes(15_000).toString('base64');
  for (let n = 0; n < 50; n++) expect((await client.put(`o${n}`, { body })).status).toBe(200);
  await cluster.converged();
  for (const node of victims) {
    await node.terminate();
    expect(await corruptFiles(node.dataDir)).toBeGreaterThan(0);
  }
  await Promise.all(victims.map((node) => node.start()));
}

const IDS = Array.from({ length: 50 }, (_, n) => `o${n}`);

test('two of three nodes find corruption in data that no client reads, and copy the state of the third', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const victims = cluster.nodes.slice(1);
    await corruptAnObject(cluster, victims);
    for (const node of victims) await until(`the repair of ${node.name}`, hasRepaired(node));
    await cluster.nodes[0]!.kill();
    for (const { url } of victims) {
      for (const id of IDS) await request(url, 'GET', `v1/${encodeURIComponent(NS)}/objects/${id}`);
      expect(await textAt(`${url}/metrics`)).toMatch(/^storage_corruptions_total [1-9]/m);
    }
  });
}, 240_000);

test('a repair deletes the copy of an interrupted one before it needs the room', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const victim = cluster.nodes[2]!;
    await cluster.converged();
    await victim.terminate();
    const folder = path.join(victim.dataDir, 'groups', String(GROUP));
    const generations = async (): Promise<number[]> =>
      (await readdir(folder)).map(Number).filter(Number.isInteger);
    const [current = 0] = await generations();
    await writeFile(path.join(folder, String(current), 'CURRENT'), 'corrupt');
    await mkdir(path.join(folder, String(current + 1)));
    await victim.start();
    await until('the repair', hasRepaired(victim));
    // A new generation follows all that are still on the disk.
    expect(await generations()).toEqual([current + 1]);
  });
}, 240_000);

test('a single node refuses a patch of a corrupt object, reports the group, and serves the rest', async () => {
  await Cluster.with({ nodes: 1 }, async (cluster) => {
    await cluster.ready();
    const [node] = cluster.nodes as [ClusterNode];
    await corruptAnObject(cluster, [node]);
    const [client, other] = [new Client(node.url, NS), new Client(node.url, 'other')];
    const statuses = await Promise.all(IDS.map(async (id) => (await client.get(id)).status));
    expect(new Set(statuses)).toEqual(new Set([200, 503]));
    const patched = await fetch(
      `${node.url}/v1/${encodeURIComponent(NS)}/objects/o${statuses.indexOf(503)}`,
      {
        method: 'PATCH',
        headers: { 'content-type': 'application/merge-patch+json' },
        body: JSON.stringify({ tags: { a: 'b' } }),
      },
    );
    expect([patched.status, await patched.text()]).toEqual([503, expect.stringContaining('corrupt')]);

    const advice = 'damaged: the state is corrupt; no intact copy is reachable';
    expect(await textAt(`${node.url}/ready`)).toContain(advice);
    expect((await agentstate(['cluster', 'status', '--endpoint', node.url])).out).toContain(advice);
    expect(await textAt(`${node.url}/metrics`)).toContain('storage_group_damaged{group="1"} 1');
    expect((await other.put('before', { body: 1 })).status).toBe(200);
    await node.restart();
    expect((await other.put('after', { body: 1 })).status).toBe(200);
    expect((await other.list()).body).toHaveLength(2);
  });
}, 240_000);
