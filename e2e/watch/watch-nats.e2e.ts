import { connect } from '@nats-io/transport-node';
import { decodeChangeBatches, encodeChangeBatches } from '#codec';
import type { CommitSeq } from '#contracts';
import { NatsServer } from '../../tools/launcher/nats-server';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { RecordedClients } from '../launcher/recording/recorded-clients';
import { checkWatchers, watchCluster } from '../launcher/watch-history';

const NS = 'agent://carried';

async function metric(node: ClusterNode, name: string): Promise<number> {
  const text = await fetch(`${node.url}/metrics`).then((response) => response.text());
  const line = text.split('\n').find((one) => one.startsWith(`${name} `));
  if (line === undefined) throw new Error(`${node.name} has no ${name}`);
  return Number(line.slice(name.length + 1));
}

async function natsState(node: ClusterNode): Promise<readonly [status: number, nats: unknown]> {
  const response = await fetch(`${node.url}/ready`);
  return [response.status, ((await response.json()) as { readonly nats?: unknown }).nats];
}

/**
 * Goal: NATS makes watches faster without ever making them incorrect. Method: a real NATS server and nodes with and
 * without a replica. NATS, the leader and other nodes are killed under load, and the events of each watcher are
 * compared with the history.
 */
describe('watches with NATS', () => {
  let nats: NatsServer;
  beforeEach(async () => {
    nats = await NatsServer.start();
  });
  afterEach(() => nats.kill());

  test('carries the events; watches continue without it', async () => {
    await Cluster.with({ nodes: 3, environment: { NATS_URL: nats.url } }, async (cluster) => {
      const far = await cluster.addJoiningNode('node-4');
      await far.start();
      await until('all nodes to be connected to NATS', async () => {
        const states = await Promise.all(cluster.up.map(natsState));
        return states.every(([status, state]) => status === 200 && state === 'connected');
      });
      const clients = new RecordedClients(cluster, { ns: NS });
      const watchers = [watchCluster(cluster, NS, () => [far]), watchCluster(cluster, NS)];
      await clients.writes(100);
      await until('events over NATS at the node without a replica', async () => {
        return (await metric(far, 'watch_source_events_total{source="nats"}')) > 50;
      });

      nats.kill();
      await until('the node to report the lost connection and stay ready', async () => {
        const [status, state] = await natsState(far);
        return status === 200 && state === 'degraded' && (await metric(far, 'nats_connected')) === 0;
      });
      await clients.writes(100);
      await nats.restart();
      await until('the node to reconnect to NATS', async () => (await metric(far, 'nats_connected')) === 1);
      await clients.writes(100);

      await (await cluster.leader()).restart();
      await clients.writes(100);
      expect(await clients.check()).toEqual([]);
      expect(await checkWatchers(cluster, NS, watchers)).toEqual([]);
      console.log(
        `${clients.summary}; ${watchers.map(({ connections }) => connections.length - 1).join()} resumptions`,
      );
    });
  });

  /** After each event of a node, a client outside the cluster publishes a forged next event. */
  test('delivers no event that another NATS client has forged', async () => {
    await Cluster.with({ nodes: 3, environment: { NATS_URL: nats.url } }, async (cluster) => {
      const far = await cluster.addJoiningNode('node-4');
      await far.start();
      const attacker = await connect({ servers: nats.url, noEcho: true });
      attacker.subscribe('agentstate.>', {
        callback: (_, { subject, data }) => {
          const [HEADER_BYTES, MAC_BYTES, BATCH] = [6, 32, 1];
          if (data[1] !== BATCH) return;
          const [batch] = decodeChangeBatches(data.subarray(HEADER_BYTES, -MAC_BYTES));
          const next = {
            ...batch!,
            commitSeq: (batch!.commitSeq + 1) as CommitSeq,
            prevCommitSeq: batch!.commitSeq,
          };
          const parts = [
            data.subarray(0, HEADER_BYTES),
            encodeChangeBatches([next]),
            data.subarray(-MAC_BYTES),
          ];
          attacker.publish(subject, Buffer.concat(parts));
        },
      });
      const clients = new RecordedClients(cluster, { ns: NS });
      const watchers = [watchCluster(cluster, NS, () => [far])];
      await clients.writes(100);
      await until(
        'forged events to be dropped',
        async () => (await metric(far, 'nats_messages_forged_total')) > 0,
      );
      await attacker.close();
      expect(await clients.check()).toEqual([]);
      expect(await checkWatchers(cluster, NS, watchers)).toEqual([]);
    });
  });
});
