import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Client } from '#client';
import { Scratch } from '../../tools/launcher/scratch';
import { cpuMsOf, diskMib, residentMib } from '../../tools/launcher/usage';
import { runCommand, takeSnapshot } from '../snapshots';
import { CONNECTIONS, NAMESPACE } from '../workload';
import { agentstateNodes } from './agentstate-nodes';
import { replicated } from './replicated';
import { type ThreeNodes, urlsOf } from './three-nodes';

const TEXT_BYTES = 10_000;
const WRITE_EVERY_MS = 20;
/** The default number of groups, and the limits of a container with 1 GiB. */
const ENVIRONMENT = {
  RAFT_GROUPS: undefined,
  MEMORY_LIMIT_BYTES: `${2 ** 30}`,
  NODE_OPTIONS: '--max-old-space-size=512',
};

type Print = (line: string) => void;

/** Fills three nodes with large objects. Then replaces a node, takes a snapshot and restores it. */
export async function largeBench(objects: number, print: Print): Promise<void> {
  const scratch = new Scratch();
  try {
    const folder = await scratch.folder();
    const cluster = await agentstateNodes(folder, ENVIRONMENT);
    scratch.keep({ stop: () => cluster.kill() });
    const dataDir = (at: number): string => path.join(folder, `node-${at + 1}`);
    const step = async (name: string, work: () => Promise<string>): Promise<void> => {
      const startMs = performance.now();
      const details = await work();
      const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
      const peakMib = Math.max(...cluster.nodes.map((node) => residentMib(node, 'VmHWM'))).toFixed();
      print(`${name.padEnd(16)}${seconds.padStart(7)} s, peak memory so far ${peakMib} MiB, ${details}`);
    };
    await step(`store ${(objects * TEXT_BYTES) / 1e6} MB`, async () => {
      await store(clientOf(cluster), objects);
      const cpuSeconds = cluster.nodes.reduce((sum, node) => sum + cpuMsOf(node), 0) / 1_000;
      return `${cpuSeconds.toFixed()} s of CPU time, ${(await diskMib(dataDir(0))).toFixed()} MiB on each disk`;
    });
    await step('replace a node', () =>
      underWrites(cluster, async () => {
        await cluster.nodes[2]!.kill();
        await rm(dataDir(2), { recursive: true });
        await cluster.restart(2);
        await replicated(cluster);
      }),
    );
    let snapshotId = '';
    await step('take a snapshot', () =>
      underWrites(cluster, async () => ({ snapshotId } = await takeSnapshot(cluster.nodes[0]!))),
    );
    await step('restore it', async () => {
      await cluster.kill();
      for (const at of [1, 2]) await rm(dataDir(at), { recursive: true });
      const command = await runCommand([
        'restore',
        '--data-dir',
        dataDir(0),
        '--snapshot-id',
        snapshotId,
        '--yes',
      ]);
      await Promise.all([0, 1, 2].map((at) => cluster.restart(at)));
      await replicated(cluster);
      return `the command took ${command.seconds.toFixed(1)} s and ${command.peakMib.toFixed()} MiB`;
    });
    const restored = await clientOf(cluster).namespace(NAMESPACE).count({ type: 'stored' });
    if (restored !== objects) throw new Error(`restored ${restored} of ${objects} objects`);
  } finally {
    await scratch.clear();
  }
}

const clientOf = (cluster: ThreeNodes): Client => new Client(urlsOf(cluster), { token: null });

/** Random ids and random text: every table of RocksDB overlaps the others, and little compresses. */
function put(client: Client, type: string): Promise<unknown> {
  const text = randomBytes(0.75 * TEXT_BYTES).toString('base64url');
  return client.put(NAMESPACE, { id: text.slice(0, 16), type, body: { text } });
}

async function store(client: Client, objects: number): Promise<void> {
  let sent = 0;
  const writer = async (): Promise<void> => {
    while (sent++ < objects) await put(client, 'stored');
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, writer));
}

async function underWrites(cluster: ThreeNodes, work: () => Promise<unknown>): Promise<string> {
  const client = clientOf(cluster);
  let isDone = false;
  let longestMs = 0;
  const write = async (): Promise<void> => {
    while (!isDone) {
      const sentMs = performance.now();
      await put(client, 'later');
      longestMs = Math.max(longestMs, performance.now() - sentMs);
      await delay(WRITE_EVERY_MS);
    }
  };
  await Promise.all([write(), work().finally(() => (isDone = true))]);
  return `longest put ${longestMs.toFixed()} ms`;
}
