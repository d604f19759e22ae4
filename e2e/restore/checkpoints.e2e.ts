/**
 * Goal: snapshots that are checkpoints can be restored and exported, and keep no erased data. Method: real nodes with states
 * above the size for checkpoints. Each search of all files must find the data before it is erased.
 */
import { statSync } from 'node:fs';
import path from 'node:path';
import { filesWith, newCanary } from '../../tools/launcher/folder-search';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate, dumped } from '../launcher/agentstate';
import { Cluster } from '../launcher/cluster';
import { damageFile, SmallDisk, testWithMount } from '../launcher/disk-faults';
import { type NamespaceResponse, place } from '../launcher/namespace-admin';
import { backedUp } from '../launcher/restores/backups';
import { clientOf, filesIn, fill, largeText, verified } from '../launcher/restores/checkpoints';
import { admin, listSnapshots, takeSnapshot } from '../launcher/restores/snapshots';

/** Of two shards, the second one stores it. */
const NS = 'agent://customers';
const ENVIRONMENT = { WAL_SEGMENT_BYTES: '1MiB', RAFT_GROUPS: '1' };
const VALUES_OF_STATE = /groups\/.*values-/;
const VALUES_OF_CHECKPOINT = /\.checkpoint-\d+\/values-/;
const TABLE_OF_CHECKPOINT = /\.checkpoint-\d+\/\d+\.sst/;

jest.setTimeout(240_000);
const scratch = new Scratch();
afterEach(() => scratch.clear());

async function succeed(...args: readonly string[]): Promise<void> {
  expect(await agentstate(args)).toMatchObject({ code: 0, err: '' });
}

const restore = (dataDir: string, id: string, ...options: readonly string[]): Promise<void> =>
  succeed('restore', '--data-dir', dataDir, '--snapshot-id', id, ...options);

async function snapshotOf(...nodes: readonly { url: string; dataDir: string }[]): Promise<string> {
  for (const { dataDir } of nodes)
    await until('a value file', () => filesIn(dataDir, VALUES_OF_STATE).length > 0);
  const { snapshot_id: id } = await takeSnapshot(nodes[0]!.url);
  for (const { url } of nodes) await verified(url, id);
  return id;
}

async function storeSecret(url: string, ns: string): Promise<Buffer> {
  const secret = newCanary();
  const namespace = clientOf(url).namespace(ns);
  await namespace.put({ id: 'secret-small', body: secret });
  await namespace.put({ id: 'secret-large', body: secret + largeText() });
  const text = secret + largeText();
  for (const step of [1, 2, 3]) await namespace.put({ id: 'secret-shared', body: { step, text } });
  return Buffer.from(secret);
}

async function expectInCheckpoint(dataDir: string, secret: Buffer): Promise<void> {
  const files = (await filesWith(dataDir, secret)).join();
  for (const kind of [VALUES_OF_CHECKPOINT, TABLE_OF_CHECKPOINT]) expect(files).toMatch(kind);
}

async function erase(url: string): Promise<void> {
  const namespace = clientOf(url).namespace(NS);
  const { id } = await namespace.erase({ prefix: 'secret-' });
  await until('the receipt', async () => (await namespace.erasure(id)).receipt, 120_000);
}

test('a lone node is restored after damage to its state, and its export after damage to its checkpoint', async () => {
  const dataDir = await scratch.folder();
  const options = { dataDir, environment: ENVIRONMENT };
  const node = await scratch.start(options);
  const bodies = await fill(node.url, NS);
  await snapshotOf({ url: node.url, dataDir });
  const id = await snapshotOf({ url: node.url, dataDir });
  expect(filesIn(dataDir, VALUES_OF_CHECKPOINT).map((file) => statSync(file).nlink)).toContain(2);
  const exported = path.join(await scratch.folder(), 'exported');
  await succeed('snapshot', 'export', '--data-dir', dataDir, '--snapshot-id', id, '--to', exported);
  await clientOf(node.url).namespace(NS).put({ id: 'later', body: 1 });
  await node.stop();

  for (const file of filesIn(dataDir, /groups\/1\/.*\.(sst|blob)$/))
    await damageFile(file, 'zeroed block', 0.5);
  await restore(dataDir, id, '--to', 'latest');
  expect(await dumped(dataDir)).toEqual({ ...bodies, later: 1 });

  for (const file of filesIn(dataDir, VALUES_OF_CHECKPOINT)) await damageFile(file, 'zeroed block', 0.5);
  const verdict = await agentstate(['snapshot', 'verify', '--data-dir', dataDir]);
  expect([verdict.code, verdict.out]).toEqual([1, expect.stringContaining(`${id}: CORRUPT`)]);
  const { url } = await scratch.start(options);
  const other = await scratch.folder();
  await succeed('snapshot', 'import', '--data-dir', other, '--from', exported);
  await restore(other, id);
  expect(await dumped(other)).toEqual(bodies);
  await until(
    'the scrubber to find the damage',
    async () => (await listSnapshots(url)).every(({ snapshot_id }) => snapshot_id !== id),
    120_000,
  );
});

