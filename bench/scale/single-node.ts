import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { median } from '../percentiles';
import { requestBytes } from '../raw-connection';
import { storeObjects } from '../store-objects';
import { TargetProcess } from '../target-process';
import { getObject, putObject } from '../workload';
import type { System } from './systems';

const STARTS = 5;

/** Compares the time from the start of a node with an empty folder until it is ready with the start of Node itself. */
export async function measureStart(folder: string): Promise<string> {
  const bare: number[] = [];
  const ready: number[] = [];
  for (let round = 0; round < STARTS; round++) {
    const bareStartMs = performance.now();
    // Like the node, without variables such as NODE_EXTRA_CA_CERTS, which slow down every start.
    spawnSync(process.execPath, ['-e', '0'], { env: {} });
    const startMs = performance.now();
    const node = await TargetProcess.server(path.join(folder, `start-${round}`));
    ready.push(performance.now() - startMs);
    bare.push(startMs - bareStartMs);
    await node.end('SIGKILL');
  }
  const [readyMs, bareMs] = [median(ready), median(bare)];
  return `start to ready ${readyMs.toFixed(0)} ms, node -e 0 ${bareMs.toFixed(0)} ms: ${(readyMs / bareMs).toFixed(1)} (goal < 12)`;
}

const SAMPLED_KEYS = 100_000;

/** One node with `count` objects. Each run uses a new random sample of them, so that caches can't hold it. */
export async function filledNode(folder: string, count: number): Promise<System> {
  const node = await TargetProcess.server(folder);
  await storeObjects(node.port, count).catch(async (error: unknown) => {
    await node.end('SIGKILL');
    throw error;
  });
  return {
    nodes: [node],
    destinations: (method) => {
      const keys = Array.from({ length: SAMPLED_KEYS }, () => Math.floor(Math.random() * count));
      const requests = keys.map(method === 'PUT' ? putObject : getObject).map(requestBytes);
      return Promise.resolve([{ port: node.port, requests }]);
    },
  };
}
