import { setTimeout as delay } from 'node:timers/promises';
import { seededRandom } from '#testkit';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { SEED } from '../launcher/random';
import { RecordedClients } from '../launcher/recording/recorded-clients';
import { checkWatchers, watchCluster } from '../launcher/watch-history';

const NS = 'agent://chaos';
const ROUNDS = Number(process.env['CHAOS_ROUNDS'] ?? 1);
/** The clients draw from another generator, so their timing doesn't change the faults. */
const randomInt = seededRandom(SEED);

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
 * Goal: find failures that no specific test covers. Method: under load, each fault once in a round, in a random order.
 */
describe(`a cluster with random faults (SEED=${SEED})`, () => {
  test('loses no data and returns correct responses', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const clients = new RecordedClients(cluster, { ns: NS, clients: 10, agents: 4, keys: 40 });
      const watchers = [1, 2, 3].map(() => watchCluster(cluster, NS));
      const done: string[] = [];
      const faults = Array.from({ length: ROUNDS }, () => Object.entries(FAULTS)).flat();
      try {
        while (faults.length > 0) {
          await clients.writes(100);
          const [name, fault] = faults.splice(randomInt(faults.length), 1)[0]!;
          // Half of the faults hit the leader, where most can go wrong.
          const node = randomInt(2) === 0 ? await cluster.leader() : cluster.nodes[randomInt(3)]!;
          const other = cluster.others(node)[randomInt(2)]!;
          done.push(`${name} ${node.name}/${other.name}`);
          await clients.pace.atFullSpeed(() => fault(cluster, node, other));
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
