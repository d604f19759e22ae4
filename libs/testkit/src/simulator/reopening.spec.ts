/**
 * Goal: the names of given-up groups begin again, empty and above their old positions, and no other name changes.
 * Method: five simulated nodes in three regions, of which one is lost and given up.
 */
import { type CommitSeq, META_GROUP, type StateError } from '#contracts';
import { type NamespaceSettings, NO_SETTINGS } from '#replication';
import { readNamespace } from '#state-machine';
import { DistantCluster } from './distant-cluster';
import type { SimHost } from './sim-host';

jest.setTimeout(120_000);

const SINK = { write: () => true, end: () => undefined };
const LINEARIZABLE = { consistency: { kind: 'linearizable' }, timeoutMs: 5_000 } as const;
/** The groups of this placement lose their quorum with either node of the region. */
const BOTH_IN_EU = { regions: ['eu'], replicas: 2 };

let cluster: DistantCluster;
beforeEach(async () => {
  cluster = await DistantCluster.start(1, { distant: false });
});

const nodeIn = (region: string) => cluster.hostIn(region).node!;
const tenants = (prefix: string): string[] => Array.from({ length: 6 }, (_, at) => `${prefix}${at}`);
const reopen = (name: string) => cluster.response(nodeIn('us').engine.reopenings.reopen(name));
const set = (name: string, settings: Partial<NamespaceSettings>) =>
  nodeIn('us').engine.namespaces.set(name, { ...NO_SETTINGS, ...settings });

async function write(ns: string, id = 'new', region = 'eu'): Promise<CommitSeq> {
  const outcome = await cluster.response(cluster.write(cluster.hostIn(region), id, 1, ns));
  return (outcome as { commitSeq: CommitSeq }).commitSeq;
}

async function hasOldObject(ns: string, region = 'eu'): Promise<boolean> {
  const read = nodeIn(region).engine.read({ kind: 'get', ns, id: 'old' }, LINEARIZABLE);
  return (await cluster.response(read)).outcome.kind === 'object';
}

/** Returns `accepted`, or the code of the error. */
function watchFrom(ns: string, from: number, host = cluster.hostIn('eu')): Promise<string> {
  const watch = host.node!.engine.watch({ ns, filter: {}, from: from as CommitSeq, initial: false }, SINK);
  return cluster.response(watch).then(
    (handle) => {
      handle.close();
      return 'accepted';
    },
    (error: StateError) => error.code,
  );
}

async function pin(name: string, settings: Partial<NamespaceSettings>): Promise<void> {
  let view = await cluster.response(set(name, settings));
  while (view.isMoving || view.isErasing) {
    await cluster.wait(200);
    view = await cluster.response(nodeIn('us').engine.namespaces.describe(name));
  }
}

async function giveUp(host: SimHost): Promise<void> {
  if (host.isUp) host.crash(false);
  await cluster.wait(2_000);
  await cluster.response(nodeIn('us').admin.giveUpNode(host.name));
  await cluster.wait(1_000);
}

