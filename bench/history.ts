import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Program } from '../tools/launcher/program';
import { ServerProcess } from '../tools/launcher/server-process';
import { cpuMsOf } from '../tools/launcher/usage';
import { connectionLoad } from './connection-load';
import { median } from './percentiles';
import { storeObjects } from './store-objects';
import {
  CONNECTIONS,
  forEachKey,
  getObject,
  KEYS,
  type LoadRequest,
  NAMESPACE,
  OBJECTS_PATH,
  requestBody,
} from './workload';

interface HistoryOptions {
  readonly rounds: number;
  readonly seconds: number;
  /** Versions to store. */
  readonly objects: number | undefined;
  readonly print: (line: string) => void;
}

/** One day at 100 puts per second. */
const VERSIONS = 8_640_000;
const BATCH = 100;
const PATH = `/v1/${encodeURIComponent(NAMESPACE)}`;
const ENVIRONMENT = { HISTORY_RETENTION_BYTES: '1000000000000', SNAPSHOT_INTERVAL: '0' };

const READS: Readonly<Record<string, readonly LoadRequest[]>> = {
  get: forEachKey(getObject),
  list: forEachKey((key) => ({
    method: 'GET',
    path: `${OBJECTS_PATH}?limit=10&prefix=object-${key % 1_000}`,
  })),
  query: forEachKey((key) => ({
    method: 'POST',
    path: `${PATH}/query`,
    body: JSON.stringify({ type: 'task', limit: 10, prefix: `object-${key % 1_000}` }),
  })),
};

/** Compares reads of the same current objects on two nodes, with and without a long history, in alternating runs. */
export async function historyBench({
  rounds,
  seconds,
  objects = VERSIONS,
  print,
}: HistoryOptions): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const servers: Program[] = [];
  try {
    for (const versions of [KEYS, Math.max(KEYS, objects)]) {
      const dataDir = path.join(folder, `${servers.length}`);
      await fill(dataDir, versions);
      const server = await ServerProcess.start({ dataDir, environment: ENVIRONMENT });
      servers.push(server);
      print(
        `${versions} versions: ${await (await fetch(`http://127.0.0.1:${server.port}/v1/namespaces`)).text()}`,
      );
      await untilIdle(server);
    }
    for (const [name, requests] of Object.entries(READS)) {
      for (const server of servers) await cpuMicros(server, requests, seconds);
      const [short, long]: [number[], number[]] = [[], []];
      for (let round = 0; round < rounds; round++)
        for (const server of round % 2 === 0 ? servers : servers.toReversed())
          (server === servers[0] ? short : long).push(await cpuMicros(server, requests, seconds));
      const ratio = median(long.map((micros, round) => micros / (short[round] ?? NaN)));
      print(
        `${name}: ${median(short).toFixed(0)} µs of CPU without history, ${median(long).toFixed(0)} with; ratio ${ratio.toFixed(2)}`,
      );
    }
  } finally {
    await Promise.all(servers.map((server) => server.kill()));
    await rm(folder, { recursive: true, force: true });
  }
}

/** Objects finish one after another, so the current versions are spread over the whole history. */
async function fill(dataDir: string, versions: number): Promise<void> {
  const batches = Array.from({ length: KEYS / BATCH }, (_, batch) => {
    const keys = Array.from({ length: BATCH }, (_, at) => batch * BATCH + at);
    return JSON.stringify({
      ops: keys.map((key) => ({
        op: 'put',
        id: `object-${key}`,
        ...(JSON.parse(requestBody(key)) as object),
      })),
    });
  });
  const server = await ServerProcess.start({ dataDir, environment: ENVIRONMENT });
  try {
    await storeObjects(server.port, versions / BATCH, (at) => ({
      method: 'POST',
      path: `${PATH}/batch`,
      body: batches[Math.floor((at * KEYS) / versions)],
    }));
  } finally {
    await server.stop();
  }
}

/** The writes of a day have arrived within minutes, so the store is still merging its files. */
async function untilIdle(server: Program): Promise<void> {
  for (let beforeMs = -Infinity; cpuMsOf(server) - beforeMs > 50; await delay(1_000))
    beforeMs = cpuMsOf(server);
}

async function cpuMicros(
  server: Program,
  requests: readonly LoadRequest[],
  seconds: number,
): Promise<number> {
  const beforeMs = cpuMsOf(server);
  const { latency } = await connectionLoad({
    port: server.port,
    requests,
    connections: CONNECTIONS,
    seconds,
  });
  return ((cpuMsOf(server) - beforeMs) * 1_000) / latency.count;
}
