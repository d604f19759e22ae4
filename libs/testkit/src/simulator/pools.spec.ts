/** Goal: the order of a pool and its news hold across nodes and elections. */
import type { RunAction } from '#contracts';
import { COMMAND_LEVEL, NO_SETTINGS } from '#replication';
import { QuietCluster } from './quiet-cluster';
import { parsed } from './run-client';
import type { SimHost } from './sim-host';

const PATTERNS = [{ text: 't/', isPrefix: true }];
const LIMIT = { timeoutMs: 10_000 };
const NEVER = new AbortController().signal;

let cluster: QuietCluster;
let sent = 0;

async function begin(layout = {}): Promise<SimHost> {
  cluster = new QuietCluster(1, undefined, undefined, layout);
  await cluster.until('leader', () => cluster.leader !== undefined);
  await cluster.until('level', () =>
    cluster.up.every(({ node }) => node!.engine.commandLevel === COMMAND_LEVEL),
  );
  return cluster.up.find((host) => host !== cluster.leader)!;
}

const act = ({ node }: SimHost, ns: string, action: RunAction) =>
  cluster.response(node!.engine.write({ kind: 'runs', ns, action }, LIMIT));

function send(host: SimHost, ns: string, id: string) {
  const key = `${++sent}`.padStart(32, '0');
  return act(host, ns, {
    type: 'send',
    id,
    thread: id,
    key,
    inputJson: '0',
    ifBusy: 'queue',
    retentionSeconds: 999,
  });
}

async function claim({ node }: SimHost, count = 1): Promise<string[]> {
  const runs = { maxAttempts: 5, retryDelayMs: 0, listener: 'ear' };
  const request = {
    patterns: PATTERNS,
    filter: {},
    owner: 'w',
    ttlMs: 600_000,
    limit: 1,
    waitMs: 20_000,
    runs,
  };
  const ids: string[] = [];
  while (ids.length < count) {
    const { claims } = await cluster.response(node!.engine.pools.claim(request, { ...LIMIT, signal: NEVER }));
    for (const { outcome } of claims)
      ids.push(parsed<{ body: { id: string } }>((outcome.results[0] as { json: Uint8Array }).json).body.id);
  }
  return ids;
}

test('the next leader continues with the oldest runs, and lets the tenants take turns', async () => {
  const follower = await begin();
  for (const id of ['z', 'y', 'x', 'w']) await send(follower, 't/batch', id);
  for (const id of ['b', 'a']) await send(follower, 't/chat', id);
  expect(await claim(follower)).toEqual(['z']);
  cluster.leader!.crash(false);
  await cluster.until('next leader', () => cluster.leader !== undefined);
  await send(follower, 'other', 'barrier');
  expect(await claim(follower, 5)).toEqual(['y', 'b', 'x', 'a', 'w']);
}, 60_000);

test('every node has the news of a group, with or without a replica, and accepts the cursor of another', async () => {
  const first = await begin({ regional: true });
  await cluster.response(first.node!.engine.namespaces.set('t/*', { ...NO_SETTINGS, replicas: 1 }));
  await cluster.until('the homes', () =>
    cluster.up.every(({ node }) => node!.engine.namespaces.settings('t/a')?.replicas === 1),
  );
  await send(first, 't/a', 'stopped');
  await claim(first);
  const read = ({ node }: SimHost, cursor: Record<number, number>, waitMs: number) =>
    node!.engine.pools.news({ patterns: PATTERNS, listener: 'ear', cursor, namespaces: [], waitMs }, NEVER);
  let cursor = {};
  for (const host of cluster.up)
    for (let isMissed = true; isMissed;)
      ({ cursor, isMissed } = await cluster.response(read(host, cursor, 1_000)));
  const waiting = Promise.all(cluster.up.map((host) => read(host, cursor, 30_000)));
  await act(first, 't/a', { type: 'stop', id: 'stopped' });
  const expected = { isMissed: false, objects: [{ ns: 't/a', id: 'runs/run/stopped' }] };
  expect(await cluster.response(waiting)).toMatchObject(cluster.up.map(() => expected));
}, 60_000);