test('a pattern and the pinned names below it begin again, and other names of their groups stay lost', async () => {
  for (const name of ['t/*', 't/in/*', 'other/*']) await pin(name, BOTH_IN_EU);
  await pin('t/own', { ...BOTH_IN_EU, maxQps: 7 });
  const names = [...tenants('t/'), 't/in/a', 't/own'];
  let last = 0;
  for (const ns of [...names, 'other/a']) last = Math.max(last, await write(ns, 'old'));
  const lostGroup = cluster.groupOf('other/a');
  await giveUp(cluster.hostIn('eu'));
  await expect(write('t/0')).rejects.toThrow("agentstate namespaces reopen 't/*'");
  await expect(hasOldObject('t/own')).rejects.toThrow("agentstate namespaces reopen 't/own'");

  expect(await reopen('t/*')).toEqual({ reopened: ['t/*', 't/in/*', 't/own'], pending: [] });
  for (const ns of names) {
    expect([await hasOldObject(ns), await watchFrom(ns, 2)]).toEqual([false, 'compacted']);
    const position = await write(ns);
    expect(position).toBeGreaterThan(last);
    expect([await watchFrom(ns, 2), await watchFrom(ns, position)]).toEqual(['compacted', 'accepted']);
    await expect(write(ns, 'new', 'us')).rejects.toMatchObject({ code: 'region_not_allowed' });
  }
  expect(nodeIn('eu').engine.namespaces.settings('t/own')).toMatchObject({ maxQps: 7 });
  expect(await reopen('t/*')).toEqual({ reopened: [], pending: [] });
  await expect(write('other/a')).rejects.toThrow("agentstate namespaces reopen 'other/*'");
  expect(cluster.hostIn('eu').openStores.has(lostGroup)).toBe(true);

  // The positions are skipped only once.
  await reopen('other/*');
  expect(await write('other/a')).toBeLessThan((await write('t/0')) + 100);
  await cluster.until('the end of the lost group', () => !cluster.hostIn('eu').openStores.has(lostGroup));
});

test('names in the remaining home of a pattern keep their data and their history', async () => {
  await pin('t/*', { regions: ['eu'], replicas: 1 });
  const names = tenants('t/');
  for (const ns of names) await write(ns, 'old');
  const host = cluster.leaderOf('t/0')!;
  const kept = names.filter((ns) => cluster.leaderOf(ns) !== host);
  expect(kept).not.toEqual([]);
  await giveUp(host);
  expect(await reopen(kept[0]!)).toEqual({ reopened: [], pending: [] });
  expect(await reopen('t/0')).toEqual({ reopened: ['t/0'], pending: [] });
  await write('t/0', 'old');
  expect(await reopen('t/*')).toEqual({ reopened: ['t/*'], pending: [] });
  for (const ns of names) {
    await write(ns);
    expect([ns, await hasOldObject(ns), await watchFrom(ns, 1)]).toEqual([
      ns,
      kept.includes(ns) || ns === 't/0',
      kept.includes(ns) ? 'accepted' : 'compacted',
    ]);
  }
});

test('a name that was never lost keeps its watchers when its group skips positions', async () => {
  await pin('t/*', { regions: ['eu'], replicas: 1, retention: { seconds: undefined, commits: 1e15 } });
  const host = cluster.leaderOf('t/0')!;
  const kept = tenants('t/').find((ns) => cluster.leaderOf(ns) !== host)!;
  await write(kept, 'old');
  await giveUp(host);
  await reopen('t/*');
  const skipped = await write('t/0');
  await cluster.response(nodeIn('eu').engine.namespaces.move('t/0', cluster.groupOf(kept)));
  await cluster.until('the move', () => cluster.groupOf('t/0') === cluster.groupOf(kept));
  expect(await write(kept)).toBeGreaterThan(skipped);
  expect([await watchFrom(kept, 1), await watchFrom('t/0', 1)]).toEqual(['accepted', 'compacted']);
});

test('a node without a replica refuses old positions, too', async () => {
  await pin('t/*', { regions: ['ap', 'us'], replicas: 1 });
  const ns = tenants('t/').find((name) => cluster.leaderOf(name)?.region === 'ap')!;
  const old = await write(ns, 'old', 'us');
  await giveUp(cluster.hostIn('ap'));
  await reopen('t/*');
  const other = cluster.up.find((host) => host.region === 'us' && host !== cluster.leaderOf(ns));
  expect(await watchFrom(ns, old + 1, other)).toBe('compacted');
});

test('a group that only lacks its quorum is reported, and keeps its data', async () => {
  await pin('t/*', BOTH_IN_EU);
  await write('t/0', 'old');
  const host = cluster.hostIn('eu');
  host.crash(false);
  await cluster.wait(2_000);
  const { reopened, pending } = await reopen('t/*');
  expect([reopened, pending[0]?.reason]).toEqual([[], expect.stringContaining('has no leader')]);
  host.boot();
  await cluster.wait(2_000);
  expect(await hasOldObject('t/0')).toBe(true);
});

