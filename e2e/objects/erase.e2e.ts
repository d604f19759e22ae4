import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { Client } from '../../sdks/typescript/client/src';
import { until } from '../../tools/launcher/until';
import { agentstate, dumped } from '../launcher/agentstate';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { filesWith } from '../../tools/launcher/folder-search';
import { type NamespaceResponse, place } from '../launcher/namespace-admin';
import { admin, listSnapshots, takeSnapshot } from '../launcher/restores/snapshots';

const NS = 'agent://people';
const TEST_TIMEOUT_MS = 300_000;
const ENVIRONMENT = { WAL_SEGMENT_BYTES: '1048576', RAFT_GROUPS: '3' };
const SEARCH = { text: ['$'], vector: { path: '$.v', dimensions: 1 } };

const clientOf = (...nodes: readonly ClusterNode[]): Client =>
  new Client({ endpoints: nodes.map(({ url }) => url), token: null, retry: { maxRetries: 30 } });
const newMarker = (): string => Array.from(randomBytes(36), (byte) => (byte % 36).toString(36)).join('');

/**
 * Returns the kinds of files that contain a third of a marker. A table stores a key without the beginning that it shares
 * with the previous one, so the whole marker could be missing.
 */
async function kindsWith({ dataDir }: ClusterNode, marker: string): Promise<readonly string[]> {
  const files = await Promise.all(
    [0, 12, 24].map((at) => filesWith(dataDir, Buffer.from(marker.slice(at, at + 12)))),
  );
  return [...new Set(files.flat().map((file) => path.extname(file) || file))];
}

/** Stores a marker in ids, tags, bodies, old versions, deleted objects, leases and idempotency keys. */
async function store(client: Client, marker: string): Promise<void> {
  const people = client.namespace(NS);
  const object = { type: marker, body: { note: marker, v: [1] }, tags: { user: marker } };
  await people.put({ id: `${marker}/live`, body: { note: marker } });
  await people.put({ id: `${marker}/live`, ...object }, { idempotencyKey: marker });
  await client.request('POST', `/v1/${encodeURIComponent(NS)}/claim`, {
    body: { filter: { type: marker }, owner: 'worker', ttl: 600 },
  });
  await people.put({ id: `${marker}/deleted`, ...object });
  await people.delete(`${marker}/deleted`);
  await people.put({ id: 'reassigned', ...object });
  await people.put({ id: 'reassigned', body: 'for another user' });
  for (let batch = 0; batch < 3; batch++)
    await people.batch(
      Array.from({ length: 100 }, (_, at) => ({ op: 'put', id: `${marker}/${batch}/${at}`, ...object })),
    );
}

/**
 * Goal: after the receipt, no file of any node contains the data. Method: search all files for a random marker. The same
 * search must find it in every kind of file before, and find another marker afterwards.
 */
