import type { SimRandom } from '#testkit';
import type { Scratch } from '../../../tools/launcher/scratch';
import { until } from '../../../tools/launcher/until';
import {
  atMoment,
  backedUp,
  erase,
  moment,
  outputOf,
  parseDump,
  restorableRanges,
  restored,
  type DumpedObject,
} from './backups';
import { request } from '../repeated-request';
import { Client } from '../client';
import type { Cluster } from '../cluster';
import type { ClusterNode } from '../cluster-node';
import { place, type NamespaceResponse } from '../namespace-admin';
import { RestoreOracle, type Recorded } from './restore-oracle';
import { listSnapshots } from './snapshots';

export type Action =
  | 'write'
  | 'snapshot'
  | 'fork'
  | 'merge'
  | 'move'
  | 'erase'
  | 'pin'
  | 'pinUnused'
  | 'reshard'
  | 'crash'
  | 'backup'
  | 'restore';

const IDS = ['k0', 'k1', 'k2'];
const HOME_GROUPS = [1, 2];

/**
 * Carries out random requests on real nodes, records the state after each, and checks restore points against the
 * records. Pins keep the region of the first node, so that node always has all data.
 */
export class RestoreModel {
  /** The requests so far, for the message of a failure. */
  readonly journal: string[] = [];
  private readonly oracle = new RestoreOracle();
  private readonly first: ClusterNode;
  private readonly shards = new Map<ClusterNode, number>();
  private namespaces = ['bank', 'shop', 'chat', 'mail'];
  private forks: { readonly origin: string; readonly fork: string }[] = [];
  private counter = 0;

  constructor(
    private readonly cluster: Cluster,
    private readonly random: SimRandom,
    private readonly scratch: Scratch,
    /** The folder of each region's backup. */
    private readonly targets: ReadonlyMap<string, string>,
  ) {
    this.first = cluster.node('node-1');
  }

  async begin(): Promise<void> {
    for (const ns of this.namespaces) for (const id of IDS) await this.put(ns, id);
    await this.awaitBackup();
    await this.run('snapshot');
  }

  async run(action: Action): Promise<void> {
    await this[action]();
    const objects = await this.dump();
    this.oracle.moments.push({ timeMs: await moment(), objects });
    for (const node of this.cluster.nodes) {
      const kept = (await listSnapshots(node.url)).map(({ snapshot_id }) => snapshot_id);
      const lost = this.oracle.snapshots.map(({ id }) => id).filter((id) => !kept.includes(id));
      if (lost.length > 0) throw new Error(`${node.name} has lost the named snapshots ${lost.join()}`);
    }
  }

  /** Restores `count` random moments, one end of every listed range, and every named snapshot. Stops the nodes. */
  async check(count: number): Promise<void> {
    await this.backup();
    for (const node of this.cluster.nodes) await node.kill();
    const moments = [...this.oracle.promised];
    for (let left = count; left > 0 && moments.length > 0; left--) {
      const [point] = moments.splice(this.random(moments.length), 1) as [Recorded];
      const [region, from] = this.pick([...this.targets]);
      const found = await restored(await this.scratch.folder(), ...atMoment(from, point.timeMs));
      this.compare(
        `the backup of ${region} at ${new Date(point.timeMs).toISOString()}`,
        point,
        region,
        found,
      );
    }
    const [, from] = this.pick([...this.targets]);
    for (const { fromMs, untilMs } of await restorableRanges(from)) {
      const timeMs = this.pick([fromMs, untilMs]);
      await outputOf(['restore', '--data-dir', await this.scratch.folder(), ...atMoment(from, timeMs)]);
    }
    for (const snapshot of this.oracle.snapshots) {
      const node = this.pick(this.cluster.nodes);
      const found = await restored(node.dataDir, '--snapshot-id', snapshot.id);
      this.compare(`${snapshot.id} on ${node.name}`, snapshot, this.cluster.regionOf(node), found);
    }
  }

  private async write(): Promise<void> {
    for (let left = 1 + this.random(3); left > 0; left--) {
      const [ns, id] = [this.pick(this.namespaces), this.pick(IDS)];
      if (this.random(5) > 0) await this.put(ns, id);
      else this.note(`delete ${ns}/${id}: ${(await new Client(this.first.url, ns).remove(id)).status}`);
    }
  }

  /** The condition makes the result depend on the exact positions of all earlier entries. */
  private async put(ns: string, id: string): Promise<void> {
    const client = new Client(this.first.url, ns);
    const body = ++this.counter;
    await until(`a write of ${ns}/${id}`, async () => {
      const { status, headers } = await client.get(id);
      const condition: Record<string, string> =
        status === 200 ? { 'if-match': headers.get('etag') ?? '' } : {};
      return (await client.put(id, { body }, condition)).status === 200;
    });
    this.note(`put ${ns}/${id}=${body}`);
  }

  private async snapshot(): Promise<void> {
    const { snapshot_id: id } = await request<{ snapshot_id: string }>(
      this.first.url,
      'POST',
      'admin/snapshot?digests=false',
    );
    this.note(`snapshot ${id}`);
    for (const { name, url } of this.cluster.nodes) {
      await until(`${id} on ${name}`, async () =>
        (await listSnapshots(url)).some((one) => one.snapshot_id === id),
      );
    }
    this.oracle.snapshots.push({ id, timeMs: await moment(), objects: await this.dump() });
  }

  private async fork(): Promise<void> {
    const [origin, fork] = [this.pick(this.namespaces), `fork-${++this.counter}`];
    this.note(`fork ${origin} to ${fork}`);
    await request(this.first.url, 'POST', `v1/${origin}/fork`, { to: fork });
    if (this.oracle.isPinned(origin)) this.oracle.pinned(fork, this.cluster.regionOf(this.first));
    this.namespaces.push(fork);
    this.forks.push({ origin, fork });
  }

