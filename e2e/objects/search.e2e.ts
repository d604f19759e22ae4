import { readdir } from 'node:fs/promises';
import path from 'node:path';
import { Client } from '../../sdks/typescript/client/src';
import { filesWith } from '../../tools/launcher/folder-search';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { place } from '../launcher/namespace-admin';
import { takeSnapshot } from '../launcher/restores/snapshots';

const NS = 'agent://memory';
const SEARCH = {
  text: ['$.text'],
  vector: { path: '$.embedding', dimensions: 1, metric: 'euclidean' },
} as const;

const clientOf = (...nodes: readonly ClusterNode[]): Client =>
  new Client({ endpoints: nodes.map(({ url }) => url), token: null, retry: { maxRetries: 30 } });

/**
 * Goal: a search finds every acknowledged write on every node. Method: search right after each write, while nodes are
 * killed, lose their replica, and are excluded by a region pin.
 */
test('every node finds a write at once, through crashes and moves', async () => {
  await Cluster.with({ nodes: 3, regions: ['eu', 'eu', 'us'] }, async (cluster) => {
    const [first, second, outside] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
    const client = clientOf(first, second);
    const calls: number[] = [];
    const embed = (texts: string[]): Float32Array[] => {
      calls.push(texts.length);
      return texts.map((text) => Float32Array.of(parseInt(text)));
    };
    const memories = client.namespace(NS, { embed });
    await client.configureSearch(NS, SEARCH);
    let written = 0;
    const write = () => memories.put({ id: `${++written}`, body: { text: `${written} peanuts` } });
    await Promise.all(Array.from({ length: 100 }, write));
    expect(calls).toEqual([64, 36]);

    const check = async (nodes: readonly ClusterNode[]): Promise<void> => {
      for (const node of [...nodes, ...nodes, ...nodes]) {
        const reader = clientOf(node).namespace(NS);
        const { id } = await write();
        expect(await reader.search({ vector: [written], limit: 1 })).toMatchObject([
          { object: { id }, score: 1 },
        ]);
        const { commit_seq: minSeq } = await write();
        expect(await reader.search({ text: 'peanut', limit: 1_000 }, { minSeq })).toHaveLength(written);
      }
    };
    await check(cluster.nodes);
    // Only an index that has read a megabyte gets files.
    for (const body of [' ', '.']) await client.put(NS, { id: 'large', body: body.repeat(600_000) });
    const savedIndexes = ({ dataDir }: ClusterNode) =>
      readdir(path.join(dataDir, 'groups', 'search')).catch(() => []);
    await until('the indexes to be saved', async () => (await savedIndexes(outside)).length === 2);
    const leader = await cluster.leader();
    await leader.kill();
    await check(cluster.others(leader));
    await leader.start();
    await check(cluster.nodes);

    // One of the two nodes in the region has no replica now.
    await place(first, NS, { regions: ['eu'], replicas: 1, search: SEARCH }, ['active', 'erasing']);
    await client.configureSearch(NS, SEARCH);
    await check([first, second]);
    await until('the index to leave the other region', async () =>
      /^search_index_bytes\S* 0$/m.test(await (await fetch(`${outside.url}/metrics`)).text()),
    );
    expect(await savedIndexes(outside)).toEqual([]);
    await expect(clientOf(outside).search(NS, 'peanut')).rejects.toMatchObject({
      code: 'region_not_allowed',
    });

    await memories.batch([{ op: 'patch', id: '1', patch: { body: { text: '9000 almonds' } } }]);
    expect((await memories.search('8999'))[0]?.object.body).toEqual({ text: '9000 almonds' });
    await memories.deleteAll();
    for (const node of [first, second]) expect(await clientOf(node).search(NS, 'peanut')).toEqual([]);
  });
});

test('a restore starts without the saved indexes of the discarded state', async () => {
  await Cluster.with({ nodes: 1 }, async ({ nodes }) => {
    const node = nodes[0]!;
    const notes = clientOf(node).namespace(NS);
    await notes.put({ id: 'note', body: 'before' });
    const { snapshot_id: id } = await takeSnapshot(node.url);
    for (const word of ['between', 'afterwards']) await notes.put({ id: word, body: word.padEnd(600_000) });
    expect(await notes.search('afterwards')).toHaveLength(1);
    await node.terminate();
    const indexed = () => filesWith(path.join(node.dataDir, 'groups'), Buffer.from('afterwards'));
    expect(await indexed()).toContainEqual(expect.stringMatching(/\.segment$/));
    expect(
      await agentstate(['restore', '--data-dir', node.dataDir, '--snapshot-id', id, '--yes']),
    ).toMatchObject({ code: 0 });
    expect(await indexed()).toEqual([]);
    await node.start();
    expect([await notes.search('afterwards'), await notes.search('before')]).toMatchObject([[], [{}]]);
  });
});
