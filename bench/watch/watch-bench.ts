import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { NATS, NATS_IS_MISSING, NatsServer } from '../../tools/launcher/nats-server';
import { ServerProcess } from '../../tools/launcher/server-process';
import { agentstateNodes } from '../cluster/agentstate-nodes';
import type { ThreeNodes } from '../cluster/three-nodes';
import { storeObjects } from '../store-objects';
import { WARM_UP_CALLS } from '../workload';
import { idleWatchers, stalledWatchers } from './idle-watchers';
import { type LagOptions, lagLines, measureLag } from './watch-lag';

export interface WatchBenchOptions {
  readonly seconds: number;
  readonly print: (line: string) => void;
}

/** Measures event latency on three nodes, without and with NATS, and then the cost of idle watchers on one node. */
export async function watchBench({ seconds, print }: WatchBenchOptions): Promise<void> {
  if (NATS === undefined) print(NATS_IS_MISSING);
  for (const usesNats of NATS === undefined ? [false] : [false, true]) {
    const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
    const nats = usesNats ? await NatsServer.start() : undefined;
    let nodes: ThreeNodes | undefined;
    try {
      print(nats === undefined ? '--- three nodes, without NATS' : '--- three nodes, with NATS');
      nodes = await agentstateNodes(folder, { MAX_WATCHERS: '20000', NATS_URL: nats?.url });
      await measure(nodes, seconds, print);
    } finally {
      nats?.kill();
      await nodes?.kill();
      await rm(folder, { recursive: true, force: true });
    }
  }
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const server = await ServerProcess.start({ dataDir: folder, environment: { MAX_WATCHERS: '20000' } });
  try {
    print('--- one node');
    print(await idleWatchers(server));
    print(await stalledWatchers(server));
  } finally {
    await server.kill();
    await rm(folder, { recursive: true, force: true });
  }
}

async function measure(system: ThreeNodes, seconds: number, print: (line: string) => void): Promise<void> {
  const { nodes } = system;
  const writer = nodes[await system.leader()]!;
  const few = { writer, nodes, watchers: 100, putsPerSecond: 500, kinds: 1 };
  const many = { writer, nodes, watchers: 1_000, putsPerSecond: 2_000, kinds: 1_000 };
  const broad = { writer, nodes, watchers: 1_000, putsPerSecond: 20, kinds: 1 };
  await storeObjects(writer.port, WARM_UP_CALLS);
  for (const load of [few, many, broad]) {
    // A warm-up, because each load uses other code.
    await measureLag({ ...load, seconds: 3 });
    const options: LagOptions = { ...load, seconds };
    for (const line of lagLines(options, await measureLag(options))) print(line);
  }
}
