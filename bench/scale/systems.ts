import type { Program } from '../../tools/launcher/program';
import { agentstateNodes } from '../cluster/agentstate-nodes';
import type { Destination } from '../connection-load';
import { requestBytes } from '../raw-connection';
import { KEYS, requestBody } from '../workload';

export type Method = 'PUT' | 'GET';

/** The running servers of one row of the table. */
export interface System {
  readonly nodes: readonly Program[];
  /** Returns one request for each key, grouped by the port that serves it best at the moment. */
  destinations(method: Method): Promise<readonly Destination[]>;
}

const NAMESPACES = 500;
const ALL_KEYS = Array.from({ length: KEYS }, (_, key) => key);
const pathOf = (key: number): string => `/v1/agent%3A%2F%2Fbench-${key % NAMESPACES}/objects/object-${key}`;

/** Has the default number of groups. Moves of namespaces would add work that depends on the length of the run. */
export async function clusterOf(folder: string, count: number, shards: number): Promise<System> {
  const environment = { SHARDS: `${shards}`, RAFT_GROUPS: undefined, BALANCER: 'leaders' };
  const { nodes } = await agentstateNodes(folder, environment, count);
  return {
    nodes,
    destinations: async (method) => {
      const ports = await leaderPorts(nodes[0]?.port ?? NaN);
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