/** Takes a snapshot, and corrupts a value that is newer. Only that snapshot and the log then have all writes. */
async function nodeWithCorruptState() {
  const dataDir = await scratch.folder();
  const environment = { ...ENVIRONMENT, RAFT_GROUPS: '2', SHARDS: '1' };
  const node = await scratch.start({ dataDir, environment });
  await clientOf(node.url).namespace(NS).put({ id: 'secret-1', body: 'secret' });
  const bodies = await fill(node.url, NS);
  const id = await snapshotOf({ url: node.url, dataDir });
  const older = filesIn(dataDir, VALUES_OF_STATE);
  // No erasure reads the first version of an object.
  const added = Array.from({ length: 400 }, (_, at) => ({ id: `new-${at}`, body: largeText() }));
  await Promise.all(added.map((object) => clientOf(node.url).namespace(NS).put(object)));
  const isComplete = (file: string) => !older.includes(file) && statSync(file).size >= 2 ** 21;
  const file = await until('a new value file', () => filesIn(dataDir, VALUES_OF_STATE).find(isComplete));
  await damageFile(file, 'zeroed block', 0.75);
  for (const object of added) bodies[object.id] = object.body;
  return { node, dataDir, id, bodies };
}

test('an erasure leaves the last snapshot of a corrupt state as it is', async () => {
  const { node, dataDir, id, bodies } = await nodeWithCorruptState();
  await clientOf(node.url).namespace(NS).erase({ prefix: 'secret-' });
  await until('the damage to be found', () => node.output.includes('state_damaged'), 120_000);
  await node.stop();
  await restore(dataDir, id, '--to', 'latest');
  expect(await dumped(dataDir)).toEqual(bodies);
});

test('a corrupt group is restored after the other groups have trimmed their logs', async () => {
  const { node, dataDir, id, bodies } = await nodeWithCorruptState();
  await takeSnapshot(node.url).catch(() => undefined);
  await until('the damage to be found', () => node.output.includes('state_damaged'), 120_000);
  await expect(takeSnapshot(node.url)).rejects.toThrow(/503/);
  const { incomplete_snapshots: later } = await admin<{ incomplete_snapshots: { snapshot_id: string }[] }>(
    node.url,
    'GET',
    'snapshots',
  );
  await admin(node.url, 'POST', `trim-wal?snapshot_id=${later.at(-1)!.snapshot_id}`);
  await node.stop();
  await restore(dataDir, id, '--to', 'latest');
  expect(await dumped(dataDir)).toEqual({ ...bodies, 'secret-1': 'secret' });
});

test('the checkpoint of a corrupt state releases no log, so the previous one still restores all writes', async () => {
  const { node, dataDir, id, bodies } = await nodeWithCorruptState();
  // The scrubber may find the damage first. The snapshot is then refused.
  const trimmed = takeSnapshot(node.url).then(({ snapshot_id }) =>
    admin(node.url, 'POST', `trim-wal?snapshot_id=${snapshot_id}`),
  );
  await expect(trimmed).rejects.toThrow(/409|503/);
  await node.stop();
  await restore(dataDir, id, '--to', 'latest');
  expect(await dumped(dataDir)).toEqual({ ...bodies, 'secret-1': 'secret' });
});