test('a request is refused without a node in the region, and for a part of a pattern', async () => {
  await pin('t/*', { regions: ['ap'] });
  await giveUp(cluster.hostIn('ap'));
  await expect(reopen('t/*')).rejects.toThrow('t/* is pinned to ap, and no node there has joined');
  await expect(reopen('t/a*')).rejects.toThrow("Use: agentstate namespaces reopen 't/*'");
});

test('a request is refused while a node that may have a replica is down', async () => {
  await pin('t/*', { regions: ['ap', 'eu'], replicas: 1 });
  await giveUp(cluster.hostIn('ap'));
  const down = cluster.hostIn('eu');
  down.crash(false);
  await cluster.wait(2_000);
  await expect(reopen('t/*')).rejects.toThrow(`The node ${down.name} doesn't respond`);
});

test.each([
  ['loading', false],
  ['owned', true],
])('a name that was %s in the target of its move', async (state, keepsData) => {
  await pin('moving', { regions: ['ap'] });
  for (const id of ['old', ...tenants('more-')]) await write('moving', id, 'ap');
  const { directory } = nodeIn('eu');
  void set('moving', { regions: ['eu'] }).catch(() => undefined);
  await cluster.until('the move', () => directory.namespaces.get('moving')?.movingTo !== undefined);
  const target = directory.namespaces.get('moving')!.movingTo!;
  const hasRows = (): boolean =>
    cluster.up.some(({ openStores }) => {
      const store = openStores.get(target);
      return store !== undefined && readNamespace(store, 'moving') !== undefined;
    });
  // Keeps the leader of the target from ending the move in the document.
  const movers = cluster.up.filter(({ region }) => region === 'eu').map(({ node }) => node!['context']);
  for (const { writer } of movers)
    jest.spyOn(writer, 'writeNamespace').mockReturnValue(new Promise(() => undefined));
  await cluster.until(
    `the state ${state}`,
    () =>
      hasRows() && movers.some(({ driver }) => driver.get(target)?.ownership.get('moving')?.state === state),
  );
  await giveUp(cluster.hostIn('ap'));
  jest.restoreAllMocks();
  expect(await reopen('moving')).toEqual({ reopened: ['moving'], pending: [] });
  await write('moving');
  expect(await hasOldObject('moving')).toBe(keepsData);
  if (!keepsData) await cluster.until('the erasure of the partial copy', () => !hasRows());
});

test('a pattern whose old homes were lost during a change reaches its new ones', async () => {
  await pin('t/*', { regions: ['ap'] });
  const old = await write('t/0', 'old', 'ap');
  const host = cluster.hostIn('ap');
  host.crash(false);
  await cluster.response(set('t/*', { regions: ['eu'] }));
  await giveUp(host);
  expect(await reopen('t/*')).toEqual({ reopened: ['t/*'], pending: [] });
  expect(await write('t/0')).toBeGreaterThan(old);
});

test.each([1, 3, 5, 7, 8, 9])(
  'a request is repeated after a crash at its change %i of the meta group',
  async (changes) => {
    await pin('t/*', BOTH_IN_EU);
    await pin('t/own', BOTH_IN_EU);
    const names = ['t/0', 't/1', 't/own'];
    for (const ns of names) await write(ns, 'old');
    await giveUp(cluster.hostIn('eu'));
    const host = cluster.up.find((up) => up.leads(META_GROUP))!;
    const applied = (): number => host.statuses().find(({ group }) => group === META_GROUP)!.applied;
    const before = applied();
    void host.node!.engine.reopenings.reopen('t/*').catch(() => undefined);
    await cluster.until('the change', () => applied() >= before + changes);
    host.crash(false);
    host.boot();
    await cluster.wait(3_000);
    expect(await reopen('t/*')).toMatchObject({ pending: [] });
    for (const ns of names) {
      await write(ns);
      expect([await hasOldObject(ns), await watchFrom(ns, 2)]).toEqual([false, 'compacted']);
    }
  },
);
