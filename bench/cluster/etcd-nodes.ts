import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { freePorts } from '../../tools/launcher/free-ports';
import { Program } from '../../tools/launcher/program';
import { requestBody, type LoadRequest } from '../workload';
import { type Advertise, agreedLeader, type ThreeNodes } from './three-nodes';

/** Prints the version of the etcd in `PATH`, and returns whether there is one. */
export function findEtcd(print: (line: string) => void): boolean {
  const { error, stdout } = spawnSync('etcd', ['--version'], { encoding: 'utf8' });
  if (error) print('etcd is skipped: add a current release to PATH, for example from conda-forge');
  else print(`etcd ${/etcd Version: (\S+)/.exec(stdout)?.[1]}`);
  return !error;
}

const base64 = (text: string): string => Buffer.from(text).toString('base64');
const keyOf = (key: number): string => base64(`object-${key}`);

/** Stores the same bytes as a value through the JSON gateway, which is etcd's only interface over HTTP/1.1. */
const put = (key: number): LoadRequest => ({
  method: 'POST',
  path: '/v3/kv/put',
  body: JSON.stringify({ key: keyOf(key), value: base64(requestBody(key)) }),
});

/** Starts three etcd nodes with default settings (heartbeat 100 ms, election 1 s) and their data under `folder`. */
export async function etcdNodes(folder: string, advertise?: Advertise): Promise<ThreeNodes> {
  const ports = await freePorts(6);
  const names = ['etcd-1', 'etcd-2', 'etcd-3'];
  const clientPort = (at: number): number => ports[at] ?? NaN;
  const dialed = advertise ? await Promise.all(ports.slice(3).map(advertise)) : ports.slice(3);
  const peerUrl = (at: number): string => `http://127.0.0.1:${dialed[at]}`;
  const members = names.map((name, at) => `${name}=${peerUrl(at)}`).join(',');
  const start = (at: number): Promise<Program> => {
    const port = clientPort(at);
    const url = `http://127.0.0.1:${port}`;
    const name = names[at] ?? '';
    const options = {
      name,
      'data-dir': path.join(folder, name),
      'listen-client-urls': url,
      'advertise-client-urls': url,
      'listen-peer-urls': `http://127.0.0.1:${ports[at + 3]}`,
      'initial-advertise-peer-urls': peerUrl(at),
      'initial-cluster': members,
      'initial-cluster-state': 'new',
    };
    const args = Object.entries(options).flatMap(([option, value]) => [`--${option}`, value]);
    return new Program('etcd', args, { port, readyPath: '/health' }).started();
  };
  const nodes = await Promise.all([0, 1, 2].map(start));
  const status = async (at: number): Promise<{ member: string; leader: string }> => {
    const url = `http://127.0.0.1:${clientPort(at)}/v3/maintenance/status`;
    const response = await fetch(url, { method: 'POST', body: '{}' });
    const { header, leader } = (await response.json()) as { header: { member_id: string }; leader: string };
    return { member: header.member_id, leader };
  };
  const memberIds = await Promise.all([0, 1, 2].map(async (at) => (await status(at)).member));
  return {
    name: 'etcd',
    nodes,
    put,
    leader: () =>
      agreedLeader(async (at) => {
        const index = memberIds.indexOf((await status(at)).leader);
        return index < 0 ? undefined : index;
      }),
    restart: async (at) => {
      nodes[at] = await start(at);
    },
    kill: async () => {
      await Promise.all(nodes.map((node) => node.kill()));
    },
  };
}
