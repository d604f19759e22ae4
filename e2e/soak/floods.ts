// Runaway agents: legal requests, as fast as a node takes them. They use plain HTTP, because the SDK would slow down.
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import type { BatchOperation, Client } from '#client';

const BATCH_SIZE = 128;
const SCANNED_BATCHES = 160;
const REFUSED_PAUSE_MS = 1_000;
/** After the end of a flood, its connections stay open this long for the last responses. */
const LAST_RESPONSE_MS = 10_000;

interface Flood {
  readonly connections: number;
  /** Prepares the bodies, and returns the method, path and body of each request by its number. */
  requests(ttl_seconds: number): (n: number) => readonly [string, string, Buffer];
}

const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));

const smallPuts = (batch: number, ttl_seconds?: number): BatchOperation[] =>
  Array.from({ length: BATCH_SIZE }, (_, at) => {
    const n = batch * BATCH_SIZE + at;
    return {
      op: 'put',
      id: `small-${n}`,
      tags: { n: `${n % 9}` },
      body: { text: 'word '.repeat(50), n },
      ttl_seconds,
    };
  });

const puts = (connections: number, body: () => unknown): Flood => ({
  connections,
  requests(ttl_seconds) {
    const bytes = json({ body: body(), ttl_seconds });
    return (n) => ['PUT', `/v1/runaway/objects/big-${n % connections}`, bytes];
  },
});

export const FLOODS = {
  large: puts(400, () => 'x'.repeat(900_000)),
  dense: puts(64, () => Array<object>(300_000).fill({})),
  batches: {
    connections: 1_000,
    requests(ttl_seconds) {
      const batches = Array.from({ length: 50 }, (_, batch) => json({ ops: smallPuts(batch, ttl_seconds) }));
      return (n) => ['POST', '/v1/runaway/batch', batches[n % batches.length]!];
    },
  },
  scans: {
    connections: 200,
    requests: () => (n) => [
      'POST',
      '/v1/scanned/query',
      json({ where: { '$.n': { eq: -1 - n } }, allow_scan: true }),
    ],
  },
} satisfies Record<string, Flood>;
export type FloodKind = keyof typeof FLOODS;

/** Writes the objects that the flood `scans` reads. */
export async function prepareScans(client: Client): Promise<void> {
  for (let batch = 0; batch < SCANNED_BATCHES; batch++) await client.batch('scanned', smallPuts(batch));
}

interface FloodOptions {
  readonly kind: FloodKind;
  readonly url: string;
  readonly ttlSeconds: number;
  readonly durationMs: number;
}

/**
 * Floods a node, and returns the number of responses by status. It uses its own thread, because the main thread relays the
 * links between the nodes.
 */
export async function flood(options: FloodOptions): Promise<unknown> {
  const thread = new Worker(__filename, { workerData: options });
  const [statuses] = (await once(thread, 'message')) as unknown[];
  await thread.terminate();
  return statuses;
}

async function sendFlood({
  kind,
  url,
  ttlSeconds,
  durationMs,
}: FloodOptions): Promise<Record<string, number>> {
  const end = AbortSignal.timeout(durationMs);
  const requestOf = FLOODS[kind].requests(ttlSeconds);
  const agent = new Agent({ keepAlive: true });
  end.addEventListener('abort', () => setTimeout(() => agent.destroy(), LAST_RESPONSE_MS));
  const send = ([method, path, body]: ReturnType<typeof requestOf>): Promise<string> =>
    new Promise((resolve) => {
      request(url + path, { agent, method, headers: { 'content-type': 'application/json' } }, (response) =>
        response.resume().on('close', () => resolve(`${response.statusCode}`)),
      )
        .on('error', () => resolve('dropped'))
        .end(body);
    });
  const statuses: Record<string, number> = {};
  let sent = 0;
  const connection = async (): Promise<void> => {
    while (!end.aborted) {
      const status = await send(requestOf(sent++));
      statuses[status] = (statuses[status] ?? 0) + 1;
      if (status !== '200') await delay(REFUSED_PAUSE_MS);
    }
  };
  await Promise.all(Array.from({ length: FLOODS[kind].connections }, connection));
  return statuses;
}

if (!isMainThread)
  void sendFlood(workerData as FloodOptions).then((statuses) => parentPort?.postMessage(statuses));
