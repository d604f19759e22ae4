import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { place } from '../launcher/namespace-admin';

const EU = 'eu-west-1';
const US = 'us-west-2';
const NS = 'agent://us';

/**
 * Goal: the last node that may store pinned data cannot be removed until another node can take over or the pins are
 * removed, and the operator gets this advice. Method: real processes; the same request over HTTP and with the program.
 */
test('the last node of a region can be removed only after the last region pin', async () => {
  await Cluster.with({ nodes: 3, regions: [EU, EU, US] }, async (cluster) => {
    const [one, , last] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
    await cluster.ready();
    await place(one, NS, { regions: [US] });
    const client = new Client(last.url, NS);
    await until('a write', async () => (await client.put('kept', { body: 1 })).status === 200);

    const path = `${one.url}/admin/cluster/nodes/${last.name}`;
    const advice = `${last.name} is the last one that may hold the namespaces pinned to ${US}.*; add a node there or move these namespaces`;
    const refused = await fetch(path, { method: 'DELETE' });
    expect([refused.status, await refused.json()]).toEqual([
      409,
      expect.objectContaining({ code: 'conflict', detail: expect.stringMatching(advice) as string }),
    ]);
    const asked = await agentstate(['cluster', 'remove-node', last.name, '--endpoint', one.url]);
    expect(asked).toMatchObject({ code: 1, err: expect.stringMatching(advice) as string });
    // The removal has not started: the node is still ready and accepts writes.
    expect((await fetch(`${last.url}/ready`)).status).toBe(200);
    expect((await client.put('kept', { body: 2 })).status).toBe(200);

    const unpinned = await fetch(`${one.url}/admin/namespaces/${encodeURIComponent(NS)}`, {
      method: 'DELETE',
    });
    expect(unpinned.status).toBe(204);
    await until('the region to have no pinned data', async () => {
      const ran = await agentstate(['cluster', 'remove-node', last.name, '--endpoint', one.url]);
      if (ran.code === 1 && new RegExp(advice).test(ran.err)) return false;
      expect(ran).toMatchObject({ code: 0, err: '' });
      return true;
    });
    expect(await last.ended()).toEqual({ code: 0, signal: null });
    expect((await new Client(one.url, NS).get('kept')).body).toMatchObject({ body: 2 });
  });
}, 180_000);
