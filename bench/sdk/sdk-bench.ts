import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { cpuMsOf } from '../../tools/launcher/usage';
import { agentstateNodes } from '../cluster/agentstate-nodes';
import { etcdNodes, findEtcd } from '../cluster/etcd-nodes';
import type { ThreeNodes } from '../cluster/three-nodes';
import { median } from '../percentiles';
import { BODY_BYTES, CONNECTIONS, WARM_UP_CALLS } from '../workload';
import { etcdGoClient, etcdNodeClient, hasGo, type LoadClient, type Operation, sdkClient } from './clients';

interface SdkBenchOptions {
  readonly rounds: number;
  readonly seconds: number;
  readonly print: (line: string) => void;
}

interface Figures {
  readonly rate: number;
  readonly p99Ms: number;
  readonly clientMicros: number;
  readonly clusterMicros: number;
}

const OPERATIONS = ['put', 'get'] as const;

/** Measures the calls of a program: three nodes through the SDK, and three etcd nodes through their clients, in turn. */
export async function sdkBench({ rounds, seconds, print }: SdkBenchOptions): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const clusters: ThreeNodes[] = [];
  const clients: LoadClient[] = [];
  try {
    const ours = await agentstateNodes(folder, { RAFT_GROUPS: undefined });
    clusters.push(ours);
    await ours.leader();
    clients.push(sdkClient(ours));
    const hasEtcd = findEtcd(print);
    if (hasEtcd) {
      const etcd = await etcdNodes(folder);
      clusters.push(etcd);
      clients.push(await etcdNodeClient(etcd, path.join(folder, 'node-client')));
      if (hasGo()) clients.push(await etcdGoClient(etcd, path.join(folder, 'go-client')));
      else print("Go is not installed, so etcd's Go client is skipped");
    }
    print(`${CONNECTIONS} concurrent calls, ${BODY_BYTES} bytes, medians of ${rounds} rounds`);
    for (const operation of OPERATIONS) {
      for (const client of clients)
        for (let calls = 0; calls < WARM_UP_CALLS;) calls += (await client.run(operation, seconds)).calls;
      const runs = clients.map((): Figures[] => []);
      for (let round = 0; round < rounds; round++)
        for (const [at, client] of clients.entries())
          runs[at]?.push(await measure(client, operation, seconds));
      for (const [at, { name }] of clients.entries())
        print(`${operation}: ${name}: ${describe(runs[at] ?? [], at === 0 ? undefined : runs[0])}`);
    }
  } finally {
    for (const client of clients) client.close?.();
    await Promise.all(clusters.map((cluster) => cluster.kill()));
    await rm(folder, { recursive: true, force: true });
  }
}

async function measure(client: LoadClient, operation: Operation, seconds: number): Promise<Figures> {
  const clusterCpuMs = (): number => client.cluster.nodes.reduce((sum, node) => sum + cpuMsOf(node), 0);
  const startCpuMs = clusterCpuMs();
  const load = await client.run(operation, seconds);
  return {
    rate: load.calls / load.seconds,
    p99Ms: load.p99Ms,
    clientMicros: (load.clientCpuMs * 1_000) / load.calls,
    clusterMicros: ((clusterCpuMs() - startCpuMs) * 1_000) / load.calls,
  };
}

/** Ratios are taken within each round, because the speed of a shared machine changes. */
function describe(runs: readonly Figures[], ours: readonly Figures[] | undefined): string {
  const figure = (name: keyof Figures, digits = 0): string =>
    median(runs.map((run) => run[name])).toFixed(digits);
  const ratio = (name: keyof Figures): string =>
    median(runs.map((run, round) => (ours?.[round]?.[name] ?? NaN) / run[name])).toFixed(2);
  const own =
    `${figure('rate')}/s, p99 ${figure('p99Ms', 1)} ms, ` +
    `CPU time per call ${figure('clientMicros')} µs in the client and ${figure('clusterMicros')} µs in the cluster`;
  if (ours === undefined) return own;
  return `${own}; AgentState has ${ratio('rate')} times the rate and ${ratio('clusterMicros')} times the cluster's CPU time`;
}
