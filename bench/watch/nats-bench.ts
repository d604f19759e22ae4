import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { NATS, NATS_IS_MISSING, NatsServer } from '../../tools/launcher/nats-server';
import { agentstateNodes } from '../cluster/agentstate-nodes';
import { withCpuWork } from '../cluster/cpu-work';
import type { ThreeNodes } from '../cluster/three-nodes';
import type { LoadGenerator, LoadResult } from '../load-generator';
import { CONNECTIONS, forEachKey } from '../workload';

export interface NatsBenchOptions {
  readonly generator: LoadGenerator;
  readonly rounds: number;
  readonly seconds: number;
  readonly print: (line: string) => void;
}

/** In the first seconds V8 is still compiling. */
const WARM_UP_SECONDS = 3;

/** Compares writes to a cluster with NATS and to one without, in alternating runs and without watchers. */
export async function natsBench({ generator, rounds, seconds, print }: NatsBenchOptions): Promise<void> {
  if (NATS === undefined) return print(NATS_IS_MISSING);
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const systems: ThreeNodes[] = [];
  const nats = await NatsServer.start();
  try {
    const withoutNats = await agentstateNodes(path.join(folder, 'without'));
    systems.push(withoutNats);
    const withNats = await agentstateNodes(path.join(folder, 'with'), { NATS_URL: nats.url });
    systems.push(withNats);
    const load = async (system: ThreeNodes, forSeconds: number): Promise<LoadResult> => {
      const leader = system.nodes[await system.leader()];
      if (leader === undefined) throw new Error('the cluster has no leader');
      return generator.run({
        port: leader.port,
        requests: forEachKey(system.put),
        connections: CONNECTIONS,
        seconds: forSeconds,
      });
    };
    print(`puts by ${CONNECTIONS} connections to the leader of three nodes, without watchers`);
    for (const system of systems) await load(system, WARM_UP_SECONDS);
    const ratios: number[] = [];
    for (let round = 1; round <= rounds; round++) {
      const rates = new Map<ThreeNodes, number>();
      for (const system of round % 2 === 0 ? systems.toReversed() : systems) {
        const name = system === withNats ? 'with NATS' : 'without NATS';
        const { perSecond } = await withCpuWork(
          system,
          () => load(system, seconds),
          (line) => print(`${name}: ${line}`),
        );
        print(`${name}: ${perSecond.toFixed(0)} PUT/s`);
        rates.set(system, perSecond);
      }
      ratios.push((rates.get(withNats) ?? NaN) / (rates.get(withoutNats) ?? NaN));
    }
    const median = ratios.toSorted((left, right) => left - right)[Math.floor(rounds / 2)] ?? NaN;
    const each = ratios.map((ratio) => ratio.toFixed(2)).join(', ');
    print(`PUT with NATS over without: median ${median.toFixed(2)} (${each})`);
  } finally {
    nats.kill();
    await Promise.all(systems.map((system) => system.kill()));
    await rm(folder, { recursive: true, force: true });
  }
}
