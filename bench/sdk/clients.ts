import { execFile, spawnSync } from 'node:child_process';
import { copyFile, mkdir } from 'node:fs/promises';
import { createRequire } from 'node:module';
import path from 'node:path';
import { promisify } from 'node:util';
import { Client, type PutObject } from '#client';
import { type ThreeNodes, urlsOf } from '../cluster/three-nodes';
import { Latencies } from '../percentiles';
import { BODY_BYTES, CONNECTIONS, KEYS, NAMESPACE, requestBody } from '../workload';

const ETCD_NODE_CLIENT = 'etcd3@1.1.2';
const ETCD_GO_CLIENT = 'go.etcd.io/etcd/client/v3@v3.7.5';
const GO_PROGRAM = path.join(__dirname, '../../../bench/sdk/etcd-load.go');
/** Gets read only the first keys, which even a short run of puts has stored. */
const READ_KEYS = 500;

export type Operation = 'put' | 'get';

export interface Load {
  readonly calls: number;
  readonly seconds: number;
  readonly p99Ms: number;
  readonly clientCpuMs: number;
}

/** A client library, connected to a cluster. */
export interface LoadClient {
  readonly name: string;
  readonly cluster: ThreeNodes;
  /** Keeps {@link CONNECTIONS} calls under way. */
  run(operation: Operation, seconds: number): Promise<Load>;
  close?(): void;
}

interface Etcd3 {
  put(key: string): { value(text: string): { exec(): Promise<unknown> } };
  get(key: string): { json(): Promise<unknown> };
  watch(): { prefix(prefix: string): { watcher(): NodeJS.EventEmitter } };
  close(): void;
}
export type Etcd3Class = new (options: { readonly hosts: string | string[] }) => Etcd3;

const run = promisify(execFile);
const OBJECT = JSON.parse(requestBody(0)) as PutObject;
const keysOf = (operation: Operation): number => (operation === 'put' ? KEYS : READ_KEYS);
/** etcd is fastest at its leader. */
const leaderOf = async (cluster: ThreeNodes): Promise<string> =>
  urlsOf(cluster)[await cluster.leader()] ?? '';

/** The TypeScript SDK with its default options. */
export function sdkClient(cluster: ThreeNodes): LoadClient {
  const objects = new Client(urlsOf(cluster), { token: null }).namespace(NAMESPACE);
  const calls = { put: (id: string) => objects.put({ id, ...OBJECT }), get: (id: string) => objects.get(id) };
  return { name: 'AgentState, TypeScript SDK', cluster, run: runnerOf(calls) };
}

export async function installEtcd3(folder: string): Promise<Etcd3Class> {
  await run('npm', [
    'install',
    '--no-audit',
    '--no-fund',
    '--ignore-scripts',
    '--prefix',
    folder,
    ETCD_NODE_CLIENT,
  ]);
  return (createRequire(path.join(folder, 'main.js'))('etcd3') as { Etcd3: Etcd3Class }).Etcd3;
}

export async function etcdNodeClient(cluster: ThreeNodes, folder: string): Promise<LoadClient> {
  const Etcd3 = await installEtcd3(folder);
  const client = new Etcd3({ hosts: await leaderOf(cluster) });
  const calls = {
    put: (id: string) => client.put(id).value(JSON.stringify(OBJECT)).exec(),
    get: (id: string) => client.get(id).json(),
  };
  return { name: 'etcd, Node client', cluster, run: runnerOf(calls), close: () => client.close() };
}

export const hasGo = (): boolean => spawnSync('go', ['version']).error === undefined;

export async function etcdGoClient(cluster: ThreeNodes, folder: string): Promise<LoadClient> {
  await mkdir(folder);
  await copyFile(GO_PROGRAM, path.join(folder, 'main.go'));
  for (const command of ['mod init load', `get ${ETCD_GO_CLIENT}`, 'build -mod=mod -o load .'])
    await run('go', command.split(' '), { cwd: folder });
  return {
    name: 'etcd, Go client',
    cluster,
    run: async (operation, seconds) => {
      const numbers = [CONNECTIONS, keysOf(operation), BODY_BYTES, seconds * 1_000].map(String);
      const { stdout } = await run(path.join(folder, 'load'), [
        await leaderOf(cluster),
        operation,
        ...numbers,
      ]);
      return JSON.parse(stdout) as Load;
    },
  };
}

function runnerOf(calls: Record<Operation, (id: string) => Promise<unknown>>): LoadClient['run'] {
  return async (operation, seconds) => {
    const [call, keys] = [calls[operation], keysOf(operation)];
    const latencies = new Latencies();
    const startCpu = process.cpuUsage();
    const startMs = performance.now();
    let next = 0;
    const caller = async (): Promise<void> => {
      for (let sentMs = startMs; sentMs < startMs + seconds * 1_000; sentMs = performance.now()) {
        await call(`object-${next++ % keys}`);
        latencies.add(performance.now() - sentMs);
      }
    };
    await Promise.all(Array.from({ length: CONNECTIONS }, caller));
    const { user, system } = process.cpuUsage(startCpu);
    const elapsedSeconds = (performance.now() - startMs) / 1_000;
    const { count, p99 } = latencies.summary();
    return { calls: count, seconds: elapsedSeconds, p99Ms: p99, clientCpuMs: (user + system) / 1_000 };
  };
}
