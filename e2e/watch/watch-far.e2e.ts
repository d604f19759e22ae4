import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { RecordedClients } from '../launcher/recording/recorded-clients';
import { checkWatchers, watchCluster } from '../launcher/watch-history';
import { readWatch, type WatchEvent, type WatchOptions } from '../launcher/watcher';

const NS = 'agent://far';

async function put(node: ClusterNode, id: string, body: unknown): Promise<number> {
  const stored = await new Client(node.url, NS).put(id, { body });
  expect(stored.status).toBe(200);
  return stored.body.commit_seq;
}

/**
 * Goal: a node without a replica of a namespace serves its watches like any other node. Method: a fourth node joins
 * three nodes with replicas. Its streams are compared with the history while the other nodes fail.
 */
describe('a node without a replica', () => {
  test('streams, resumes, sends the initial state and rejects like a node with a replica', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const far = await cluster.addJoiningNode('node-4');
      await far.start();
      const [near] = cluster.nodes as [ClusterNode];
      for (let at = 0; at < 150; at++) await put(near, `o-${at % 100}`, 'x'.repeat(4_000));
      const last = await put(far, 'mark', 1);
      const read = async (options: WatchOptions, isLast: (event: WatchEvent) => boolean) =>
        (await readWatch(new Client(far.url, NS), options, ({ event }) => isLast(event))).map(
          ({ event }) => event,
        );

      const history = await read({ search: '?from_commit=1' }, ({ id }) => id === 'mark');
      expect(history.filter(({ type }) => type === 'PUT')).toHaveLength(151);

      const state = await read({ search: '?initial=true' }, ({ type }) => type === 'BOOKMARK');
      expect(state).toHaveLength(102);
      expect(state.at(-1)).toMatchObject({ type: 'BOOKMARK', commit_seq: last });

      const now = read({}, ({ id }) => id === 'after');
      const resumed = read({ after: last }, ({ id }) => id === 'after');
      const after = await put(near, 'after', 2);
      // The first stream may have started after this write; it then ends with the next one.
      await put(near, 'after', 3);
      expect((await now)[0]).toMatchObject({ type: 'BOOKMARK' });
      const [bookmark, first] = await resumed;
      expect(bookmark).toMatchObject({ type: 'BOOKMARK', commit_seq: last });
      expect(first).toMatchObject({ type: 'PUT', id: 'after', commit_seq: after });

      await expect(read({ after: 1_000_000 }, () => true)).rejects.toMatchObject({
        status: 410,
        problem: { code: 'compacted', first_available: 1 },
      });
    });
  });

  test('misses no change while nodes with replicas restart', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const far = await cluster.addJoiningNode('node-4');
      await far.start();
      const clients = new RecordedClients(cluster, { ns: NS });
      const watchers = [1, 2].map(() => watchCluster(cluster, NS, () => [far]));
      watchers.push(watchCluster(cluster, NS));
      await clients.writes(100);
      for (const node of [await cluster.leader(), cluster.node('node-1')]) {
        await node.kill();
        await clients.writes(100);
        await node.start();
      }
      await far.restart();
      await clients.writes(100);
      expect(await clients.check()).toEqual([]);
      expect(await checkWatchers(cluster, NS, watchers)).toEqual([]);
      console.log(
        `${clients.summary}; ${watchers.map(({ connections }) => connections.length - 1).join()} resumptions`,
      );
    });
  });
});
