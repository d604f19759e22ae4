import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import { freePorts } from '../../../tools/launcher/free-ports';
import { NatsServer } from '../../../tools/launcher/nats-server';

export const NATS_SECRETS = { NATS_PASSWORD: 'of-the-nodes', NATS_GATEWAY_PASSWORD: 'of-the-servers' };

/** The regions with a server configuration in deploy/nats. */
export const NATS_REGIONS = ['us-west-2', 'eu-west-1', 'ap-southeast-1'] as const;

/** Starts one region's server with its shipped configuration; only hosts and ports are changed. */
async function startRegion(folder: string, region: string, ports: ReadonlyMap<string, number>) {
  const source = path.join(__dirname, '../../../deploy/nats/three-regions', `${region}.conf`);
  const config = readFileSync(source, 'utf8')
    .replace(/^listen:.*$/m, '')
    .replace(/^http:.*$/m, '')
    .replace('listen: "0.0.0.0:7222"', `listen: "127.0.0.1:${ports.get(region)}"`)
    .replace(/nats-([a-z0-9-]+)\.internal:7222/g, (_, other: string) => `127.0.0.1:${ports.get(other)}`);
  const file = path.join(folder, `${region}.conf`);
  await writeFile(file, config);
  return NatsServer.start(['--config', file], NATS_SECRETS);
}

/** Starts a server in each region, connected by gateways, with the shipped configurations. */
export async function startNatsRegions(folder: string): Promise<ReadonlyMap<string, NatsServer>> {
  const free = await freePorts(NATS_REGIONS.length);
  const ports = new Map(NATS_REGIONS.map((region, at) => [region as string, free[at] ?? 0]));
  const servers = await Promise.all(NATS_REGIONS.map((region) => startRegion(folder, region, ports)));
  return new Map(NATS_REGIONS.map((region, at) => [region as string, servers[at] as NatsServer]));
}

/** Returns the NATS settings for a node in a region. */
export function natsEnvironment(region: string, server: NatsServer): Readonly<Record<string, string>> {
  return {
    NATS_URL: server.url,
    NATS_USER: `agentstate-${region}`,
    NATS_PASSWORD: NATS_SECRETS.NATS_PASSWORD,
  };
}