test('an erasure reaches a checkpoint that a change of SHARDS has moved', async () => {
  const dataDir = await scratch.folder();
  const environment = { ...ENVIRONMENT, RAFT_GROUPS: '2' };
  const first = await scratch.start({ dataDir, environment: { ...environment, SHARDS: '2' } });
  const secret = await storeSecret(first.url, NS);
  const bodies = await fill(first.url, NS);
  const id = await snapshotOf({ url: first.url, dataDir });
  await expectInCheckpoint(path.join(dataDir, 'shards'), secret);
  await first.stop();
  const second = await scratch.start({ dataDir, environment: { ...environment, SHARDS: '1' } });
  await erase(second.url);
  expect(await filesWith(dataDir, secret)).toEqual([]);
  await second.stop();
  await restore(dataDir, id);
  expect(await dumped(dataDir)).toEqual(bodies);
});

test('replicas share files with their checkpoints, from which an erasure and a pin remove their data', async () => {
  await Cluster.with(
    { nodes: 3, regions: ['eu', 'eu', 'us'], environment: ENVIRONMENT },
    async ({ nodes }) => {
      const { url, dataDir } = nodes[0]!;
      const erased = await storeSecret(url, NS);
      const pinned = await storeSecret(url, 'pinned');
      const bodies = await fill(url, NS);
      const id = await snapshotOf(...nodes);
      const views = await Promise.all(nodes.map((node) => verified(node.url, id)));
      expect(new Set(views.map(({ groups }) => groups[1]!.digest)).size).toBe(1);
      const { bytes } = await admin<{ bytes: { snapshots: number } }>(url, 'GET', 'manifest');
      expect(bytes.snapshots).toBeLessThan(views[0]!.groups[1]!.bytes / 2);

      for (const node of nodes) await expectInCheckpoint(node.dataDir, erased);
      await erase(url);
      for (const node of nodes) expect(await filesWith(node.dataDir, erased)).toEqual([]);

      await expectInCheckpoint(dataDir, pinned);
      await place(nodes[0]!, 'pinned', { regions: ['us'], replicas: 1 });
      await until(
        'the pin',
        async () => (await admin<NamespaceResponse>(url, 'GET', 'namespaces/pinned')).state === 'active',
      );
      for (const node of nodes.slice(0, 2)) expect(await filesWith(node.dataDir, pinned)).toEqual([]);

      await nodes[0]!.terminate();
      await succeed('snapshot', 'verify', '--data-dir', dataDir);
      await restore(dataDir, id);
      expect(await dumped(dataDir)).toEqual(bodies);
    },
  );
});

test('a backup that begins with a checkpoint restores it and the later writes', async () => {
  const dataDir = await scratch.folder();
  const backup = await scratch.folder();
  const first = await scratch.start({ dataDir, environment: ENVIRONMENT });
  const bodies = await fill(first.url, NS, 12);
  await admin(first.url, 'POST', `trim-wal?snapshot_id=${await snapshotOf({ url: first.url, dataDir })}`);
  await first.stop();
  const environment = { ...ENVIRONMENT, BACKUP_TARGETS: `local=${backup}`, BACKUP_INTERVAL: '1' };
  const second = await scratch.start({ dataDir, environment });
  await clientOf(second.url).namespace(NS).put({ id: 'later', body: 1 });
  await backedUp([second.url]);
  await second.stop();
  expect(filesIn(backup, /group-1\/snapshots\/.+\/\d/).length).toBeGreaterThan(1);
  const other = await scratch.folder();
  await succeed('restore', '--data-dir', other, '--from', backup);
  expect(await dumped(other)).toEqual({ ...bodies, later: 1 });
});

testWithMount('a restore without room for a copy shares the value files', async () => {
  const dataDir = await scratch.folder();
  const disk = await SmallDisk.mount(dataDir, 320);
  try {
    const node = await scratch.start({ dataDir, environment: ENVIRONMENT });
    const bodies = await fill(node.url, NS, 20);
    const id = await snapshotOf({ url: node.url, dataDir });
    await node.stop();
    // The log of the restored node needs 128 MiB.
    await disk.fill(146);
    await restore(dataDir, id, '--to', 'latest');
    expect(filesIn(dataDir, VALUES_OF_CHECKPOINT).map((file) => statSync(file).nlink)).toContain(2);
    expect(await dumped(dataDir)).toEqual(bodies);
  } finally {
    await disk.unmount();
  }
});
