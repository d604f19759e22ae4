import { readdir } from 'node:fs/promises';
import { until } from '../../tools/launcher/until';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { setLogVersion } from '../launcher/disk-faults';

const NS = 'agent://versions';

/** Returns how many handshakes of a node failed because of the version, rejected by either side. */
async function refusals(node: ClusterNode): Promise<number> {
  const text = await (await fetch(`${node.url}/metrics`)).text();
  return Number(/^peer_handshakes_refused_total\{reason="version"\} (\d+)$/m.exec(text)?.[1] ?? 0);
}

const statusOf = (url: string): Promise<number> => fetch(url).then((response) => response.status);

/**
 * Goal: a node of another release, or one whose disk was written by a newer release, is rejected with a log line that
 * gives the reason, does not affect other nodes, and works again once the versions match. Method: three real nodes; one
 * announces other versions in its HELLO and then finds another version in its log. Golden files test the data that
 * releases exchange: libs/transport/golden, libs/wal/fixtures, libs/replication/golden.
 */
describe('a node of another release', () => {
  test('is rejected with both versions in the log, counted on both sides, and accepted once they match', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const [other] = (await cluster.followers()) as [ClusterNode];
      const [one, two] = cluster.others(other) as [ClusterNode, ClusterNode];
      const client = new Client(one.url, NS);
      expect((await client.put('before', { body: 0 })).status).toBe(200);

      for (const versions of [
        { min: 2, max: 3 },
        { min: 0, max: 0 },
      ]) {
        const { min, max } = versions;
        const before = await Promise.all(cluster.nodes.map(refusals));
        cluster.announceVersions(other, versions);
        const line = `this node speaks protocol versions 1 to 1, the peer ${min} to ${max}`;
        await until('both other nodes to reject it and log the reason', () =>
          [one, two].every((node) => node.output.includes(line)),
        );
        await until('all nodes to have counted the rejection', async () => {
          const now = await Promise.all(cluster.nodes.map(refusals));
          return now.every((count, at) => count > (before[at] ?? 0));
        });
        await until('the node to be not ready', async () => (await statusOf(`${other.url}/ready`)) === 503);
        const written = await client.put(`during-${max}`, { body: max });
        expect(written.status).toBe(200);
        expect(await statusOf(`${other.url}/health`)).toBe(200);
        // The node must not respond with data that it cannot have.
        expect((await new Client(other.url, NS).get(`during-${max}`)).status).toBeGreaterThanOrEqual(500);
      }

      cluster.announceVersions(other, undefined);
      await cluster.ready();
      await cluster.converged();
      expect((await new Client(other.url, NS).get('during-3')).body).toMatchObject({ body: 3 });

      expect((await other.terminate()).code).toBe(0);
      const setBack = await setLogVersion(other.dataDir, 2);
      const exit = await other.spawn().exit;
      expect(exit.code).toBe(1);
      expect(other.output).toMatch(/has log format version 2; this program reads versions up to 1/);
      // A newer format is not corruption, so no data is set aside and the node does not join again.
      expect((await readdir(other.dataDir)).filter((name) => name.startsWith('quarantine'))).toEqual([]);
      expect((await client.put('after', { body: 1 })).status).toBe(200);
      await setBack();
      await other.start();
      await cluster.converged();
      expect((await new Client(other.url, NS).get('after')).body).toMatchObject({ body: 1 });
    });
  });
});
