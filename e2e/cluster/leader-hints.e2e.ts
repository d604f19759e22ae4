import { Client } from '#client';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { place } from '../launcher/namespace-admin';

const SHARED = 'agent://shared';
const SINGLE = 'agent://single';

/**
 * Goal: writes find the leader from any node. Method: clients with one endpoint write until another node responds, first
 * through a node without a replica, then through a follower, whose leader is then killed.
 */
test('the SDK sends writes to the leader, and falls back to its endpoint', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const { group_id: group } = await place(cluster.node('node-1'), SINGLE, { replicas: 1 });
    const holder = await cluster.leader(group);
    for (const node of cluster.others(holder)) {
      const write = writerAt(node, SINGLE);
      await until('a direct write to the only replica', async () => (await write()) === holder.name);
    }

    const writers = cluster.nodes.map((node) => ({ node, write: writerAt(node, SHARED) }));
    const leader = await until('all writes to reach one node', async () => {
      const [first = '', ...others] = await Promise.all(writers.map(({ write }) => write()));
      return others.every((name) => name === first) && cluster.node(first);
    });
    await leader.kill();
    for (const { node, write } of writers) if (node !== leader) expect(await write()).toBe(node.name);
  });
}, 180_000);

/** Returns a function that writes an object and resolves with the name of the node that responded. */
function writerAt({ url }: ClusterNode, ns: string): () => Promise<string> {
  let name = '';
  const recording: typeof fetch = async (input, init) => {
    const response = await fetch(input, init);
    if (init?.method === 'PUT') name = response.headers.get('x-agentstate-node') ?? '';
    return response;
  };
  const objects = new Client({ endpoints: url, token: null, fetch: recording }).namespace(ns);
  return () => objects.put({ id: 'a', body: 1 }).then(() => name);
}
