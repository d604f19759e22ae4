import { type NamespaceSettings, NO_SETTINGS } from '#replication';
import { firstWatchable, hasErasures, readNamespace } from '#state-machine';
import { DistantCluster } from './distant-cluster';

/** Goal: an active pin leaves no old bytes outside, at a bounded cost. Method: searching the disks of simulated nodes. */
jest.setTimeout(120_000);

const MARK = '<secret>';

let cluster: DistantCluster;
beforeEach(async () => {
  cluster = await DistantCluster.start(1, { distant: false });
});

const engineIn = (region: string) => cluster.hostIn(region).node!.engine;
const takeSnapshot = () => cluster.response(engineIn('eu').snapshots.take());

function write(ns: string, ttlSeconds?: number): Promise<unknown> {
  const put = {
    op: 'put',
    id: 'a',
    type: 't',
    bodyJson: `"${MARK}"`,
    tags: {},
    parents: [],
    ttlSeconds,
  } as const;
  return cluster.response(
    engineIn('eu').write({ kind: 'write', ns, operations: [put] }, { timeoutMs: 5_000 }),
  );
}

async function activate(name: string, settings: Partial<NamespaceSettings>): Promise<void> {
  const { namespaces } = engineIn('eu');
  let view = await cluster.response(namespaces.set(name, { ...NO_SETTINGS, ...settings }));
  for (let round = 0; round < 75 && (view.isMoving || view.isErasing); round++) {
    await cluster.wait(200);
    view = await cluster.response(namespaces.describe(name));
  }
  expect(view).toMatchObject({ isMoving: false, isErasing: false });
}

function regionsWithBytes(): string[] {
  const holders = cluster.up.filter((host) => cluster.world['regionRule'].search(host, MARK) !== undefined);
  return [...new Set(holders.map(({ region }) => region))].sort();
}

/** Leaves data of a namespace in a snapshot and in the log, but no row. */
async function writeAndForget(ns: string): Promise<void> {
  await activate('*', { retention: { seconds: 1, commits: undefined } });
  await write(ns, 1);
  await takeSnapshot();
  const stores = () => cluster.up.flatMap(({ openStores }) => [...openStores.values()]);
  await cluster.until('empty namespace', () =>
    stores().every((store) => readNamespace(store, ns) === undefined),
  );
  expect(regionsWithBytes()).toEqual(['ap', 'eu', 'us']);
}

test('more tenants than move at once are erased without a pause, and keep no document', async () => {
  for (let at = 0; at < 36; at++) await write(`t/${at}`);
  await takeSnapshot();
  for (const region of ['eu', 'us']) {
    await activate('t/*', { regions: [region], replicas: 1 });
    expect(regionsWithBytes()).toEqual([region]);
  }
  await cluster.until('deleted documents', () => cluster.up[0]!.node!.directory.namespaces.size === 0);
});

test('the pin of a pattern, and then an own pin, erase a namespace that was forgotten before', async () => {
  await writeAndForget('t/gone');
  await activate('t/*', { regions: ['eu', 'us'] });
  expect(regionsWithBytes()).toEqual(['eu', 'us']);
  await activate('t/gone', { regions: ['eu'] });
  expect(regionsWithBytes()).toEqual(['eu']);
});

describe('a name that was forgotten before its pattern got other homes', () => {
  const ns = 't/gone';
  const storeOf = () => cluster.leaderOf(ns)!.node!['context'].driver.get(cluster.groupOf(ns))!.store;

  it('lets no watcher skip its deletions', async () => {
    await writeAndForget(ns);
    const first = firstWatchable(storeOf(), ns);
    await activate('t/*', { regions: ['eu', 'us'] });
    expect([firstWatchable(storeOf(), ns), firstWatchable(storeOf(), 't/new')]).toEqual([first, 1]);
  });

  it.each(['a removal', 'an erasure'])('leaves its former home by %s', async (way) => {
    await writeAndForget(ns);
    await activate('t/*', { regions: ['eu', 'us'] });
    const engine = engineIn('eu');
    const erasure = { kind: 'erasure', ns, filter: {} } as const;
    await cluster.response<unknown>(
      way === 'a removal' ? engine.removals.start(ns) : engine.write(erasure, { timeoutMs: 5_000 }),
    );
    while (hasErasures(storeOf(), ns)) await cluster.wait(200);
    expect(regionsWithBytes()).toEqual([]);
  });
});

test('an own pin erases a forgotten namespace from its home', async () => {
  await writeAndForget('gone');
  await activate('gone', { regions: ['eu'] });
  expect(regionsWithBytes()).toEqual(['eu']);
});

test('after all clocks have stepped back, tenants move and keep their time', async () => {
  for (const ns of ['t/a', 't/b']) await write(ns);
  const timeOf = (ns: string) =>
    cluster.leaderOf(ns)!.node!['context'].driver.get(cluster.groupOf(ns))!.time.nowMs();
  const beforeMs = timeOf('t/a');
  cluster.world['clocks'].stepAll(-200_000);
  await cluster.until('the step', () =>
    cluster.up.every(({ node }) => node!['context'].time.nowMs() < beforeMs),
  );
  await activate('t/*', { regions: ['eu'] });
  expect(regionsWithBytes()).toEqual(['eu']);
  expect(timeOf('t/a')).toBeGreaterThan(beforeMs);
  expect(timeOf('t/new')).toBeLessThan(beforeMs);
  expect(cluster.groupOf('t/b')).toBe(cluster.groupOf('t/a'));
});
