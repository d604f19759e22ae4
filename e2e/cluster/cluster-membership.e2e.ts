import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import { membership } from '../launcher/membership';
import { RecordedClients } from '../launcher/recording/recorded-clients';
import { checkWatchers, watchCluster } from '../launcher/watch-history';

const NS = 'agent://membership';

/**
 * Goal: clients are not affected when nodes join and leave under load. Method: a fourth node joins, the leader is
 * removed, and all responses to clients and watchers are checked.
 */
describe('a cluster whose members change', () => {
  test('adds a fourth node, and a removed leader stops and logs the reason', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const clients = new RecordedClients(cluster, { ns: NS, nodes: () => cluster.up });
      const watcher = watchCluster(cluster, NS, () => cluster.up);
      await clients.writes(300);
      const joinedAtMs = performance.now();
      const fourth = await cluster.addJoiningNode('node-4');
      await fourth.start();
      console.log(`node-4 is ready ${(performance.now() - joinedAtMs).toFixed(0)} ms after its start`);
      await clients.writes(100);
      const leader = await cluster.leader();
      expect(await membership(leader)).toMatchObject({ nodes: ['node-1', 'node-2', 'node-3', 'node-4'] });

      const removedAtMs = performance.now();
      const response = await fetch(`${fourth.url}/admin/cluster/nodes/${leader.name}`, { method: 'DELETE' });
      expect([response.status, await response.json()]).toEqual([
        200,
        { node_id: leader.name, state: 'leaving' },
      ]);
      await until('the removed leader to stop', () => !leader.isUp);
      expect(await leader.ended()).toEqual({ code: 0, signal: null });
      console.log(
        `${leader.name}, which led, was removed and stopped after ` +
          `${(performance.now() - removedAtMs).toFixed(0)} ms; no write for ` +
          `${clients.longestPauseMs(removedAtMs).toFixed(0)} ms`,
      );
      expect(leader.output).toContain('this node was removed from its cluster; shutting down');
      await clients.writes(200);
      const voters = cluster
        .others(leader)
        .map(({ name }) => name)
        .sort();
      await until('the fourth node to vote', async () => {
        const now = await membership(fourth);
        return [...now.voters].sort().join() === voters.join() && now.nodes.length === 3;
      });

      // The removed node must also stop if it is started again by mistake.
      const again = leader.spawn();
      await until('the removed node to stop again', () => !again.isRunning, 20_000);
      expect(await again.exit).toEqual({ code: 0, signal: null });
      expect(leader.output).toContain('removed from its cluster');
      expect(await clients.check()).toEqual([]);
      expect(await checkWatchers(cluster, NS, [watcher])).toEqual([]);
      console.log(clients.summary);
    });
  });

  test('a node that was removed while offline stops at its next start and logs the reason', async () => {
    await Cluster.with({ nodes: 4 }, async (cluster) => {
      await cluster.ready();
      const clients = new RecordedClients(cluster, { ns: NS, nodes: () => cluster.up });
      await clients.writes(100);
      const [away] = await cluster.followers();
      if (away === undefined) throw new Error('a follower expected');
      await away.kill();
      const leader = await cluster.leader();
      const response = await fetch(`${leader.url}/admin/cluster/nodes/${away.name}`, { method: 'DELETE' });
      expect(response.status).toBe(200);
      await until('the node to be removed', async () => {
        return !(await membership(leader)).nodes.includes(away.name);
      });

      const again = away.spawn();
      await until('the removed node to stop', () => !again.isRunning);
      expect(await again.exit).toEqual({ code: 0, signal: null });
      expect(away.output).toContain('this node was removed from its cluster; shutting down');
      await clients.writes(100);
      expect(await clients.check()).toEqual([]);
    });
  });

  test('a supervised node drains before its removal, and then stays alive but not ready', async () => {
    // The drain outlasts the test, which ends it with a restart.
    const environment = { REMOVAL_DRAIN_SECONDS: '1h', EXIT_ON_REMOVAL: 'false', SHARDS: '2' };
    await Cluster.with({ nodes: 2, environment }, async (cluster) => {
      const [staying, leaving] = [cluster.node('node-1'), cluster.node('node-2')];
      const probe = (path: string): Promise<string> =>
        fetch(`http://127.0.0.1:${leaving.ports.admin}${path}`).then(
          async (response) => `${response.status} ${await response.text()}`,
          () => 'no response',
        );
      const isRemoved = async (): Promise<boolean> =>
        /^503 .*"membership":"removed from the cluster"/.test(await probe('/ready'));
      await fetch(`${staying.url}/admin/cluster/nodes/${leaving.name}`, { method: 'DELETE' });
      await until('the node to hand over its replicas', async () => {
        const { voters } = await membership(staying);
        return voters.join() === staying.name && (await leaving.group()) === undefined;
      });
      expect(await probe('/ready')).toMatch(/^503 .*"membership":"being removed from the cluster"/);
      const forwarded = await fetch(`${leaving.url}/v1/${encodeURIComponent(NS)}/objects`);
      expect([forwarded.status, forwarded.headers.get('connection')]).toEqual([200, 'close']);
      expect((await membership(staying)).nodes).toContain(leaving.name);

      await leaving.terminate();
      for (let start = 1; start <= 2; start++) {
        leaving.spawn({ REMOVAL_DRAIN_SECONDS: '0' });
        await until('the node to report its removal', isRemoved);
        expect(await probe('/health')).toBe('200 ok');
        await expect(fetch(leaving.url)).rejects.toThrow();
        // The signals of the chart's preStop hook and of Kubernetes.
        process.kill(leaving.processId, 'SIGUSR2');
        expect(await leaving.terminate()).toEqual({ code: 0, signal: null });
      }
    });
  });
});
