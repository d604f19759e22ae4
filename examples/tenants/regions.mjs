// Starts the cluster of `npm run cluster` in a temporary folder. In production, each region has its own nodes.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';

const RUNNER = path.join(import.meta.dirname, '../../tools/run.mjs');
const REGIONS = ['us-west-2', 'eu-west-1', 'ap-southeast-1'];

/**
 * Uses ten ports, from `firstPort` on.
 * @param {number} firstPort
 * @returns {Promise<{endpoints: Record<string, string>, stop: () => Promise<void>}>}
 */
export async function startRegions(firstPort) {
  const folder = await mkdtemp(path.join(tmpdir(), 'agentstate-tenants-'));
  const ports = ['http', 'admin', 'peer', 'nats'].map((name, at) => `--${name}-port=${firstPort + 3 * at}`);
  const cluster = spawn(process.execPath, [RUNNER, 'cluster', `--data-dir=${folder}`, ...ports], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(cluster, 'close');
  const stop = async () => {
    cluster.kill();
    await exited;
    await rm(folder, { recursive: true, force: true });
  };
  let log = '';
  const serving = new Promise((resolve) => {
    cluster.stdout.on('data', (text) => {
      log += text;
      if (log.includes('all nodes are serving')) resolve(true);
    });
  });
  if ((await Promise.race([serving, exited])) !== true) {
    await stop();
    throw new Error(`the cluster did not start:\n${log}`);
  }
  const urls = REGIONS.map((region, at) => [region, `http://127.0.0.1:${firstPort + at}`]);
  return { endpoints: Object.fromEntries(urls), stop };
}
