/** Goal: the order of a pool and its news hold across nodes and elections, and no worker stays at a node that is cut off. */
import type { RunAction, StateError } from '#contracts';
import { COMMAND_LEVEL, NO_SETTINGS } from '#replication';
import { QuietCluster } from './quiet-cluster';
import { parsed } from './run-client';
import type { SimHost } from './sim-host';

const PATTERNS = [{ text: 't/', isPrefix: true }];
const LIMIT = { timeoutMs: 10_000 };
const NEVER = new AbortController().signal;
const HOUR_MS = 3_600_000;
const CLAIM = {
  patterns: PATTERNS,
  filter: {},
  owner: 'w',
  ttlMs: 600_000,
  limit: 1,
  waitMs: 20_000,
  runs: { maxAttempts: 5, retryDelayMs: 0, listener: 'ear' },
};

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
  const ids: string[] = [];
  while (ids.length < count) {
    const { claims } = await cluster.response(node!.engine.pools.claim(CLAIM, { ...LIMIT, signal: NEVER }));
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

/** Begins the two waits of a worker. Each stores its end in the result: an error code, or `responded`. */
async function waitAsWorker({ node }: SimHost, waitMs: number): Promise<{ claim?: string; news?: string }> {
  const { pools } = node!.engine;
  const read = (cursor: Record<number, number>, waitMs: number) =>
    pools.news({ patterns: PATTERNS, listener: 'ear', cursor, namespaces: [], waitMs }, NEVER);
  let { cursor, isMissed } = await cluster.response(read({}, 1_000));
  while (isMissed) ({ cursor, isMissed } = await cluster.response(read(cursor, 1_000)));
  const waits = {
    claim: pools.claim({ ...CLAIM, waitMs }, { ...LIMIT, signal: NEVER }),
    news: read(cursor, waitMs),
  };
  const ends: Record<string, string> = {};
  for (const [name, wait] of Object.entries(waits))
    wait.then(
      () => (ends[name] = 'responded'),
      ({ code }: StateError) => (ends[name] = code),
    );
  return ends;
}

async function endsAfterCut(host: SimHost): Promise<object> {
  const ends = await waitAsWorker(host, HOUR_MS);
  for (const other of cluster.up) if (other !== host) cluster.run.network.sever(host.member, other.member);
  await cluster.until('end of both waits', () => Object.keys(ends).length === 2);
  return ends;
}

const REFUSED = { claim: expect.stringMatching(/^(no_leader|timeout)$/) as string, news: 'no_leader' };

test.each([
  ['the leader', {}, (host: SimHost) => host === cluster.leader],
  ['a follower', {}, (host: SimHost) => host !== cluster.leader],
  ['a node without a replica', { regional: true }, (host: SimHost) => cluster.status(host) === undefined],
])(
  '%s sends its workers away when it is cut off',
  async (_, layout, isChosen) => {
    await begin(layout);
    await cluster.until('the node', () => cluster.up.some(isChosen));
    expect(await endsAfterCut(cluster.up.find(isChosen)!)).toEqual(REFUSED);
  },
  60_000,
);

test('a node that is cut off sends its workers away, although it has the only replica of one tenant', async () => {
  const first = await begin();
  const settings = { ...NO_SETTINGS, regions: ['local'], replicas: 1 };
  await cluster.response(first.node!.engine.namespaces.set('t/cheap', settings));
  const leadsTenant = (host: SimHost): boolean => {
    const group = host.node!.directory.groupOf('t/cheap');
    const own = host.statuses().find((status) => status.group === group);
    return own?.role === 'leader' && own.configuration.voters.length === 1;
  };
  await cluster.until('the replica', () => cluster.up.some(leadsTenant));
  expect(await endsAfterCut(cluster.up.find(leadsTenant)!)).toEqual(REFUSED);
}, 60_000);

test('an election ends no wait of a worker', async () => {
  const follower = await begin();
  const ends = await waitAsWorker(follower, HOUR_MS);
  cluster.leader!.crash(false);
  const endMs = cluster.run.scheduler.nowMs + 10_000;
  await cluster.until('end of the wait', () => cluster.run.scheduler.nowMs >= endMs);
  expect(ends).toEqual({});
}, 60_000);
