import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { RecordedClients } from '../launcher/recording/recorded-clients';
import { checkWatchers, watchCluster } from '../launcher/watch-history';

const NS = 'agent://partitions';

interface Partition {
  readonly name: string;
  /** Breaks links between the leader and the followers. */
  readonly cut: (cluster: Cluster, leader: ClusterNode, followers: readonly ClusterNode[]) => void;
}

const PARTITIONS: readonly Partition[] = [
  {
    name: 'the leader is disconnected from both followers',
    cut: (cluster, leader) => cluster.isolate(leader),
  },
  {
    name: 'the leader is disconnected from both followers by resets',
    cut: (cluster, leader) => cluster.isolate(leader, { reset: true }),
  },
  {
    name: 'the leader receives no requests, but its own arrive',
    cut: (cluster, leader, followers) => followers.forEach((follower) => cluster.cut(follower, leader)),
  },
  {
    name: 'no request of the leader arrives, but it receives all others',
    cut: (cluster, leader, followers) => followers.forEach((follower) => cluster.cut(leader, follower)),
  },
  {
    name: 'the leader and one follower are disconnected, but both reach the other follower',
    cut: (cluster, leader, [follower]) => follower && cluster.cutBoth(leader, follower),
  },
  {
    name: 'a follower receives no requests, but its own arrive',
    cut: (cluster, leader, [follower, other]) => {
      if (follower === undefined || other === undefined) throw new Error('two followers expected');
      cluster.cut(leader, follower);
      cluster.cut(other, follower);
    },
  },
];

/**
 * Goal: the cluster returns correct responses when any links break, and a majority keeps working. Method: break links
 * in one or both directions under load on every node, heal them, and check all responses to the clients.
 */
describe('a cluster whose links break', () => {
  test('keeps working with a majority and returns no wrong response', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const clients = new RecordedClients(cluster, { ns: NS, clients: 10, agents: 4, keys: 24 });
      const watchers = [1, 2, 3].map(() => watchCluster(cluster, NS));
      await clients.writes(200);
      for (const { name, cut } of PARTITIONS) {
        const leader = await cluster.leader();
        const cutAtMs = performance.now();
        cut(cluster, leader, cluster.others(leader));
        await clients.writes(300);
        const pauseMs = clients.longestPauseMs(cutAtMs);
        const healedAtMs = performance.now();
        cluster.heal();
        await cluster.ready();
        await cluster.converged();
        const healMs = performance.now() - healedAtMs;
        console.log(
          `${name}: no write for ${pauseMs.toFixed(0)} ms; recovered ${healMs.toFixed(0)} ms after healing`,
        );
      }
      cluster.slowDown(30);
      await clients.writes(100);
      cluster.heal();
      expect(await clients.check()).toEqual([]);
      expect(await checkWatchers(cluster, NS, watchers)).toEqual([]);
      console.log(
        `${clients.summary}; ${watchers.map(({ connections }) => connections.length - 1).join()} resumptions`,
      );
    });
  });
});
