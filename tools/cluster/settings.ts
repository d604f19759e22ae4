import path from 'node:path';
import { parseArgs } from 'node:util';

export const USAGE = `usage: npm run cluster -- [options]              three nodes in three regions on this machine
       npm run cluster -- [options] start <node>   a single node, for example one that was killed

options (ports are those of node-1; node-2 and node-3 use the next two):
  --data-dir <folder>   data folder of the cluster (default data/cluster)
  --http-port <port>    API (default 8081)
  --admin-port <port>   health, metrics and administration (default 9091)
  --peer-port <port>    traffic between nodes (default 7401)
  --nats-port <port>    NATS server, if one is installed (default 4222)
  --round-trip-ms <ms>  delay the traffic between regions, up to 300 (default 0); real regions are about 80 apart
`;

/** A node of the cluster, with the settings in which it differs from the others. */
export interface ClusterNode {
  readonly name: string;
  readonly region: string;
  readonly dataDir: string;
  readonly httpPort: number;
  readonly adminPort: number;
  readonly peerPort: number;
  /** The port of a relay through which the other nodes reach it. */
  readonly relayPort?: number;
}

export interface ClusterSettings {
  readonly nodes: readonly ClusterNode[];
  readonly natsPort: number;
  /** The time that a message between two nodes and its response are delayed in total. */
  readonly roundTripMs: number;
  /** The single node to start; all nodes if absent. */
  readonly only?: ClusterNode;
}

const REGIONS = ['us-west-2', 'eu-west-1', 'ap-southeast-1'];
/** An election takes two round trips, and has one second by default. */
const LONGEST_ROUND_TRIP_MS = 300;

/** Parses the command line; returns `undefined` if it is invalid. */
export function readSettings(args: readonly string[]): ClusterSettings | undefined {
  const read = parse(args);
  if (read === undefined) return undefined;
  const { values, positionals } = read;
  const [http, admin, peer] = [values['http-port'], values['admin-port'], values['peer-port']].map(portOf);
  const natsPort = portOf(values['nats-port']);
  if (http === undefined || admin === undefined || peer === undefined) return undefined;
  if (natsPort === undefined) return undefined;
  const roundTripMs = Number(values['round-trip-ms']);
  if (!/^\d+$/.test(values['round-trip-ms']) || roundTripMs > LONGEST_ROUND_TRIP_MS) return undefined;
  const nodes = REGIONS.map((region, at) => ({
    name: `node-${at + 1}`,
    region,
    dataDir: path.resolve(values['data-dir'], `node-${at + 1}`),
    httpPort: http + at,
    adminPort: admin + at,
    peerPort: peer + at,
  }));
  if (positionals.length === 0) return { nodes, natsPort, roundTripMs };
  const only = nodes.find(({ name }) => name === positionals[1]);
  const isStart = positionals[0] === 'start' && positionals.length === 2 && only !== undefined;
  return isStart ? { nodes, natsPort, roundTripMs, only } : undefined;
}

/** Variables that are not passed on, because the nodes would require tokens or join another cluster. */
const EXCLUDED_VARIABLES = /^(CAP_KEY_|CLUSTER_JOIN)/;

/**
 * Returns the environment of a node: without authentication, and on the loopback interface only. Other variables of the
 * shell, such as a log level or a NATS URL, pass through.
 */
export function environmentOf(
  node: ClusterNode,
  nodes: readonly ClusterNode[],
  shell: NodeJS.ProcessEnv,
  natsUrl?: string,
): NodeJS.ProcessEnv {
  return {
    ...(natsUrl !== undefined && { NATS_URL: natsUrl }),
    ...Object.fromEntries(Object.entries(shell).filter(([name]) => !EXCLUDED_VARIABLES.test(name))),
    DEV_MODE: 'true',
    HTTP_HOST: '127.0.0.1',
    NODE_ID: node.name,
    REGION: node.region,
    DATA_DIR: node.dataDir,
    HTTP_PORT: String(node.httpPort),
    ADMIN_PORT: String(node.adminPort),
    PEER_HOST: '127.0.0.1',
    PEER_PORT: String(node.peerPort),
    CLUSTER_NODES: nodes
      .map(({ name, region, peerPort, relayPort = peerPort }) => {
        return `${name}=127.0.0.1:${name === node.name ? peerPort : relayPort}@${region}`;
      })
      .join(),
  };
}

type Values = Readonly<
  Record<'data-dir' | 'http-port' | 'admin-port' | 'peer-port' | 'nats-port' | 'round-trip-ms', string>
>;

function parse(
  args: readonly string[],
): { readonly values: Values; readonly positionals: readonly string[] } | undefined {
  const option = (value: string) => ({ type: 'string', default: value }) as const;
  try {
    return parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        'data-dir': option(path.join('data', 'cluster')),
        'http-port': option('8081'),
        'admin-port': option('9091'),
        'peer-port': option('7401'),
        'nats-port': option('4222'),
        'round-trip-ms': option('0'),
      },
    });
  } catch {
    return undefined;
  }
}

/** Parses a port that is followed by enough valid ports for the other nodes. */
function portOf(text: string): number | undefined {
  const port = Number(text);
  return /^\d{1,5}$/.test(text) && port >= 1 && port + REGIONS.length - 1 <= 65_535 ? port : undefined;
}
