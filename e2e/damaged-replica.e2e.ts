import { randomBytes } from 'node:crypto';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import type { GroupId } from '#contracts';
import { RocksStateStores } from '#storage';
import { until } from '../tools/launcher/until';
import { Client } from './launcher/client';
import { Cluster } from './launcher/cluster';
import type { ClusterNode } from './launcher/cluster-node';
import { takeSnapshot } from './launcher/snapshots';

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
      changed[at + 1] = (changed[at + 1] as number) ^ 0x20;
      store.write({ puts: [[key, changed]], deletes: [] });
      await store.flush();
      return;
    }
    throw new Error('no row has the text');
  } finally {
    await store.close();
  }
}

interface Alarm {
  readonly metric: number;
  readonly ready: string;
}

async function alarmOf({ url }: ClusterNode): Promise<Alarm> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  const ready = await (await fetch(`${url}/ready`)).text();
  return { metric: Number(/^snapshot_mismatch_total (\d+)$/m.exec(metrics)?.[1]), ready };
}

/** Goal: every node raises an alarm if replicas differ. Method: the stored state of one replica is changed. */
test('a differing replica raises an alarm in the metrics, the log and /ready until it is repaired', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const [one, two, three] = [...cluster.nodes] as [ClusterNode, ClusterNode, ClusterNode];
    const client = new Client(one.url, NS);
    for (let n = 0; n < 5; n++) expect((await client.put(`o${n}`, { body: 'kept whole' })).status).toBe(200);
    await takeSnapshot(one.url);
    await three.terminate();
    await changeState(three.dataDir);
    await three.start();

    const { snapshot_id: id } = await takeSnapshot(two.url);
    for (const node of cluster.nodes) {
      // The changed replica differs from both others; each of the others differs only from it.
      const others = node === three ? [one, two] : [three];
      const alarm = await until(`the alarm of ${node.name}`, async () => {
        const now = await alarmOf(node);
        return now.metric >= others.length ? now : undefined;
      });
      expect(alarm.metric).toBe(others.length);
      for (const other of others) {
        const what = `the state of group 1 on ${other.name} differs from the one here, as of the snapshot ${id}`;
        expect(alarm.ready).toContain(what);
        const line = node.output.split('\n').find((one) => one.includes(what));
        expect(JSON.parse(line ?? '{}')).toMatchObject({ alarm: 'states_differ', level: 'error' });
      }
    }

    await three.kill();
    await three.emptyDisk();
    await three.start();
    for (const node of [one, two]) {
      await until(`no alarm of ${node.name} any more`, async () => {
        await takeSnapshot(one.url);
        return !(await alarmOf(node)).ready.includes('differs from the one here');
      });
    }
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

/** Goal: a node does not keep running with corrupt data. Method: flip bits in its files, then read all objects. */
test('a node that reads corrupt data sets it aside and rejoins as a new member', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const [one, , three] = [...cluster.nodes] as [ClusterNode, ClusterNode, ClusterNode];
    const client = new Client(one.url, NS);
    // Random, because RocksDB compresses rows: the middle of the file must belong to an object.
    const body = randomBytes(15_000).toString('base64');
    for (let n = 0; n < 100; n++) expect((await client.put(`o${n}`, { body })).status).toBe(200);
    // A start writes the content of RocksDB's own log to its data files.
    await three.restart();
    await three.terminate();
    expect(await corruptFiles(three.dataDir)).toBeGreaterThan(0);
    // The node may detect the corruption on its own before the first read.
    const corrupted = three.spawn();
    const local = new Client(three.url, NS);
    await until('the node to detect the corruption', async () => {
      for (let n = 0; n < 100; n++) await local.get(`o${n}`, '?consistency=stale').catch(() => undefined);
      return !corrupted.isRunning;
    });
    expect(await corrupted.exit).toEqual({ code: 1, signal: null });

    await three.start();
    const aside = (await readdir(three.dataDir)).filter((name) => name.startsWith('quarantine-'));
    expect(aside).toHaveLength(1);
    await until('the new member to serve the data of the old one', async () => {
      return (await local.get('o50', '?consistency=stale')).status === 200;
    });
  });
}, 240_000);
