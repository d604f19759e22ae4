import { Client as Sdk } from '../../../sdks/typescript/client/src';
import { filesWith, newCanary } from '../../../tools/launcher/folder-search';
import { Client } from '../client';
import type { Cluster } from '../cluster';
import type { ClusterNode } from '../cluster-node';
import { place } from '../namespace-admin';

const NS = 'pinned';

/** A namespace that is pinned to the region of one node. The disks and links of the other nodes are searched for its bytes. */
export class PinnedNamespace {
  readonly ns = NS;
  /** By id. */
  readonly bodies: Record<string, string> = {};
  private readonly canary = newCanary();
  private readonly leakingLinks = new Set<string>();

  private constructor(
    private readonly cluster: Cluster,
    readonly home: ClusterNode,
    readonly group: number,
  ) {
    cluster.searchLinks(cluster.others(home), Buffer.from(this.canary), (link) =>
      this.leakingLinks.add(link),
    );
  }

  /** Pins the namespace, and writes its first object. */
  static async create(cluster: Cluster, home: ClusterNode): Promise<PinnedNamespace> {
    const { group_id } = await place(home, NS, { regions: [cluster.regionOf(home)] });
    const pinned = new PinnedNamespace(cluster, home, group_id);
    await pinned.writeAndCheck();
    return pinned;
  }

  /** Adds an object. Checks that the home region has all objects, and that the others refuse and lack them. */
  async writeAndCheck(): Promise<void> {
    const { cluster, home, canary, bodies } = this;
    const id = `object-${Object.keys(bodies).length}`;
    const body = canary.padEnd(3_000, '.');
    await new Sdk(home.url, { token: null }).put(NS, { id, body });
    bodies[id] = body;
    expect(await new Client(home.url, NS).bodies()).toEqual(bodies);
    expect(await filesWith(home.dataDir, Buffer.from(canary))).not.toEqual([]);
    for (const { url, dataDir } of cluster.others(home)) {
      const client = new Client(url, NS);
      const refusal = { status: 451, body: { code: 'region_not_allowed' } };
      expect([await client.get(id), await client.put(id, { body: 1 })]).toMatchObject([refusal, refusal]);
      expect(await filesWith(dataDir, Buffer.from(canary))).toEqual([]);
    }
    expect([...this.leakingLinks]).toEqual([]);
  }
}
