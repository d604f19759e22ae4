import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { freePorts } from '../../tools/launcher/free-ports';
import { LinkRelay } from '../../tools/launcher/link-relay';
import { ServerProcess } from '../../tools/launcher/server-process';

export interface TransferBenchOptions {
  readonly objects: number;
  readonly print: (line: string) => void;
}

const LINK = { bytesPerSecond: 10_000_000, roundTripMs: 80 };
const REGIONS = ['home', 'home', 'far'];
const FAR = 2;
const NS = 'transfers';
const OBJECT_BYTES = 10_000;
const OBJECTS_PER_BATCH = 50;
/** More than any message between idle nodes. */
const TRANSFER_BYTES = 8_192;
const POLL_MS = 100;
const PATIENCE_MS = 300_000;

/** Measures the share of a distant link that a new replica and a moving namespace use for the bodies of objects. */
export async function transferBench({ objects, print }: TransferBenchOptions): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const ports = await freePorts(REGIONS.length);
  const links = await Promise.all(ports.map((port) => LinkRelay.open(port)));
  for (const link of links) link.slowDown(LINK.roundTripMs / 2, LINK.bytesPerSecond);
  const secret = randomBytes(32).toString('base64');
  const spawn = (at: number): ServerProcess =>
    ServerProcess.spawn({
      dataDir: path.join(folder, `node-${at}`),
      environment: { CLUSTER_SECRET: secret, ...environmentOf(at, ports, links) },
    });
  const measure = async (name: string, transfer: () => Promise<unknown>): Promise<void> => {
    const seconds = await secondsOnLink(links, transfer);
    const share = (objects * OBJECT_BYTES) / seconds / LINK.bytesPerSecond;
    print(`${name}: ${seconds.toFixed(1)} s, ${(100 * share).toFixed(0)}% of the link`);
  };
  const home = [spawn(0), spawn(1)] as const;
  let far = spawn(FAR);
  try {
    await Promise.all([...home, far].map((node) => node.started()));
    const { url } = home[0];
    await far.stop();
    await fill(url, objects);
    const { snapshot_id: id } = await send(`${url}/admin/snapshot`, 'POST');
    for (const node of home) await send(`${node.url}/admin/trim-wal?snapshot_id=${String(id)}`, 'POST');
    await measure('new replica', async () => {
      far = spawn(FAR);
      await far.started();
      await send(`${far.url}/v1/${NS}/objects/o-${objects - 1}?consistency=stale`, 'GET');
    });
    await place(url, { regions: ['home'], replicas: 1 });
    await measure('move to the other region', () => place(url, { regions: ['far'], replicas: 1 }));
    await measure('move to a group in both regions', () =>
      place(url, { regions: ['far', 'home'], replicas: 2 }),
    );
  } finally {
    await Promise.all([...home, far].map((node) => node.kill()));
    await Promise.all(links.map((link) => link.close()));
    await rm(folder, { recursive: true, force: true });
  }
}

function environmentOf(
  own: number,
  ports: readonly number[],
  links: readonly LinkRelay[],
): NodeJS.ProcessEnv {
  const members = REGIONS.map((region, at) => {
    const port = region === REGIONS[own] ? ports[at] : links[at]?.port;
    return `node-${at}=127.0.0.1:${port}@${region}`;
  });
  return {
    NODE_ID: `node-${own}`,
    PEER_HOST: '127.0.0.1',
    PEER_PORT: `${ports[own]}`,
    CLUSTER_NODES: members.join(),
    RAFT_GROUPS: '1',
  };
}

/** Returns the time from the first to the last large message. */
async function secondsOnLink(links: readonly LinkRelay[], transfer: () => Promise<unknown>): Promise<number> {
  let firstMs = Infinity;
  let lastMs = 0;
  for (const link of links)
    link.observe(({ length }) => {
      if (length < TRANSFER_BYTES) return;
      lastMs = performance.now();
      firstMs = Math.min(firstMs, lastMs);
    });
  await transfer();
  return (lastMs - firstMs) / 1_000;
}

async function fill(url: string, objects: number): Promise<void> {
  for (let first = 0; first < objects; first += OBJECTS_PER_BATCH) {
    const ops = Array.from({ length: Math.min(OBJECTS_PER_BATCH, objects - first) }, (_, at) => ({
      op: 'put',
      id: `o-${first + at}`,
      body: randomBytes(0.75 * OBJECT_BYTES).toString('base64'),
    }));
    await send(`${url}/v1/${NS}/batch`, 'POST', { ops });
  }
}

/** Resolves once the old copy is erased too, so that this work doesn't slow the next transfer. */
async function place(url: string, settings: object): Promise<void> {
  const address = `${url}/admin/namespaces/${NS}`;
  await send(address, 'PUT', settings);
  while ((await send(address, 'GET'))['state'] !== 'active') await delay(POLL_MS);
}

/** Repeats a request until it succeeds: a node may be electing a leader, or lack the data. */
async function send(url: string, method: string, body?: object): Promise<Record<string, unknown>> {
  const content = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  for (const endMs = performance.now() + PATIENCE_MS; ; await delay(POLL_MS)) {
    const response = await fetch(url, { method, ...content });
    const text = await response.text();
    if (response.ok) return JSON.parse(text) as Record<string, unknown>;
    if (response.status === 400 || performance.now() > endMs) throw new Error(`${method} ${url}: ${text}`);
  }
}
