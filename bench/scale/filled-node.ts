import { ServerProcess } from '../../tools/launcher/server-process';
import { requestBytes } from '../raw-connection';
import { storeObjects } from '../store-objects';
import { getObject, putObject } from '../workload';
import type { System } from './systems';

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
