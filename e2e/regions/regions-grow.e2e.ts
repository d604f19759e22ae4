import { until } from '../../tools/launcher/until';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { filesWith, newCanary } from '../../tools/launcher/folder-search';
import { membersOf, place } from '../launcher/namespace-admin';

const EU = 'eu-west-1';
const US = 'us-west-2';
const WRITES = 20;

/** Each namespace gets its own group, because their placements differ. No node is left for a read replica. */
const PINNED = {
  'agent://one': { replicas: 3 },
  'agent://two': { replicas: 3, read_replicas: { [EU]: 1 } },
  'agent://three': { replicas: 3, read_replicas: { [EU]: 2 } },
  'agent://pair': { replicas: 2 },
} as const;

interface GroupResponse {
  readonly group_id: number;
  readonly leader: string | null;
  readonly under_replicated: boolean;
  readonly repair: readonly string[];
}

async function groupsOf(node: ClusterNode): Promise<readonly GroupResponse[]> {
  const response = await fetch(`${node.url}/admin/cluster`);
  return ((await response.json()) as { groups: readonly GroupResponse[] }).groups;
}

const isHealthy = ({ under_replicated, repair }: GroupResponse): boolean =>
  !under_replicated && repair.length === 0;

/**
 * Goal: groups pinned to a region use every node that joins it and are repaired only within it. Method: two nodes in a
 * region and one outside. A third node joins the region, is killed and removed, and a fourth one replaces it. Every
 * file of the node outside is searched for the written data.
 */
test('pinned groups grow with their region, spread their leaders, and are repaired within it', async () => {
  await Cluster.with({ nodes: 3, regions: [EU, EU, US] }, async (cluster) => {
    const [one, two, outside] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
    await cluster.ready();
    const groups = new Map<string, number>();
    for (const [ns, settings] of Object.entries(PINNED)) {
      const placed = await place(outside, ns, { regions: [EU], ...settings });
      expect(placed.under_replicated).toBe(settings.replicas > 2);
      groups.set(ns, placed.group_id);
    }
    expect(new Set(groups.values()).size).toBe(groups.size);
    const canary = newCanary();
    const write = async (node: ClusterNode, mark: string): Promise<void> => {
      for (const ns of groups.keys()) {
        const client = new Client(node.url, ns);
        for (let n = 0; n < WRITES; n++) {
          await until(`a write to ${ns}`, async () => {
            const response = await client.put(`${mark}-${n}`, { body: canary }).catch(() => undefined);
            return response?.status === 200;
          });
        }
      }
    };
    const expectMembers = (
      expected: (ns: string) => readonly ClusterNode[],
      via: ClusterNode,
    ): Promise<unknown> =>
      Promise.all(
        [...groups].map(([ns, group]) => {
          const names = expected(ns).map(({ name }) => name);
          return until(`${ns} to be on ${names.join()}`, async () => {
            return (await membersOf(via, group)).join() === names.join();
          });
        }),
      );
    const pinned = async (): Promise<readonly GroupResponse[]> =>
      (await groupsOf(outside)).filter(({ group_id }) => [...groups.values()].includes(group_id));
    const isPair = (ns: string): boolean => ns === 'agent://pair';
    await write(one, 'first');
    await expectMembers(() => [one, two], outside);

    const joined = await cluster.addJoiningNode('node-4');
    await joined.start({ REGION: EU });
    await expectMembers((ns) => (isPair(ns) ? [one, two] : [one, two, joined]), outside);
    await until('the new node to lead a group, and all groups to be healthy', async () => {
      const found = await pinned();
      const leads = new Set(found.map(({ leader }) => leader));
      return found.every(isHealthy) && [one, two, joined].every(({ name }) => leads.has(name));
    });
    await write(joined, 'second');

    await joined.kill();
    const path = `${outside.url}/admin/cluster/nodes/${joined.name}`;
    expect((await fetch(path, { method: 'DELETE' })).status).toBe(200);
    await expectMembers(() => [one, two], outside);
    await write(two, 'third');
    const replacement = await cluster.addJoiningNode('node-5');
    await replacement.start({ REGION: EU });
    await expectMembers((ns) => (isPair(ns) ? [one, two] : [one, two, replacement]), outside);
    // A learner may not have any data yet; other members serve it until then.
    await until('all groups to be healthy', async () => (await pinned()).every(isHealthy));
    for (const ns of groups.keys()) {
      for (const node of [one, replacement]) {
        // The leadership may just be changing.
        const { body } = await until(`${node.name} to list ${ns}`, async () => {
          const listed = await new Client(node.url, ns).list('?limit=1000');
          return listed.status === 200 && listed;
        });
        expect(body).toHaveLength(3 * WRITES);
      }
      expect((await new Client(outside.url, ns).get('first-0')).status).toBe(451);
    }
    await Promise.all([one, two, replacement, outside].map((node) => node.terminate()));
    for (const node of [one, two, replacement])
      expect((await filesWith(node.dataDir, Buffer.from(canary))).length).toBeGreaterThan(0);
    expect(await filesWith(outside.dataDir, Buffer.from(canary))).toEqual([]);
  });
}, 180_000);