  /** A new object can't conflict, but other changes of the fork can: then the merge changes nothing. */
  private async merge(): Promise<void> {
    if (this.forks.length === 0) await this.run('fork');
    const { origin, fork } = this.pick(this.forks);
    await this.put(fork, `merged-${this.counter}-`);
    const { status } = await fetch(`${this.first.url}/v1/${origin}/merge`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ from: fork }),
    });
    this.note(`merge ${fork} into ${origin}: ${status}`);
  }

  private async move(): Promise<void> {
    const ns = this.pick(this.namespaces.filter((one) => !this.oracle.isPinned(one)));
    const { group_id: from } = await place(this.first, ns, {});
    const to = HOME_GROUPS.find((group) => group !== from);
    this.note(`move ${ns} from group ${from} to ${to}`);
    await request(this.first.url, 'POST', 'admin/cluster/move-namespace', { ns, group_id: to });
    await until(`${ns} to arrive`, async () => {
      const { state, group_id } = await request<NamespaceResponse>(
        this.first.url,
        'GET',
        `admin/namespaces/${ns}`,
      );
      return state === 'active' && group_id === to;
    });
  }

  private async erase(): Promise<void> {
    const [ns, id] = [this.pick(this.namespaces), this.pick([...IDS, 'nothing'])];
    this.note(`erase ${ns}/${id}`);
    this.oracle.erased(ns, id);
    await erase(this.first.url, ns, id);
  }

  /** One namespace stays unpinned, so that there is always one to move. */
  private async pin(): Promise<void> {
    const free = this.namespaces.filter((one) => !this.oracle.isPinned(one));
    if (free.length < 2) return;
    const [ns, region] = [this.pick(free), this.cluster.regionOf(this.first)];
    this.note(`pin ${ns} to ${region}`);
    await place(this.first, ns, { regions: [region] });
    this.oracle.pinned(ns, region);
  }

  private async pinUnused(): Promise<void> {
    const ns = `unused-${++this.counter}`;
    const settings = this.pick([{ regions: [this.cluster.regionOf(this.first)] }, { replicas: 5 }]);
    this.note(`configure ${ns}: ${JSON.stringify(settings)}`);
    await place(this.first, ns, settings);
  }

  private async reshard(): Promise<void> {
    const node = this.pick(this.cluster.nodes);
    this.shards.set(node, 3 - (this.shards.get(node) ?? 1));
    this.note(`restart ${node.name} with SHARDS=${this.shards.get(node)}`);
    await node.terminate();
    await this.start(node);
  }

  private async crash(): Promise<void> {
    const node = this.pick(this.cluster.nodes);
    this.note(`crash ${node.name}`);
    await node.kill();
    await this.start(node);
  }

  private async backup(): Promise<void> {
    await this.awaitBackup();
    this.oracle.verified();
    this.note('backup');
    for (const [region, from] of this.targets) {
      const ranges = await restorableRanges(from);
      const lost = this.oracle.unlisted(ranges);
      const listed = ranges.map((range) =>
        Object.values(range)
          .map((ms: number) => new Date(ms).toISOString())
          .join(' to '),
      );
      if (lost.length > 0)
        throw new Error(
          `the backup of ${region} has lost the moments ${lost.join()}; it lists ${listed.join()}`,
        );
    }
  }

  /** Continues from an earlier moment as a new cluster. Only for a single node. */
  private async restore(): Promise<void> {
    await this.backup();
    const region = this.cluster.regionOf(this.first);
    const point = this.pick([...this.oracle.promised]);
    this.note(`restore the backup at ${new Date(point.timeMs).toISOString()}`);
    await this.first.kill();
    await outputOf([
      'restore',
      '--data-dir',
      this.first.dataDir,
      ...atMoment(this.targets.get(region) ?? '', point.timeMs),
    ]);
    this.oracle.restored();
    await this.start(this.first);
    this.compare('the restored node', point, region, await this.dump());
    this.namespaces = [...new Set(point.objects.map(({ ns }) => ns))];
    this.forks = this.forks.filter(({ origin, fork }) =>
      [origin, fork].every((ns) => this.namespaces.includes(ns)),
    );
    await this.awaitBackup();
  }

  private async start(node: ClusterNode): Promise<void> {
    await node.start({ SHARDS: String(this.shards.get(node) ?? 1) });
    await this.cluster.ready();
  }

  /** Waits until the metric of each node covers the present, for every group that the node holds. */
  private async awaitBackup(): Promise<void> {
    const waits = this.cluster.nodes.map(async ({ url }) => {
      const { indexes } = await request<{ indexes: { group_id: number }[] }>(url, 'GET', 'admin/manifest');
      await backedUp(
        [url],
        indexes.map(({ group_id }) => group_id),
      );
    });
    await Promise.all(waits);
  }

  private dump(): Promise<readonly DumpedObject[]> {
    return until('a dump', async () => {
      const response = await fetch(`${this.first.url}/admin/dump`);
      const text = await response.text();
      return response.ok && parseDump(text);
    });
  }

  private compare(what: string, point: Recorded, region: string, found: readonly DumpedObject[]): void {
    const differences = this.oracle.differences(point, region, found);
    if (differences.length > 0)
      throw new Error(`${what} differs from the record:\n${differences.join('\n')}`);
  }

  private note(line: string): void {
    this.journal.push(`${new Date().toISOString()} ${line}`);
  }

  private pick<Value>(values: readonly Value[]): Value {
    return values[this.random(values.length)] as Value;
  }
}
