import type { GroupId } from '#contracts';
import { type NamespaceSettings, NO_SETTINGS } from '#replication';
import { DISTANCE } from './node-settings';
import { QuietCluster } from './quiet-cluster';
import type { SimHost } from './sim-host';

/** The interval of the balancer. A real cluster has 5 s, so its 30 s are six checks. */
export const CHECK_MS = 750;

/** A quiet cluster of five nodes in the regions `eu`, `us` and `ap`, with clients that stay in one region. */
export class DistantCluster extends QuietCluster {
  /** The errors that clients have received. */
  readonly failures: unknown[] = [];

  static async start(seed: number, { distant = true } = {}): Promise<DistantCluster> {
    const tuning = { balanceMs: CHECK_MS, ...DISTANCE.tuning, nodeLostMs: 60_000 };
    const cluster = new DistantCluster(seed, tuning, undefined, { regional: true, distant });
    await cluster.until(
      'three voters',
      () => cluster.leader !== undefined && cluster.status(cluster.leader)?.configuration.voters.length === 3,
    );
    await cluster.until('distances', () =>
      cluster.up.every(({ node }) => node!.admin.status().roundTrips?.length === 2),
    );
    return cluster;
  }

  hostIn(region: string): SimHost {
    return this.up.find((host) => host.region === region)!;
  }

  groupOf(ns: string): GroupId {
    const { directory } = this.up[0]!.node!;
    return directory.namespaces.get(ns)?.group ?? directory.homeOf(ns);
  }

  leaderOf(ns: string): SimHost | undefined {
    return this.up.find((host) => host.leads(this.groupOf(ns)));
  }

  /** The report of the balancer. */
  get report() {
    return this.up.flatMap(({ node }) => node!.admin.status().balancer ?? [])[0];
  }

  /** Writes at a steady rate through a node of the region, until the returned function is called. */
  callFrom(region: string, ns: string, everyMs = 50): () => void {
    let isStopped = false;
    const call = (): void => {
      if (isStopped) return;
      this.write(this.hostIn(region), 'a', 1, ns).catch((error: unknown) => this.failures.push(error));
      this.run.scheduler.after(everyMs, 'client', call);
    };
    call();
    return () => void (isStopped = true);
  }

  async configure(ns: string, settings: Partial<NamespaceSettings>): Promise<void> {
    await this.response(this.up[0]!.node!.engine.namespaces.set(ns, { ...NO_SETTINGS, ...settings }));
  }

  /** Drops all traffic to and from a node. */
  cutOff({ member }: SimHost): void {
    for (const other of this.up) {
      this.run.network.cut(other.member, member);
      this.run.network.cut(member, other.member);
    }
  }

  /** Returns the simulated time until the region leads the namespace. */
  async untilLed(ns: string, region: string): Promise<number> {
    const startMs = this.run.scheduler.nowMs;
    await this.until(`leader of ${ns} in ${region}`, () => this.leaderOf(ns)?.region === region);
    return this.run.scheduler.nowMs - startMs;
  }

  async wait(ms: number): Promise<void> {
    const endMs = this.run.scheduler.nowMs + ms;
    await this.until('end of the wait', () => this.run.scheduler.nowMs >= endMs);
  }
}
