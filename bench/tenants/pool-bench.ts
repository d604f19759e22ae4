import { Client, type RunContext } from '#client';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { median } from '../percentiles';
import { TenantCluster } from './tenant-cluster';

const WORKERS = 3;
const CONCURRENCY = 16;
const SENDERS = 32;
const SAMPLES = 200;
const BACKLOG = 10_000;
const ARRIVALS = 20;
const PATIENCE_MS = 600_000;

/** Three workers for a pattern, and three for one namespace. A handler with the input `hold` keeps its slot until it is released. */
class Workers {
  /** The end of each held handler, the oldest one first. */
  readonly held: (() => void)[] = [];
  started = 0;
  private readonly awaited = new Map<string, (atMs: number) => void>();
  private readonly stopping = new AbortController();
  private readonly serving: readonly Promise<void>[];

  constructor(urls: readonly string[]) {
    const handle = async ({ id, input }: RunContext): Promise<void> => {
      this.started += 1;
      this.awaited.get(id)?.(performance.now());
      this.awaited.delete(id);
      if (input === 'hold' && !this.stopping.signal.aborted)
        await new Promise<void>((resolve) => this.held.push(resolve));
    };
    const options = { concurrency: CONCURRENCY, signal: this.stopping.signal };
    this.serving = Array.from({ length: WORKERS }, (_, at) => {
      const client = new Client([...urls.slice(at), ...urls.slice(0, at)], { token: null });
      return ['pool/*', 'single'].map((name) => client.runs(name).serve(handle, options));
    }).flat();
  }

  /** Resolves with the time at which the handler of a run is called. */
  startOf(id: string): Promise<number> {
    return new Promise((resolve) => this.awaited.set(id, resolve));
  }

  async stop(): Promise<void> {
    this.stopping.abort();
    for (const release of this.held.splice(0)) release();
    await Promise.all(this.serving);
  }
}

/** Measures how long a new tenant waits for a pool: when that is idle, and beside another tenant's backlog. */
export async function poolBench(tenants: number, print: (line: string) => void): Promise<void> {
  const scratch = new Scratch();
  const cluster = await TenantCluster.start(await scratch.folder(), tenants);
  const client = new Client(cluster.urls, { token: null });
  const workers = new Workers(cluster.urls);
  try {
    const startMs = performance.now();
    await sendMany(tenants, (at) => client.runs(`pool/${at}`).send('thread', null));
    await until('a run of each tenant', () => workers.started >= tenants, PATIENCE_MS);
    const seconds = (performance.now() - startMs) / 1_000;
    print(`${WORKERS} workers served one run for each of ${tenants} tenants in ${seconds.toFixed(1)} s`);

    const [single, pool] = await firstStarts(client, workers);
    print(
      `send to start, ms: ${single.toFixed(2)} in one namespace, ${pool.toFixed(2)} for a new tenant; ratio ${(pool / single).toFixed(2)}`,
    );

    const slots = await slotsBesideBacklog(client, workers);
    print(
      `beside ${BACKLOG} queued runs, ${ARRIVALS} new tenants each started after at most ${Math.max(...slots)} freed slots`,
    );
    print(`peak memory of a node: ${cluster.peakMib().toFixed(0)} MiB`);
  } finally {
    await workers.stop();
    await cluster.kill();
    await scratch.clear();
  }
}

async function sendMany(count: number, send: (at: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const sender = async (): Promise<void> => {
    while (next < count) await send(next++);
  };
  await Promise.all(Array.from({ length: SENDERS }, sender));
}

/** Returns the medians for one namespace and for new tenants. They take turns, and the first half warms up the code. */
async function firstStarts(client: Client, workers: Workers): Promise<readonly [number, number]> {
  const measure = async (ns: string, id: string): Promise<number> => {
    const started = workers.startOf(id);
    const sentMs = performance.now();
    await client.runs(ns).send(id, null, { id });
    const tookMs = (await started) - sentMs;
    await client.runs(ns).wait(id);
    return tookMs;
  };
  const single: number[] = [];
  const pool: number[] = [];
  for (let at = 0; at < 2 * SAMPLES; at++) {
    single.push(await measure('single', `single-${at}`));
    pool.push(await measure(`pool/new-${at}`, `first-${at}`));
  }
  return [median(single.slice(SAMPLES)), median(pool.slice(SAMPLES))];
}

/** While one tenant holds all slots, frees them one at a time until the run of a new tenant starts. */
async function slotsBesideBacklog(client: Client, workers: Workers): Promise<readonly number[]> {
  await sendMany(BACKLOG, (at) => client.runs('pool/batch').send(`job-${at}`, 'hold'));
  const counts: number[] = [];
  for (let at = 0; at < ARRIVALS; at++) {
    await until('full slots', () => workers.held.length === WORKERS * CONCURRENCY, PATIENCE_MS);
    const arrival = { id: `late-${at}`, hasStarted: false, slots: 0 };
    void workers.startOf(arrival.id).then(() => (arrival.hasStarted = true));
    await client.runs(`pool/${arrival.id}`).send('thread', null, { id: arrival.id });
    for (; !arrival.hasStarted; arrival.slots++) {
      const { started } = workers;
      workers.held.shift()?.();
      await until('the next start', () => workers.started > started, PATIENCE_MS);
    }
    counts.push(arrival.slots);
  }
  return counts;
}
