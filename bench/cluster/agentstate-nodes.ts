import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { freePorts } from '../../tools/launcher/free-ports';
import type { Program } from '../../tools/launcher/program';
import { ServerProcess } from '../../tools/launcher/server-process';
import { putObject } from '../workload';
import { type Advertise, agreedLeader, type ThreeNodes } from './three-nodes';

/** The group that holds the namespace of the workload. */
const GROUP = 1;
/** A node with an empty disk may have to copy gigabytes first. */
const START_DEADLINE_MS = 900_000;

interface ClusterView {
  readonly groups: readonly { readonly group_id: number; readonly leader: string | null }[];
}

/** Starts nodes of this project in dev mode, with their data under `folder`; by default three, with one group. */
export async function agentstateNodes(
  folder: string,
  environment: NodeJS.ProcessEnv = {},
  count = 3,
  { advertise, regions }: { readonly advertise?: Advertise; readonly regions?: readonly string[] } = {},
): Promise<ThreeNodes> {
  const names = Array.from({ length: count }, (_, at) => `node-${at + 1}`);
  const peerPorts = await freePorts(count);
  const dialed = advertise ? await Promise.all(peerPorts.map(advertise)) : peerPorts;
  const members = names
    .map((name, at) => `${name}=127.0.0.1:${dialed[at]}@${regions?.[at] ?? 'local'}`)
    .join(',');
  const secret = randomBytes(32).toString('base64');
  const start = (at: number): Promise<Program> =>
    ServerProcess.start({
      dataDir: path.join(folder, names[at] ?? ''),
      deadlineMs: START_DEADLINE_MS,
      environment: {
        NODE_ID: names[at],
        PEER_HOST: '127.0.0.1',
        PEER_PORT: `${peerPorts[at]}`,
        CLUSTER_NODES: members,
        CLUSTER_SECRET: secret,
        RAFT_GROUPS: '1',
        ...environment,
      },
    });
  const nodes = await Promise.all(names.map((_, at) => start(at)));
  const leaderSeenBy = async (at: number): Promise<number | undefined> => {
    const response = await fetch(`http://127.0.0.1:${nodes[at]?.port}/admin/cluster`);
    const view = (await response.json()) as ClusterView;
    const leader = view.groups.find(({ group_id: group }) => group === GROUP)?.leader;
    const index = names.indexOf(leader ?? '');
    return index < 0 ? undefined : index;
  };
  return {
    name: 'agentstate',
    nodes,
    put: putObject,
    leader: () => agreedLeader(leaderSeenBy),
    restart: async (at) => {
      nodes[at] = await start(at);
    },
    kill: async () => {
      await Promise.all(nodes.map((node) => node.kill()));
    },
  };
}
