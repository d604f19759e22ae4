import { setTimeout as delay } from 'node:timers/promises';
import type { SeededStream } from '#testkit';
import { until } from '../../tools/launcher/until';
import type { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { flood } from './floods';
import { PATIENCE_MS } from './ledger';
import type { Settings } from './settings';
import { sicken } from './sicknesses';
import { type Load, pause } from './workloads';

/** A flood takes this share of a period, and so does the longest downtime of a node: 10 s of 3 minutes. */
const FAULT_SHARE = 1 / 18;

/**
 * Starts the nodes. In each period it kills one and floods one, at independent times, so both sometimes overlap. When all
 * nodes are ready again, it makes one sick.
 */
export class Faults {
  /** This node is never killed, because a restart would hide a leak. */
  readonly survivor: ClusterNode;
  /** Rejects when a node ends without a kill. */
  readonly crash: Promise<never>;
  private onCrash!: (error: Error) => void;
  private killed: ClusterNode | undefined;

  constructor(
    private readonly cluster: Cluster,
    private readonly settings: Settings,
    random: SeededStream,
  ) {
    this.survivor = random.fork('survivor').pick(cluster.nodes);
    this.crash = new Promise((_, reject) => (this.onCrash = reject));
  }

  async start(node: ClusterNode): Promise<void> {
    void node.spawn().exit.then((exit) => {
      if (this.killed !== node) this.onCrash(new Error(`${node.name} crashed: ${JSON.stringify(exit)}`));
    });
    await ready(node);
  }

  async run(load: Load): Promise<void> {
    const { cluster, settings } = this;
    const { ledger, end, print } = load;
    const periodMs = settings.periodSeconds * 1_000;
    const faultMs = Math.round(periodMs * FAULT_SHARE);
    const patients = settings.sicknesses.flatMap((kind) =>
      (['leader', 'follower'] as const).map((role) => ({ kind, role })),
    );
    // The kinds take turns, so that all parts of the run have the same load.
    const first = load.random.fork('first kinds').below(2 ** 16);
    const startMs = performance.now();
    for (let period = 0; !end.aborted; period++) {
      const random = load.random.fork(`period ${period}`);
      const at = async (share: number, act: () => Promise<void>): Promise<void> => {
        const leftMs = startMs + (period + share) * periodMs - performance.now();
        await pause(Math.max(0, leftMs), end);
        if (!end.aborted) await act();
      };
      const [victim, downMs] = [random.pick(cluster.others(this.survivor)), random.below(faultMs)];
      const kill = at(random.between(0.05, 0.3), async () => {
        print(`kill ${victim.name}`);
        this.killed = victim;
        await victim.kill();
        await delay(downMs);
        this.killed = undefined;
        await this.start(victim);
      });
      const [kind, target] = [
        settings.floods[(first + period) % settings.floods.length],
        random.pick(cluster.nodes),
      ];
      const flooding = at(random.between(0.05, 0.3), async () => {
        if (kind === undefined) return;
        print(`flood ${target.name} with ${kind}`);
        const ttlSeconds = Math.ceil(settings.periodSeconds / 3);
        const options = { kind, url: target.url, ttlSeconds, durationMs: faultMs };
        print(`the flood got ${JSON.stringify(await ledger.flooding(() => flood(options)))}`);
      });
      await Promise.all([kill, flooding]);
      await at(random.between(0.5, 0.7), async () => {
        const patient = patients[(first + period) % patients.length];
        if (patient === undefined) return;
        await Promise.all(cluster.nodes.map(ready));
        await sicken(cluster, { ...patient, follower: random.below(2) }, load);
        await Promise.all(cluster.nodes.map(ready));
      });
    }
  }
}

async function ready({ name, url }: ClusterNode): Promise<void> {
  const isReady = (): Promise<boolean> =>
    delay(250)
      .then(() => fetch(`${url}/ready`))
      .then(
        ({ ok }) => ok,
        () => false,
      );
  await until(`${name} to be ready`, isReady, PATIENCE_MS);
}
