import { setTimeout as delay } from 'node:timers/promises';
import type { SeededStream } from '#testkit';
import { until } from '../../tools/launcher/until';
import type { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { flood, type FloodKind } from './floods';
import { PATIENCE_MS } from './workloads';

/** A flood takes this share of a period, and so does the longest downtime of a node: 10 s of 3 minutes. */
const FAULT_SHARE = 1 / 18;

export interface FaultOptions {
  readonly random: SeededStream;
  readonly periodSeconds: number;
  readonly floods: readonly FloodKind[];
  readonly end: AbortSignal;
  readonly print: (line: string) => void;
}

/** Starts the nodes. In each period it kills one and floods one, at independent times, so both sometimes overlap. */
export class Faults {
  /** This node is never killed, because a restart would hide a leak. */
  readonly survivor: ClusterNode;
  /** Rejects when a node ends without a kill. */
  readonly crash: Promise<never>;
  private onCrash!: (error: Error) => void;
  private killed: ClusterNode | undefined;

  constructor(
    private readonly cluster: Cluster,
    private readonly options: FaultOptions,
  ) {
    this.survivor = options.random.fork('survivor').pick(cluster.nodes);
    this.crash = new Promise((_, reject) => (this.onCrash = reject));
  }

  async start(node: ClusterNode): Promise<void> {
    void node.spawn().exit.then((exit) => {
      if (this.killed !== node) this.onCrash(new Error(`${node.name} crashed: ${JSON.stringify(exit)}`));
    });
    const isReady = (): Promise<boolean> =>
      delay(250)
        .then(() => fetch(`${node.url}/ready`))
        .then(
          ({ ok }) => ok,
          () => false,
        );
    await until(`${node.name} to be ready`, isReady, PATIENCE_MS);
  }

  async run(): Promise<void> {
    const { random, periodSeconds, floods, print } = this.options;
    const faultMs = Math.round(periodSeconds * 1_000 * FAULT_SHARE);
    const kills = this.inEachPeriod('kills', async (random) => {
      const node = random.pick(this.cluster.others(this.survivor));
      print(`kill ${node.name}`);
      this.killed = node;
      await node.kill();
      await delay(random.below(faultMs));
      this.killed = undefined;
      await this.start(node);
    });
    // The kinds take turns, so that all parts of the run have the same load.
    const first = random.fork('first flood').below(floods.length);
    const flooding = this.inEachPeriod('floods', async (random, period) => {
      const kind = floods[(first + period) % floods.length];
      if (kind === undefined) return;
      const node = random.pick(this.cluster.nodes);
      print(`flood ${node.name} with ${kind}`);
      const statuses = await flood(
        kind,
        node.url,
        Math.ceil(periodSeconds / 3),
        AbortSignal.timeout(faultMs),
      );
      print(`the flood got ${JSON.stringify(statuses)}`);
    });
    await Promise.all([kills, flooding]);
  }

  private async inEachPeriod(
    name: string,
    act: (random: SeededStream, period: number) => Promise<void>,
  ): Promise<void> {
    const { periodSeconds, end } = this.options;
    const random = this.options.random.fork(name);
    const startMs = performance.now();
    for (let period = 0; !end.aborted; period++) {
      const dueMs = startMs + (period + random.between(0.1, 0.6)) * periodSeconds * 1_000;
      await delay(Math.max(0, dueMs - performance.now()), undefined, { signal: end }).catch(() => undefined);
      if (!end.aborted) await act(random, period);
    }
  }
}
