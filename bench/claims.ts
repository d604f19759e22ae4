import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { ServerProcess } from '../tools/launcher/server-process';
import { cpuMsOf } from '../tools/launcher/usage';
import { loadWhile } from './connection-load';
import { median } from './percentiles';
import { storeObjects } from './store-objects';
import { CONNECTIONS, KEYS, type LoadRequest, requestBody } from './workload';

interface ClaimsOptions {
  readonly rounds: number;
  readonly print: (line: string) => void;
}

/**
 * Compares the CPU time of a claim with that of a put. Each round stores tasks in a namespace of its own, replaces each,
 * and then claims each. The first round is a warm-up.
 */
export async function claimsBench({ rounds, print }: ClaimsOptions): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const server = await ServerProcess.start({ dataDir: folder });
  const { port } = server;
  const cpuMicros = async (requests: readonly LoadRequest[]): Promise<number> => {
    const startMs = cpuMsOf(server);
    let left = KEYS - CONNECTIONS;
    await loadWhile({ port, requests, connections: CONNECTIONS }, () => left-- > 0);
    return ((cpuMsOf(server) - startMs) * 1_000) / KEYS;
  };
  try {
    const ratios: number[] = [];
    for (let round = 0; round <= rounds; round++) {
      const namespace = `/v1/round-${round}`;
      const put = (key: number): LoadRequest => ({
        method: 'PUT',
        path: `${namespace}/objects/task-${key}`,
        body: requestBody(key),
      });
      const claim = JSON.stringify({ owner: 'worker', ttl: 3_600, filter: { type: 'task' } });
      await storeObjects(port, KEYS, put);
      const puts = await cpuMicros(Array.from({ length: KEYS }, (_, key) => put(key)));
      const claims = await cpuMicros([{ method: 'POST', path: `${namespace}/claim`, body: claim }]);
      if (round === 0) continue;
      ratios.push(claims / puts);
      print(`µs of CPU: PUT ${puts.toFixed(0)}, claim ${claims.toFixed(0)}`);
    }
    print(`claim/PUT ${median(ratios).toFixed(2)} (goal: at most 2)`);
  } finally {
    await server.kill();
    await rm(folder, { recursive: true, force: true });
  }
}