test(
  'an erasure reaches every file, despite a follower that is down and a leader that crashes',
  async () => {
    await Cluster.with({ nodes: 3, environment: ENVIRONMENT }, async (cluster) => {
      const [erased, kept] = [newMarker(), newMarker()];
      const client = clientOf(...cluster.nodes);
      const people = client.namespace(NS);
      const { group_id: group } = await place(cluster.nodes[0]!, NS, { indexes: ['$.note'], search: SEARCH });
      const snapshot = async (): Promise<string> => {
        const { snapshot_id: id } = await takeSnapshot((await cluster.leader()).url);
        for (const { url } of cluster.nodes)
          await until('the snapshot', async () =>
            (await listSnapshots(url)).some((one) => one.snapshot_id === id),
          );
        return id;
      };
      const first = await people.put({ id: 'first' });
      const earlier = await snapshot();
      await store(client, erased);
      await store(client, kept);
      // Only a search index that has read a megabyte gets files.
      for (const node of cluster.nodes) await clientOf(node).search(NS, { text: erased, vector: [1] });
      for (const body of [' ', '.']) await people.put({ id: 'first', body: body.repeat(600_000) });
      const rewritten = await snapshot();
      const follower = cluster.others(await cluster.leader(group))[0]!;
      for (const node of cluster.nodes) await clientOf(node).search(NS, { text: erased, vector: [1] });
      // A restart writes the rows into table files, and saves the search indexes.
      await follower.terminate();
      await follower.start();
      await follower.kill();
      expect(await kindsWith(follower, erased)).toEqual(
        expect.arrayContaining(['.wal', '.sst', '.segment', `.group-${group}`]),
      );

      const leader = await cluster.leader(group);
      const erasing = people.erase({ tags: { user: erased } });
      await until('the first deletions', async () => (await people.count({ type: erased })) < 301);
      await leader.restart();
      const { id } = await erasing;
      await until(
        'all other nodes to confirm',
        async () => (await people.erasure(id)).waiting_for.join() === follower.name,
      );
      expect(await people.erasure(id)).not.toHaveProperty('receipt');
      await follower.start();
      const receipt = await until('the receipt', async () => (await people.erasure(id)).receipt, 120_000);

      for (const node of cluster.nodes)
        expect([node.name, await kindsWith(node, erased)]).toEqual([node.name, []]);
      expect(receipt.nodes.map(({ node }) => node)).toEqual(cluster.nodes.map(({ name }) => name));
      expect(await people.erasure(id)).toMatchObject({ state: 'done', objects: 302, versions: 305 });
      for (const node of cluster.nodes) {
        expect(await kindsWith(node, kept)).toEqual(
          expect.arrayContaining([expect.stringMatching(/^\.(sst|log)$/), `.group-${group}`]),
        );
        expect((await listSnapshots(node.url)).map((one) => one.snapshot_id)).toEqual(
          expect.arrayContaining([earlier, rewritten]),
        );
        expect(await clientOf(node).count(NS, { where: { '$.note': kept } })).toBe(301);
        expect(await clientOf(node).search(NS, { text: kept, vector: [1], limit: 400 })).toHaveLength(301);
        expect(node.output).not.toContain(erased);
      }
      expect(await people.history('reassigned').all()).toHaveLength(3);
      expect(await people.list({ atSeq: first.commit_seq + 2 }).all()).toEqual([first]);
      expect(receipt).toMatchObject({ restore_points_given_up: [{ kind: 'roll_forward', group_id: group }] });

      await follower.kill();
      const folder = path.join(follower.dataDir, 'imported');
      const file = `${folder}.snapshot`;
      for (const command of [
        ['snapshot', 'export', '--data-dir', follower.dataDir, '--snapshot-id', rewritten, '--to', file],
        ['snapshot', 'import', '--data-dir', folder, '--from', file],
        ['restore', '--data-dir', folder, '--snapshot-id', rewritten, '--yes'],
      ])
        expect(await agentstate(command)).toMatchObject({ code: 0 });
      const ids = Object.keys(await dumped(folder));
      expect(ids.filter((one) => !one.startsWith(kept))).toEqual(['first', 'reassigned']);
      expect(ids).toHaveLength(303);
    });
  },
  TEST_TIMEOUT_MS,
);

test(
  'watchers and searches follow an erasure, rounds are rationed, and history keeps to its bytes',
  async () => {
    const environment = { ...ENVIRONMENT, ERASURE_ROUNDS_PER_DAY: '1', HISTORY_RETENTION_BYTES: '20000' };
    await Cluster.with({ nodes: 1, environment }, async ({ nodes }) => {
      const { url } = nodes[0]!;
      const client = clientOf(...nodes);
      const people = client.namespace(NS);
      const { commit_seq: seq } = await people.put({ id: 'ada', body: 'peanuts' });
      expect(await people.search('peanuts')).toHaveLength(1);
      const watch = () => fetch(`${url}/v1/${encodeURIComponent(NS)}/watch?from_commit=${seq + 1}`);
      const live = await watch();
      await new Client({ endpoints: url, token: null, actor: 'Zoë' }).erase(
        NS,
        { prefix: 'ada' },
        { wait: true },
      );
      let events = '';
      for await (const text of live.body!.pipeThrough(new TextDecoderStream()))
        if ((events += text).includes('"reason"')) break;
      expect(events).toMatch(/"DELETE".*"id":"ada".*"by":"Zoë"/);
      expect((await watch()).status).toBe(410);
      expect(await people.search('peanuts')).toEqual([]);

      await people.put({ id: 'bob' });
      const taken = await takeSnapshot(url);
      const { id } = await people.erase({});
      await until('the removal', async () => (await people.erasure(id)).state !== 'removing');

      await place(nodes[0]!, 'large', { history_retention_bytes: 1e6 });
      // Each pass needs a round of housekeeping, in which the erasure must not continue.
      for (let pass = 0; pass < 2; pass++) {
        for (let at = 0; at < 10; at++)
          for (const ns of ['large', 'small']) await client.put(ns, { id: 'a', body: 'x'.repeat(5_000) });
        await until('the trimming', async () => (await client.history('small', 'a').all()).length === 4);
      }
      expect(await client.namespaces().all()).toMatchObject([
        {
          ns: 'large',
          history_from_seq: 1,
          history_retention_bytes: 1e6,
          history_retention_seconds: 604_800,
        },
        { ns: 'small', history_bytes: expect.closeTo(16_000, -4) as number, history_retention_bytes: 20_000 },
      ]);
      expect((await people.erasure(id)).state).toBe('queued');
      expect(await listSnapshots(url)).toMatchObject([{ snapshot_id: taken.snapshot_id }]);
    });
  },
  TEST_TIMEOUT_MS,
);

