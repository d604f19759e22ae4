import { randomBytes } from 'node:crypto';
import { readdir, stat } from 'node:fs/promises';
import path from 'node:path';
import { ServerProcess } from '../../tools/launcher/server-process';
import { storeObjects } from '../store-objects';
import { type LoadRequest, NAMESPACE } from '../workload';
import type { QueriesOptions } from './indexed';

const OBJECTS = 50_000;
const BATCH = 100;
const ROUNDS = 12;
/** A batch is one commit of many changes. */
const RETAINED_COMMITS = 2_000;
const SETTLE_POLL_MS = 500;
/** Compaction counts as finished after this many polls without a change of size. */
const QUIET_POLLS = 10;

const batch = (number: number): LoadRequest => ({
  method: 'POST',
  path: `/v1/${encodeURIComponent(NAMESPACE)}/batch`,
  body: JSON.stringify({
    ops: Array.from({ length: BATCH }, (_, at) => {
      const key = (number * BATCH + at) % OBJECTS;
      // Random text, because repeated letters would compress to almost nothing.
      const text = randomBytes(180).toString('base64');
      return { op: 'put', id: `object-${key}`, type: 'task', tags: { kind: 'bench' }, body: { key, text } };
    }),
  }),
});

/** Replaces objects repeatedly, and measures the size of the state on disk after old history has been removed. */
export async function measureHistoryDisk(dataDir: string, { print }: QueriesOptions): Promise<void> {
  const server = await ServerProcess.start({
    dataDir,
    environment: {
      HISTORY_RETENTION_COMMITS: String(RETAINED_COMMITS),
    },
  });
  try {
    const { port } = server;
    await storeObjects(port, (OBJECTS * ROUNDS) / BATCH, batch);
    const bytes = await settledBytes(path.join(dataDir, 'groups'));
    const objects = `http://127.0.0.1:${port}/v1/${encodeURIComponent(NAMESPACE)}/objects`;
    const stored = Buffer.byteLength(await (await fetch(`${objects}/object-1`)).text());
    const retained = RETAINED_COMMITS * BATCH;
    const content = (OBJECTS + retained) * stored;
    print(
      `${OBJECTS} objects of ${stored} bytes, each replaced ${ROUNDS - 1} times, ${retained} changes retained: ` +
        `${mib(content)} MiB of live data and retained changes, ${mib(bytes)} MiB on disk, ratio ${(bytes / content).toFixed(2)} (goal 2)`,
    );
  } finally {
    await server.kill();
  }
}

const mib = (bytes: number): string => (bytes / 1_048_576).toFixed(1);

/** Waits until compaction has finished, and returns the size of the folder in bytes. */
async function settledBytes(folder: string): Promise<number> {
  let last = -1;
  for (let quiet = 0; quiet < QUIET_POLLS;) {
    await new Promise((resolve) => setTimeout(resolve, SETTLE_POLL_MS));
    const now = await bytesIn(folder);
    quiet = now === last ? quiet + 1 : 0;
    last = now;
  }
  return last;
}

async function bytesIn(folder: string): Promise<number> {
  let bytes = 0;
  for (const entry of await readdir(folder, { withFileTypes: true, recursive: true })) {
    if (!entry.isFile()) continue;
    // Compaction may delete a file between `readdir` and `stat`.
    bytes += await stat(path.join(entry.parentPath, entry.name)).then(
      ({ size }) => size,
      () => 0,
    );
  }
  return bytes;
}
