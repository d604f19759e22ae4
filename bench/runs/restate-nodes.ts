import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import { freePorts } from '../../tools/launcher/free-ports';
import { Program } from '../../tools/launcher/program';
import { until } from '../../tools/launcher/until';
import { AGENT } from './agent';
import { RESTATE_SERVER } from './restate-packages';

/** Restate's own limit for a clean stop. */
const DEADLINE_MS = 60_000;

const urlOf = (port: number | undefined): string => `http://127.0.0.1:${port}`;

/** The folder of the first node's partition store. Its log and its metadata are in other folders. */
export const restateStateFolder = (folder: string): string => path.join(folder, 'node-1/db');

/** Starts nodes with their data under `folder`, and registers the worker. The port of a node is that of its ingress. */
export async function restateNodes(folder: string, count: number, workerPort: number): Promise<Program[]> {
  const peerPorts = await freePorts(count);
  const adminPorts = await freePorts(count);
  const ingressPorts = await freePorts(count);
  const start = async (port: number, at: number): Promise<Program> => {
    const name = `node-${at + 1}`;
    const file = path.join(folder, `${name}.toml`);
    const settings = [
      `node-name = "${name}"`,
      `base-dir = ${JSON.stringify(folder)}`,
      'disable-telemetry = true',
      'listen-mode = "tcp"',
      'bind-ip = "127.0.0.1"',
      'advertised-host = "127.0.0.1"',
      `bind-port = ${peerPorts[at]}`,
      `auto-provision = ${at === 0}`,
      // Two of three nodes store a record before it is acknowledged, as in Raft.
      `default-replication = ${Math.floor(count / 2) + 1}`,
      `metadata-client.addresses = ${JSON.stringify(peerPorts.map(urlOf))}`,
      `admin.bind-port = ${adminPorts[at]}`,
      `ingress.bind-port = ${port}`,
    ];
    await writeFile(file, settings.join('\n'));
    const options = { port, environment: { DO_NOT_TRACK: '1' }, deadlineMs: DEADLINE_MS };
    return new Program(RESTATE_SERVER, ['--config-file', file], options).started();
  };
  const nodes = await Promise.all(ingressPorts.map(start));
  await until('Restate to register the worker', () => register(adminPorts[0], workerPort));
  for (const port of ingressPorts) await until('a node of Restate to list the agent', () => listsAgent(port));
  return nodes;
}

function register(adminPort: number | undefined, workerPort: number): Promise<boolean> {
  return fetch(`${urlOf(adminPort)}/deployments`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ uri: urlOf(workerPort) }),
  }).then(
    (response) => response.ok,
    () => false,
  );
}

async function listsAgent(ingressPort: number): Promise<boolean> {
  const response = await fetch(`${urlOf(ingressPort)}/restate/health`);
  return response.ok && ((await response.json()) as { services: string[] }).services.includes(AGENT);
}