test(
  'an erasure covers all shards and the earlier groups of a namespace, and survives a move',
  async () => {
    await Cluster.with({ nodes: 1, environment: { ...ENVIRONMENT, SHARDS: '2' } }, async ({ nodes }) => {
      const [node, marker] = [nodes[0]!, newMarker()];
      const client = clientOf(node);
      const { group_id: home } = await place(node, NS, {});
      const move = async (steps: number): Promise<void> => {
        const group = ((home - 1 + steps) % 3) + 1;
        await client.request('POST', '/admin/cluster/move-namespace', { body: { ns: NS, group_id: group } });
        await until('the move', async () => {
          const { group_id: now, state } = await admin<NamespaceResponse>(
            node.url,
            'GET',
            `namespaces/${encodeURIComponent(NS)}`,
          );
          return now === group && state === 'active';
        });
      };
      await store(client, marker);
      const { snapshot_id: taken } = await takeSnapshot(node.url);
      await move(1);
      const erasing = client.erase(NS, { tags: { user: marker } }, { wait: true });
      await until('the first deletions', async () => (await client.count(NS, { type: marker })) < 301);
      await move(2);
      expect(await erasing).toMatchObject({ objects: 302, receipt: { nodes: [{ node: node.name }] } });
      expect(await kindsWith(node, marker)).toEqual([]);
      expect((await listSnapshots(node.url))[0]).toMatchObject({ snapshot_id: taken, groups: { length: 4 } });
    });
  },
  TEST_TIMEOUT_MS,
);

test(
  'a removal reaches every file, and keeps the snapshots and other namespaces',
  async () => {
    await Cluster.with({ nodes: 1, environment: ENVIRONMENT }, async ({ nodes }) => {
      const node = nodes[0]!;
      const client = clientOf(node);
      const marker = newMarker();
      const settings = `/admin/namespaces/${encodeURIComponent(NS)}`;
      await store(client, marker);
      await client.put('stays', { id: 'a', body: 'kept' });
      await client.request('PUT', `/v1/${encodeURIComponent(NS)}/streams/chat`, { body: [marker] });
      await takeSnapshot(node.url);
      await place(node, NS, { replicas: 2, indexes: ['$.note'], search: SEARCH });
      await client.search(NS, { text: marker });
      for (const body of [' ', '.']) await client.put(NS, { id: 'large', body: body.repeat(600_000) });
      await client.search(NS, { text: marker });
      await node.terminate();
      await node.start();
      expect(await kindsWith(node, marker)).toEqual(expect.arrayContaining(['.wal', '.sst', '.segment']));
      const { snapshot_id: id } = await takeSnapshot(node.url);

      await client.request('POST', `${settings}/removal`);
      const refused = [client.put(NS, { id: marker }), client.request('PUT', settings, { body: {} })];
      await Promise.all(
        refused.map((request) => expect(request).rejects.toMatchObject({ code: 'conflict' })),
      );
      await until('the receipt', async () => {
        const { json } = await client.request('GET', `${settings}/removal`);
        return (json as { state: string }).state === 'done';
      });
      expect(await kindsWith(node, marker)).toEqual([]);
      expect((await listSnapshots(node.url)).map(({ snapshot_id }) => snapshot_id)).toContain(id);
      expect(await client.get('stays', 'a')).toMatchObject({ body: 'kept' });
      await expect(client.request('GET', settings)).rejects.toMatchObject({ code: 'not_found' });
    });
  },
  TEST_TIMEOUT_MS,
);
