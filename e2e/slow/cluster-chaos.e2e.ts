import { randomInt } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { pick } from '../launcher/recording/node-choice';
import { RecordedClients } from '../launcher/recording/recorded-clients';
import { checkWatchers, watchCluster } from '../launcher/watch-history';

const NS = 'agent://chaos';
const DURATION_MS = 60_000;

type Fault = (cluster: Cluster, node: ClusterNode, other: ClusterNode) => Promise<void>;

const FAULTS: Readonly<Record<string, Fault>> = {
  async kill(_, node) {
    await node.kill();
    await delay(randomInt(3_000));
    await node.start();
  },
  async terminate(_, node) {
    await node.terminate();
    await node.start();
  },
  async freeze(_, node) {
    node.pause();
    await delay(randomInt(6_000));
    node.resume();
  },
  async isolate(cluster, node) {
    cluster.isolate(node, { reset: randomInt(2) === 0 });
    await delay(randomInt(5_000));
    cluster.heal();
  },
  async cutOneWay(cluster, node, other) {
    cluster.cut(node, other);
    await delay(randomInt(5_000));
    cluster.heal();
  },
  async killDuringPartition(cluster, node, other) {
    cluster.isolate(other);
    await node.kill();
    await delay(randomInt(3_000));
    cluster.heal();
    await node.start();
  },
};

/**
 * Goal: find failures that no specific test covers. Method: random faults, one after another, for a minute under load.
 */
describe('a cluster with random faults', () => {
  test('loses no data and returns correct responses', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const clients = new RecordedClients(cluster, { ns: NS, clients: 10, agents: 4, keys: 40 });
      const watchers = [1, 2, 3].map(() => watchCluster(cluster, NS));
      const done: string[] = [];
      const endMs = performance.now() + DURATION_MS;
      try {
        while (performance.now() < endMs) {
          await clients.writes(100);
          const [name = '', fault] = pick(Object.entries(FAULTS));
          // Half of the faults hit the leader, where most can go wrong.
          const node = randomInt(2) === 0 ? await cluster.leader() : pick(cluster.nodes);
          const other = pick(cluster.others(node));
          done.push(`${name} ${node.name}/${other.name}`);
          await clients.pace.atFullSpeed(async () => fault?.(cluster, node, other));
        }
        await cluster.ready();
        expect(await clients.check()).toEqual([]);
        expect(await checkWatchers(cluster, NS, watchers)).toEqual([]);
      } finally {
        console.log(`${done.join(', ')}\n${clients.summary}`);
      }
    });
  });
});
