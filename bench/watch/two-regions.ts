import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { freePorts } from '../../tools/launcher/free-ports';
import { LinkRelay } from '../../tools/launcher/link-relay';
import { NatsServer } from '../../tools/launcher/nats-server';
import type { Program } from '../../tools/launcher/program';
import { ServerProcess } from '../../tools/launcher/server-process';

export const ROUND_TRIP_MS = 80;
const REGIONS = ['home', 'far'];
const REGION_OF_NODE = ['home', 'far', 'far', 'far'];

export interface TwoRegions {
  readonly home: Program;
  readonly far: ReadonlyMap<string, Program>;
  /** All traffic between the regions passes these, including that of NATS. */
  readonly links: readonly LinkRelay[];
}

/** Runs `measure` on one node in the region `home` and three in `far`, optionally with a NATS server in each region. */
export async function withTwoRegions(
  usesNats: boolean,
  measure: (regions: TwoRegions) => Promise<void>,
): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const links: LinkRelay[] = [];
  const servers = new Map<string, NatsServer>();
  const nodes = new Map<string, Program>();
  const endpoint = async (port: number): Promise<Endpoint> => {
    const link = await LinkRelay.open(port);
    link.slowDown(ROUND_TRIP_MS / 2);
    links.push(link);
    return { port, fromAfar: link.port };
  };
  try {
    const endpoints = await Promise.all(
      (await freePorts(REGIONS.length + REGION_OF_NODE.length)).map(endpoint),
    );
    const gateways = endpoints.splice(0, REGIONS.length);
    for (const [at, region] of (usesNats ? REGIONS : []).entries()) {
      const file = path.join(folder, `${region}.conf`);
      await writeFile(file, gatewayConfiguration(at, gateways));
      servers.set(region, await NatsServer.start(['--config', file]));
    }
    const secret = randomBytes(32).toString('base64');
    const starts = REGION_OF_NODE.map(async (region, at) => {
      const environment = {
        ...clusterEnvironment(at, endpoints),
        CLUSTER_SECRET: secret,
        NATS_URL: servers.get(region)?.url,
      };
      const node = ServerProcess.spawn({ dataDir: path.join(folder, nameOf(at)), environment });
      nodes.set(nameOf(at), node);
      await node.started();
    });
    await Promise.all(starts);
    const [home, ...far] = nodes;
    await measure({ home: home![1], far: new Map(far), links });
  } finally {
    for (const server of servers.values()) server.kill();
    await Promise.all([...nodes.values()].map((node) => node.kill()));
    await Promise.all(links.map((link) => link.close()));
    await rm(folder, { recursive: true, force: true });
  }
}

/** A port, and the one through which the other region reaches it. */
interface Endpoint {
  readonly port: number;
  readonly fromAfar: number;
}

const nameOf = (at: number): string => `node-${at + 1}`;

function clusterEnvironment(own: number, peers: readonly Endpoint[]): NodeJS.ProcessEnv {
  const members = peers.map(({ port, fromAfar }, at) => {
    const region = REGION_OF_NODE[at];
    return `${nameOf(at)}=127.0.0.1:${region === REGION_OF_NODE[own] ? port : fromAfar}@${region}`;
  });
  return {
    NODE_ID: nameOf(own),
    PEER_HOST: '127.0.0.1',
    PEER_PORT: `${peers[own]?.port}`,
    CLUSTER_NODES: members.join(),
    RAFT_GROUPS: '1',
  };
}

/** Servers tell each other their addresses, so each must advertise the delayed one. */
function gatewayConfiguration(own: number, gateways: readonly Endpoint[]): string {
  const all = gateways.map(({ fromAfar }, at) => ({
    name: REGIONS[at],
    url: `nats://127.0.0.1:${fromAfar}`,
  }));
  const { port, fromAfar } = gateways[own]!;
  const addresses = { listen: `127.0.0.1:${port}`, advertise: `127.0.0.1:${fromAfar}` };
  return JSON.stringify({ gateway: { name: REGIONS[own], ...addresses, gateways: all } });
}
