import { setTimeout as delay } from 'node:timers/promises';
import { NatsServer } from '../../tools/launcher/nats-server';
import { Cluster } from '../launcher/cluster';
import { LinkRelay } from '../../tools/launcher/link-relay';
import { RecordedClients } from '../launcher/recording/recorded-clients';
import { checkResumes, checkWatchers, watchCluster } from '../launcher/watch-history';

const NS = 'agent://faulty';
/** Downtime of NATS under load. */
const NATS_AWAY_MS = 10_000;

/**
 * Goal: each watcher receives every change once and in order, despite failures of NATS, of a node's connection to it,
 * of nodes with watchers, or of everything at once. Method: watchers at nodes with and without a replica, faults one
 * after another under load, and every stream compared with the history. Finally, a stream is resumed from every
 * position.
 */
describe('watches under faults', () => {
  test('are complete despite failures of NATS, its connections, some nodes and all nodes', async () => {
    const nats = await NatsServer.start();
    const wire = await LinkRelay.open(nats.port);
    try {
      await Cluster.with({ nodes: 3, environment: { NATS_URL: nats.url } }, async (cluster) => {
        const far = await cluster.addJoiningNode('node-4');
        const throughWire = { NATS_URL: `nats://127.0.0.1:${wire.port}` };
        await far.start(throughWire);
        const nodes = () => cluster.nodes.slice(0, 3);
        const clients = new RecordedClients(cluster, { ns: NS, nodes, thinkMs: 60 });
        const watchers = [
          watchCluster(cluster, NS, () => [far]),
          watchCluster(cluster, NS, () => [cluster.node('node-1')]),
          watchCluster(cluster, NS),
        ];
        await clients.writes(50);

        // Drops all data from NATS to this node, without closing the connection.
        wire.cut();
        await clients.writes(100);
        wire.heal();
        await clients.writes(50);
        wire.cut({ reset: true });
        await clients.writes(50);
        wire.heal();

        nats.kill();
        await Promise.all([delay(NATS_AWAY_MS), clients.writes(50)]);
        await nats.restart();
        await clients.writes(50);

        for (const node of [far, cluster.node('node-1')]) {
          expect((await node.terminate()).code).toBe(0);
          await clients.writes(30);
          await node.start(node === far ? throughWire : {});
        }

        nats.kill();
        await Promise.all(cluster.nodes.map((node) => node.kill()));
        await nats.restart();
        await Promise.all(cluster.nodes.map((node) => node.start(node === far ? throughWire : {})));
        await clients.writes(50);

        expect(await clients.check()).toEqual([]);
        expect(await checkWatchers(cluster, NS, watchers)).toEqual([]);
        console.log(
          `${clients.summary}; ${watchers.map(({ connections }) => connections.length - 1).join()} resumptions`,
        );
        expect(await checkResumes(cluster, NS)).toEqual([]);
      });
    } finally {
      await wire.close();
      nats.kill();
    }
  }, 240_000);
});
