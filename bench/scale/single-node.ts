import { spawnSync } from 'node:child_process';
import { mkdtemp } from 'node:fs/promises';
import path from 'node:path';
import { ServerProcess } from '../../tools/launcher/server-process';
import { median } from '../percentiles';
import { requestBytes } from '../raw-connection';
import { storeObjects } from '../store-objects';
import { getObject, putObject } from '../workload';
import type { System } from './systems';

const STARTS = 5;

/** Compares the time from the start of a node with an empty folder until it is ready with the start of Node itself. */
export async function measureStarts(folder: string): Promise<readonly string[]> {
  const plain = await measureStart(folder, {});
  // This variable adds a fixed time to every start of Node, which lowers the ratio.
  const { NODE_EXTRA_CA_CERTS } = process.env;
  if (!NODE_EXTRA_CA_CERTS) return [plain];
  return [plain, `with NODE_EXTRA_CA_CERTS: ${await measureStart(folder, { NODE_EXTRA_CA_CERTS })}`];
}

async function measureStart(folder: string, env: NodeJS.ProcessEnv): Promise<string> {
  const bare: number[] = [];
  const ready: number[] = [];
  for (let round = 0; round < STARTS; round++) {
    const dataDir = await mkdtemp(path.join(folder, 'start'));
    const bareStartMs = performance.now();
    spawnSync(process.execPath, ['-e', '0'], { env });
    const startMs = performance.now();
    const node = await ServerProcess.start({ dataDir, environment: env });
    ready.push(performance.now() - startMs);
    bare.push(startMs - bareStartMs);
    await node.kill();
  }
  const [readyMs, bareMs] = [median(ready), median(bare)];
  return `start to ready ${readyMs.toFixed(0)} ms, node -e 0 ${bareMs.toFixed(0)} ms: ${(readyMs / bareMs).toFixed(1)} (goal < 12)`;
}

const SAMPLED_KEYS = 100_000;

/** One node with `count` objects. Each run uses a new random sample of them, so that caches can't hold it. */
export async function filledNode(folder: string, count: number): Promise<System> {
  const node = await ServerProcess.start({ dataDir: folder });
  await storeObjects(node.port, count).catch(async (error: unknown) => {
    await node.kill();
    throw error;
  });
  return {
    nodes: [node],
    destinations: (method) => {
      const keys = Array.from({ length: Math.min(SAMPLED_KEYS, 3 * count) }, () =>
        Math.floor(Math.random() * count),
      );
      const requests = keys.map(method === 'PUT' ? putObject : getObject).map(requestBytes);
      return Promise.resolve([{ port: node.port, requests }]);
    },
  };
}
