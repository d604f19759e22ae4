import type { Program } from '../../tools/launcher/program';
import { agentstateNodes } from '../cluster/agentstate-nodes';
import { etcdNodes } from '../cluster/etcd-nodes';
import type { Destination } from '../connection-load';
import { requestBytes } from '../raw-connection';
import { startRedis } from '../redis';
import { KEYS, forEachKey, requestBody } from '../workload';
import { Grpc, grpcMessage, redis, redisCommand } from './protocols';

export type Method = 'PUT' | 'GET';

/** The running servers of one row of the table. */
export interface System {
  readonly nodes: readonly Program[];
  /** Multiplies the number of connections. */
  readonly loadFactor?: number;
  /** Returns one request for each key, grouped by the port that serves it best at the moment. */
  destinations(method: Method): Promise<readonly Destination[]>;
}

export interface Layout {
  readonly count: number;
  readonly environment?: NodeJS.ProcessEnv;
  readonly program?: string;
  /** `leader`: all requests go to the API port of the node that leads group 1. */
  readonly route: 'hints' | 'leader';
}

const NAMESPACES = 500;
const ALL_KEYS = Array.from({ length: KEYS }, (_, key) => key);
const pathOf = (key: number): string => `/v1/agent%3A%2F%2Fbench-${key % NAMESPACES}/objects/object-${key}`;

export async function agentstateSystem(folder: string, layout: Layout): Promise<System> {
  const cluster = await agentstateNodes(folder, layout.environment, layout);
  return {
    nodes: cluster.nodes,
    destinations: async (method) => {
      const isFirst = layout.route === 'hints' || layout.count === 1;
      const entry = cluster.nodes[isFirst ? 0 : await cluster.leader()]?.port ?? NaN;
      const ports = layout.route === 'hints' ? await leaderPorts(entry) : [entry];
      return [...new Set(ports)].map((port) => ({
        port,
        requests: ALL_KEYS.filter((key) => ports[key % ports.length] === port).map((key) =>
          requestBytes({ method, path: pathOf(key), ...(method === 'PUT' && { body: requestBody(key) }) }),
        ),
      }));
    },
  };
}

/** Returns the port of each namespace's leader. */
async function leaderPorts(entry: number): Promise<readonly number[]> {
  const keys = ALL_KEYS.slice(0, NAMESPACES);
  // Shards share the entry port, so a response without a hint identifies the leader only at a hinted port.
  const direct =
    (await hintedPorts(entry, keys.slice(0, PARALLEL_WRITES))).find((port) => port !== entry) ?? entry;
  const ports: number[] = [];
  while (keys.length > 0) ports.push(...(await hintedPorts(direct, keys.splice(0, PARALLEL_WRITES))));
  return ports;
}

const PARALLEL_WRITES = 50;

function hintedPorts(port: number, keys: readonly number[]): Promise<number[]> {
  const hintedPort = async (key: number): Promise<number> => {
    const init = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: requestBody(key) };
    const response = await fetch(`http://127.0.0.1:${port}${pathOf(key)}`, init);
    const text = await response.text();
    if (!response.ok) throw new Error(`a put failed: ${text}`);
    const url = response.headers.get('x-agentstate-leader');
    return url === null ? port : Number(new URL(url).port);
  };
  return Promise.all(keys.map(hintedPort));
}

const fieldsOf = (method: Method, key: number): readonly string[] =>
  method === 'PUT' ? [`object-${key}`, requestBody(key)] : [`object-${key}`];

export async function etcdSystem(folder: string, api: 'json' | 'grpc'): Promise<System> {
  const cluster = await etcdNodes(folder);
  return {
    nodes: cluster.nodes,
    destinations: async (method) => {
      const port = cluster.nodes[await cluster.leader()]?.port ?? NaN;
      if (api === 'json')
        return [
          { port, requests: forEachKey(method === 'PUT' ? cluster.put : cluster.get).map(requestBytes) },
        ];
      const path = `/etcdserverpb.KV/${method === 'PUT' ? 'Put' : 'Range'}`;
      const requests = ALL_KEYS.map((key) => grpcMessage(...fieldsOf(method, key)));
      return [{ port, requests, protocol: (socket) => new Grpc(socket, path) }];
    },
  };
}

export async function redisSystem(folder: string): Promise<System> {
  const node = await startRedis(folder);
  return {
    nodes: [node],
    destinations: (method) => {
      const requests = ALL_KEYS.map((key) =>
        redisCommand(method === 'PUT' ? 'SET' : 'GET', ...fieldsOf(method, key)),
      );
      return Promise.resolve([{ port: node.port, requests, protocol: redis }]);
    },
  };
}
